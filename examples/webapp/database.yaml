# Creates the database, its table, and a user that can only read and insert rows there. Only this pod has the
# administrator's password. After changing the Secret, delete the pod and apply this file again.
apiVersion: v1
kind: Pod
metadata:
  name: webapp-database
  labels:
    app.kubernetes.io/name: webapp-database
spec:
  restartPolicy: OnFailure
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: database
      image: registry.invalid/tiphys/webapp:0.11.0
      args: [database]
      env:
        - name: DB_HOST
          value: $(DEMO_SERVICE_HOST)
        - name: DB_PORT
          value: "6446"
        - name: DB_NAME
          value: webapp
        - name: DB_USER
          valueFrom:
            secretKeyRef:
              name: webapp-db
              key: username
        - name: DB_PASSWORD
          valueFrom:
            secretKeyRef:
              name: webapp-db
              key: password
        - name: ADMIN_USER
          valueFrom:
            secretKeyRef:
              name: demo-root
              key: rootUser
        - name: ADMIN_PASSWORD
          valueFrom:
            secretKeyRef:
              name: demo-root
              key: rootPassword
      resources:
        requests:
          cpu: 50m
          memory: 64Mi
        limits:
          cpu: "1"
          memory: 128Mi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]

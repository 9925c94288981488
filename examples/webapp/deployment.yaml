apiVersion: apps/v1
kind: Deployment
metadata:
  name: webapp
  labels:
    app.kubernetes.io/name: webapp
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: webapp
  template:
    metadata:
      labels:
        app.kubernetes.io/name: webapp
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: webapp
          image: registry.invalid/tiphys/webapp:0.11.0
          args: [serve]
          env:
            # Listen only on the pod's own address, because pods on the local platform share one machine.
            - name: HOST
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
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
          ports:
            - name: http
              containerPort: 8080
          # The probe does not query the database. Taking the pod out of service would not help during a database
          # outage.
          readinessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 20
            failureThreshold: 6
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              cpu: "1"
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
  namespace: '@NAMESPACE@'
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tiphys-backup-volume
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tiphys-backup-volume
        app.kubernetes.io/part-of: tiphys
    spec:
      automountServiceAccountToken: false
      containers:
        - name: gateway
          command:
            - sh
            - "-c"
            - |
              until [ -d /data/tiphys/buckets ]; do sleep 1; done
              if [ -d /data/tiphys/metadata ]; then export VGW_META_SIDECAR=/data/tiphys/metadata; fi
              exec versitygw --port 127.0.0.1:7071 --health /health --quiet --keep-alive posix /data/tiphys/buckets
          env:
            - name: ROOT_ACCESS_KEY
              valueFrom:
                secretKeyRef:
                  name: '@S3_SECRET@'
                  key: accessKey
            - name: ROOT_SECRET_KEY
              valueFrom:
                secretKeyRef:
                  name: '@S3_SECRET@'
                  key: secretKey
          image: docker.io/versity/versitygw:v1.12.0
          resources:
            limits:
              cpu: "1"
              memory: "512Mi"
            requests:
              cpu: "50m"
              memory: "64Mi"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: data
              mountPath: /data
        - name: proxy
          command:
            - python
            - "-m"
            - steps.backups.volume.proxy
            - /data/tiphys
            - "127.0.0.1:7071"
          image: '@IMAGE@'
          ports:
            - name: http
              containerPort: 7070
          readinessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              cpu: "1"
              memory: "512Mi"
            requests:
              cpu: "50m"
              memory: "64Mi"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: data
              mountPath: /data
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: tiphys-backup-volume
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: tiphys-backup-volume

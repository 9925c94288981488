apiVersion: v1
kind: Service
metadata:
  name: s3
spec:
  selector: {app.kubernetes.io/name: s3-local}
  ports:
    - {name: http, port: 7070, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: s3
  labels: {app.kubernetes.io/name: s3-local, app.kubernetes.io/part-of: tiphys}
spec:
  replicas: 1
  # Never run two pods, because they would write to the same volume.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: s3-local}
  template:
    metadata:
      labels: {app.kubernetes.io/name: s3-local, app.kubernetes.io/part-of: tiphys}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Each folder is a bucket. Metadata is stored in separate files, because not all volumes support extended
        # attributes.
        - name: bucket
          image: &image docker.io/versity/versitygw:v1.12.0
          command: [mkdir, -p, /data/buckets/tiphys, /data/metadata]
          resources: &resources
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          securityContext: &container
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &mounts
            - {name: data, mountPath: /data}
      containers:
        - name: s3
          image: *image
          args: [--port, ":7070", --region, us-east-1, --quiet, --keep-alive, posix, --sidecar, /data/metadata, /data/buckets]
          envFrom:
            - secretRef: {name: s3}
          ports:
            - {name: http, containerPort: 7070}
          readinessProbe:
            tcpSocket: {port: http}
          resources: *resources
          securityContext: *container
          volumeMounts: *mounts
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: s3}

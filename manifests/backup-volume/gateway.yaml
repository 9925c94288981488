# The source of `tiphys install --backup-volume` and of the chart's value backupVolume, which also create the Secret
# tiphys-s3 and the artifact repository. See docs/backup-volume.md. This folder has no kustomization, because
# `kubectl delete -k` would delete the claim.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 100Gi}
---
# This account has no permissions. It holds the image pull Secrets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
---
apiVersion: v1
kind: Service
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
spec:
  selector: {app.kubernetes.io/name: tiphys-backup-volume}
  ports:
    - {name: http, port: 7070, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: tiphys-backup-volume}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tiphys-backup-volume, app.kubernetes.io/part-of: tiphys}
    spec:
      serviceAccountName: tiphys-backup-volume
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: gateway
          image: docker.io/versity/versitygw:v1.12.0
          # The proxy creates the folders. It creates "metadata" only if the volume lacks extended attributes.
          command:
            - sh
            - -c
            - |
              until [ -d /data/tiphys/buckets ]; do sleep 1; done
              if [ -d /data/tiphys/metadata ]; then export VGW_META_SIDECAR=/data/tiphys/metadata; fi
              exec versitygw --port 127.0.0.1:7071 --health /health --quiet --keep-alive posix /data/tiphys/buckets
          env:
            - name: ROOT_ACCESS_KEY
              valueFrom:
                secretKeyRef: {name: tiphys-s3, key: accessKey}
            - name: ROOT_SECRET_KEY
              valueFrom:
                secretKeyRef: {name: tiphys-s3, key: secretKey}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {cpu: "1", memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
        - name: proxy
          image: registry.invalid/tiphys/step:0.11.0
          command: [python, -m, steps.backups.volume.proxy, /data/tiphys, "127.0.0.1:7071"]
          ports:
            - {name: http, containerPort: 7070}
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {cpu: "1", memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: tiphys-backup-volume}
---
# Installed only with the other network policies. The clients are steps, MySQL Shell in the operator's pods, and the
# Argo server, which shows reports. The gateway opens no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: tiphys-backup-volume}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app: argo-server}
        - namespaceSelector: {}
          podSelector:
            matchLabels: {app.kubernetes.io/name: argo-workflows-server}
      ports:
        - {port: 7070, protocol: TCP}

# These objects hold the backups. The kustomization omits them, so that `kubectl delete -k` leaves them.
apiVersion: v1
kind: Namespace
metadata:
  name: s3-local
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: s3
  namespace: s3-local
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}

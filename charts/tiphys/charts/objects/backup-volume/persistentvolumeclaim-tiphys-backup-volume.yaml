# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: tiphys-backup-volume
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
  namespace: '@NAMESPACE@'
spec:
  accessModes:
    - ReadWriteOnce
  resources:
    requests:
      storage: "100Gi"

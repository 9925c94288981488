# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-guards
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-probe
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  namespace: '@NAMESPACE@'

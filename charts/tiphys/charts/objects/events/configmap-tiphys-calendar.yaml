# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    workflows.argoproj.io/configmap-type: Parameter
  namespace: '@NAMESPACE@'
data:
  starts-game-days: "true"

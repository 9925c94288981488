# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-@TEAM@-events
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'

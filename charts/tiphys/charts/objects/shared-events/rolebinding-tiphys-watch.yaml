# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-watch
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  namespace: '@NAMESPACE@'
roleRef:
  kind: Role
  name: tiphys-watch
  apiGroup: rbac.authorization.k8s.io
subjects:
  - kind: ServiceAccount
    name: tiphys-@TEAM@-watch
    namespace: '@EVENTS_NAMESPACE@'

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-incidents-@NAMESPACE@
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
roleRef:
  kind: ClusterRole
  name: tiphys-incidents-@NAMESPACE@
  apiGroup: rbac.authorization.k8s.io
subjects:
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: '@NAMESPACE@'

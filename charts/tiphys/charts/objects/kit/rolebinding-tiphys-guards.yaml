# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-guards
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
roleRef:
  kind: Role
  name: tiphys-guards
  apiGroup: rbac.authorization.k8s.io
subjects:
  - kind: ServiceAccount
    name: tiphys-guards
    namespace: '@NAMESPACE@'

# The account of the migration's container. It can only report its result to Argo.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: migrations
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: migrations
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tiphys-executor}
subjects:
  - {kind: ServiceAccount, name: migrations}

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-statefulsets
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - apps
    resources:
      - statefulsets
    verbs:
      - create
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters/finalizers
    verbs:
      - update

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-resources
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - get
      - list
      - patch
  - apiGroups:
      - apps
    resources:
      - statefulsets
    verbs:
      - get
      - patch
  - apiGroups:
      - ''
    resources:
      - configmaps
    verbs:
      - get
      - patch
  - apiGroups:
      - ''
    resources:
      - secrets
      - services
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - get
      - list
      - delete
  - apiGroups:
      - ''
    resources:
      - pods/eviction
    verbs:
      - create
  - apiGroups:
      - ''
    resources:
      - resourcequotas
    verbs:
      - list

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-viewer
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
      - workflowtemplates
      - cronworkflows
    verbs:
      - get
      - list
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - get
      - list
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - get
      - list
  - apiGroups:
      - ''
    resources:
      - pods/log
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-clusters
      - tiphys-encryption
      - tiphys-settings
    resources:
      - configmaps
    verbs:
      - get

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-backups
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
  - apiGroups:
      - mysql.oracle.com
    resources:
      - mysqlbackups
    verbs:
      - get
      - list
      - create
      - delete
  - apiGroups:
      - ''
    resources:
      - secrets
    verbs:
      - get
      - create
      - delete
  - apiGroups:
      - batch
    resources:
      - jobs
    verbs:
      - get
      - patch
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - list
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-clusters
    resources:
      - configmaps
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-encryption
    resources:
      - configmaps
    verbs:
      - patch

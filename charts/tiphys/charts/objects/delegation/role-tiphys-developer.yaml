# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-developer
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: delegation
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - get
      - list
      - watch
      - create
      - patch
      - update
  - apiGroups:
      - argoproj.io
    resources:
      - workflowtemplates
      - cronworkflows
    verbs:
      - get
      - list
      - watch
  - apiGroups:
      - ''
    resources:
      - pods
      - pods/log
    verbs:
      - get
      - list
      - watch
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - get
      - list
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
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-reports
    resources:
      - secrets
    verbs:
      - get
  - apiGroups:
      - tiphys.dev
    resourceNames:
      - backup
      - check-cluster
      - incident-report
      - verify-backup
    resources:
      - runbooks
    verbs:
      - run

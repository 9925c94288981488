# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-schedules
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - list
  - apiGroups:
      - argoproj.io
    resourceNames:
      - backup
      - verify-backup
      - prune-backups
      - game-day
      - archive-binlogs
      - compare-members
      - guard-joins
      - mirror-backups
      - follow-archive
    resources:
      - workflowtemplates
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - get
      - list
      - create
      - delete
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - list
      - delete
  - apiGroups:
      - argoproj.io
    resources:
      - cronworkflows
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resourceNames:
      - schedule-binlogs
    resources:
      - cronworkflows
    verbs:
      - get
      - patch
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-clusters
    resources:
      - configmaps
    verbs:
      - get

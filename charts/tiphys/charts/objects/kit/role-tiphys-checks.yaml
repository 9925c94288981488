# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-checks
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - ''
    resources:
      - configmaps
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - events
    verbs:
      - list
  - apiGroups:
      - policy
    resources:
      - poddisruptionbudgets
    verbs:
      - list
  - apiGroups:
      - apps
    resources:
      - statefulsets
      - deployments
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resources:
      - cronworkflows
      - sensors
    verbs:
      - list
  - apiGroups:
      - argoproj.io
    resourceNames:
      - calendar
    resources:
      - eventsources
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resourceNames:
      - nightly-backup
    resources:
      - cronworkflows
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resourceNames:
      - backup
      - verify-backup
      - game-day
      - archive-binlogs
      - compare-members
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
      - create
  - apiGroups:
      - argoproj.io
    resourceNames:
      - incident-report
      - auto-repair
    resources:
      - workflowtemplates
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-incidents
    resources:
      - configmaps
    verbs:
      - patch

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-runbooks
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
      - create
      - patch
  - apiGroups:
      - ''
    resources:
      - resourcequotas
      - limitranges
    verbs:
      - list
  - apiGroups:
      - mysql.oracle.com
    resources:
      - mysqlbackups
    verbs:
      - get
      - list
  - apiGroups:
      - ''
    resources:
      - secrets
    verbs:
      - get
      - create
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - get
      - list
      - patch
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
      - pods/exec
    verbs:
      - get
      - create
  - apiGroups:
      - ''
    resources:
      - pods/log
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - services
    verbs:
      - get
      - list
  - apiGroups:
      - ''
    resources:
      - serviceaccounts
    verbs:
      - get
  - apiGroups:
      - apps
    resources:
      - statefulsets
      - deployments
    verbs:
      - get
  - apiGroups:
      - policy
    resources:
      - poddisruptionbudgets
    verbs:
      - get
  - apiGroups:
      - rbac.authorization.k8s.io
    resources:
      - rolebindings
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - events
    verbs:
      - list
  - apiGroups:
      - ''
    resources:
      - persistentvolumeclaims
    verbs:
      - list
      - patch
      - delete
  - apiGroups:
      - ''
    resources:
      - configmaps
    verbs:
      - get
  - apiGroups:
      - policy
    resources:
      - poddisruptionbudgets
    verbs:
      - list
  - apiGroups:
      - networking.k8s.io
    resources:
      - networkpolicies
    verbs:
      - get
      - list
      - create
      - delete
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - list
  - apiGroups:
      - argoproj.io
    resources:
      - cronworkflows
    verbs:
      - list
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
    resources:
      - sensors
    verbs:
      - list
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
      - repair-cluster
      - purge-binlogs
      - resize-storage
    resources:
      - workflowtemplates
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-incidents
      - tiphys-automation
    resources:
      - configmaps
    verbs:
      - patch
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-settings
    resources:
      - configmaps
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-drills
    resources:
      - configmaps
    verbs:
      - get
      - patch

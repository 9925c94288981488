# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "0"
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - argoproj.io
    resourceNames:
      - check-all-clusters
      - daily-prune-backups
      - nightly-backup
      - reap
      - schedule-binlogs
      - weekly-compare-members
      - weekly-game-day
      - weekly-verify-backup
    resources:
      - cronworkflows
    verbs:
      - get
      - patch
  - apiGroups:
      - argoproj.io
    resources:
      - workflowtemplates
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - create
      - get
      - delete

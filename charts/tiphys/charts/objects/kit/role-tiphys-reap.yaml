# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - get
      - list
      - patch
  - apiGroups:
      - ''
    resources:
      - configmaps
    verbs:
      - list
      - delete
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
      - delete

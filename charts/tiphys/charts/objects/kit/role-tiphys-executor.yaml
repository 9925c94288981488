# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-executor
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - argoproj.io
    resources:
      - workflowtaskresults
    verbs:
      - create
      - patch
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - namespaces
    verbs:
      - get

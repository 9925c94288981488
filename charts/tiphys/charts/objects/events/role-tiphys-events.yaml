# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-events
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - create
  - apiGroups:
      - ''
    resources:
      - configmaps
    verbs:
      - create
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-probe
    resources:
      - configmaps
    verbs:
      - get
      - patch

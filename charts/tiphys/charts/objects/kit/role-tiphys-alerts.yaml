# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-alerts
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
    resources:
      - workflows
    verbs:
      - get
      - list
      - create
      - delete
  - apiGroups:
      - argoproj.io
    resources:
      - workflowtemplates
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-alerts
      - tiphys-triggerable
      - tiphys-clusters
    resources:
      - configmaps
    verbs:
      - get
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-incidents
    resources:
      - configmaps
    verbs:
      - get
      - patch

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-incidents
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
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - get
      - list
  - apiGroups:
      - ''
    resources:
      - secrets
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - pods
      - events
      - persistentvolumeclaims
    verbs:
      - list
  - apiGroups:
      - ''
    resources:
      - pods/log
      - services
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
      - ''
    resourceNames:
      - tiphys-clusters
    resources:
      - configmaps
    verbs:
      - get
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - list

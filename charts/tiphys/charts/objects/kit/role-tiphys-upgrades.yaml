# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-upgrades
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
      - patch
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - create
      - delete
  - apiGroups:
      - ''
    resources:
      - secrets
    verbs:
      - create
      - delete
  - apiGroups:
      - ''
    resources:
      - persistentvolumeclaims
    verbs:
      - list
      - delete
  - apiGroups:
      - ''
    resources:
      - resourcequotas
      - limitranges
      - events
    verbs:
      - list
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - list
  - apiGroups:
      - apps
    resources:
      - statefulsets
    verbs:
      - get
      - patch
  - apiGroups:
      - apps
    resources:
      - deployments
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - secrets
    verbs:
      - get
  - apiGroups:
      - ''
    resources:
      - serviceaccounts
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
      - pods
    verbs:
      - get
      - list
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
      - services
    verbs:
      - get
  - apiGroups:
      - ''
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
      - patch
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-encryption
    resources:
      - configmaps
    verbs:
      - patch

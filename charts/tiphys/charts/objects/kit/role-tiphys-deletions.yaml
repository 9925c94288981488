# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-deletions
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
rules:
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - patch
      - delete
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
      - secrets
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
      - ''
    resources:
      - services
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
  - apiGroups:
      - argoproj.io
    resources:
      - workflows
    verbs:
      - list
      - patch

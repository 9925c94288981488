# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-databases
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
      - ''
    resources:
      - secrets
    verbs:
      - get
      - create
      - patch
      - delete
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - list
  - apiGroups:
      - ''
    resources:
      - services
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
      - ''
    resourceNames:
      - tiphys-drills
    resources:
      - configmaps
    verbs:
      - get
      - patch

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-drains-@NAMESPACE@
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: nodes
rules:
  - apiGroups:
      - ''
    resources:
      - nodes
    verbs:
      - get
      - list
      - patch
  - apiGroups:
      - ''
    resources:
      - pods
    verbs:
      - list
  - apiGroups:
      - ''
    resources:
      - pods/eviction
    verbs:
      - create
  - apiGroups:
      - policy
    resources:
      - poddisruptionbudgets
    verbs:
      - list
  - apiGroups:
      - ''
    resources:
      - persistentvolumeclaims
      - persistentvolumes
    verbs:
      - list
  - apiGroups:
      - mysql.oracle.com
    resources:
      - innodbclusters
    verbs:
      - list
  - apiGroups:
      - ''
    resourceNames:
      - tiphys-clusters
    resources:
      - configmaps
    verbs:
      - get

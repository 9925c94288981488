# For guard-joins.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-guards
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# guard-joins reads the InnoDBCluster and its passwords, and finds its servers.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-guards
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  # Patch ends the operator's delay for a new pod, which is in an annotation.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list", "patch"]
  # Labels and annotations that are declared for the clusters, and the kill switch of automatic repairs.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters", "tiphys-settings"]
    verbs: ["get"]
  # The guard rejoins no server while a run works on the cluster.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-guards
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-guards
subjects:
  - kind: ServiceAccount
    name: tiphys-guards
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-guards-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-guards
    namespace: tiphys

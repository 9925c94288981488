# For compare-members.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-comparisons
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
# compare-members reads the InnoDBCluster and its root password, and finds its servers.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-comparisons
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch stores the progress in an annotation.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-comparisons
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-comparisons
subjects:
  - kind: ServiceAccount
    name: tiphys-comparisons
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-comparisons-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-comparisons
    namespace: tiphys

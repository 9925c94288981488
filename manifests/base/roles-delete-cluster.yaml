# Only for delete-cluster. It also has the role of backups, for the last one.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-deletions
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-deletions
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch releases a cluster that never started.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["patch", "delete"]
  # Patch records the claims of the deleted cluster, so that another run can finish the deletion.
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "patch", "delete"]
  # It finds the Secrets of the cluster's logins, also if the servers are down.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["list"]
  # The operator would also stop another workload that has one of the cluster's names.
  - apiGroups: ["apps"]
    resources: ["statefulsets", "deployments"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
  # The journal of cluster locks.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["get", "patch"]
  # It stops the cluster's permanent runs.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-deletions
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-deletions
subjects:
  - kind: ServiceAccount
    name: tiphys-deletions
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-deletions-backups
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-backups
subjects:
  - kind: ServiceAccount
    name: tiphys-deletions
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-deletions-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-deletions
    namespace: tiphys

# Only for rotate-credentials, which changes Secrets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-credentials
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-credentials
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch locks the cluster. List finds the clusters that share its root Secret.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  # The names of a cluster's Secrets vary, so RBAC cannot restrict the rule to them.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "patch"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  # The plan names the volumes that a scale-down has left, which keep the previous passwords.
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list"]
  # The Routers are evicted, so that disruption budgets apply.
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # A cluster can be declared as protected here.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters"]
    verbs: ["get"]
  # The journal of cluster locks.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-credentials
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-credentials
subjects:
  - kind: ServiceAccount
    name: tiphys-credentials
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-credentials-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-credentials
    namespace: tiphys

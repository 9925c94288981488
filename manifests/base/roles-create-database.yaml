# Only for create-database, which creates Secrets.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-databases
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-databases
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch locks the cluster. List names the existing clusters after a misspelled name.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  # The names vary, so RBAC cannot restrict the rule. Patch marks a new Secret as finished. Delete is for remove.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create", "patch", "delete"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  # The new account logs in through the Routers' Service.
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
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
  name: tiphys-databases
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-databases
subjects:
  - kind: ServiceAccount
    name: tiphys-databases
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-databases-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-databases
    namespace: tiphys

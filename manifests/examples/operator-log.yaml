# Optional: lets incident-report read the log of the MySQL operator. Add one subject for each namespace of Tiphys.
#
# RBAC cannot restrict this to some lines. The report keeps only those of its own cluster, but anyone who can create a
# pod in a subject's namespace can read the whole log of every pod in the operator's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-operator-log
  namespace: mysql-operator
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-operator-log
  namespace: mysql-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-operator-log
subjects:
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: tiphys

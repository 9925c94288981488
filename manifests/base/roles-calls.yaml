# For the step `call`. It can start, approve and stop any run. See docs/pipelines.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-calls
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-calls
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch stops the child of a caller that was stopped.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "create", "patch"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    verbs: ["get"]
  # For --if-exists.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-calls
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-calls
subjects:
  - kind: ServiceAccount
    name: tiphys-calls
    namespace: tiphys

# Only for rehearse-migration. It also has the role of verifications, for its scratch cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-rehearsals
  namespace: tiphys
  labels:
    app.kubernetes.io/part-of: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-rehearsals
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # It starts the user's template that runs the migration.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["create"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-rehearsals
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-rehearsals
subjects:
  - kind: ServiceAccount
    name: tiphys-rehearsals
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-rehearsals-verifications
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-verifications
subjects:
  - kind: ServiceAccount
    name: tiphys-rehearsals
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-rehearsals-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-rehearsals
    namespace: tiphys

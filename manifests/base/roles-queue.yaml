# A queued run reads the Workflow that holds its cluster's lock, and waits while that run rolls back.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-queue
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-queue
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-queue
subjects:
  - kind: ServiceAccount
    name: tiphys-backups
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-comparisons
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-config
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-credentials
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-databases
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-deletions
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-rebuilds
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-repairs
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-resizes
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-resources
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-verifications
    namespace: tiphys

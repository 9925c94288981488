# Before a step logs in to a server or Router, it reads that pod's certificate through a port forward (docs/tls.md).
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-certificates
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # A WebSocket needs get, and newer API servers also ask for create.
  - apiGroups: [""]
    resources: ["pods/portforward"]
    verbs: ["get", "create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-certificates
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-certificates
subjects:
  - kind: ServiceAccount
    name: tiphys-backups
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-binlogs
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-clones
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
    name: tiphys-game-days
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-guards
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-rebuilds
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-rehearsals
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
    name: tiphys-standbys
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-verifications
    namespace: tiphys

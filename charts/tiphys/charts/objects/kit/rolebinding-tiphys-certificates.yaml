# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-certificates
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
roleRef:
  kind: Role
  name: tiphys-certificates
  apiGroup: rbac.authorization.k8s.io
subjects:
  - kind: ServiceAccount
    name: tiphys-backups
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-binlogs
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-clones
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-comparisons
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-config
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-credentials
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-databases
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-deletions
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-game-days
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-guards
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-rebuilds
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-rehearsals
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-repairs
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-resizes
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-resources
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-standbys
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-verifications
    namespace: '@NAMESPACE@'

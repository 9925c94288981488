# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-executor
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
roleRef:
  kind: Role
  name: tiphys-executor
  apiGroup: rbac.authorization.k8s.io
subjects:
  - kind: ServiceAccount
    name: tiphys-clones
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-alerts
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-binlogs
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-standbys
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-notify
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-backups
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-verifications
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-schedules
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-game-days
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-calls
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-config
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: '@NAMESPACE@'
  - kind: ServiceAccount
    name: tiphys-rebuilds
    namespace: '@NAMESPACE@'

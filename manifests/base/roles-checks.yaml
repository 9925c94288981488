# The health checks need this in addition to the role tiphys-repairs. Neither role can delete or evict anything.
#
# The checks share the account of repair-cluster, which also uses S3 and reads nodes. Cloud roles, pull secrets and node
# permissions are attached to accounts by name, so a new account would lack them after an upgrade.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-checks
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # The cluster's ConfigMap, whose name varies, is compared with spec.mycnf.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  # Events say why a cluster does not start.
  - apiGroups: [""]
    resources: ["events"]
    verbs: ["list"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["list"]
  # The operator may have taken another workload for the cluster's own.
  - apiGroups: ["apps"]
    resources: ["statefulsets", "deployments"]
    verbs: ["get"]
  # Stopped schedules are findings, and the test event must reach every Sensor.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows", "sensors"]
    verbs: ["list"]
  # The calendar's exclusion dates are checked.
  - apiGroups: ["argoproj.io"]
    resources: ["eventsources"]
    resourceNames: ["calendar"]
    verbs: ["get"]
  # The age limit of backups comes from their schedule.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    resourceNames: ["nightly-backup"]
    verbs: ["get"]
  # The parameters in a cluster's annotations are checked against these templates.
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    resourceNames: ["backup", "verify-backup", "game-day", "archive-binlogs", "compare-members"]
    verbs: ["get"]
  # The hourly check starts incident reports and automatic repairs, and records the incidents. RBAC cannot limit which
  # Workflows it creates, or which account they use.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "create"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    resourceNames: ["incident-report", "auto-repair"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-incidents"]
    verbs: ["patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-checks
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-checks
subjects:
  - kind: ServiceAccount
    name: tiphys-repairs
    namespace: tiphys

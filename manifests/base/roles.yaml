# The least that each part needs, in its own namespace; only draining a node needs more, see tiphys-drains below.
#
# What every pod of a workflow needs: Argo's executor reports results through this.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-executor
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtaskresults"]
    verbs: ["create", "patch"]
---
# What the steps of the runbooks do to clusters.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch changes what a runbook is asked to change, and notes on the cluster what a drill is about to do.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "create", "patch"]
  # restore reads where the operator's own backups lie.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["mysqlbackups"]
    verbs: ["get", "list"]
  # Root passwords of the clusters: read by every step that speaks SQL, made by deploy-cluster.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create"]
  # Delete is the fault delete-pod. Patch annotates a server that restarted during a replay, so that the operator retries.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "patch", "delete"]
  # rolling-restart asks for evictions, which disruption budgets may hold.
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # Faults that signal a process, and reap, which thaws a frozen one. A WebSocket asks for get, older clients for create.
  - apiGroups: [""]
    resources: ["pods/exec"]
    verbs: ["get", "create"]
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
  # deploy-cluster tells why the operator refuses a cluster.
  - apiGroups: [""]
    resources: ["events"]
    verbs: ["list"]
  # scale-cluster removes the volumes of servers that are gone, when asked to.
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "delete"]
  # check-cluster compares the cluster's ConfigMap, of any name, with spec.mycnf, and looks for a disruption budget.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["list"]
  # The fault partition: a policy that cuts off one pod, owned by its run. List finds those of one run.
  - apiGroups: ["networking.k8s.io"]
    resources: ["networkpolicies"]
    verbs: ["get", "list", "create", "delete"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
  # The kill switch of the drills.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-settings"]
    verbs: ["get"]
  # The book of drills: what each is about to change is in it before it is changed, and taken out when it is undone.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["get", "patch"]
---
# What backup and prune-backups need: they read the cluster's object and its root password, and find its servers. The
# backups themselves are in S3, whose keys stand in the steps' environment.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-backups
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list"]
  # For method=operator: the MySQLBackup, and a Secret with the bucket's keys in the form that the operator wants, both
  # removed when it is done.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["mysqlbackups"]
    verbs: ["get", "list", "create", "delete"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create", "delete"]
  # The operator's Job of a backup that failed is suspended before its Secret goes.
  - apiGroups: ["batch"]
    resources: ["jobs"]
    verbs: ["get", "patch"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
---
# What archive-binlogs needs: the cluster's object, its servers, and its root password to create its own MySQL account.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-binlogs
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
---
# What verify-backup needs: it makes a scratch cluster with a Secret of its own, and removes both with the volumes. A
# Role cannot say "only those it made"; the step checks the label and the uid.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-verifications
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "create", "patch", "delete"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create", "delete"]
  # Patch annotates a scratch server that restarted during the replay, so that the operator retries.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list", "patch"]
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "delete"]
  # The queries that a restored backup must answer: their ConfigMap may have any name.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  # The scratch cluster is written down before it is made, for reap to find its volumes.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["patch"]
  # The scratch cluster is owned by its run; and whose drill or scratch cluster is it, and does it still run? reap asks
  # that before it undoes anything.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
---
# What set-config needs, and reap to undo it. The ConfigMap of a cluster is called CLUSTER-initconf, and a Role knows no
# patterns: patch may change any ConfigMap of the namespace, the drills' kill switch among them. So this is an account of
# its own, and the step patches that one name only.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-config
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get", "patch"]
  # Patch writes spec.mycnf, and the note of what is about to be changed.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  # Static settings: a rolling restart; delete makes a pod anew whose server does not start with what it was given.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "delete"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # What a server says that does not start.
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
---
# What upgrade-cluster needs, and reap to take a cluster back. Patch on StatefulSets could change what any of the
# namespace runs, so this is an account of its own; the step patches the update strategy of the cluster's own.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch writes spec.version, and the note of what is about to be changed.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: ["apps"]
    resources: ["statefulsets"]
    verbs: ["get", "patch"]
  - apiGroups: ["apps"]
    resources: ["deployments"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  # Servers are evicted; delete is for a pod that does not come up, which no controller replaces.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "delete"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # The clients that measure write through the Routers' Service.
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
  # The cluster's ConfigMap, of any name, is looked through for settings that the new version does not know.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["patch"]
---
# What the schedules need: find the clusters that have opted in, and start runs of the pack's templates.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-schedules
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["list"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    resourceNames: ["backup", "verify-backup", "prune-backups", "game-day", "archive-binlogs"]
    verbs: ["get"]
  # Delete replaces archivers that are outdated or lost. A Role cannot say "only runs of that template".
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "list", "create", "delete"]
---
# What game-day needs: it starts drills' runs, answers for the approval that it has got itself, stops what still runs,
# and looks the cluster over between them; the drills have their own accounts. Patch may change any run of the namespace:
# a Role cannot say "only those it made".
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-game-days
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "list", "create", "patch"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    resourceNames: ["failover-drill", "node-drain-drill"]
    verbs: ["get"]
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list"]
  # Is the cluster steady? Members are asked by SQL, as root.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
  # The kill switch.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-settings"]
    verbs: ["get"]
---
# What reap needs beside the rights of those that it cleans up after: to stop a drill whose game day is gone, and to
# throw away the dead letters of events that came twice. A Role cannot say "only those with the label".
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["list", "delete"]
---
# What node-drain-drill needs beside the rights of a runbook: a node's pods may be in any namespace. Whoever may start
# that drill may empty any node on which a server of a cluster runs that is labelled tiphys.dev/drills=allowed.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-drains
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch cordons it, with the note of whose cordon it is.
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # How many pods each budget lets go, and whether the volume of a pod is bound to the node, for the dry run.
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["persistentvolumeclaims", "persistentvolumes"]
    verbs: ["list"]
  # Whether another cluster with a member on the node is open to drills, too.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["list"]
---
# How the nodes of a cluster's members are, for switch-primary: without this it goes by their pods alone. check-cluster
# lists them for cordons that were left behind: without this it says that it cannot tell.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-nodes
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list"]
---
# The version of MySQL's operator, in whichever namespace it runs, for upgrade-cluster: without this it goes by the
# cluster's own pods, which may be older. A list by a field selector of that one name is all that this allows.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["apps"]
    resources: ["deployments"]
    resourceNames: ["mysql-operator"]
    verbs: ["list"]
---
# What reap needs to give back the nodes of drills that are gone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: [""]
    resources: ["nodes"]
    verbs: ["get", "list", "patch"]
---
# What the calendar does: it keeps when each event came last.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-calendar"]
    verbs: ["get", "update"]
---
# What the Sensors do: they create Workflows, and dead letters where they cannot.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-events
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["create"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-executor
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-executor
subjects:
  - kind: ServiceAccount
    name: tiphys-binlogs
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-backups
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-verifications
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-schedules
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-game-days
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-config
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-upgrades
subjects:
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
  # It takes back what a run that was cut off has begun.
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-config
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-config
subjects:
  - kind: ServiceAccount
    name: tiphys-config
    namespace: tiphys
  # It undoes what a run that was cut off has begun.
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-game-days
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-game-days
subjects:
  - kind: ServiceAccount
    name: tiphys-game-days
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-reap
subjects:
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-runbooks
subjects:
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: tiphys
  # It undoes what drills left behind.
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-drains
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-drains
subjects:
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-nodes
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-nodes
subjects:
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-upgrades
subjects:
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: tiphys-reap
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: tiphys-reap
subjects:
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-calendar
subjects:
  - kind: ServiceAccount
    name: tiphys-calendar
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-events
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-events
subjects:
  - kind: ServiceAccount
    name: tiphys-events
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-backups
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-backups
subjects:
  - kind: ServiceAccount
    name: tiphys-backups
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-verifications
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-verifications
subjects:
  - kind: ServiceAccount
    name: tiphys-verifications
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-schedules
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-schedules
subjects:
  - kind: ServiceAccount
    name: tiphys-schedules
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-binlogs
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-binlogs
subjects:
  - kind: ServiceAccount
    name: tiphys-binlogs
    namespace: tiphys

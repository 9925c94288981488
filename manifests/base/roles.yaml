# The minimum permissions of each component. All are limited to the namespace. The optional cluster-wide ones are in
# ../node-permissions/roles.yaml.
#
# Every workflow pod needs this role, because Argo's executor reports results through WorkflowTaskResults.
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
  # A step reads its own pod, and exits if it has been replaced.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get"]
  # The namespace's UID is a part of the installation ID. In a Role, this rule covers only the Role's own namespace.
  - apiGroups: [""]
    resources: ["namespaces"]
    verbs: ["get"]
---
# Permissions that runbook steps need to manage MySQL clusters. They include those of the health checks, whose code
# also runs in auto-repair and in custom runbooks.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch applies a runbook's change, and records a drill's planned changes on the cluster.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "create", "patch"]
  # A new cluster gets the requests and limits that a quota demands.
  - apiGroups: [""]
    resources: ["resourcequotas", "limitranges"]
    verbs: ["list"]
  # restore looks up the location of the operator's own backups.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["mysqlbackups"]
    verbs: ["get", "list"]
  # Root passwords of the clusters. Every step that runs SQL reads them, and deploy-cluster creates them.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create"]
  # Delete is for the delete-pod fault. Patch annotates a server that restarted during a replay, so that the operator
  # retries.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "patch", "delete"]
  # rolling-restart evicts pods, so that disruption budgets apply.
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # For faults that signal a process, and for reap to resume a frozen one. WebSocket clients need get, and older clients
  # need create.
  - apiGroups: [""]
    resources: ["pods/exec"]
    verbs: ["get", "create"]
  # The diagnosis reads why a server has exited.
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
  # A restored copy gets no pod label that a Service selects.
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get", "list"]
  # restore checks that the account in a copied spec exists.
  - apiGroups: [""]
    resources: ["serviceaccounts"]
    verbs: ["get"]
  # A new cluster is refused if a name that the operator would use is taken.
  - apiGroups: ["apps"]
    resources: ["statefulsets", "deployments"]
    verbs: ["get"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["get"]
  - apiGroups: ["rbac.authorization.k8s.io"]
    resources: ["rolebindings"]
    verbs: ["get"]
  # deploy-cluster reports why a cluster does not start.
  - apiGroups: [""]
    resources: ["events"]
    verbs: ["list"]
  # scale-cluster can delete the volumes of removed servers on request. deploy-cluster and reap remove the record of a
  # stopped deletion from a claim that is used again, and mark the claims of a masked cluster.
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "patch", "delete"]
  # check-cluster compares the cluster's ConfigMap, whose name varies, with spec.mycnf, and checks for a disruption
  # budget.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["list"]
  # The partition fault isolates one pod with a policy that its run owns. List finds the policies of a run.
  - apiGroups: ["networking.k8s.io"]
    resources: ["networkpolicies"]
    verbs: ["get", "list", "create", "delete"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
  # check-cluster reports stopped schedules, and checks the parameters in a cluster's annotations.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    verbs: ["list"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    resourceNames: ["backup", "verify-backup", "game-day", "archive-binlogs", "compare-members"]
    verbs: ["get"]
  # check-cluster checks the calendar's exclusion dates.
  - apiGroups: ["argoproj.io"]
    resources: ["eventsources"]
    resourceNames: ["calendar"]
    verbs: ["get"]
  # check-cluster takes the age limit of backups from their schedule.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    resourceNames: ["nightly-backup"]
    verbs: ["get"]
  # check-all-clusters expects its test event to reach every Sensor.
  - apiGroups: ["argoproj.io"]
    resources: ["sensors"]
    verbs: ["list"]
  # check-all-clusters starts an incident report after an unexpected failover, auto-repair starts cures, and both
  # record that they did.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "create"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    resourceNames: ["incident-report", "auto-repair", "repair-cluster", "purge-binlogs", "resize-storage"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-incidents", "tiphys-automation"]
    verbs: ["patch"]
  # The kill switch for drills.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-settings"]
    verbs: ["get"]
  # The drill journal. A change is recorded before it is made, and removed after it is undone.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["get", "patch"]
---
# backup and prune-backups read the InnoDBCluster and its root password, and find its servers. The backups are stored in
# S3, whose keys are in the steps' environment.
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
  # For method=operator, which creates a MySQLBackup and a Secret with the S3 keys in the operator's format. Both are
  # deleted afterwards.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["mysqlbackups"]
    verbs: ["get", "list", "create", "delete"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create", "delete"]
  # The operator's Job for a failed backup is suspended before its Secret is deleted.
  - apiGroups: ["batch"]
    resources: ["jobs"]
    verbs: ["get", "patch"]
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list"]
  # Labels and annotations that are declared for the clusters.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters"]
    verbs: ["get"]
  # The record that the installation uses a backup key.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-encryption"]
    verbs: ["patch"]
---
# rebuild-member locks the InnoDBCluster, reads its root password, and deletes one member's volume claim and pod.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-rebuilds
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["pods", "persistentvolumeclaims"]
    verbs: ["list", "delete"]
  # The operator's delay for the new pod is in an annotation.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["patch"]
  # A cluster can be declared as production here.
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
# archive-binlogs reads the InnoDBCluster and its pods, and uses the root password to create its own MySQL account.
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
  # Labels and annotations that are declared for the clusters, and the settings that a permanent run watches.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters", "tiphys-settings"]
    verbs: ["get"]
  # The record that the installation uses a backup key.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-encryption"]
    verbs: ["patch"]
---
# A standby's follower needs this in addition to the role tiphys-binlogs. It reports in an annotation of the cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-standbys
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["patch"]
  # A delayed standby waits for a promotion.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
---
# The step that restores a physical backup needs this in addition to the runbook role. It replaces the new cluster's
# root password and deletes its donor Secret. The names vary, so RBAC cannot restrict the rule to those two Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-clones
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["patch", "delete"]
---
# incident-report only reads. For the operator's log, see manifests/examples/operator-log.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-incidents
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # A report names the submitter and the approver of its run.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get"]
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list"]
  # The root password for its queries, and the values that it removes from the report.
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["pods", "events", "persistentvolumeclaims"]
    verbs: ["list"]
  # The health checks connect through the Routers' Service.
  - apiGroups: [""]
    resources: ["pods/log", "services"]
    verbs: ["get"]
  # The operator may have taken another workload for the cluster's own.
  - apiGroups: ["apps"]
    resources: ["statefulsets", "deployments"]
    verbs: ["get"]
  # Automatic repairs can be requested here.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters"]
    verbs: ["get"]
  # A run of Tiphys may have caused the disruption.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
---
# verify-backup creates a scratch cluster and its Secret, and deletes both along with the volumes. RBAC cannot restrict
# this to the objects that it created, so the step checks the label and UID.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-verifications
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # A report names the submitter and the approver of its run.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get"]
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "create", "patch", "delete"]
  # A new cluster gets the requests and limits that a quota demands.
  - apiGroups: [""]
    resources: ["resourcequotas", "limitranges"]
    verbs: ["list"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get", "create", "patch", "delete"]
  # migrate-in stores the source's CA on the primary, and loads run df before they sort large indexes.
  - apiGroups: [""]
    resources: ["pods/exec"]
    verbs: ["get", "create"]
  # The log shows whether a scratch server has crashed because its volume was full.
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
  # Patch annotates a scratch server that restarted during the replay, so that the operator retries.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list", "patch"]
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "delete"]
  # Events say why a scratch cluster does not start.
  - apiGroups: [""]
    resources: ["events"]
    verbs: ["list"]
  # The account in a backup's stored spec is used only if it exists.
  - apiGroups: [""]
    resources: ["serviceaccounts"]
    verbs: ["get"]
  # A scratch cluster is refused if a name that the operator would use is taken.
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
  - apiGroups: ["apps"]
    resources: ["statefulsets", "deployments"]
    verbs: ["get"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["get"]
  - apiGroups: ["rbac.authorization.k8s.io"]
    resources: ["rolebindings"]
    verbs: ["get"]
  # The user's verification queries, in a ConfigMap whose name varies.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  # The scratch cluster is recorded before it is created, so that reap can find its volumes.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["patch"]
  # A run owns its scratch cluster. reap also checks that the run behind a drill or scratch cluster has ended before it
  # undoes anything.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
---
# For set-config, and for reap to undo it. A cluster's ConfigMap is named CLUSTER-initconf, and RBAC has no name
# patterns, so this role can patch any ConfigMap in the namespace, including the kill switch. It therefore has a
# separate account, and the step patches only that one name.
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
  # Patch writes spec.mycnf and the record of the planned change.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  # Static settings need a rolling restart. Delete recreates a pod whose server does not start with the new settings.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "delete"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # Read the log of a server that does not start.
  - apiGroups: [""]
    resources: ["pods/log"]
    verbs: ["get"]
---
# For upgrade-cluster, and for reap to roll back an upgrade. Patch on StatefulSets could change any StatefulSet in the
# namespace, so this role has a separate account. The step patches only the update strategy of the cluster's
# StatefulSet.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-upgrades
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  # Patch writes spec.version and the record of the planned change.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["get", "list", "patch"]
  # These five rules are for the scratch cluster of a rehearsal, which the run owns.
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["create", "delete"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["create", "delete"]
  - apiGroups: [""]
    resources: ["persistentvolumeclaims"]
    verbs: ["list", "delete"]
  - apiGroups: [""]
    resources: ["resourcequotas", "limitranges", "events"]
    verbs: ["list"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["list"]
  - apiGroups: ["apps"]
    resources: ["statefulsets"]
    verbs: ["get", "patch"]
  - apiGroups: ["apps"]
    resources: ["deployments"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["secrets"]
    verbs: ["get"]
  # A scratch cluster is refused if a name that the operator would use is taken.
  - apiGroups: [""]
    resources: ["serviceaccounts"]
    verbs: ["get"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["get"]
  - apiGroups: ["rbac.authorization.k8s.io"]
    resources: ["rolebindings"]
    verbs: ["get"]
  # Servers are evicted. Delete is for a pod that fails to start, which no controller would replace.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "list", "delete"]
  - apiGroups: [""]
    resources: ["pods/eviction"]
    verbs: ["create"]
  # The test clients write through the Routers' Service.
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["get"]
  # The cluster's ConfigMap, whose name varies, is checked for settings that the new version does not support.
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-drills"]
    verbs: ["patch"]
  # The record that the installation uses a backup key.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-encryption"]
    verbs: ["patch"]
---
# The schedules list the clusters that have opted in, and start runs of the Tiphys templates.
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
    resourceNames:
      ["backup", "verify-backup", "prune-backups", "game-day", "archive-binlogs", "compare-members", "guard-joins",
       "mirror-backups", "follow-archive"]
    verbs: ["get"]
  # Delete replaces outdated or lost archivers. RBAC cannot restrict it to the runs of one template.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "list", "create", "delete"]
  # schedule-binlogs deletes the pods of steps on lost nodes.
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list", "delete"]
  # The day of a weekly backup depends on the time zone of the schedule, which may be a copy with another name.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    verbs: ["get"]
  # schedule-binlogs labels its own CronWorkflow as idle while no cluster needs it.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    resourceNames: ["schedule-binlogs"]
    verbs: ["get", "patch"]
  # Labels and annotations that are declared for the clusters.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters"]
    verbs: ["get"]
---
# game-day starts drill runs, passes its own approval on to them, stops unfinished ones, and checks the cluster between
# drills. The drills use their own accounts. RBAC cannot restrict patch to the runs that game-day created, so it applies
# to any run in the namespace.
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
  # To check that the cluster is stable, the step queries the members as root.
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
  # Labels and annotations that are declared for the clusters.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-clusters"]
    verbs: ["get"]
---
# reap needs these in addition to the roles of the runbooks that it cleans up after. It stops drills whose game day no
# longer exists, and deletes the dead letters of duplicate events. RBAC cannot restrict this by label.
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
  # reap removes the idle label from schedule-binlogs when a cluster opts in.
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    resourceNames: ["schedule-binlogs"]
    verbs: ["get", "patch"]
  # reap reports an invalid run only if its template belongs to Tiphys.
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    verbs: ["get"]
  # A memoized resubmit that hangs releases its locks only if it is deleted.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["delete"]
---
# The notify step reads its own run and the destinations, and records what it has sent.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-notify
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["secrets"]
    resourceNames: ["tiphys-notify"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-settings"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-notify-state"]
    verbs: ["get", "patch"]
---
# dispatch-alerts and dispatch-failure start runs. They cannot read Secrets or change clusters themselves.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-alerts
  labels:
    app.kubernetes.io/part-of: tiphys
rules:
  - apiGroups: ["mysql.oracle.com"]
    resources: ["innodbclusters"]
    verbs: ["list"]
  # List finds the run that caused a failure. Delete removes waiting runs of dispatch-alerts after they are handled.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["get", "list", "create", "delete"]
  # A run gets the instance ID of its template.
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-alerts", "tiphys-triggerable", "tiphys-clusters"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-incidents"]
    verbs: ["get", "patch"]
---
# The EventSource watch publishes changes of the servers' pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-watch
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["list", "watch"]
---
# The calendar records when each event last fired.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
rules:
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-calendar"]
    verbs: ["get", "update"]
---
# The Sensors create Workflows, or dead letters if that fails.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-events
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["create"]
  - apiGroups: [""]
    resources: ["configmaps"]
    verbs: ["create"]
  # They record the test events of the hourly check. Argo Events reads an object before it patches it.
  - apiGroups: [""]
    resources: ["configmaps"]
    resourceNames: ["tiphys-probe"]
    verbs: ["get", "patch"]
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
    name: tiphys-clones
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-alerts
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-binlogs
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-standbys
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-notify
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
    name: tiphys-calls
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-config
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-upgrades
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-rebuilds
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-rebuilds
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-rebuilds
subjects:
  - kind: ServiceAccount
    name: tiphys-rebuilds
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-notify
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-notify
subjects:
  - kind: ServiceAccount
    name: tiphys-notify
    namespace: tiphys
  # reap sends the notifications that no run has sent itself.
  - kind: ServiceAccount
    name: tiphys-reap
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
  # reap rolls back the changes of interrupted runs.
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
  # reap rolls back the changes of interrupted runs.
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
    name: tiphys-clones
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-runbooks
    namespace: tiphys
  # reap undoes the changes that drills left behind.
  - kind: ServiceAccount
    name: tiphys-reap
    namespace: tiphys
  - kind: ServiceAccount
    name: tiphys-drains
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-alerts
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-alerts
subjects:
  - kind: ServiceAccount
    name: tiphys-alerts
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-watch
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-watch
subjects:
  - kind: ServiceAccount
    name: tiphys-watch
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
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
    tiphys.dev/part: events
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
  - kind: ServiceAccount
    name: tiphys-standbys
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-standbys
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-standbys
subjects:
  - kind: ServiceAccount
    name: tiphys-standbys
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-incidents
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-incidents
subjects:
  - kind: ServiceAccount
    name: tiphys-incidents
    namespace: tiphys
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-clones
  labels:
    app.kubernetes.io/part-of: tiphys
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-clones
subjects:
  - kind: ServiceAccount
    name: tiphys-clones
    namespace: tiphys

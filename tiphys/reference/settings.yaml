# The source of docs/settings.md. Run `make render` after a change. tests/unit/tiphys/test_documentation.py fails if a key in
# the code is missing here, or if a key here is no longer in the code.
#
# A section has a `heading`, and optionally a `text`, a table of `keys`, the title of its first `column`, and the
# `config-map` from which the installed values are taken.

- heading: "## Cluster labels"
  text: |
    Set these labels on the InnoDBCluster, or [declare them](fleet.md#declared-clusters) in the ConfigMap
    `tiphys-clusters`. Schedules change only clusters that have opted in.

    `true` and `yes` mean `on`, and `false` and `no` mean `off`, in any letter case. On the InnoDBCluster itself, pruning,
    game days and drills need the exact value that this table shows.

    `check-cluster` reports a key that is unknown, misspelled or in the wrong place, or that has an invalid value, with
    the command that corrects it. Such a key has no effect, unless it appears to ask for protection or production, or to
    forbid drills. That also applies to a near misspelling of `tiphys.dev`.
  column: label
  keys:
    tiphys.dev/backups: "`on` enables scheduled [backups](backups.md), verification and pruning."
    tiphys.dev/binlogs: "`on` enables the [binlog archive](binlogs.md)."
    tiphys.dev/drills: "`allowed` permits drills. They are refused with `forbidden`, and without the label."
    tiphys.dev/environment: >-
      `production` (`prod`), `staging`, `test` or `development` (`dev`). In production, some runbooks need an
      [approval](safety.md#approval).
    tiphys.dev/protected: >-
      Any value other than `off`, `false` or `no` makes [every change](safety.md#protected-clusters) need an approval.
    tiphys.dev/game-day: "`on` enables a weekly [game day](failover-drill.md#game-day)."
    tiphys.dev/compare-members: "`on` enables a weekly [comparison of the members](compare-members.md#every-week)."
    tiphys.dev/join-guard: "`on` keeps the [join guard](join-guard.md) running."
    tiphys.dev/incidents: >-
      `on` starts an incident report after [a server fails](alerts.md#failed-servers) or the primary changes.

- heading: "## Cluster annotations"
  text: |
    [Parameters](runbooks.md) are written as `name=value` pairs, separated by spaces. You
    can declare annotations in `tiphys-clusters` too.
  column: annotation
  keys:
    tiphys.dev/backup: The parameters of the scheduled [backup](backups.md).
    tiphys.dev/backup-schedule: A [cron expression](backups.md#a-schedule-for-one-cluster) that replaces the nightly backup.
    tiphys.dev/weekly-backup: >-
      The parameters of an additional weekly backup, such as a [physical one](physical-backups.md). `day` selects the
      weekday.
    tiphys.dev/verify-backup: >-
      The parameters of the weekly [verification](verify.md). Its `max-rto` also limits the estimated
      [recovery time](verify.md#recovery-time).
    tiphys.dev/prune-backups: The [retention rules](prune.md), such as `keep-daily=14 keep-monthly=12`.
    tiphys.dev/archive-binlogs: The parameters of the [binlog archiver](binlogs.md), such as `max-lag-seconds=60`.
    tiphys.dev/mirror-backups: The parameters of a [mirror](mirror.md) that follows continuously, such as `to-bucket=offsite`.
    tiphys.dev/game-day: The parameters of the weekly [game day](failover-drill.md#every-week).
    tiphys.dev/compare-members: The parameters of the weekly [comparison](compare-members.md#every-week).
    tiphys.dev/app-url: The default URL for measuring [application downtime](reports.md#application-downtime).
    tiphys.dev/auto-repair: The runbooks that may [start automatically](advice.md#automatic-repairs), separated by commas or spaces.
    tiphys.dev/auto-repair-keep-binlogs: The age below which an automatic purge keeps binlogs. The default is `24h`.
    tiphys.dev/auto-repair-max-storage: The largest volume that an automatic resize may request, such as `200Gi`.

- heading: "## ConfigMaps"

- heading: "### tiphys-settings"
  text: |
    A change applies to steps that start afterwards, and to running archivers, mirrors and
    followers. Only the kill switch also affects running drills. With Helm, use the chart's value `settings` for all keys
    except `drills` and `auto-repair`.
  config-map: tiphys-settings
  keys:
    drills: >-
      The [kill switch](safety.md#stopping-a-run). `off`, or any other value except `on`, aborts and refuses drills. An
      absent key means `on`.
    auto-repair: The same switch for [automatic repairs](advice.md#automatic-repairs).
    max-concurrent-runs: The number of [slots](safety.md#locks) for work across all clusters.
    max-concurrent-dry-runs: The number of slots for dry runs.
    mysql-version: The [version](deploy.md#versions) or LTS series of a new cluster for which nothing else names one.
    operator-version: >-
      The tag of the operator's image, which limits that version. `tiphys install` sets it, if it can see the operator.
    require-encryption: >-
      `on` [refuses unencrypted data](backups.md#require-encryption) even before a key has been used. An invalid value
      counts as `on`.
    retired-backup-key: The fingerprint of the last key, to [stop encrypting](backups.md#stop-encrypting).
    clone-networks: >-
      Further addresses or networks, separated by commas, that may clone a backup during a
      [physical restore](physical-backups.md#restore-a-physical-backup). A service mesh or NAT can make this necessary.
    report-retention-days: "The days after which [reports](prune.md#reports) are deleted. Default: 0, which keeps them."
    artifact-secret: >-
      The Secret with which Argo stores and shows [reports](access.md#reports). Default: the Secret `tiphys-s3`. Install
      or upgrade again after a change.
    argo-ui-url: The address of the Argo UI. Notifications then link to the run and its report.
    notify-successes: >-
      `on` also reports every successful run that has a cluster. A list such as `backup, game-day` selects templates.
    s3-path-style: on, off, or auto (on if an endpoint is set).
    s3-server-side-encryption: none, AES256 or aws:kms.
    s3-kms-key-id: "KMS key for aws:kms. Default: the account's key."
    s3-storage-class: "Storage class, such as STANDARD_IA. Default: the bucket's class."
    s3-checksum: crc32, or none to send Content-MD5 instead.
    s3-timeout-seconds: Inactivity timeout for each request.
    installation-id: A fixed [installation ID](shared-bucket.md#installations), or its first 12 digits.
    s3-prefix: "Folder for all data in a shared bucket. Default: none."

- heading: "### tiphys-slots"
  config-map: tiphys-slots
  keys:
    max-concurrent-verifications: The number of [slots](safety.md#locks) for `verify-backup` and `rehearse-migration`.

- heading: "### tiphys-alerts"
  text: This optional ConfigMap controls what [alerts](alerts.md) start.
  keys:
    quiet-period: The time during which further alerts belong to the same incident, from `1s` to `24h`. The default is `30m`.
    runbooks: A mapping from alert names to [other runbooks](alerts.md#starting-other-runbooks).

- heading: "### Other ConfigMaps"
  text: You write the first three. Tiphys and its installers maintain the others.
  column: name
  keys:
    tiphys-clusters: The [declared labels and annotations](fleet.md#declared-clusters), with one key per cluster.
    tiphys-profiles: The [profiles](deploy.md#profiles) of new clusters, with one key per profile.
    CLUSTER-verify-queries: Your own queries for the [verification](verify.md) of a cluster's backups.
    tiphys-artifacts: The artifact repository in which Argo stores [reports](s3.md#reports).
    tiphys-install: The saved options of `tiphys install`.
    tiphys-drills: A copy of each [cluster lock](safety.md#locks), with the state that a rollback needs.
    tiphys-incidents: The latest incident run of each cluster. It holds at most 2,000 records.
    tiphys-notify-state: The problems that were reported, and the notifications that are not delivered yet.
    tiphys-triggerable: The runbooks and parameters that an alert may start and set.
    tiphys-automation: The last scheduled backup and the recent automatic repairs of each cluster.
    tiphys-encryption: "`used-key` is the fingerprint of the last [backup key](backups.md#require-encryption) in use."
    tiphys-dropped-events: The number of [dead letters](webhook.md#delivery-and-dead-letters) that `reap` has dropped.
    tiphys-probe: The last [test event](webhook.md#the-trigger-check) that each Sensor received.
    tiphys-calendar: The calendar's last events. Its key `starts-game-days` keeps `weekly-game-day` from starting any.

- heading: "## Secrets"

- heading: "### tiphys-s3"
  text: This Secret gives access to the [bucket](s3.md). Only `bucket` is required.
  keys:
    bucket: Name of the bucket.
    endpoint: "Server URL, with http:// or https://. Default: AWS."
    region: "Region for signing requests. Default: detected by boto3."
    accessKey: "Access key ID. Default: profile or workload identity."
    secretKey: Secret access key.
    sessionToken: Session token for temporary credentials.
    profile: Profile name in `credentials` or in the container's AWS files.
    credentials: Content of an AWS credentials file with the profile.
    caBundle: "CA certificates in PEM format. Default: public CAs."

- heading: "### tiphys-reports"
  text: This optional Secret lets delegates read [reports](access.md#reports). It has the same keys as `tiphys-s3`.

- heading: "### tiphys-backup-key"
  text: "[Backups](backups.md) and binlogs are encrypted only if this Secret exists."
  keys:
    key: The current key.
    previous: Earlier keys, separated by spaces.

- heading: "### tiphys-notify"
  text: "[Notifications](notifications.md) are sent only if this Secret exists."
  keys:
    urls: The destinations, one per line. Blank lines, comments and quotes are allowed.
    heartbeat-url: The URL of a [dead man's switch](notifications.md#heartbeat).
    ca-bundle: CA certificates in PEM format, for HTTPS and e-mail. The public CAs stay trusted.
    proxy-url: An HTTP proxy, such as `http://USER:PASSWORD@proxy.example.com:3128`. E-mail does not use it.
    no-proxy: Hosts, domains and networks that bypass the proxy, such as `.svc, 10.0.0.0/8`.

- heading: "### Secrets of the webhook"
  text: On a [shared bus](webhook.md#a-shared-bus), these Secrets are in the bus's namespace and have other names.
  column: name
  keys:
    tiphys-webhook: Its key `token` holds the bearer token. The shared name is `tiphys-NAMESPACE-webhook`.
    tiphys-webhook-SCOPE: The same for a [scope](webhook.md#token-scopes) that has its own token.
    tiphys-github: Its key `secret` signs GitHub's deliveries. The shared name is `tiphys-NAMESPACE-github`.
    tiphys-tls: The certificate of the overlay `ingress-nginx`. The shared name is `tiphys-NAMESPACE-ingress-tls`.
    tiphys-webhook-tls: The certificate of the overlay `webhook-tls`. The shared name is `tiphys-NAMESPACE-webhook-tls`.

- heading: "## Chart values"
  text: |
    These are the values of the [Helm chart](helm.md). An unknown key is an error. The `tiphys` command finds renamed
    Secrets, but the messages of steps and this manual use the default names.
  column: value
  keys:
    image.repository: The step image. A first install and Argo CD require it, and `helm upgrade` keeps the installed one.
    image.tag: The default is the chart's version. Quote a tag such as `"1.10"`.
    image.digest: "`sha256:...`. It selects the image regardless of the tag."
    imagePullSecrets: Secret names, which are added to every ServiceAccount.
    s3.existingSecret: Another name for the Secret `tiphys-s3`.
    notifications.existingSecret: Another name for the Secret `tiphys-notify`.
    backupVolume.size: Size of a new claim for [backups to a volume](backup-volume.md).
    backupVolume.existingClaim: Your own claim for them.
    backupVolume.image: Another versitygw image, with its tag.
    backupVolume.createSecret: Create the S3 Secret with generated keys. Disable this with Argo CD.
    backupKey.existingSecret: >-
      Another name for the Secret `tiphys-backup-key`. Backups are encrypted only once it exists.
    artifactRepository.bucket: The bucket for [reports](helm.md#reports).
    artifactRepository.endpoint: Its server's URL. The default is AWS.
    artifactRepository.region: Its region.
    artifactRepository.useSDKCreds: "`true` uses a workload identity instead of the keys in the S3 Secret."
    artifactRepository.useSessionToken: "`true` uses `sessionToken` from the S3 Secret."
    artifactRepository.useCABundle: "`true` uses `caBundle` from the S3 Secret."
    settings: Keys of the ConfigMap [`tiphys-settings`](#tiphys-settings), except `drills`.
    slots.verifications: The limit in the ConfigMap [`tiphys-slots`](#tiphys-slots).
    clusters: The `labels` and `annotations` of [declared clusters](fleet.md#declared-clusters), by cluster name.
    profiles: The [profiles](deploy.md#profiles) of new clusters, by name.
    argo.instanceID: The [instance ID](install.md#argos-settings) of Argo's controller.
    delegation.enabled: "`true` adds the policy and the Roles of [delegation](access.md#upgrades-and-removal)."
    nodePermissions.enabled: "`true` grants the [node permissions](install.md#node-permissions). Read their warning first."
    events.enabled: "`true` installs the [webhook](webhook.md), which needs Argo Events."
    events.namespace: The namespace of a [shared bus](webhook.md#a-shared-bus). By default, the chart creates a bus.
    events.existingSecret: Another name for the Secret with the webhook's token.
    tokenScopes: The [scopes](webhook.md#token-scopes) that have their own token, or `auto`.
    eventBus.replicas: 1 (the default), 3 or 5. Several replicas prefer different nodes, and get a disruption budget.
    eventBus.persistence: >-
      Each replica's volume, by default `{enabled: true, size: 2Gi}`, with an optional `storageClass`. **Without it,
      triggers stop when the bus's pod is replaced.**
    activation.enabled: "`false` omits the [hook](helm.md#the-hook) that starts new schedules."
    networkPolicies.enabled: "`true` adds the [network policies](platforms.md#network-policies)."
    commonLabels: Labels for every object and pod, including scratch clusters.
    env: "Environment variables, such as a [proxy](platforms.md#proxies-and-private-cas), for all pods but the event bus."
    priorityClassName: The priority class of every pod.
    tolerations: Tolerations for every pod.
    nodeSelector: The node selector of every pod.
    podAnnotations: Annotations for every pod, at most 256 KiB in total.
    resources: Changes to the [requests and limits](install.md#resources).
    omitRunAsUser: "`true` omits `runAsUser`, `runAsGroup` and `fsGroup`, so that OpenShift can assign them."
    allowEviction: "`true` omits the annotations that keep [autoscalers](install.md#pods) from evicting steps."
    serviceAccount.annotations: Annotations for the accounts that run steps, such as `eks.amazonaws.com/role-arn`.

- heading: "## Environment variables"

- heading: "### The command line"
  column: variable
  keys:
    KUBECONFIG: The Kubernetes cluster to use. Without it, `--kubeconfig` or `--context`, `tiphys` uses the local platform.
    TIPHYS_HOME: The state of the local platform. The default is `~/.local/share/tiphys`.
    TIPHYS_CACHE: Downloaded and built programs. The default is `~/.cache/tiphys`.
    TIPHYS_MYSQL: The default MySQL release series of the local platform, `8.4` or `9.7`. It is read by `tiphys up`.
    TIPHYS_MYSQL_VERSIONS: Unpacked MySQL versions for the local platform. The default is `mysql-versions` in the cache.
    TIPHYS_BACKUP_KEY: The backup key. Without it, `tiphys binlogs` reads the Secret.
    TIPHYS_BACKUP_KEYS_PREVIOUS: Earlier backup keys, separated by spaces.

- heading: "### Steps"
  text: |
    The templates set what a step needs. Set these variables, and the two with the backup keys, only if you run `step`
    by hand.
  column: variable
  keys:
    S3_BUCKET: "`bucket` in `tiphys-s3`."
    S3_ENDPOINT: "`endpoint` in `tiphys-s3`."
    S3_REGION: "`region` in `tiphys-s3`."
    AWS_ACCESS_KEY_ID: "`accessKey` in `tiphys-s3`."
    AWS_SECRET_ACCESS_KEY: "`secretKey` in `tiphys-s3`."
    AWS_SESSION_TOKEN: "`sessionToken` in `tiphys-s3`."
    S3_PROFILE: "`profile` in `tiphys-s3`."
    S3_CREDENTIALS: "`credentials` in `tiphys-s3`."
    S3_CA_BUNDLE: "`caBundle` in `tiphys-s3`."
    S3_PATH_STYLE: The setting `s3-path-style`.
    S3_SERVER_SIDE_ENCRYPTION: The setting `s3-server-side-encryption`.
    S3_KMS_KEY_ID: The setting `s3-kms-key-id`.
    S3_STORAGE_CLASS: The setting `s3-storage-class`.
    S3_CHECKSUM: The setting `s3-checksum`.
    S3_TIMEOUT_SECONDS: The setting `s3-timeout-seconds`.
    S3_PREFIX: The setting `s3-prefix`.
    TIPHYS_INSTALLATION_ID: The setting `installation-id`.
    TIPHYS_REQUIRE_ENCRYPTION: The setting `require-encryption`.
    TIPHYS_RETIRED_BACKUP_KEY: The setting `retired-backup-key`.
    TIPHYS_USED_BACKUP_KEY: The fingerprint in the ConfigMap `tiphys-encryption`.
    TIPHYS_UNENCRYPTED_ACCEPTED: Set by a step for itself if its run has `accept=unencrypted`.
    TIPHYS_BACKUP_KEY_PASSED: Set for a step that receives the backup keys, even if there are none.
    TIPHYS_COMMON_LABELS: The value `commonLabels` as JSON.
    TIPHYS_CLONE_NETWORKS: The setting `clone-networks`.
    TIPHYS_DONOR_PASSWORD: The password with which a server clones from `step serve-backup`.
    STEP_OUTPUTS: The folder for outputs and artifacts.
    STEP_INPUTS: The folder with input artifacts.
    STEP_TERMINATION_LOG: The file for a failed step's message. The default is `/dev/termination-log`.

- heading: "## Keys that Tiphys sets"
  text: You may see the following keys, and can select objects by them. Change one only if a message or the manual says so.

- heading: "### On MySQL clusters and nodes"
  keys:
    tiphys.dev/drill: >-
      As an annotation of an InnoDBCluster, the [cluster lock](safety.md#locks) of any runbook. As a label of a
      NetworkPolicy, the drill that created it.
    tiphys.dev/rollback: A key in a cluster lock's state. The lock must not be released without your runbook's rollback.
    tiphys.dev/topology: An annotation that records multi-primary mode, which can outlast its run.
    tiphys.dev/site-role: An annotation with the role of a [standby](standby.md) or a demoted cluster.
    tiphys.dev/standby-status: An annotation with the last report of a standby's follower.
    tiphys.dev/move: An annotation with the state of a [move from a running server](migrate-in.md).
    tiphys.dev/seen-primary: An annotation with the primary that the last hourly check found.
    tiphys.dev/run-history: An annotation with what the attempts of the active run have done and measured.
    tiphys.dev/past-runs: An annotation with the faults and changes that recent runs must not repeat if they start again.
    tiphys.dev/enabled-events: An annotation with digests of the scheduled events that a run must enable on a new primary.
    tiphys.dev/removed-logins: An annotation with the last 500 logins that were removed, and the access that they had.
    tiphys.dev/account: An annotation on a Secret of `create-database`, with its cluster and user.
    tiphys.dev/unfinished: An annotation on a Secret of `create-database` until MySQL has its password.
    tiphys.dev/rotated-by: An annotation on a Secret with the run of `rotate-credentials` that last changed its password.
    tiphys.dev/removed-ORDINAL: An annotation with the transactions of a server that `scale-cluster` has removed.
    tiphys.dev/unconfigured-ORDINAL: An annotation for an added or rebuilt server, until it has the members' settings.
    tiphys.dev/update-strategy: An annotation with the StatefulSet's original update strategy, during an upgrade.
    tiphys.dev/created-by: An annotation with the run whose restore created the cluster.
    tiphys.dev/masked: An annotation with the ConfigMap whose rules have [masked](copies.md) the data of a cluster or a claim.
    tiphys.dev/production-rows: An annotation with the source of a cluster's unmasked [production rows](webhook.md#security).
    tiphys.dev/temporary: An annotation with the UID of a cluster that was created with `ttl`.
    tiphys.dev/expires: An annotation with the time after which `reap` deletes such a cluster.
    tiphys.dev/deleting: A label on volume claims, with the UID of the cluster that `delete-cluster` has deleted.
    tiphys.dev/deletion: An annotation on those claims, with the last backup and the transactions of that cluster.
    tiphys.dev/like: An annotation with the cluster whose spec was copied.
    tiphys.dev/succeeds: An annotation with the lost cluster that a restore has replaced with this one.
    tiphys.dev/restore: An annotation with the parameters of the restore that created the cluster, until it ends.
    tiphys.dev/restore-servers: An annotation with the number of servers that the cluster will have after the restore.
    tiphys.dev/physical-backup: An annotation with the physical backup from which the cluster was created.
    tiphys.dev/restore-time-zone: An annotation with the named time zone that the restore sets after the servers start.
    tiphys.dev/restored-by: An annotation with the run that finished restoring that physical backup.
    tiphys.dev/certificate: A pod annotation with the pod's UID and the fingerprint of its [verified certificate](tls.md).
    tiphys.dev/rejoin-failed: A pod annotation for a server that `repair-cluster` could not rejoin.
    tiphys.dev/comparison-progress: An annotation with the progress of `compare-members`, from which a retry continues.
    tiphys.dev/different-rows: An annotation with the servers in which `compare-members` found different rows.
    tiphys.dev/local-dump: Marks a scratch cluster whose recovered tables were dumped to a pod's disk.
    tiphys.dev/scratch: The label of a scratch cluster, with the run that will delete it.
    tiphys.dev/requested-at: An annotation with the time at which a scratch cluster was requested.
    tiphys.dev/verified-stages: An annotation with the digests of the records that a verification has uploaded, so that a retry repeats no finished stage.
    tiphys.dev/workflow: An annotation of a MySQLBackup, with the run that requested it.
    tiphys.dev/cordoned: An annotation that records the cordon of a node by a drill.
    tiphys.dev/since: An annotation with the creation time of a partition's NetworkPolicy.
    tiphys.dev/expires: An annotation with the expiry of that NetworkPolicy, for a drill outside a Workflow.

- heading: "### On runs"
  keys:
    tiphys.dev/trigger: >-
      A label with the origin of the run, such as `submit`, `schedule`, `calendar`, `game-day`, `alertmanager`, `watch`,
      `check` or `auto-repair`.
    tiphys.dev/template: A label with the template of a run that another run has started.
    tiphys.dev/cluster: A label with the cluster of such a run, and an annotation of a partition's NetworkPolicy.
    tiphys.dev/diverged-backup: An annotation of an empty Secret that records the last backup of a diverged member.
    tiphys.dev/submitted-by: An annotation with the user who submitted the run.
    tiphys.dev/approved-by: An annotation with the user who last answered its form.
    tiphys.dev/delegation: An annotation of a run that started under the admission policy.
    tiphys.dev/caller-uid: An annotation with the UID of the Workflow that called a run.
    tiphys.dev/recorded: An annotation with the attempt whose [record](formats.md#records-of-changes) is in the bucket.
    tiphys.dev/scheduled-for: An annotation with the scheduled time for which a run was started.
    tiphys.dev/game-day-uid: An annotation with the UID of the game day that started a drill.
    tiphys.dev/binlog-backup: A label that all attempts at the same base backup of a binlog archive share.

- heading: "### On the installation"
  keys:
    tiphys.dev/part: A label with the optional part to which an object belongs, such as `events`.
    tiphys.dev/team: A label with the team's namespace, on its objects in the namespace of a shared bus.
    tiphys.dev/given: An annotation of an object with values from the user. Upgrades keep it.
    tiphys.dev/public: A label of the runbooks that people start, and of their runs.
    tiphys.dev/internal: A label that hides a template from users and from external callers.
    tiphys.dev/artifacts: A label of the templates that need an artifact repository.
    tiphys.dev/about: An annotation with a template's full description.
    tiphys.dev/size: An annotation with the key of `resources` that applies to a step.
    tiphys.dev/idle: The label of `schedule-binlogs` while no cluster needs it.
    tiphys.dev/undelivered: The label of a ConfigMap that holds a [dead letter](webhook.md#delivery-and-dead-letters).
    tiphys.dev/probe: The label with which the hourly check sends its test event.
    tiphys.dev/check: The label of the pods and test runs that check an installation.
    tiphys.dev/activated: An annotation whose change makes Argo read a CronWorkflow again.
    tiphys.dev/token-scopes: An annotation of `tiphys-settings` with the scopes that have their own token.
    secrets.tiphys.dev/NAME: An annotation of `tiphys-settings`, with which the chart records a renamed Secret.

- heading: "### In containers"
  column: variable
  keys:
    TIPHYS_ARGO_UI_URL: The setting `argo-ui-url`, for the links in reports.
    TIPHYS_WORKFLOW: The name of the run.
    TIPHYS_POD_NAME: The name of the step's pod.
    TIPHYS_POD_NAMESPACE: The namespace of the step's pod.
    TIPHYS_POD_UID: The UID of the step's pod. The step exits if that pod no longer exists.
    TIPHYS_WORKFLOW_STATUS: The run's result, for its notification.
    TIPHYS_TEMPLATE_VERSION: The version that rendered the template. An older step image refuses to run.
    TIPHYS_OPTIONAL_REPORTS: The step leaves out its reports if the bucket cannot store them.
    TIPHYS_ARTIFACT_FOLDER: The run's folder in the bucket.
    TIPHYS_CAN_ASK: Whether the template can show the approval form.
    TIPHYS_APPROVED_AT: The time of the run's latest approval.
    TIPHYS_ANSWERED_RUN: The run in which the answer to the approval form was checked.
    TIPHYS_RUN_SECONDS: The seconds since the run started.
    TIPHYS_BINLOG_SUMMARIES: What earlier steps of a restore have learned from their analysis of the binlog archive.
    TIPHYS_PLAN: Digests of the plan that awaits approval or was approved.
    TIPHYS_ON_STANDBY: Set if a custom runbook declares that it works on a standby.
    TIPHYS_RUNBOOK: The runbook whose output `next` the step writes.
    TIPHYS_MUTEXES: The mutexes for which the run has queued.
    TIPHYS_RESTORE: The parameters of a restore, for the step that creates its cluster.
    TIPHYS_ROLLBACK: The rollback function of your own runbook.
    TIPHYS_ROLLBACK_PATH: The folder that contains its module.
    TIPHYS_FILTER: The script with which a Sensor validates requests.
    TIPHYS_EVENT: The script with which a Sensor turns an event into a run or a dead letter.
    TIPHYS_RULES: The parameters that a Sensor accepts for each runbook.
    TIPHYS_NORMALIZE: The script with which a Sensor normalizes parameters.
    TIPHYS_DISPATCH: The script with which a Sensor parses GitHub's events.
    TIPHYS_REPOSITORY: The GitHub repository that may start runs.

- heading: "### On the local platform"
  text: The local platform and its stand-in operator use these keys. You can set the first two on a new InnoDBCluster.
  keys:
    local.tiphys.dev/operator-version: The version of Oracle's operator that the stand-in imitates, such as `"9.1"`.
    local.tiphys.dev/no-supervisor: Simulates an image in which mysqld cannot restart itself after a clone.
    local.tiphys.dev/lost-at: An annotation of a Node that simulates its loss at the given time.
    tiphys.dev/bootstrap: The server that is about to bootstrap the group.
    tiphys.dev/rebooted-at: The time at which the group was last bootstrapped.
    tiphys.dev/created-with: The MySQL and Router versions that were last applied to the pod templates.
    tiphys.dev/mysqlbackup: The MySQLBackup of a backup pod.
    tiphys.dev/cluster-selector: Alternative label selectors for the clusters on which a CronWorkflow works.
    tiphys.dev/input-artifacts: The artifacts that a step's pod reads.
    tiphys.dev/outputs: The outputs that a step's pod declares.
    tiphys.dev/network-policies: The reason why NetworkPolicies cannot be enforced for a pod.
    TIPHYS_PLATFORM: The platform's folder, in each of its processes.
    TIPHYS_ROOT: The folder that stands for a pod's root directory.
    TIPHYS_CONTAINER_ID: The container of a process.
    TIPHYS_MAIN_PID: The main process of a container.
    TIPHYS_BASE_SERVER_ID: The `server_id` of the pod with ordinal 0.
    TIPHYS_MYSQL_IMAGE: The image that the stand-in operator uses for MySQL pods on a real cluster.

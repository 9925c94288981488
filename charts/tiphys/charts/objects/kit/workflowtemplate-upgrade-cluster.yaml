# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: upgrade-cluster
  annotations:
    tiphys.dev/about: |
      Upgrades the servers and Routers of a cluster to another MySQL version, one at a time: Routers first, then secondaries,
      and the old primary last. Each server must be ONLINE, have caught up and run the new version before the next one starts.

      It first checks that MySQL supports the upgrade (no skipped LTS series, and downgrades only within a series), that the
      settings, plugins and accounts work in the new version, and that a recent backup exists (`backup-max-age`). With
      `make-backup`, it creates a backup if needed. If a server does not start, the upgrade is rolled back as far as MySQL
      allows. `dry-run` shows the full plan and the rollback options.

      In a cluster of one or two servers, a restart needs `allow-outage`. If Argo CD or Flux manages the
      cluster, pause its sync and set `sync-paused`, because reverting the version can destroy data.
    workflows.argoproj.io/description: Upgrades MySQL, one server at a time.
    workflows.argoproj.io/title: Upgrade cluster
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/public: "true"
  namespace: '@NAMESPACE@'
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: version
        description: Required. New MySQL version, such as 9.7.4. The series 9.7 means 9.7.4, unless a server runs a later 9.7 release.
      - name: backup-max-age
        description: Maximum age of the newest good backup of the whole cluster, such as 24h. 0 means that no backup is required.
        value: "24h"
      - name: make-backup
        description: Create a backup first if none is recent enough. Without this option, such an upgrade is refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: accept
        description: 'Findings to ignore, separated by commas: series, downgrade, operator, removed-setting, account, plugin, function, definition, running-ddl, long-rollback, uncompared. Each finding explains its consequence.'
        value: ''
      - name: measure
        description: Run test clients that write through the Router during the upgrade, to measure write downtime and detect lost writes.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: allow-outage
        description: Allow restarts in a cluster of one or two servers. With one server, the database is down during the restart. With two, it is down if either server fails during a restart.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: sync-paused
        description: Confirm that you have paused the Argo CD or Flux sync until Git has the new version. This is required if either tool manages the cluster, because a sync that reverts the version can destroy data.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: member-timeout-seconds
        description: Timeout in seconds for one member to shut down, start and catch up. With 0, the wait ends if there is no progress for the pod's grace period plus 600 s.
        value: "0"
      - name: transaction-seconds
        description: 'Switchover: seconds that a transaction or table lock on the old primary gets before its session is ended. The other clients keep working meanwhile.'
        value: "20"
      - name: rehearse
        description: 'Rehearsal: for a new series, first try all definitions on a scratch server.'
        enum:
          - "true"
          - "false"
        value: "true"
      - name: max-pause-seconds
        description: 'Pause: seconds for which a switch may block all clients while it waits for open transactions. Those are then rolled back, even if they have not had transaction-seconds. If empty, transaction-seconds is the limit.'
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: upgrade
  metrics:
    prometheus:
      - name: tiphys_runs_total
        counter:
          value: "1"
        help: Runs that came to an end.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: upgrade-cluster
          - key: phase
            value: '{{status}}'
      - name: tiphys_run_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : string(now().Unix())}}'
        help: End of the last run with this phase, as a Unix timestamp.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: upgrade-cluster
          - key: phase
            value: '{{status}}'
      - name: tiphys_write_downtime_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''')}}'
        help: Longest time without an acknowledged write in the last run that told it, in seconds.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: upgrade-cluster
          - key: fault
            value: none
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''') != ''''}}'
      - name: tiphys_lost_writes
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''lost-writes''] ?? '''')}}'
        help: Acknowledged writes that were missing after the last run that told it.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: upgrade-cluster
          - key: fault
            value: none
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''lost-writes''] ?? '''') != ''''}}'
      - name: tiphys_backup_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') == '''' ? '''' : string(now().Unix() - int(float((workflow.outputs?.parameters?.[''data-age-seconds''] ?? ''''))))}}'
        help: When the last full backup that succeeded was begun, in seconds since 1970.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''bytes''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''seconds''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') != ''''}}'
      - name: tiphys_backup_bytes
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''bytes''] ?? '''')}}'
        help: Bytes of the last full backup in the bucket.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''bytes''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''seconds''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') != ''''}}'
      - name: tiphys_backup_duration_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''seconds''] ?? '''')}}'
        help: Seconds that the last full backup took.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''bytes''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''seconds''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') != ''''}}'
  onExit: afterwards
  podMetadata:
    labels:
      app.kubernetes.io/name: tiphys-step
  podSpecPatch: '{"containers":[{"name":"wait","resources":{"limits":{"cpu":"500m","memory":"512Mi"},"requests":{"cpu":"10m","memory":"64Mi"}},"securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true,"runAsNonRoot":true}}],"initContainers":[{"name":"init","resources":{"limits":{"cpu":"500m","memory":"512Mi"},"requests":{"cpu":"10m","memory":"64Mi"}},"securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true,"runAsNonRoot":true}}]}'
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccountName: tiphys-upgrades
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: measuring
        labels:
          app.kubernetes.io/part-of: tiphys
      name: check-upgrade
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--backup-max-age={{=replace(inputs.parameters['backup-max-age'], '$', '$' + '$')}}"
          - "--make-backup={{=replace(inputs.parameters['make-backup'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}"
          - "--allow-outage={{=replace(inputs.parameters['allow-outage'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--sync-paused={{=replace(inputs.parameters['sync-paused'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--rehearse={{=replace(inputs.parameters['rehearse'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - check-upgrade
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
          - name: S3_BUCKET
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: bucket
                optional: true
          - name: S3_ENDPOINT
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: endpoint
                optional: true
          - name: S3_REGION
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: region
                optional: true
          - name: AWS_ACCESS_KEY_ID
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: accessKey
                optional: true
          - name: AWS_SECRET_ACCESS_KEY
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: secretKey
                optional: true
          - name: AWS_SESSION_TOKEN
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: sessionToken
                optional: true
          - name: S3_PROFILE
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: profile
                optional: true
          - name: S3_CREDENTIALS
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: credentials
                optional: true
          - name: S3_CA_BUNDLE
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: caBundle
                optional: true
          - name: S3_PATH_STYLE
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-path-style
                optional: true
          - name: S3_SERVER_SIDE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-server-side-encryption
                optional: true
          - name: S3_KMS_KEY_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-kms-key-id
                optional: true
          - name: S3_STORAGE_CLASS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-storage-class
                optional: true
          - name: S3_CHECKSUM
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-checksum
                optional: true
          - name: S3_TIMEOUT_SECONDS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-timeout-seconds
                optional: true
          - name: S3_PREFIX
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
                optional: true
          - name: TIPHYS_INSTALLATION_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: installation-id
                optional: true
          - name: TIPHYS_USED_BACKUP_KEY
            valueFrom:
              configMapKeyRef:
                name: tiphys-encryption
                key: used-key
                optional: true
          - name: TIPHYS_REQUIRE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: require-encryption
                optional: true
          - name: TIPHYS_RETIRED_BACKUP_KEY
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: retired-backup-key
                optional: true
          - name: TIPHYS_CAN_ASK
            value: '{{=replace(inputs.parameters[''can-ask''], ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_APPROVED_AT
            value: '{{=replace(string(workflow.outputs?.parameters?.[''approved-at''] ?? ''''), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_RUN_SECONDS
            value: '{{workflow.duration}}'
          - name: TIPHYS_PLAN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_approved_plan ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ANSWERED_RUN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_answered_run ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_MUTEXES
            value: cluster-{cluster},change-{cluster}
          - name: TIPHYS_RUNBOOK
            value: upgrade-cluster
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "2"
            memory: "2Gi"
          requests:
            cpu: "250m"
            memory: "192Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: cluster
          - name: version
          - name: backup-max-age
          - name: make-backup
          - name: accept
          - name: measure
          - name: allow-outage
          - name: dry-run
          - name: sync-paused
          - name: transaction-seconds
          - name: rehearse
          - name: max-pause-seconds
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: needs-backup
            description: Whether a backup must be created first.
            valueFrom:
              default: ''
              path: /tmp/outputs/needs-backup
          - name: goes-on
            description: Whether the upgrade should run. False for a dry run or if there is nothing to do.
            valueFrom:
              default: ''
              path: /tmp/outputs/goes-on
          - name: summary
            description: The upgrade plan, with its obstacles and rollback options.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: git-change
            description: The change to make in Git if Argo CD, Flux or Helm manages the cluster. Otherwise empty.
            globalName: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: backup-method
            description: 'Method of that backup: tiphys or physical.'
            valueFrom:
              default: ''
              path: /tmp/outputs/backup-method
          - name: internal_unchanged
            globalName: internal_unchanged
            valueFrom:
              default: "false"
              path: /tmp/outputs/internal_unchanged
          - name: asks-approval
            valueFrom:
              default: "false"
              path: /tmp/outputs/asks-approval
          - name: internal_requested_plan
            globalName: internal_requested_plan
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_requested_plan
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "runbook": "check-cluster", "parameters": {"cluster": "{{workflow.parameters.cluster}}"}}]'
              path: /tmp/outputs/next
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "87600h"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: backup
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--include={{=replace(inputs.parameters['include'], '$', '$' + '$')}}"
          - "--exclude={{=replace(inputs.parameters['exclude'], '$', '$' + '$')}}"
          - "--parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}"
          - "--method={{=replace(inputs.parameters['method'], '$', '$' + '$')}}"
          - "--server={{=replace(inputs.parameters['server'], '$', '$' + '$')}}"
          - "--rate-limit={{=replace(inputs.parameters['rate-limit'], '$', '$' + '$')}}"
          - "--lock-timeout={{=replace(inputs.parameters['lock-timeout'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--allow-diverged={{=replace(inputs.parameters['allow-diverged'], '$', '$' + '$')}}"
          - "--exact-json={{=replace(inputs.parameters['exact-json'], '$', '$' + '$')}}"
          - "--differential={{=replace(inputs.parameters['differential'], '$', '$' + '$')}}"
          - "--base-age-days={{=replace(inputs.parameters['base-age-days'], '$', '$' + '$')}}"
          - "--keep-days={{=replace(inputs.parameters['keep-days'], '$', '$' + '$')}}"
          - "--note={{=replace(inputs.parameters['note'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - backup
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
          - name: S3_BUCKET
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: bucket
                optional: true
          - name: S3_ENDPOINT
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: endpoint
                optional: true
          - name: S3_REGION
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: region
                optional: true
          - name: AWS_ACCESS_KEY_ID
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: accessKey
                optional: true
          - name: AWS_SECRET_ACCESS_KEY
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: secretKey
                optional: true
          - name: AWS_SESSION_TOKEN
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: sessionToken
                optional: true
          - name: S3_PROFILE
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: profile
                optional: true
          - name: S3_CREDENTIALS
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: credentials
                optional: true
          - name: S3_CA_BUNDLE
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: caBundle
                optional: true
          - name: S3_PATH_STYLE
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-path-style
                optional: true
          - name: S3_SERVER_SIDE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-server-side-encryption
                optional: true
          - name: S3_KMS_KEY_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-kms-key-id
                optional: true
          - name: S3_STORAGE_CLASS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-storage-class
                optional: true
          - name: S3_CHECKSUM
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-checksum
                optional: true
          - name: S3_TIMEOUT_SECONDS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-timeout-seconds
                optional: true
          - name: S3_PREFIX
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
                optional: true
          - name: TIPHYS_INSTALLATION_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: installation-id
                optional: true
          - name: TIPHYS_USED_BACKUP_KEY
            valueFrom:
              configMapKeyRef:
                name: tiphys-encryption
                key: used-key
                optional: true
          - name: TIPHYS_REQUIRE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: require-encryption
                optional: true
          - name: TIPHYS_RETIRED_BACKUP_KEY
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: retired-backup-key
                optional: true
          - name: TIPHYS_BACKUP_KEY
            valueFrom:
              secretKeyRef:
                name: '@BACKUP_KEY_SECRET@'
                key: key
                optional: true
          - name: TIPHYS_BACKUP_KEYS_PREVIOUS
            valueFrom:
              secretKeyRef:
                name: '@BACKUP_KEY_SECRET@'
                key: previous
                optional: true
          - name: TIPHYS_BACKUP_KEY_PASSED
            value: "true"
          - name: TIPHYS_CLONE_NETWORKS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: clone-networks
                optional: true
          - name: TIPHYS_CAN_ASK
            value: "false"
          - name: TIPHYS_APPROVED_AT
            value: '{{=replace(string(workflow.outputs?.parameters?.[''approved-at''] ?? ''''), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_RUN_SECONDS
            value: '{{workflow.duration}}'
          - name: TIPHYS_PLAN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_approved_plan ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ANSWERED_RUN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_answered_run ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_MUTEXES
            value: cluster-{cluster},change-{cluster}
          - name: TIPHYS_RUNBOOK
            value: upgrade-cluster
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "4"
            memory: "2Gi"
          requests:
            cpu: "250m"
            memory: "320Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: cluster
          - name: include
          - name: exclude
          - name: parallel
          - name: method
          - name: server
          - name: rate-limit
          - name: lock-timeout
          - name: memory
          - name: allow-diverged
          - name: exact-json
          - name: differential
          - name: base-age-days
          - name: keep-days
          - name: note
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: backup
            description: Name of the backup.
            globalName: backup
            valueFrom:
              default: ''
              path: /tmp/outputs/backup
          - name: rows
            description: Number of rows, or 0 for a physical backup.
            globalName: rows
            valueFrom:
              default: ''
              path: /tmp/outputs/rows
          - name: bytes
            description: Bytes that the backup has added to the bucket.
            globalName: bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/bytes
          - name: seconds
            description: Duration in seconds.
            globalName: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: omitted
            description: Broken views that were left out, separated by commas.
            globalName: omitted
            valueFrom:
              default: ''
              path: /tmp/outputs/omitted
          - name: inexact
            description: Columns and accounts that a dump cannot hold exactly, each with the reason.
            globalName: inexact
            valueFrom:
              default: ''
              path: /tmp/outputs/inexact
          - name: base
            description: The base that a differential needs.
            globalName: base
            valueFrom:
              default: ''
              path: /tmp/outputs/base
          - name: base-choice
            description: With differential=true, whether this is a new base and why, or how much it saves.
            globalName: base-choice
            valueFrom:
              default: ''
              path: /tmp/outputs/base-choice
          - name: behind
            description: If the backup lacks transactions from before its start, the time of its data and the cause.
            globalName: behind
            valueFrom:
              default: ''
              path: /tmp/outputs/behind
          - name: data-age-seconds
            description: Age of the backup's data at the end of the backup.
            globalName: data-age-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/data-age-seconds
          - name: asks-approval
            valueFrom:
              default: "false"
              path: /tmp/outputs/asks-approval
          - name: internal_requested_plan
            globalName: internal_requested_plan
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_requested_plan
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "runbook": "check-cluster", "parameters": {"cluster": "{{workflow.parameters.cluster}}"}}]'
              path: /tmp/outputs/next
          - name: summary
            description: Summary of the upgrade.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "87600h"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: measuring
        labels:
          app.kubernetes.io/part-of: tiphys
      name: upgrade-cluster
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--backup-max-age={{=replace(inputs.parameters['backup-max-age'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}"
          - "--member-timeout-seconds={{=replace(inputs.parameters['member-timeout-seconds'], '$', '$' + '$')}}"
          - "--allow-outage={{=replace(inputs.parameters['allow-outage'], '$', '$' + '$')}}"
          - "--sync-paused={{=replace(inputs.parameters['sync-paused'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - upgrade-cluster
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
          - name: S3_BUCKET
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: bucket
                optional: true
          - name: S3_ENDPOINT
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: endpoint
                optional: true
          - name: S3_REGION
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: region
                optional: true
          - name: AWS_ACCESS_KEY_ID
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: accessKey
                optional: true
          - name: AWS_SECRET_ACCESS_KEY
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: secretKey
                optional: true
          - name: AWS_SESSION_TOKEN
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: sessionToken
                optional: true
          - name: S3_PROFILE
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: profile
                optional: true
          - name: S3_CREDENTIALS
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: credentials
                optional: true
          - name: S3_CA_BUNDLE
            valueFrom:
              secretKeyRef:
                name: '@S3_SECRET@'
                key: caBundle
                optional: true
          - name: S3_PATH_STYLE
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-path-style
                optional: true
          - name: S3_SERVER_SIDE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-server-side-encryption
                optional: true
          - name: S3_KMS_KEY_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-kms-key-id
                optional: true
          - name: S3_STORAGE_CLASS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-storage-class
                optional: true
          - name: S3_CHECKSUM
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-checksum
                optional: true
          - name: S3_TIMEOUT_SECONDS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-timeout-seconds
                optional: true
          - name: S3_PREFIX
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
                optional: true
          - name: TIPHYS_INSTALLATION_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: installation-id
                optional: true
          - name: TIPHYS_USED_BACKUP_KEY
            valueFrom:
              configMapKeyRef:
                name: tiphys-encryption
                key: used-key
                optional: true
          - name: TIPHYS_REQUIRE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: require-encryption
                optional: true
          - name: TIPHYS_RETIRED_BACKUP_KEY
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: retired-backup-key
                optional: true
          - name: TIPHYS_CAN_ASK
            value: "false"
          - name: TIPHYS_APPROVED_AT
            value: '{{=replace(string(workflow.outputs?.parameters?.[''approved-at''] ?? ''''), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_RUN_SECONDS
            value: '{{workflow.duration}}'
          - name: TIPHYS_PLAN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_approved_plan ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ANSWERED_RUN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_answered_run ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_MUTEXES
            value: cluster-{cluster},change-{cluster}
          - name: TIPHYS_RUNBOOK
            value: upgrade-cluster
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "2"
            memory: "2Gi"
          requests:
            cpu: "250m"
            memory: "192Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: cluster
          - name: version
          - name: backup-max-age
          - name: accept
          - name: measure
          - name: member-timeout-seconds
          - name: allow-outage
          - name: sync-paused
          - name: transaction-seconds
          - name: max-pause-seconds
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: old-version
            description: Version before the upgrade.
            globalName: old-version
            valueFrom:
              default: ''
              path: /tmp/outputs/old-version
          - name: version
            description: Version of the members at the end of the run. If they differ, all versions, separated by commas.
            globalName: version
            valueFrom:
              default: ''
              path: /tmp/outputs/version
          - name: upgraded
            description: Pods of the upgraded servers in upgrade order, separated by commas.
            globalName: upgraded
            valueFrom:
              default: ''
              path: /tmp/outputs/upgraded
          - name: write-downtime-seconds
            description: Longest time without an acknowledged write, in seconds. Empty if it was not measured.
            globalName: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
          - name: lost-writes
            description: Number of acknowledged writes that are missing on a member. Empty if it was not measured.
            globalName: lost-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/lost-writes
          - name: in-doubt-writes
            description: Number of writes whose outcome is unknown to the client.
            globalName: in-doubt-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/in-doubt-writes
          - name: new-primary
            description: Pod of the primary at the end of the run.
            globalName: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: summary
            description: Summary of the upgrade.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: git-change
            description: The change to make in Git if Argo CD, Flux or Helm manages the cluster. Otherwise empty.
            globalName: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: internal_unchanged
            globalName: internal_unchanged
            valueFrom:
              default: "false"
              path: /tmp/outputs/internal_unchanged
          - name: internal_plan
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_plan
          - name: asks-approval
            valueFrom:
              default: "false"
              path: /tmp/outputs/asks-approval
          - name: internal_requested_plan
            globalName: internal_requested_plan
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_requested_plan
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "runbook": "check-cluster", "parameters": {"cluster": "{{workflow.parameters.cluster}}"}}]'
              path: /tmp/outputs/next
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "87600h"
    - name: upgrade
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: queue
            template: upgrade-plan-or-apply-run
        - - name: approval
            template: upgrade-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: drill-undo
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--keep-ledger={{=replace(inputs.parameters['keep-ledger'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - drill-undo
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "512Mi"
          requests:
            cpu: "50m"
            memory: "128Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: cluster
          - name: keep-ledger
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "60m"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: release-donor
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - release-donor
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "512Mi"
          requests:
            cpu: "50m"
            memory: "128Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: cluster
      outputs:
        parameters:
          - name: ended
            description: Number of sessions that were ended.
            valueFrom:
              default: ''
              path: /tmp/outputs/ended
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "5m"
    - name: afterwards
      steps:
        - - name: roll-back
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: keep-ledger
                  value: "false"
            continueOn:
              error: true
              failed: true
            template: drill-undo
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded'
        - - name: release-donor
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            template: release-donor
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded && {{workflow.parameters.make-backup}} == true'
        - - name: tiphys-notify
            continueOn:
              error: true
              failed: true
            template: tiphys-notify
            when: '{{workflow.status}} != Succeeded'
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: drill-approval
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--approve={{=replace(inputs.parameters['approve'], '$', '$' + '$')}}"
        command:
          - step
          - drill-approval
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
          - name: TIPHYS_PLAN
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_requested_plan ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_RUNBOOK
            value: upgrade-cluster
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "512Mi"
          requests:
            cpu: "50m"
            memory: "128Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: approve
      outputs:
        parameters:
          - name: internal_unchanged
            globalName: internal_unchanged
            valueFrom:
              default: "false"
              path: /tmp/outputs/internal_unchanged
          - name: internal_approved_plan
            globalName: internal_approved_plan
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_approved_plan
          - name: internal_answered_run
            globalName: internal_answered_run
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_answered_run
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "runbook": "check-cluster", "parameters": {"cluster": "{{workflow.parameters.cluster}}"}}]'
              path: /tmp/outputs/next
          - name: summary
            description: Summary of the upgrade.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
      retryStrategy:
        backoff:
          duration: "2s"
          maxDuration: "87600h"
        expression: lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "1m"
    - name: approval-form
      inputs:
        parameters:
          - name: approve
            default: "NO"
            description: |-
              Run upgrade-cluster on this cluster, with the parameters of this run?

              {{=replace(replace((workflow.outputs?.parameters?.plan ?? '') != '' ? (workflow.outputs?.parameters?.plan ?? '') : (workflow.outputs?.parameters?.summary ?? ''), '*', '&#42;'), '[', '&#91;')}}
            enum:
              - "YES"
              - "NO"
      outputs:
        parameters:
          - name: approve
            valueFrom:
              default: "NO"
              supplied: {}
      suspend:
        duration: "2h"
    - name: approval
      outputs:
        parameters:
          - name: approved-at
            description: Time of the approval, if the run needed one.
            globalName: approved-at
            valueFrom:
              parameter: '{{steps.form.finishedAt}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: form
            template: approval-form
          - name: tiphys-notify
            continueOn:
              error: true
              failed: true
            template: tiphys-notify
        - - name: answer
            arguments:
              parameters:
                - name: approve
                  value: '{{steps.form.outputs.parameters.approve}}'
            template: drill-approval
    - name: upgrade-steps
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.check-upgrade.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: check-upgrade
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: version
                  value: '{{workflow.parameters.version}}'
                - name: backup-max-age
                  value: '{{workflow.parameters.backup-max-age}}'
                - name: make-backup
                  value: '{{workflow.parameters.make-backup}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: measure
                  value: '{{workflow.parameters.measure}}'
                - name: allow-outage
                  value: '{{workflow.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: sync-paused
                  value: '{{workflow.parameters.sync-paused}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: rehearse
                  value: '{{workflow.parameters.rehearse}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: "true"
            template: check-upgrade
        - - name: backup
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: include
                  value: ''
                - name: exclude
                  value: ''
                - name: parallel
                  value: "4"
                - name: method
                  value: '{{steps.check-upgrade.outputs.parameters.backup-method}}'
                - name: server
                  value: ''
                - name: rate-limit
                  value: "0"
                - name: lock-timeout
                  value: "30"
                - name: memory
                  value: ''
                - name: allow-diverged
                  value: "false"
                - name: exact-json
                  value: "true"
                - name: differential
                  value: "false"
                - name: base-age-days
                  value: "7"
                - name: keep-days
                  value: "30"
                - name: note
                  value: before {{workflow.name}}
            template: backup
            when: '{{steps.check-upgrade.outputs.parameters.asks-approval}} != true && ({{steps.check-upgrade.outputs.parameters.goes-on}} == true && {{steps.check-upgrade.outputs.parameters.needs-backup}} == true)'
        - - name: upgrade-cluster
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: version
                  value: '{{workflow.parameters.version}}'
                - name: backup-max-age
                  value: '{{workflow.parameters.backup-max-age}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: measure
                  value: '{{workflow.parameters.measure}}'
                - name: member-timeout-seconds
                  value: '{{workflow.parameters.member-timeout-seconds}}'
                - name: allow-outage
                  value: '{{workflow.parameters.allow-outage}}'
                - name: sync-paused
                  value: '{{workflow.parameters.sync-paused}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
            template: upgrade-cluster
            when: '{{steps.check-upgrade.outputs.parameters.asks-approval}} != true && ({{steps.check-upgrade.outputs.parameters.goes-on}} == true)'
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
    - name: upgrade-approved
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: request
            template: approval
        - - name: queue
            template: upgrade-approved-apply-run
        - - name: renew-approval
            template: upgrade-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: upgrade-plan-or-apply-run
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.wait-for-slot.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: wait-for-repairs
            template: wait-for-repairs-lock
        - - name: wait-for-slot
            template: upgrade-plan-or-apply-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: upgrade-plan-or-apply-run-slot
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-apply.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-apply
            template: upgrade-steps
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
    - name: wait-for-repairs
      suspend:
        duration: "0"
    - name: wait-for-repairs-lock
      steps:
        - - name: no-repair-running
            template: wait-for-repairs
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
    - name: upgrade-approved-apply-run
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.wait-for-slot.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: wait-for-repairs
            template: wait-for-repairs-lock
        - - name: wait-for-slot
            template: upgrade-approved-apply-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: upgrade-approved-apply-run-slot
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.apply.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: apply
            template: upgrade-steps
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: tiphys-notify
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - notify
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
          - name: TIPHYS_WORKFLOW_STATUS
            value: '{{workflow.status}}'
          - name: TIPHYS_RUNBOOK
            value: upgrade-cluster
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "512Mi"
          requests:
            cpu: "50m"
            memory: "128Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      outputs:
        parameters:
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "runbook": "check-cluster", "parameters": {"cluster": "{{workflow.parameters.cluster}}"}}]'
              path: /tmp/outputs/next
      retryStrategy:
        backoff:
          duration: "2s"
          maxDuration: "87600h"
        expression: lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      serviceAccountName: tiphys-notify
      timeout: "120s"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/name: tiphys-step
          app.kubernetes.io/part-of: tiphys
      name: call
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
          - "--key={{=replace(node['name'], '$', '$' + '$')}}"
          - upgrade-cluster
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}
          - backup-max-age={{=replace(inputs.parameters['backup-max-age'], '$', '$' + '$')}}
          - make-backup={{=replace(inputs.parameters['make-backup'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}
          - allow-outage={{=replace(inputs.parameters['allow-outage'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - sync-paused={{=replace(inputs.parameters['sync-paused'], '$', '$' + '$')}}
          - member-timeout-seconds={{=replace(inputs.parameters['member-timeout-seconds'], '$', '$' + '$')}}
          - transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}
          - rehearse={{=replace(inputs.parameters['rehearse'], '$', '$' + '$')}}
          - max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}
        command:
          - step
          - call
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.11.0"
          - name: TIPHYS_POD_NAMESPACE
            valueFrom:
              fieldRef:
                fieldPath: metadata.namespace
          - name: TIPHYS_POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: TIPHYS_POD_UID
            valueFrom:
              fieldRef:
                fieldPath: metadata.uid
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "512Mi"
          requests:
            cpu: "50m"
            memory: "128Mi"
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
              - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
        volumeMounts:
          - name: tiphys-scratch
            mountPath: /tmp
      inputs:
        parameters:
          - name: cluster
          - name: version
          - name: backup-max-age
            value: "24h"
          - name: make-backup
            value: "false"
          - name: accept
            value: ''
          - name: measure
            value: "true"
          - name: allow-outage
            value: "false"
          - name: dry-run
            value: "false"
          - name: sync-paused
            value: "false"
          - name: member-timeout-seconds
            value: "0"
          - name: transaction-seconds
            value: "20"
          - name: rehearse
            value: "true"
          - name: max-pause-seconds
            value: ''
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: approved-at
            valueFrom:
              default: ''
              path: /tmp/outputs/approved-at
          - name: backup
            valueFrom:
              default: ''
              path: /tmp/outputs/backup
          - name: base
            valueFrom:
              default: ''
              path: /tmp/outputs/base
          - name: base-choice
            valueFrom:
              default: ''
              path: /tmp/outputs/base-choice
          - name: behind
            valueFrom:
              default: ''
              path: /tmp/outputs/behind
          - name: bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/bytes
          - name: data-age-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/data-age-seconds
          - name: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: in-doubt-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/in-doubt-writes
          - name: inexact
            valueFrom:
              default: ''
              path: /tmp/outputs/inexact
          - name: lost-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/lost-writes
          - name: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: old-version
            valueFrom:
              default: ''
              path: /tmp/outputs/old-version
          - name: omitted
            valueFrom:
              default: ''
              path: /tmp/outputs/omitted
          - name: rows
            valueFrom:
              default: ''
              path: /tmp/outputs/rows
          - name: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: upgraded
            valueFrom:
              default: ''
              path: /tmp/outputs/upgraded
          - name: version
            valueFrom:
              default: ''
              path: /tmp/outputs/version
          - name: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
      podSpecPatch: '{"containers":[{"name":"wait","resources":{"limits":{"cpu":"500m","memory":"512Mi"},"requests":{"cpu":"10m","memory":"64Mi"}},"securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true,"runAsNonRoot":true}}],"initContainers":[{"name":"init","resources":{"limits":{"cpu":"500m","memory":"512Mi"},"requests":{"cpu":"10m","memory":"64Mi"}},"securityContext":{"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true,"runAsNonRoot":true}}]}'
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: tiphys-calls
      timeout: "87600h"
      volumes:
        - name: tiphys-scratch
          emptyDir: {}
  volumes:
    - name: tiphys-scratch
      emptyDir: {}
  workflowMetadata:
    annotations:
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Upgrade cluster: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: upgrade-cluster
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: create-standby
  annotations:
    tiphys.dev/about: |
      Restores a new cluster, and keeps it following the binlog archive of `from-cluster` or a mirror of it. Applications can
      read it, but cannot write, and its events do not run. Set `like=backup` to give it the source's spec.

      On a demoted cluster, it follows the new primary without a new copy. On a standby, it changes the delay or the bucket.
    workflows.argoproj.io/description: Creates a read-only cluster that follows another.
    workflows.argoproj.io/title: Create a standby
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
      - name: from-bucket
        description: Secret with the keys of tiphys-s3 for another bucket that has the backup. That bucket is only read.
        value: ''
      - name: from-namespace
        description: Namespace of the cluster that was backed up. Without from-bucket, this selects the mirror that was pulled from that namespace, if there is one.
        value: ''
      - name: from-cluster
        description: Required. Cluster to follow. It need not exist here.
      - name: backup
        description: The source's backup from which a new standby starts.
        value: latest
      - name: delay
        description: Time by which the standby stays behind, such as 1h. If empty, it is unchanged, or 0 for a new one.
        value: ''
      - name: skip-gtid
        description: 'For an existing standby: transactions of the source to leave out, or local writes to accept.'
        value: ''
      - name: routers
        description: Number of MySQL Routers of a new standby.
        value: "2"
      - name: timeout-seconds
        description: Seconds to wait for the servers, and for the Routers and the follower.
        value: "600"
      - name: like
        description: Name of a cluster whose settings the new cluster copies, or `backup` to copy the settings that are stored in the backup. The settings are storage, resources, mycnf, TLS, placement, service account and size, and the backup's persisted variables. Other parameters override them. If empty, it is `backup` for a successor.
        value: ''
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: servers
        description: Number of MySQL servers. An odd number is recommended. If empty, a copied spec sets it, or else it is 3.
        value: ''
      - name: version
        description: MySQL version. If empty, the version of the server that was backed up is used.
        value: ''
      - name: mycnf
        description: Server settings of a new cluster, as name=value pairs separated by semicolons. They override the backup's settings.
        value: ''
      - name: storage
        description: Volume size of each new server. If empty, a profile or a copied spec sets it, or else it is 5Gi.
        value: ''
      - name: environment
        description: Purpose of the cluster. With keep, an existing cluster is not changed, and a new one is set to test, or to production by that profile. A new production cluster also gets approvals, the binlog archive and incident reports, unless it is restored.
        enum:
          - test
          - production
          - keep
        value: keep
      - name: drills
        description: Whether drills may inject faults into this cluster. With keep, an existing cluster is not changed, and a new one forbids drills. A webhook can allow them only for a cluster that it creates.
        enum:
          - allowed
          - forbidden
          - keep
        value: keep
      - name: backups
        description: Whether backups of this cluster are created, verified and pruned on schedule. With keep, an existing cluster keeps its setting, and a new cluster has them if there is a bucket, unless it is restored.
        enum:
          - "on"
          - "off"
          - keep
        value: keep
      - name: binlogs
        description: Whether every transaction is archived for point-in-time recovery. With keep, an existing cluster keeps its setting, and a new cluster archives if it is deployed for production.
        enum:
          - "on"
          - "off"
          - keep
        value: keep
      - name: parallel
        description: Number of connections that load rows.
        value: "4"
      - name: cpu
        description: CPU request of each server in a new cluster, such as 2 or 500m.
        value: ''
      - name: memory
        description: Memory request and limit of each server in a new cluster, such as 4Gi. The buffer pool, the redo log and the caches are derived from it, unless mycnf sets them.
        value: ''
      - name: storage-class
        description: Storage class of a new cluster's volumes. If empty, it is that of a profile or a copied spec, or else the default class.
        value: ''
      - name: profile
        description: 'Partial specs for a new cluster, separated by commas: production, restricted, or keys of the ConfigMap tiphys-profiles.'
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: standby
  hooks:
    notify:
      expression: workflow.status == 'Failed' || workflow.status == 'Error'
      template: tiphys-notify-hook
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
            value: create-standby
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
            value: create-standby
          - key: phase
            value: '{{status}}'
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
  serviceAccountName: tiphys-runbooks
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: plan-standby
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--delay={{=replace(inputs.parameters['delay'], '$', '$' + '$')}}"
          - "--skip-gtid={{=replace(inputs.parameters['skip-gtid'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}"
          - "--profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - plan-standby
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
            value: create-standby
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "2Gi"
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
          - name: from-bucket
          - name: from-namespace
          - name: from-cluster
          - name: backup
          - name: delay
          - name: skip-gtid
          - name: routers
          - name: timeout-seconds
          - name: like
          - name: dry-run
          - name: servers
          - name: mycnf
          - name: storage
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: go
            description: Whether the run continues.
            valueFrom:
              default: ''
              path: /tmp/outputs/go
          - name: restores
            description: Whether it must restore a backup first.
            valueFrom:
              default: ''
              path: /tmp/outputs/restores
          - name: chosen
            description: The name of that backup.
            valueFrom:
              default: ''
              path: /tmp/outputs/chosen
          - name: summary
            description: The plan or the result.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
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
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: find-backup
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--until={{=replace(inputs.parameters['until'], '$', '$' + '$')}}"
          - "--until-gtid={{=replace(inputs.parameters['until-gtid'], '$', '$' + '$')}}"
          - "--before-gtid={{=replace(inputs.parameters['before-gtid'], '$', '$' + '$')}}"
          - "--skip-gtid={{=replace(inputs.parameters['skip-gtid'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}"
          - "--schemas={{=replace(inputs.parameters['schemas'], '$', '$' + '$')}}"
          - "--tables={{=replace(inputs.parameters['tables'], '$', '$' + '$')}}"
          - "--invisible-key={{=replace(inputs.parameters['invisible-key'], '$', '$' + '$')}}"
          - "--accept-missing={{=replace(inputs.parameters['accept-missing'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--keep-events-disabled={{=replace(inputs.parameters['keep-events-disabled'], '$', '$' + '$')}}"
          - "--role={{=replace(inputs.parameters['role'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}"
          - "--abandon={{=replace(inputs.parameters['abandon'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--mask={{=replace(inputs.parameters['mask'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--clone={{=replace(inputs.parameters['clone'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}"
          - "--profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - find-backup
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
          - name: TIPHYS_BINLOG_SUMMARIES
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_binlog_summaries ?? false), ''$'', ''$'' + ''$'')}}'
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
            value: create-standby
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "2Gi"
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
          - name: until
          - name: until-gtid
          - name: before-gtid
          - name: skip-gtid
          - name: from-bucket
          - name: from-namespace
          - name: backup
          - name: from-cluster
          - name: schemas
          - name: tables
          - name: invisible-key
          - name: accept-missing
          - name: accept
          - name: keep-events-disabled
          - name: role
          - name: mycnf
          - name: like
          - name: abandon
          - name: dry-run
          - name: mask
          - name: ttl
          - name: version
          - name: servers
          - name: clone
          - name: routers
          - name: storage
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: found
            description: The backup that will be restored.
            valueFrom:
              default: ''
              path: /tmp/outputs/found
          - name: version
            description: 'MySQL version for deploy-cluster: the requested one, or else the backup''s.'
            valueFrom:
              default: ''
              path: /tmp/outputs/version
          - name: servers
            description: Server count for deploy-cluster. It is 1 if the other servers will be cloned later.
            valueFrom:
              default: ''
              path: /tmp/outputs/servers
          - name: mycnf
            description: 'Settings for deploy-cluster: the requested ones plus those of the source server.'
            valueFrom:
              default: ''
              path: /tmp/outputs/mycnf
          - name: routers
            description: Router count for deploy-cluster.
            valueFrom:
              default: ''
              path: /tmp/outputs/routers
          - name: storage
            description: Volume size for deploy-cluster.
            valueFrom:
              default: ''
              path: /tmp/outputs/storage
          - name: overrides
            description: Settings for create-copy, which replace those of the copied mycnf.
            valueFrom:
              default: ''
              path: /tmp/outputs/overrides
          - name: not-copied
            description: Parts of the source's InnoDBCluster that the new cluster lacks, separated by commas.
            globalName: not-copied
            valueFrom:
              default: ''
              path: /tmp/outputs/not-copied
          - name: final-servers
            description: Server count at the end of the restore.
            valueFrom:
              default: ''
              path: /tmp/outputs/final-servers
          - name: role
            description: The role of the new cluster, for the later steps.
            valueFrom:
              default: ''
              path: /tmp/outputs/role
          - name: like
            description: The value of like for the later steps, which a successor has by default.
            valueFrom:
              default: ''
              path: /tmp/outputs/like
          - name: until
            description: The value of until for the restore step, which a successor has by default.
            valueFrom:
              default: ''
              path: /tmp/outputs/until
          - name: kind
            description: 'Kind of the backup: dump or physical.'
            valueFrom:
              default: ''
              path: /tmp/outputs/kind
          - name: goes-on
            description: Whether the cluster is to be deployed. It is false in a dry run.
            valueFrom:
              default: ''
              path: /tmp/outputs/goes-on
          - name: request
            description: The encoded parameters of the restore, for the new cluster's annotation.
            valueFrom:
              default: ''
              path: /tmp/outputs/request
          - name: plan
            description: What the run would do, if it waits for approval.
            globalName: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: size
            description: CPU, memory, volume and buffer sizes of each server.
            globalName: size
            valueFrom:
              default: ''
              path: /tmp/outputs/size
          - name: internal_unchanged
            globalName: internal_unchanged
            valueFrom:
              default: "false"
              path: /tmp/outputs/internal_unchanged
          - name: internal_binlog_summaries
            globalName: internal_binlog_summaries
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_binlog_summaries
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
            description: The plan or the result.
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
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: clone-backup
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}"
          - "--role={{=replace(inputs.parameters['role'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--start-with={{=replace(inputs.parameters['start-with'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--environment={{=replace(inputs.parameters['environment'], '$', '$' + '$')}}"
          - "--drills={{=replace(inputs.parameters['drills'], '$', '$' + '$')}}"
          - "--cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}"
          - "--profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - clone-backup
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
          - name: TIPHYS_RESTORE
            value: '{{=replace(inputs.parameters[''request''], ''$'', ''$'' + ''$'')}}'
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
            value: create-standby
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
          - name: from-bucket
          - name: from-namespace
          - name: backup
          - name: accept
          - name: like
          - name: role
          - name: servers
          - name: start-with
          - name: routers
          - name: storage
          - name: version
          - name: mycnf
          - name: environment
          - name: drills
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: ttl
          - name: request
            value: ''
          - name: can-ask
            value: "false"
      outputs:
        parameters:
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
            description: The plan or the result.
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
      serviceAccountName: tiphys-clones
      timeout: "87600h"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: create-copy
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}"
          - "--role={{=replace(inputs.parameters['role'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--start-with={{=replace(inputs.parameters['start-with'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--environment={{=replace(inputs.parameters['environment'], '$', '$' + '$')}}"
          - "--drills={{=replace(inputs.parameters['drills'], '$', '$' + '$')}}"
          - "--cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}"
          - "--profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - create-copy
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
          - name: TIPHYS_RESTORE
            value: '{{=replace(inputs.parameters[''request''], ''$'', ''$'' + ''$'')}}'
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
            value: create-standby
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "2Gi"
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
          - name: from-bucket
          - name: from-namespace
          - name: backup
          - name: accept
          - name: like
          - name: role
          - name: servers
          - name: start-with
          - name: routers
          - name: storage
          - name: version
          - name: mycnf
          - name: environment
          - name: drills
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: ttl
          - name: request
            value: ''
          - name: can-ask
            value: "false"
      outputs:
        parameters:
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
            description: The plan or the result.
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
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: deploy-cluster
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--environment={{=replace(inputs.parameters['environment'], '$', '$' + '$')}}"
          - "--drills={{=replace(inputs.parameters['drills'], '$', '$' + '$')}}"
          - "--backups={{=replace(inputs.parameters['backups'], '$', '$' + '$')}}"
          - "--binlogs={{=replace(inputs.parameters['binlogs'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--join-guard={{=replace(inputs.parameters['join-guard'], '$', '$' + '$')}}"
          - "--cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}"
          - "--profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - deploy-cluster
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
          - name: TIPHYS_RESTORE
            value: '{{=replace(inputs.parameters[''request''], ''$'', ''$'' + ''$'')}}'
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
            value: create-standby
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
          - name: servers
          - name: routers
          - name: version
          - name: mycnf
          - name: storage
          - name: environment
          - name: drills
          - name: backups
          - name: binlogs
          - name: timeout-seconds
          - name: join-guard
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: dry-run
          - name: ttl
          - name: accept
          - name: request
            value: ''
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: change
            description: 'Effect on the InnoDBCluster: created, changed or unchanged.'
            globalName: change
            valueFrom:
              default: ''
              path: /tmp/outputs/change
          - name: primary
            description: Pod of the primary.
            globalName: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: members-online
            description: Number of members that are ONLINE.
            globalName: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: drills
            description: 'Whether drills may inject faults into the cluster: allowed or forbidden.'
            globalName: drills
            valueFrom:
              default: ''
              path: /tmp/outputs/drills
          - name: router-address
            description: Address and port of the Router for writes.
            globalName: router-address
            valueFrom:
              default: ''
              path: /tmp/outputs/router-address
          - name: seconds
            description: Seconds until the cluster was ready and tested.
            globalName: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: summary
            description: Summary of the result, including whether the volumes of an earlier cluster with this name were reused.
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
          - name: size
            description: CPU, memory, volume and buffer sizes of each server.
            globalName: size
            valueFrom:
              default: ''
              path: /tmp/outputs/size
          - name: manifest
            description: After a dry run, the new InnoDBCluster as YAML.
            globalName: manifest
            valueFrom:
              default: ''
              path: /tmp/outputs/manifest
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
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: restore-backup
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--until={{=replace(inputs.parameters['until'], '$', '$' + '$')}}"
          - "--until-gtid={{=replace(inputs.parameters['until-gtid'], '$', '$' + '$')}}"
          - "--before-gtid={{=replace(inputs.parameters['before-gtid'], '$', '$' + '$')}}"
          - "--skip-gtid={{=replace(inputs.parameters['skip-gtid'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}"
          - "--schemas={{=replace(inputs.parameters['schemas'], '$', '$' + '$')}}"
          - "--tables={{=replace(inputs.parameters['tables'], '$', '$' + '$')}}"
          - "--invisible-key={{=replace(inputs.parameters['invisible-key'], '$', '$' + '$')}}"
          - "--accept-missing={{=replace(inputs.parameters['accept-missing'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--keep-events-disabled={{=replace(inputs.parameters['keep-events-disabled'], '$', '$' + '$')}}"
          - "--role={{=replace(inputs.parameters['role'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}"
          - "--abandon={{=replace(inputs.parameters['abandon'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--mask={{=replace(inputs.parameters['mask'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--create={{=replace(inputs.parameters['create'], '$', '$' + '$')}}"
          - "--replace={{=replace(inputs.parameters['replace'], '$', '$' + '$')}}"
          - "--parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}"
          - "--grow-to={{=replace(inputs.parameters['grow-to'], '$', '$' + '$')}}"
          - "--chosen={{=replace(inputs.parameters['chosen'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - restore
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
          - name: TIPHYS_BINLOG_SUMMARIES
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_binlog_summaries ?? false), ''$'', ''$'' + ''$'')}}'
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
            value: create-standby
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
          - name: until
          - name: until-gtid
          - name: before-gtid
          - name: skip-gtid
          - name: from-bucket
          - name: from-namespace
          - name: backup
          - name: from-cluster
          - name: schemas
          - name: tables
          - name: invisible-key
          - name: accept-missing
          - name: accept
          - name: keep-events-disabled
          - name: role
          - name: mycnf
          - name: like
          - name: abandon
          - name: dry-run
          - name: mask
          - name: ttl
          - name: create
          - name: replace
          - name: parallel
          - name: grow-to
          - name: chosen
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: backup
            description: The backup that was restored.
            globalName: backup
            valueFrom:
              default: ''
              path: /tmp/outputs/backup
          - name: rows
            description: Rows in the restored tables.
            globalName: rows
            valueFrom:
              default: ''
              path: /tmp/outputs/rows
          - name: seconds
            description: Duration of the restore in seconds, including pauses after a crash.
            globalName: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: seconds-applied
            description: Seconds until every ONLINE member had applied all rows.
            globalName: seconds-applied
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds-applied
          - name: gtid
            description: Transactions in the backup (a GTID set).
            globalName: gtid
            valueFrom:
              default: ''
              path: /tmp/outputs/gtid
          - name: gtids-taken
            description: 'Whether the cluster adopted the backup''s GTIDs: taken-over (yes), too-many (no, there are too many) or not-new (no, the cluster was not empty).'
            globalName: gtids-taken
            valueFrom:
              default: ''
              path: /tmp/outputs/gtids-taken
          - name: aside
            description: Schemas that hold the replaced tables, separated by commas. Dropping them deletes the only copy of any rows written after the backup, so check old-rows first.
            globalName: aside
            valueFrom:
              default: ''
              path: /tmp/outputs/aside
          - name: checked
            description: 'How the files were verified: sha256, or lengths if the dump has no tiphys.json.'
            globalName: checked
            valueFrom:
              default: ''
              path: /tmp/outputs/checked
          - name: verdict
            description: 'Result of the restore: complete, or incomplete if missing-objects names anything.'
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: missing-objects
            description: Objects that are missing or incomplete, separated by commas.
            globalName: missing-objects
            valueFrom:
              default: ''
              path: /tmp/outputs/missing-objects
          - name: members-online
            description: Number of members that are ONLINE.
            globalName: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: transactions
            description: Transactions replayed from the binlog archive.
            globalName: transactions
            valueFrom:
              default: ''
              path: /tmp/outputs/transactions
          - name: last-gtid
            description: GTID of the last replayed transaction.
            globalName: last-gtid
            valueFrom:
              default: ''
              path: /tmp/outputs/last-gtid
          - name: last-committed
            description: Commit time of the last replayed transaction.
            globalName: last-committed
            valueFrom:
              default: ''
              path: /tmp/outputs/last-committed
          - name: next-gtid
            description: The first archived transaction after the target.
            globalName: next-gtid
            valueFrom:
              default: ''
              path: /tmp/outputs/next-gtid
          - name: next-committed
            description: Commit time of the transaction in next-gtid.
            globalName: next-committed
            valueFrom:
              default: ''
              path: /tmp/outputs/next-committed
          - name: disabled-events
            description: Events that do not run, in a copy or because their status is unknown. The output next enables them.
            globalName: disabled-events
            valueFrom:
              default: ''
              path: /tmp/outputs/disabled-events
          - name: prepared-xa
            description: XA transactions that are prepared and hold row locks, each with the statements that end it.
            globalName: prepared-xa
            valueFrom:
              default: ''
              path: /tmp/outputs/prepared-xa
          - name: left-out
            description: The include and exclude patterns that the backup was made with; empty if it is complete.
            globalName: left-out
            valueFrom:
              default: ''
              path: /tmp/outputs/left-out
          - name: old-rows
            description: Replaced tables with rows that are missing or different in the restored tables, separated by semicolons.
            globalName: old-rows
            valueFrom:
              default: ''
              path: /tmp/outputs/old-rows
          - name: plan
            description: What the run would do, in a dry run or before an approval, or what was abandoned.
            globalName: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: accounts-created
            description: Accounts that the restore created. With schemas or tables, they are locked definers.
            globalName: accounts-created
            valueFrom:
              default: ''
              path: /tmp/outputs/accounts-created
          - name: accounts-skipped
            description: Accounts of the backup that were not created, because the cluster has other schemas.
            globalName: accounts-skipped
            valueFrom:
              default: ''
              path: /tmp/outputs/accounts-skipped
          - name: rejected-secrets
            description: Secrets of create-database with which an application cannot log in. The output next has the cure.
            globalName: rejected-secrets
            valueFrom:
              default: ''
              path: /tmp/outputs/rejected-secrets
          - name: summary
            description: The verdict, and what was restored.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: internal_unchanged
            globalName: internal_unchanged
            valueFrom:
              default: "false"
              path: /tmp/outputs/internal_unchanged
          - name: internal_plan
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_plan
          - name: internal_binlog_summaries
            globalName: internal_binlog_summaries
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_binlog_summaries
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
    - name: create-and-restore
      inputs:
        parameters:
          - name: backup
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: find-backup
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: until
                  value: ''
                - name: until-gtid
                  value: ''
                - name: before-gtid
                  value: ''
                - name: skip-gtid
                  value: ''
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: backup
                  value: '{{inputs.parameters.backup}}'
                - name: from-cluster
                  value: ''
                - name: schemas
                  value: ''
                - name: tables
                  value: ''
                - name: invisible-key
                  value: "false"
                - name: accept-missing
                  value: "false"
                - name: accept
                  value: ''
                - name: keep-events-disabled
                  value: "true"
                - name: role
                  value: auto
                - name: mycnf
                  value: '{{workflow.parameters.mycnf}}'
                - name: like
                  value: '{{workflow.parameters.like}}'
                - name: abandon
                  value: "false"
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: mask
                  value: ''
                - name: ttl
                  value: ''
                - name: version
                  value: '{{workflow.parameters.version}}'
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: clone
                  value: auto
                - name: routers
                  value: "0"
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
            template: find-backup
        - - name: clone-backup
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: backup
                  value: '{{steps.find-backup.outputs.parameters.found}}'
                - name: accept
                  value: ''
                - name: like
                  value: '{{steps.find-backup.outputs.parameters.like}}'
                - name: role
                  value: '{{steps.find-backup.outputs.parameters.role}}'
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: start-with
                  value: '{{steps.find-backup.outputs.parameters.servers}}'
                - name: routers
                  value: "0"
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: version
                  value: '{{workflow.parameters.version}}'
                - name: mycnf
                  value: '{{workflow.parameters.mycnf}}'
                - name: environment
                  value: '{{workflow.parameters.environment}}'
                - name: drills
                  value: '{{workflow.parameters.drills}}'
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
                - name: ttl
                  value: ''
                - name: request
                  value: '{{steps.find-backup.outputs.parameters.request}}'
            template: clone-backup
            when: '{{steps.find-backup.outputs.parameters.goes-on}} == true && ''{{steps.find-backup.outputs.parameters.kind}}'' == ''physical'''
        - - name: create-copy
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: backup
                  value: '{{steps.find-backup.outputs.parameters.found}}'
                - name: accept
                  value: ''
                - name: like
                  value: '{{steps.find-backup.outputs.parameters.like}}'
                - name: role
                  value: '{{steps.find-backup.outputs.parameters.role}}'
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: start-with
                  value: '{{steps.find-backup.outputs.parameters.servers}}'
                - name: routers
                  value: "0"
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: version
                  value: '{{steps.find-backup.outputs.parameters.version}}'
                - name: mycnf
                  value: '{{steps.find-backup.outputs.parameters.overrides}}'
                - name: environment
                  value: '{{workflow.parameters.environment}}'
                - name: drills
                  value: '{{workflow.parameters.drills}}'
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
                - name: ttl
                  value: ''
                - name: request
                  value: '{{steps.find-backup.outputs.parameters.request}}'
            template: create-copy
            when: '{{steps.find-backup.outputs.parameters.goes-on}} == true && ''{{steps.find-backup.outputs.parameters.like}}'' != '''''
        - - name: deploy-cluster
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: servers
                  value: '{{steps.find-backup.outputs.parameters.servers}}'
                - name: routers
                  value: '{{steps.find-backup.outputs.parameters.routers}}'
                - name: version
                  value: '{{steps.find-backup.outputs.parameters.version}}'
                - name: mycnf
                  value: '{{steps.find-backup.outputs.parameters.mycnf}}'
                - name: storage
                  value: '{{steps.find-backup.outputs.parameters.storage}}'
                - name: environment
                  value: '{{workflow.parameters.environment}}'
                - name: drills
                  value: '{{workflow.parameters.drills}}'
                - name: backups
                  value: '{{workflow.parameters.backups}}'
                - name: binlogs
                  value: '{{workflow.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: join-guard
                  value: keep
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: ttl
                  value: ''
                - name: accept
                  value: ''
                - name: request
                  value: '{{steps.find-backup.outputs.parameters.request}}'
            template: deploy-cluster
            when: '{{steps.find-backup.outputs.parameters.goes-on}} == true'
        - - name: restore
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: until
                  value: '{{steps.find-backup.outputs.parameters.until}}'
                - name: until-gtid
                  value: ''
                - name: before-gtid
                  value: ''
                - name: skip-gtid
                  value: ''
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: backup
                  value: '{{inputs.parameters.backup}}'
                - name: from-cluster
                  value: ''
                - name: schemas
                  value: ''
                - name: tables
                  value: ''
                - name: invisible-key
                  value: "false"
                - name: accept-missing
                  value: "false"
                - name: accept
                  value: ''
                - name: keep-events-disabled
                  value: "true"
                - name: role
                  value: '{{steps.find-backup.outputs.parameters.role}}'
                - name: mycnf
                  value: '{{workflow.parameters.mycnf}}'
                - name: like
                  value: '{{steps.find-backup.outputs.parameters.like}}'
                - name: abandon
                  value: "false"
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: mask
                  value: ''
                - name: ttl
                  value: ''
                - name: create
                  value: "true"
                - name: replace
                  value: "false"
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: grow-to
                  value: '{{steps.find-backup.outputs.parameters.final-servers}}'
                - name: chosen
                  value: '{{steps.find-backup.outputs.parameters.found}}'
            template: restore-backup
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: create-standby
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--delay={{=replace(inputs.parameters['delay'], '$', '$' + '$')}}"
          - "--skip-gtid={{=replace(inputs.parameters['skip-gtid'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - create-standby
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
            value: create-standby
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "2Gi"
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
          - name: from-bucket
          - name: from-namespace
          - name: from-cluster
          - name: backup
          - name: delay
          - name: skip-gtid
          - name: routers
          - name: timeout-seconds
          - name: like
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: standby-id
            description: The value for the parameter `to` of demote-cluster.
            globalName: standby-id
            valueFrom:
              default: ''
              path: /tmp/outputs/standby-id
          - name: unbound-accounts
            description: The accounts that can write in spite of the fence.
            globalName: unbound-accounts
            valueFrom:
              default: ''
              path: /tmp/outputs/unbound-accounts
          - name: summary
            description: The plan or the result.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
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
    - name: standby
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: queue
            template: standby-plan-or-apply-run
        - - name: approval
            template: standby-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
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
            value: create-standby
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
            description: The plan or the result.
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
              Run create-standby on this cluster, with the parameters of this run?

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
    - name: standby-steps
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-standby.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-standby
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: from-cluster
                  value: '{{workflow.parameters.from-cluster}}'
                - name: backup
                  value: '{{workflow.parameters.backup}}'
                - name: delay
                  value: '{{workflow.parameters.delay}}'
                - name: skip-gtid
                  value: '{{workflow.parameters.skip-gtid}}'
                - name: routers
                  value: '{{workflow.parameters.routers}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: like
                  value: '{{workflow.parameters.like}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: mycnf
                  value: '{{workflow.parameters.mycnf}}'
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
                - name: can-ask
                  value: "true"
            template: plan-standby
        - - name: create-and-restore
            arguments:
              parameters:
                - name: backup
                  value: '{{steps.plan-standby.outputs.parameters.chosen}}'
            template: create-and-restore
            when: '{{steps.plan-standby.outputs.parameters.asks-approval}} != true && ({{steps.plan-standby.outputs.parameters.restores}} == true)'
        - - name: create-standby
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: from-cluster
                  value: '{{workflow.parameters.from-cluster}}'
                - name: backup
                  value: '{{workflow.parameters.backup}}'
                - name: delay
                  value: '{{workflow.parameters.delay}}'
                - name: skip-gtid
                  value: '{{workflow.parameters.skip-gtid}}'
                - name: routers
                  value: '{{workflow.parameters.routers}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: like
                  value: '{{workflow.parameters.like}}'
            template: create-standby
            when: '{{steps.plan-standby.outputs.parameters.asks-approval}} != true && ({{steps.plan-standby.outputs.parameters.go}} == true)'
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
    - name: standby-approved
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
            template: standby-approved-apply-run
        - - name: renew-approval
            template: standby-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: standby-plan-or-apply-run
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
            template: standby-plan-or-apply-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: standby-plan-or-apply-run-slot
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
            template: standby-steps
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
    - name: standby-approved-apply-run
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
            template: standby-approved-apply-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: standby-approved-apply-run-slot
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
            template: standby-steps
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
    - name: tiphys-notify-hook
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: tiphys-notify
            continueOn:
              error: true
              failed: true
            template: tiphys-notify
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
            value: create-standby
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
          - create-standby
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}
          - from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}
          - from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}
          - backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}
          - delay={{=replace(inputs.parameters['delay'], '$', '$' + '$')}}
          - skip-gtid={{=replace(inputs.parameters['skip-gtid'], '$', '$' + '$')}}
          - routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - like={{=replace(inputs.parameters['like'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}
          - version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}
          - mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}
          - storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}
          - environment={{=replace(inputs.parameters['environment'], '$', '$' + '$')}}
          - drills={{=replace(inputs.parameters['drills'], '$', '$' + '$')}}
          - backups={{=replace(inputs.parameters['backups'], '$', '$' + '$')}}
          - binlogs={{=replace(inputs.parameters['binlogs'], '$', '$' + '$')}}
          - parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}
          - cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}
          - memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}
          - storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}
          - profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}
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
          - name: from-bucket
            value: ''
          - name: from-namespace
            value: ''
          - name: from-cluster
          - name: backup
            value: latest
          - name: delay
            value: ''
          - name: skip-gtid
            value: ''
          - name: routers
            value: "2"
          - name: timeout-seconds
            value: "600"
          - name: like
            value: ''
          - name: dry-run
            value: "false"
          - name: servers
            value: ''
          - name: version
            value: ''
          - name: mycnf
            value: ''
          - name: storage
            value: ''
          - name: environment
            value: keep
          - name: drills
            value: keep
          - name: backups
            value: keep
          - name: binlogs
            value: keep
          - name: parallel
            value: "4"
          - name: cpu
            value: ''
          - name: memory
            value: ''
          - name: storage-class
            value: ''
          - name: profile
            value: ''
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: accounts-created
            valueFrom:
              default: ''
              path: /tmp/outputs/accounts-created
          - name: accounts-skipped
            valueFrom:
              default: ''
              path: /tmp/outputs/accounts-skipped
          - name: approved-at
            valueFrom:
              default: ''
              path: /tmp/outputs/approved-at
          - name: aside
            valueFrom:
              default: ''
              path: /tmp/outputs/aside
          - name: backup
            valueFrom:
              default: ''
              path: /tmp/outputs/backup
          - name: change
            valueFrom:
              default: ''
              path: /tmp/outputs/change
          - name: checked
            valueFrom:
              default: ''
              path: /tmp/outputs/checked
          - name: disabled-events
            valueFrom:
              default: ''
              path: /tmp/outputs/disabled-events
          - name: drills
            valueFrom:
              default: ''
              path: /tmp/outputs/drills
          - name: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: gtid
            valueFrom:
              default: ''
              path: /tmp/outputs/gtid
          - name: gtids-taken
            valueFrom:
              default: ''
              path: /tmp/outputs/gtids-taken
          - name: last-committed
            valueFrom:
              default: ''
              path: /tmp/outputs/last-committed
          - name: last-gtid
            valueFrom:
              default: ''
              path: /tmp/outputs/last-gtid
          - name: left-out
            valueFrom:
              default: ''
              path: /tmp/outputs/left-out
          - name: manifest
            valueFrom:
              default: ''
              path: /tmp/outputs/manifest
          - name: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: missing-objects
            valueFrom:
              default: ''
              path: /tmp/outputs/missing-objects
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: next-committed
            valueFrom:
              default: ''
              path: /tmp/outputs/next-committed
          - name: next-gtid
            valueFrom:
              default: ''
              path: /tmp/outputs/next-gtid
          - name: not-copied
            valueFrom:
              default: ''
              path: /tmp/outputs/not-copied
          - name: old-rows
            valueFrom:
              default: ''
              path: /tmp/outputs/old-rows
          - name: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: prepared-xa
            valueFrom:
              default: ''
              path: /tmp/outputs/prepared-xa
          - name: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: rejected-secrets
            valueFrom:
              default: ''
              path: /tmp/outputs/rejected-secrets
          - name: router-address
            valueFrom:
              default: ''
              path: /tmp/outputs/router-address
          - name: rows
            valueFrom:
              default: ''
              path: /tmp/outputs/rows
          - name: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: seconds-applied
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds-applied
          - name: size
            valueFrom:
              default: ''
              path: /tmp/outputs/size
          - name: standby-id
            valueFrom:
              default: ''
              path: /tmp/outputs/standby-id
          - name: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: transactions
            valueFrom:
              default: ''
              path: /tmp/outputs/transactions
          - name: unbound-accounts
            valueFrom:
              default: ''
              path: /tmp/outputs/unbound-accounts
          - name: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Create a standby: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: create-standby
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

# Rendered by `tiphys render` from workflows/backup.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: backup
  annotations:
    tiphys.dev/about: |
      Backs up a cluster to S3: schemas, tables, views, stored programs and accounts, all from one consistent snapshot.
      Clients can read and write during the backup. The data is read from the secondary with the least lag.

      MySQL Shell and Oracle's operator can also load the backup. The output `backup` is its name. A failed run leaves no
      backup.

      With `method=physical`, the backup is an encrypted copy of the InnoDB files, which restores much faster than a dump.
    workflows.argoproj.io/description: Backs up a cluster to S3.
    workflows.argoproj.io/title: Backup
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/public: "true"
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: include
        description: Schemas and tables (schema.table) to back up, separated by commas; * and ? are wildcards. Put names that contain a dot in backticks. By default, everything is backed up.
        value: ''
      - name: exclude
        description: Schemas and tables to exclude, in the same format as include.
        value: ''
      - name: parallel
        description: Number of connections that read rows.
        value: "4"
      - name: method
        description: Backup method. With `tiphys`, this step writes a dump. With `operator`, Oracle's operator writes the dump for a MySQLBackup, and this step reads it back to verify it. With `physical`, this step stores an encrypted copy of the InnoDB files. That copy restores much faster, but only in full and only into the same MySQL series.
        enum:
          - tiphys
          - operator
          - physical
        value: tiphys
      - name: server
        description: 'Server to read from: a pod name, primary or secondary. The default is the secondary with the least lag, or the primary if no secondary catches up. With any other value, such a lag fails the run.'
        value: ''
      - name: rate-limit
        description: Maximum read rate in MB of row data per second, across all connections. Use 0 for no limit.
        value: "0"
      - name: lock-timeout
        description: Seconds to wait for running statements that change tables or accounts before the backup fails. Queries and writes are not blocked during this wait.
        value: "30"
      - name: memory
        description: Memory for the step, in MiB. With less memory, it uses fewer connections and smaller upload parts. If empty, it is 256 plus 35 for each connection beyond four, within the memory limit of the pod.
        value: ''
      - name: allow-diverged
        description: Back up the member in `server`, a pod name or `primary`, even if it has diverged or left the group. Such a backup lacks data that only the other members have, and `latest` skips it.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: exact-json
        description: Keep the types of decimal, temporal and binary values in JSON documents. If false, a dump reads such tables faster, but these values are restored as doubles and strings.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: differential
        description: With method=physical, store only the changes since a base. The run takes a new base if it needs one.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: base-age-days
        description: With differential=true, take a new base if the last one has this age. 0 takes one now.
        value: "7"
      - name: keep-days
        description: Keep the backup for this many days, whatever the retention rules say. With 0, only those rules apply. If empty, it is 30, or 0 for a scheduled backup.
        value: ''
      - name: note
        description: Why the backup is kept. Lists show this text.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: backup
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
            value: backup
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
            value: backup
          - key: phase
            value: '{{status}}'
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
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''bytes''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''seconds''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') != '''' && workflow.parameters.include == '''' && workflow.parameters.exclude == ''''}}'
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
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''bytes''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''seconds''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') != '''' && workflow.parameters.include == '''' && workflow.parameters.exclude == ''''}}'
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
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''bytes''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''seconds''] ?? '''') != '''' && (workflow.outputs?.parameters?.[''data-age-seconds''] ?? '''') != '''' && workflow.parameters.include == '''' && workflow.parameters.exclude == ''''}}'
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
  serviceAccountName: tiphys-backups
  synchronization:
    mutexes:
      - name: cluster-{{workflow.parameters.cluster}}
  templates:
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
                name: tiphys-s3
                key: bucket
          - name: S3_ENDPOINT
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: endpoint
                optional: true
          - name: S3_REGION
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: region
                optional: true
          - name: AWS_ACCESS_KEY_ID
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: accessKey
                optional: true
          - name: AWS_SECRET_ACCESS_KEY
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: secretKey
                optional: true
          - name: AWS_SESSION_TOKEN
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: sessionToken
                optional: true
          - name: S3_PROFILE
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: profile
                optional: true
          - name: S3_CREDENTIALS
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: credentials
                optional: true
          - name: S3_CA_BUNDLE
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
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
                name: tiphys-backup-key
                key: key
                optional: true
          - name: TIPHYS_BACKUP_KEYS_PREVIOUS
            valueFrom:
              secretKeyRef:
                name: tiphys-backup-key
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
          - name: TIPHYS_MUTEXES
            value: cluster-{cluster}
          - name: TIPHYS_RUNBOOK
            value: backup
        image: registry.invalid/tiphys/step:0.11.0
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
          - name: summary
            description: The result in words.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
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
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: max-concurrent-runs
      timeout: "87600h"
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
        image: registry.invalid/tiphys/step:0.11.0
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
        - - name: release-donor
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            template: release-donor
            when: '{{workflow.status}} != Succeeded && {{=lower(trim(workflow.parameters.method)) == ''physical''}}'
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
            value: backup
        image: registry.invalid/tiphys/step:0.11.0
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
          - backup
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - include={{=replace(inputs.parameters['include'], '$', '$' + '$')}}
          - exclude={{=replace(inputs.parameters['exclude'], '$', '$' + '$')}}
          - parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}
          - method={{=replace(inputs.parameters['method'], '$', '$' + '$')}}
          - server={{=replace(inputs.parameters['server'], '$', '$' + '$')}}
          - rate-limit={{=replace(inputs.parameters['rate-limit'], '$', '$' + '$')}}
          - lock-timeout={{=replace(inputs.parameters['lock-timeout'], '$', '$' + '$')}}
          - memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}
          - allow-diverged={{=replace(inputs.parameters['allow-diverged'], '$', '$' + '$')}}
          - exact-json={{=replace(inputs.parameters['exact-json'], '$', '$' + '$')}}
          - differential={{=replace(inputs.parameters['differential'], '$', '$' + '$')}}
          - base-age-days={{=replace(inputs.parameters['base-age-days'], '$', '$' + '$')}}
          - keep-days={{=replace(inputs.parameters['keep-days'], '$', '$' + '$')}}
          - note={{=replace(inputs.parameters['note'], '$', '$' + '$')}}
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
        image: registry.invalid/tiphys/step:0.11.0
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
          - name: include
            value: ''
          - name: exclude
            value: ''
          - name: parallel
            value: "4"
          - name: method
            value: tiphys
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
            value: ''
          - name: note
            value: ''
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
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
          - name: inexact
            valueFrom:
              default: ''
              path: /tmp/outputs/inexact
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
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
      workflows.argoproj.io/title: 'Backup: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: backup
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

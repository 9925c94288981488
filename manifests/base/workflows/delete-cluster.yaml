# Rendered by `tiphys render` from workflows/delete_cluster.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: delete-cluster
  annotations:
    tiphys.dev/about: |
      Makes a cluster read-only, takes a last backup, which is kept for 30 days, and then deletes the cluster with its
      volumes, its Secrets and its permanent runs. Its backups and its binlog archive stay. By default, it only shows its
      plan; set `dry-run=false`.

      It refuses a production or protected cluster, one that applications still use, and one that a GitOps tool manages. A
      webhook can delete only a cluster that was created with `ttl`. Such a cluster gets no last backup. A run that fails or
      is stopped makes the cluster writable again. If it has already deleted the InnoDBCluster, the volumes stay until you
      run it again.
    workflows.argoproj.io/description: Deletes a cluster and its volumes, after a last backup.
    workflows.argoproj.io/title: Delete cluster
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/public: "true"
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: dry-run
        description: Only show what would be deleted. Set it to false to delete the cluster.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: make-backup
        description: Make the cluster read-only, and take a last backup, which is kept for 30 days. If empty, only a temporary cluster gets none. With false, you accept the loss of whatever no other backup has.
        enum:
          - ''
          - "true"
          - "false"
        value: ''
      - name: accept
        description: With applications, delete the cluster even if clients use it, or if that cannot be checked.
        enum:
          - ''
          - applications
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: delete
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
            value: delete-cluster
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
            value: delete-cluster
          - key: phase
            value: '{{status}}'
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
  serviceAccountName: tiphys-deletions
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: check-deletion
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--make-backup={{=replace(inputs.parameters['make-backup'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - check-deletion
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
                optional: true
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
            value: delete-cluster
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
          - name: dry-run
          - name: make-backup
          - name: accept
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: summary
            description: The result, or the plan of a dry run.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: go
            description: Whether the run continues. False for a dry run.
            valueFrom:
              default: ''
              path: /tmp/outputs/go
          - name: needs-backup
            description: Whether a last backup is taken.
            valueFrom:
              default: ''
              path: /tmp/outputs/needs-backup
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
                name: tiphys-s3
                key: bucket
                optional: true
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
            value: delete-cluster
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
          - name: summary
            description: The result in words.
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
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: stop-writes
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - stop-writes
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
            value: delete-cluster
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
            description: The result, or the plan of a dry run.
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
      name: delete-cluster
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--make-backup={{=replace(inputs.parameters['make-backup'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - delete-cluster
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
                optional: true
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
            value: delete-cluster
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
          - name: dry-run
          - name: make-backup
          - name: accept
          - name: backup
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: summary
            description: The result, or the plan of a dry run.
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
    - name: delete
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: queue
            template: delete-plan-or-apply-run
        - - name: approval
            template: delete-approved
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
          - name: keep-ledger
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
                  value: "true"
            continueOn:
              error: true
              failed: true
            template: drill-undo
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', '''']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded'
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
            value: delete-cluster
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
            description: The result, or the plan of a dry run.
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
              Run delete-cluster on this cluster, with the parameters of this run?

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
    - name: delete-steps
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.check-deletion.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: check-deletion
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: make-backup
                  value: '{{workflow.parameters.make-backup}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: can-ask
                  value: "true"
            template: check-deletion
        - - name: stop-writes
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            template: stop-writes
            when: '{{steps.check-deletion.outputs.parameters.asks-approval}} != true && ({{steps.check-deletion.outputs.parameters.go}} == true && {{steps.check-deletion.outputs.parameters.needs-backup}} == true)'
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
                  value: tiphys
                - name: server
                  value: primary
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
            when: '{{steps.check-deletion.outputs.parameters.asks-approval}} != true && ({{steps.check-deletion.outputs.parameters.go}} == true && {{steps.check-deletion.outputs.parameters.needs-backup}} == true)'
        - - name: delete-cluster
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: make-backup
                  value: '{{workflow.parameters.make-backup}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: backup
                  value: '{{=workflow.outputs?.parameters?.backup ?? false}}'
            template: delete-cluster
            when: '{{steps.check-deletion.outputs.parameters.asks-approval}} != true && ({{steps.check-deletion.outputs.parameters.go}} == true)'
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
    - name: delete-approved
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
            template: delete-approved-apply-run
        - - name: renew-approval
            template: delete-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: delete-plan-or-apply-run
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
            template: delete-plan-or-apply-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: delete-plan-or-apply-run-slot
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
            template: delete-steps
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
    - name: wait-for-repairs
      suspend:
        duration: "0"
    - name: wait-for-repairs-lock
      steps:
        - - name: no-repair-running
            template: wait-for-repairs
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
    - name: delete-approved-apply-run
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
            template: delete-approved-apply-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: delete-approved-apply-run-slot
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
            template: delete-steps
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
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
            value: delete-cluster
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
          - delete-cluster
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - make-backup={{=replace(inputs.parameters['make-backup'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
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
          - name: dry-run
          - name: make-backup
            value: ''
          - name: accept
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? ''(Dry run) '' : ''''}}Delete cluster: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: delete-cluster
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

# Rendered by `tiphys render` from workflows/schedule_binlogs_once.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: schedule-binlogs-once
  annotations:
    tiphys.dev/about: Starts or replaces archivers and join guards. A CronWorkflow starts it.
    workflows.argoproj.io/description: Starts or replaces archivers and join guards.
    workflows.argoproj.io/title: Schedule binlog archives once
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/internal: "true"
spec:
  activeDeadlineSeconds: 315360000
  artifactGC:
    strategy: Never
  entrypoint: schedule-binlogs
  hooks:
    notify:
      expression: workflow.status == 'Failed' || workflow.status == 'Error'
      template: tiphys-notify-hook
  metrics:
    prometheus:
      - name: tiphys_binlog_clusters
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''clusters''] ?? '''')}}'
        help: Clusters that archive binlogs.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''clusters''] ?? '''') != ''''}}'
      - name: tiphys_binlog_lag_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''lag-seconds''] ?? '''')}}'
        help: Largest lag among the namespace's binlog archives, in seconds.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''lag-seconds''] ?? '''') != ''''}}'
      - name: tiphys_binlog_stale_archives
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''stale''] ?? '''')}}'
        help: Binlog archives that are missing, unreadable, or two minutes overdue.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''stale''] ?? '''') != ''''}}'
      - name: tiphys_binlog_gaps
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''gaps''] ?? '''')}}'
        help: Gaps in binlog archives with no backup after them.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''gaps''] ?? '''') != ''''}}'
      - name: tiphys_binlog_archives_without_backup
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''without-backup''] ?? '''')}}'
        help: Binlog archives that continue no good backup.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''without-backup''] ?? '''') != ''''}}'
      - name: tiphys_binlog_forks
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''forks''] ?? '''')}}'
        help: Binlog archives that forked in the last hour, or have had no backup since a fork.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''forks''] ?? '''') != ''''}}'
      - name: tiphys_mirror_lag_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''mirror-lag-seconds''] ?? '''')}}'
        help: Largest age of a declared mirror's data, in seconds.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''mirror-lag-seconds''] ?? '''') != ''''}}'
      - name: tiphys_mirrors_failing
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''failing-mirrors''] ?? '''')}}'
        help: Mirrors that are behind, stopped or have a damaged source.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''failing-mirrors''] ?? '''') != ''''}}'
      - name: tiphys_standby_lag_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''standby-lag-seconds''] ?? '''')}}'
        help: Largest age of a standby's data beyond its delay.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''standby-lag-seconds''] ?? '''') != ''''}}'
      - name: tiphys_standbys_failing
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''failing-standbys''] ?? '''')}}'
        help: Standbys that are behind, stopped or diverged.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''failing-standbys''] ?? '''') != ''''}}'
      - name: tiphys_binlog_schedule_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : string(now().Unix())}}'
        help: When schedule-binlogs last succeeded, in seconds since 1970.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
        when: '{{=status != '''' && status == ''Succeeded''}}'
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
  serviceAccountName: tiphys-schedules
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: schedule-binlogs
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - schedule-binlogs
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
          - name: TIPHYS_RUNBOOK
            value: schedule-binlogs-once
        image: registry.invalid/tiphys/step:0.11.0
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
      outputs:
        parameters:
          - name: runs
            description: Names of the runs that were started.
            globalName: runs
            valueFrom:
              default: ''
              path: /tmp/outputs/runs
          - name: lag-seconds
            description: Largest lag of any archive, in seconds. Empty if no archive could be read.
            globalName: lag-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/lag-seconds
          - name: stale
            description: Number of archives that are lagging, missing or unreadable.
            globalName: stale
            valueFrom:
              default: ''
              path: /tmp/outputs/stale
          - name: gaps
            description: Number of gaps that are not followed by a backup.
            globalName: gaps
            valueFrom:
              default: ''
              path: /tmp/outputs/gaps
          - name: without-backup
            description: Number of archives that have no backup to replay on.
            globalName: without-backup
            valueFrom:
              default: ''
              path: /tmp/outputs/without-backup
          - name: forks
            description: Number of archives that forked in the last hour or have had no backup since a fork.
            globalName: forks
            valueFrom:
              default: ''
              path: /tmp/outputs/forks
          - name: clusters
            description: Number of clusters that archive binlogs.
            globalName: clusters
            valueFrom:
              default: ''
              path: /tmp/outputs/clusters
          - name: failing-mirrors
            description: Number of declared mirrors that are behind, have stopped or have a damaged source.
            globalName: failing-mirrors
            valueFrom:
              default: ''
              path: /tmp/outputs/failing-mirrors
          - name: mirror-lag-seconds
            description: Largest age of the time to which a declared mirror can recover, in seconds.
            globalName: mirror-lag-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/mirror-lag-seconds
          - name: failing-standbys
            description: Number of fenced clusters that are behind, have diverged or follow no source.
            globalName: failing-standbys
            valueFrom:
              default: ''
              path: /tmp/outputs/failing-standbys
          - name: standby-lag-seconds
            description: Largest age of a standby's data beyond its delay, in seconds.
            globalName: standby-lag-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/standby-lag-seconds
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "manual": "Read the logs of the run, remove the cause, and start the run again."}]'
              path: /tmp/outputs/next
      retryStrategy:
        backoff:
          duration: "10s"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) == 75) || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "1"
        retryPolicy: Always
      timeout: "87600h"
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
            value: schedule-binlogs-once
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
              default: '[{"reason": "The run did not finish.", "risk": "none", "manual": "Read the logs of the run, remove the cause, and start the run again."}]'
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
  volumes:
    - name: tiphys-scratch
      emptyDir: {}
  workflowMetadata:
    annotations:
      workflows.argoproj.io/title: Schedule binlog archives once
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/template: schedule-binlogs-once

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: check-cluster
  annotations:
    tiphys.dev/about: |
      Checks a cluster's health without changing anything. The checks cover:

      - quorum, the primary, replication lag, and transactions that only one member has
      - the operator's status and the Routers
      - tables without a primary key, unfinished restores, and changes that an earlier run left behind
      - settings, connections, certificates, clocks, disks, nodes and versions
      - the age of the newest backup and of its verification, if the cluster has scheduled backups
      - the lag and gaps of the binlog archive

      Each finding explains the problem and how to fix it. By default, the run fails on critical findings (see `fail-on`).
    workflows.argoproj.io/description: Checks a cluster's health and reports problems.
    workflows.argoproj.io/title: Check cluster
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/artifacts: "true"
    tiphys.dev/public: "true"
  namespace: '@NAMESPACE@'
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: fail-on
        description: Lowest severity that makes the run fail. The exit code is 30 for warnings and 31 for critical findings.
        enum:
          - critical
          - warning
          - never
        value: critical
      - name: print-json
        description: Also print the report to the log, as JSON.
        enum:
          - "true"
          - "false"
        value: "false"
  artifactGC:
    strategy: Never
  entrypoint: check-cluster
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
            value: check-cluster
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
            value: check-cluster
          - key: phase
            value: '{{status}}'
      - name: tiphys_cluster_health
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''health-level''] ?? '''')}}'
        help: 'Worst finding of the last check-cluster: 0 ok, 1 warning, 2 critical.'
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''health-level''] ?? '''') != ''''}}'
      - name: tiphys_cluster_findings
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''critical''] ?? '''')}}'
        help: Findings of the last check-cluster, by severity.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: severity
            value: critical
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''critical''] ?? '''') != ''''}}'
      - name: tiphys_cluster_findings
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''warnings''] ?? '''')}}'
        help: Findings of the last check-cluster, by severity.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: severity
            value: warning
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''warnings''] ?? '''') != ''''}}'
      - name: tiphys_cluster_findings
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''unknown''] ?? '''')}}'
        help: Findings of the last check-cluster, by severity.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: severity
            value: unknown
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''unknown''] ?? '''') != ''''}}'
      - name: tiphys_cluster_members_online
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''members-online''] ?? '''')}}'
        help: Members that were ONLINE at the last check-cluster.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''members-online''] ?? '''') != ''''}}'
      - name: tiphys_cluster_checked
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''checked'']}}'
        help: "1 if the last check examined the cluster, 0 if it could not."
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_backup_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''backup-timestamp'']}}'
        help: Start of the newest usable backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_backup_max_age_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''backup-max-age'']}}'
        help: Age at which the newest backup is stale, in seconds. 0 if the cluster has no scheduled backups.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_verified_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''verified'']}}'
        help: Time of the last full PASS of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_verification_failed_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''verification-failed'']}}'
        help: Time of the last FAIL of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_recovery_estimate_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''recovery-estimate'']}}'
        help: Estimated duration of a recovery to the present at the last check, in seconds. -1 if unknown.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_created_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''created'']}}'
        help: Creation time of the cluster, as a Unix timestamp.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_stalls
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''stalls'']}}'
        help: Number of locks and Routers that stopped clients at the last check. -1 if unknown.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_blocked_sessions
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''blocked-sessions'']}}'
        help: Number of sessions that waited in a stall at the last check. -1 if unknown.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_oldest_transaction_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''oldest-transaction'']}}'
        help: Age of the application's oldest open transaction at the last check, in seconds.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_history_length
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? '''' : fromJSON((workflow.outputs?.parameters?.[''cluster-metrics''] ?? ''''))[0][''history-length'']}}'
        help: Longest InnoDB history list of a member at the last check.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
      - name: tiphys_cluster_seen_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : string(now().Unix())}}'
        help: Time at which a check last found the cluster or its declaration, as a Unix timestamp.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') != ''''}}'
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
  serviceAccountName: tiphys-repairs
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: check-cluster
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--fail-on={{=replace(inputs.parameters['fail-on'], '$', '$' + '$')}}"
          - "--print-json={{=replace(inputs.parameters['print-json'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - check-cluster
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
          - name: TIPHYS_ARGO_UI_URL
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: argo-ui-url
                optional: true
          - name: TIPHYS_OPTIONAL_REPORTS
            value: "true"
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
          - name: TIPHYS_RUNBOOK
            value: check-cluster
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
          - name: fail-on
          - name: print-json
          - name: s3-prefix
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
              default: ''
      outputs:
        artifacts:
          - name: report-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.json'
          - name: report-html
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.html
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.html'
          - name: report-xml
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.xml
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.xml'
          - name: metrics-prom
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/metrics.prom
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/metrics.prom'
        parameters:
          - name: health
            description: 'Highest severity found: ok, warning or critical.'
            globalName: health
            valueFrom:
              default: ''
              path: /tmp/outputs/health
          - name: health-level
            description: 'Highest severity as a number: 0 ok, 1 warning, 2 critical.'
            globalName: health-level
            valueFrom:
              default: ''
              path: /tmp/outputs/health-level
          - name: findings
            description: Number of findings that are warnings or critical.
            globalName: findings
            valueFrom:
              default: ''
              path: /tmp/outputs/findings
          - name: critical
            description: Number of critical findings.
            globalName: critical
            valueFrom:
              default: ''
              path: /tmp/outputs/critical
          - name: warnings
            description: Number of warnings.
            globalName: warnings
            valueFrom:
              default: ''
              path: /tmp/outputs/warnings
          - name: unknown
            description: Number of checks that could not run.
            globalName: unknown
            valueFrom:
              default: ''
              path: /tmp/outputs/unknown
          - name: members-online
            description: Number of ONLINE members across all checked clusters.
            globalName: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: summary
            description: One-line summary of the findings.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: clusters
            description: Health of each cluster, such as `orders=ok shop=warning`.
            globalName: clusters
            valueFrom:
              default: ''
              path: /tmp/outputs/clusters
          - name: critical-findings
            description: Critical findings as a JSON list with the keys cluster, check, seen, means and run. At most 32 kB.
            globalName: critical-findings
            valueFrom:
              default: ''
              path: /tmp/outputs/critical-findings
          - name: cluster-metrics
            description: Values of each cluster's metrics, as a JSON list.
            globalName: cluster-metrics
            valueFrom:
              default: ''
              path: /tmp/outputs/cluster-metrics
          - name: checked-at
            description: Time of the check, as a Unix timestamp.
            globalName: checked-at
            valueFrom:
              default: ''
              path: /tmp/outputs/checked-at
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
      timeout: "5m"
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
            value: check-cluster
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
          - check-cluster
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - fail-on={{=replace(inputs.parameters['fail-on'], '$', '$' + '$')}}
          - print-json={{=replace(inputs.parameters['print-json'], '$', '$' + '$')}}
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
          - name: fail-on
            value: critical
          - name: print-json
            value: "false"
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: checked-at
            valueFrom:
              default: ''
              path: /tmp/outputs/checked-at
          - name: cluster-metrics
            valueFrom:
              default: ''
              path: /tmp/outputs/cluster-metrics
          - name: clusters
            valueFrom:
              default: ''
              path: /tmp/outputs/clusters
          - name: critical
            valueFrom:
              default: ''
              path: /tmp/outputs/critical
          - name: critical-findings
            valueFrom:
              default: ''
              path: /tmp/outputs/critical-findings
          - name: findings
            valueFrom:
              default: ''
              path: /tmp/outputs/findings
          - name: health
            valueFrom:
              default: ''
              path: /tmp/outputs/health
          - name: health-level
            valueFrom:
              default: ''
              path: /tmp/outputs/health-level
          - name: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: unknown
            valueFrom:
              default: ''
              path: /tmp/outputs/unknown
          - name: warnings
            valueFrom:
              default: ''
              path: /tmp/outputs/warnings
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
      workflows.argoproj.io/title: 'Check cluster: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: check-cluster
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

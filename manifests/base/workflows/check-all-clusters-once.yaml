# Rendered by `tiphys render` from workflows/check_all_clusters_once.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: check-all-clusters-once
  annotations:
    tiphys.dev/about: Checks every cluster and fails on critical findings. A CronWorkflow starts it.
    workflows.argoproj.io/description: Checks every cluster and fails on critical findings.
    workflows.argoproj.io/title: Check all clusters once
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/artifacts: "true"
    tiphys.dev/internal: "true"
spec:
  activeDeadlineSeconds: 315360000
  artifactGC:
    strategy: Never
  entrypoint: check-all-clusters
  onExit: report-metrics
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
      name: check-all-clusters
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - check-all-clusters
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
          - name: TIPHYS_RUNBOOK
            value: check-all-clusters-once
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
              default: '[{"reason": "The run did not finish.", "risk": "none", "manual": "Read the logs of the run, remove the cause, and start the run again."}]'
              path: /tmp/outputs/next
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "10m"
    - name: record-metrics
      inputs:
        parameters:
          - name: cluster
          - name: checked
          - name: health-level
          - name: critical
          - name: warnings
          - name: unknown
          - name: members-online
          - name: backup-max-age
          - name: backup-timestamp
          - name: created
          - name: stalls
          - name: blocked-sessions
          - name: oldest-transaction
          - name: history-length
          - name: verified
          - name: verification-failed
          - name: recovery-estimate
          - name: checked-at
      metrics:
        prometheus:
          - name: tiphys_cluster_health
            gauge:
              realtime: false
              value: '{{inputs.parameters.health-level}}'
            help: 'Worst finding of the last check-cluster: 0 ok, 1 warning, 2 critical.'
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
            when: '{{inputs.parameters.checked}} == 1'
          - name: tiphys_cluster_findings
            gauge:
              realtime: false
              value: '{{inputs.parameters.critical}}'
            help: Findings of the last check-cluster, by severity.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
              - key: severity
                value: critical
            when: '{{inputs.parameters.checked}} == 1'
          - name: tiphys_cluster_findings
            gauge:
              realtime: false
              value: '{{inputs.parameters.warnings}}'
            help: Findings of the last check-cluster, by severity.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
              - key: severity
                value: warning
            when: '{{inputs.parameters.checked}} == 1'
          - name: tiphys_cluster_findings
            gauge:
              realtime: false
              value: '{{inputs.parameters.unknown}}'
            help: Findings of the last check-cluster, by severity.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
              - key: severity
                value: unknown
            when: '{{inputs.parameters.checked}} == 1'
          - name: tiphys_cluster_members_online
            gauge:
              realtime: false
              value: '{{inputs.parameters.members-online}}'
            help: Members that were ONLINE at the last check-cluster.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
            when: '{{inputs.parameters.checked}} == 1'
          - name: tiphys_cluster_checked
            gauge:
              realtime: false
              value: '{{inputs.parameters.checked}}'
            help: "1 if the last check examined the cluster, 0 if it could not."
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_backup_timestamp_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.backup-timestamp}}'
            help: Start of the newest usable backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_backup_max_age_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.backup-max-age}}'
            help: Age at which the newest backup is stale, in seconds. 0 if the cluster has no scheduled backups.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_verified_timestamp_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.verified}}'
            help: Time of the last full PASS of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_verification_failed_timestamp_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.verification-failed}}'
            help: Time of the last FAIL of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_recovery_estimate_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.recovery-estimate}}'
            help: Estimated duration of a recovery to the present at the last check, in seconds. -1 if unknown.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_created_timestamp_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.created}}'
            help: Creation time of the cluster, as a Unix timestamp.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_stalls
            gauge:
              realtime: false
              value: '{{inputs.parameters.stalls}}'
            help: Number of locks and Routers that stopped clients at the last check. -1 if unknown.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_blocked_sessions
            gauge:
              realtime: false
              value: '{{inputs.parameters.blocked-sessions}}'
            help: Number of sessions that waited in a stall at the last check. -1 if unknown.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_oldest_transaction_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.oldest-transaction}}'
            help: Age of the application's oldest open transaction at the last check, in seconds.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_history_length
            gauge:
              realtime: false
              value: '{{inputs.parameters.history-length}}'
            help: Longest InnoDB history list of a member at the last check.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
          - name: tiphys_cluster_seen_timestamp_seconds
            gauge:
              realtime: false
              value: '{{inputs.parameters.checked-at}}'
            help: Time at which a check last found the cluster or its declaration, as a Unix timestamp.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
              - key: cluster
                value: '{{inputs.parameters.cluster}}'
      suspend:
        duration: "0"
    - name: report-metrics
      metrics:
        prometheus:
          - name: tiphys_check_timestamp_seconds
            gauge:
              realtime: false
              value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''checked-at''] ?? '''')}}'
            help: Start of the last hourly check that reported its results, as a Unix timestamp.
            labels:
              - key: cluster_namespace
                value: '{{workflow.namespace}}'
            when: '{{=status != '''' && status == ''Succeeded'' && (workflow.outputs?.parameters?.[''checked-at''] ?? '''') != ''''}}'
      steps:
        - - name: record-metrics
            arguments:
              parameters:
                - name: cluster
                  value: '{{item.cluster}}'
                - name: checked
                  value: '{{item.checked}}'
                - name: health-level
                  value: '{{item.health-level}}'
                - name: critical
                  value: '{{item.critical}}'
                - name: warnings
                  value: '{{item.warnings}}'
                - name: unknown
                  value: '{{item.unknown}}'
                - name: members-online
                  value: '{{item.members-online}}'
                - name: backup-max-age
                  value: '{{item.backup-max-age}}'
                - name: backup-timestamp
                  value: '{{item.backup-timestamp}}'
                - name: created
                  value: '{{item.created}}'
                - name: stalls
                  value: '{{item.stalls}}'
                - name: blocked-sessions
                  value: '{{item.blocked-sessions}}'
                - name: oldest-transaction
                  value: '{{item.oldest-transaction}}'
                - name: history-length
                  value: '{{item.history-length}}'
                - name: verified
                  value: '{{item.verified}}'
                - name: verification-failed
                  value: '{{item.verification-failed}}'
                - name: recovery-estimate
                  value: '{{item.recovery-estimate}}'
                - name: checked-at
                  value: '{{=(workflow.outputs?.parameters?.[''checked-at''] ?? '''')}}'
            template: record-metrics
            withParam: '{{=(workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''') == '''' ? ''[]'' : (workflow.outputs?.parameters?.[''cluster-metrics''] ?? '''')}}'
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
            value: check-all-clusters-once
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
      workflows.argoproj.io/title: Check all clusters once
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/template: check-all-clusters-once

# Rendered by `tiphys render` from workflows/mirror_backups.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: mirror-backups
  annotations:
    tiphys.dev/about: |
      Keeps a second copy of a cluster's backups and binlog archive. With `to-bucket`, it pushes them to another bucket. With
      `from-bucket`, it pulls those of another site into this installation's bucket, and needs only to read there.

      Everything that the mirror lists can be restored. It never copies a deletion or overwrites backup data, and it has its
      own retention. A run copies what is missing. To follow continuously, put the parameters into the cluster's annotation
      `tiphys.dev/mirror-backups`, such as `to-bucket=offsite`.
    workflows.argoproj.io/description: Copies backups and binlogs to a second bucket.
    workflows.argoproj.io/title: Mirror backups
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/public: "true"
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Cluster whose backups are copied. It need not exist here.
      - name: to-bucket
        description: Secret with the keys of tiphys-s3 for the bucket to push to.
        value: ''
      - name: from-bucket
        description: Secret with the keys of tiphys-s3 for the bucket to pull from. Its keys need only to read.
        value: ''
      - name: from-namespace
        description: Namespace of the cluster. If empty, it is that of the run.
        value: ''
      - name: min-age-days
        description: Keep every backup for this many days after it has arrived. If empty, the mirror's last value applies, which is 14 at first.
        value: ''
      - name: keep-last
        description: Keep this many of the newest backups. If empty, the mirror's last value applies, which is 3 at first.
        value: ''
      - name: keep-daily
        description: Keep the newest backup of each of this many days. If empty, the mirror's last value applies, which is 7 at first.
        value: ''
      - name: keep-weekly
        description: Keep the newest backup of each of this many weeks. If empty, the mirror's last value applies, which is 4 at first.
        value: ''
      - name: keep-monthly
        description: Keep the newest backup of each of this many months. If empty, the mirror's last value applies, which is 6 at first.
        value: ''
      - name: adopt
        description: Further installations whose backups of this cluster belong in the mirror, now and in later runs.
        value: ''
      - name: max-age-hours
        description: A declared mirror without binlogs is reported if its newest backup is older than this.
        value: "78"
      - name: verify-weekly
        description: Let the weekly verification also restore from a declared mirror.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: follow
        description: Keep copying until the run is stopped, as a declared mirror does.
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
      - name: forget
        description: Only remove the status of a mirror that is no longer used, so that checks omit it. Its copies stay.
        enum:
          - "true"
          - "false"
        value: "false"
  artifactGC:
    strategy: Never
  entrypoint: mirror-backups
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
            value: mirror-backups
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
            value: mirror-backups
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
  serviceAccountName: tiphys-binlogs
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: mirror-backups
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--to-bucket={{=replace(inputs.parameters['to-bucket'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--min-age-days={{=replace(inputs.parameters['min-age-days'], '$', '$' + '$')}}"
          - "--keep-last={{=replace(inputs.parameters['keep-last'], '$', '$' + '$')}}"
          - "--keep-daily={{=replace(inputs.parameters['keep-daily'], '$', '$' + '$')}}"
          - "--keep-weekly={{=replace(inputs.parameters['keep-weekly'], '$', '$' + '$')}}"
          - "--keep-monthly={{=replace(inputs.parameters['keep-monthly'], '$', '$' + '$')}}"
          - "--adopt={{=replace(inputs.parameters['adopt'], '$', '$' + '$')}}"
          - "--max-age-hours={{=replace(inputs.parameters['max-age-hours'], '$', '$' + '$')}}"
          - "--verify-weekly={{=replace(inputs.parameters['verify-weekly'], '$', '$' + '$')}}"
          - "--follow={{=replace(inputs.parameters['follow'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--forget={{=replace(inputs.parameters['forget'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - mirror-backups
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
          - name: TIPHYS_RUNBOOK
            value: mirror-backups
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
          - name: to-bucket
          - name: from-bucket
          - name: from-namespace
          - name: min-age-days
          - name: keep-last
          - name: keep-daily
          - name: keep-weekly
          - name: keep-monthly
          - name: adopt
          - name: max-age-hours
          - name: verify-weekly
          - name: follow
          - name: dry-run
          - name: forget
      outputs:
        parameters:
          - name: recoverable-until
            description: Latest time to which the mirror can recover. Empty if it has no backup.
            globalName: recoverable-until
            valueFrom:
              default: ''
              path: /tmp/outputs/recoverable-until
          - name: copied
            description: Number of backups that were copied, or would be in a dry run.
            globalName: copied
            valueFrom:
              default: ''
              path: /tmp/outputs/copied
          - name: removed
            description: Number of backups that were pruned, or would be in a dry run.
            globalName: removed
            valueFrom:
              default: ''
              path: /tmp/outputs/removed
          - name: gaps
            description: Periods that the mirror cannot recover.
            globalName: gaps
            valueFrom:
              default: ''
              path: /tmp/outputs/gaps
          - name: plan
            description: One-line summary of the result.
            globalName: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: summary
            description: The same as plan.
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
            value: mirror-backups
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
          - mirror-backups
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - to-bucket={{=replace(inputs.parameters['to-bucket'], '$', '$' + '$')}}
          - from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}
          - from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}
          - min-age-days={{=replace(inputs.parameters['min-age-days'], '$', '$' + '$')}}
          - keep-last={{=replace(inputs.parameters['keep-last'], '$', '$' + '$')}}
          - keep-daily={{=replace(inputs.parameters['keep-daily'], '$', '$' + '$')}}
          - keep-weekly={{=replace(inputs.parameters['keep-weekly'], '$', '$' + '$')}}
          - keep-monthly={{=replace(inputs.parameters['keep-monthly'], '$', '$' + '$')}}
          - adopt={{=replace(inputs.parameters['adopt'], '$', '$' + '$')}}
          - max-age-hours={{=replace(inputs.parameters['max-age-hours'], '$', '$' + '$')}}
          - verify-weekly={{=replace(inputs.parameters['verify-weekly'], '$', '$' + '$')}}
          - follow={{=replace(inputs.parameters['follow'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - forget={{=replace(inputs.parameters['forget'], '$', '$' + '$')}}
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
          - name: to-bucket
            value: ''
          - name: from-bucket
            value: ''
          - name: from-namespace
            value: ''
          - name: min-age-days
            value: ''
          - name: keep-last
            value: ''
          - name: keep-daily
            value: ''
          - name: keep-weekly
            value: ''
          - name: keep-monthly
            value: ''
          - name: adopt
            value: ''
          - name: max-age-hours
            value: "78"
          - name: verify-weekly
            value: "false"
          - name: follow
            value: "false"
          - name: dry-run
            value: "false"
          - name: forget
            value: "false"
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: copied
            valueFrom:
              default: ''
              path: /tmp/outputs/copied
          - name: gaps
            valueFrom:
              default: ''
              path: /tmp/outputs/gaps
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: recoverable-until
            valueFrom:
              default: ''
              path: /tmp/outputs/recoverable-until
          - name: removed
            valueFrom:
              default: ''
              path: /tmp/outputs/removed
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Mirror backups: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: mirror-backups
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

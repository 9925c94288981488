# Rendered by `tiphys render` from workflows/prune_backups.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: prune-backups
  annotations:
    tiphys.dev/about: |
      Deletes a cluster's backups that no retention rule keeps, and the files of interrupted backups. By default it is a dry
      run, which shows what would be deleted and which rule keeps each remaining backup.

      These backups are always kept: the newest one, the newest that passed verification, the newest that has not failed
      verification, and any that is being read. Rules that are left empty are taken from the cluster's annotation
      `tiphys.dev/prune-backups` (such as `keep-daily=14 keep-monthly=12`), from its last value if it has disappeared, or else
      from the defaults. Backups of other installations are kept unless `adopt` names their owner.

      Archived binlogs from before the oldest kept backup are also deleted. A run waits only for other prune runs on the same
      cluster. Backups, restores and drills do not wait for it.
    workflows.argoproj.io/description: Deletes the backups that no retention rule keeps.
    workflows.argoproj.io/title: Prune backups
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/artifacts: "true"
    tiphys.dev/public: "true"
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: keep-last
        description: Keep this many of the newest backups. If empty, the value comes from the cluster's annotation, or is 3 if the annotation does not set it.
        value: ''
      - name: keep-daily
        description: Keep the newest backup of each day, for this many days. If empty, the value comes from the cluster's annotation, or is 7 if the annotation does not set it.
        value: ''
      - name: keep-weekly
        description: Keep the newest backup of each week, for this many weeks. If empty, the value comes from the cluster's annotation, or is 4 if the annotation does not set it.
        value: ''
      - name: keep-monthly
        description: Keep the newest backup of each month, for this many months. If empty, the value comes from the cluster's annotation, or is 6 if the annotation does not set it.
        value: ''
      - name: max-age-days
        description: Remove backups older than this many days, even if a keep rule selects them. 0 means no limit. If empty, the value comes from the cluster's annotation, or is 0 if the annotation does not set it.
        value: ''
      - name: max-count
        description: Keep at most this many backups, even if the keep rules select more. 0 means no limit. If empty, the value comes from the cluster's annotation, or is 0 if the annotation does not set it.
        value: ''
      - name: dry-run
        description: Only show what would be removed, and which rule keeps each remaining backup.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: adopt
        description: Installations whose existing backups and binlogs of this cluster become ours, now and in later runs. Specify the IDs that a dry run shows, separated by commas, or `unknown` for data that records no owner.
        value: ''
      - name: keep-hourly
        description: Keep the newest backup of each hour, for this many hours. If empty, the value comes from the cluster's annotation, or is 0 if the annotation does not set it.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: prune-backups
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
            value: prune-backups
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
            value: prune-backups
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
  serviceAccountName: tiphys-backups
  synchronization:
    mutexes:
      - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? workflow.name + ''-dry-prune-backups-'' : ''prune-backups-''}}{{workflow.parameters.cluster}}'
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: prune-backups
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--keep-last={{=replace(inputs.parameters['keep-last'], '$', '$' + '$')}}"
          - "--keep-daily={{=replace(inputs.parameters['keep-daily'], '$', '$' + '$')}}"
          - "--keep-weekly={{=replace(inputs.parameters['keep-weekly'], '$', '$' + '$')}}"
          - "--keep-monthly={{=replace(inputs.parameters['keep-monthly'], '$', '$' + '$')}}"
          - "--max-age-days={{=replace(inputs.parameters['max-age-days'], '$', '$' + '$')}}"
          - "--max-count={{=replace(inputs.parameters['max-count'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--adopt={{=replace(inputs.parameters['adopt'], '$', '$' + '$')}}"
          - "--keep-hourly={{=replace(inputs.parameters['keep-hourly'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - prune-backups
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
          - name: TIPHYS_OPTIONAL_REPORTS
            value: "true"
          - name: TIPHYS_RUNBOOK
            value: prune-backups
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
          - name: keep-last
          - name: keep-daily
          - name: keep-weekly
          - name: keep-monthly
          - name: max-age-days
          - name: max-count
          - name: dry-run
          - name: adopt
          - name: keep-hourly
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
        parameters:
          - name: removed
            description: Number of backups that were removed, or would be in a dry run.
            globalName: removed
            valueFrom:
              default: ''
              path: /tmp/outputs/removed
          - name: kept
            description: Number of backups that were kept.
            globalName: kept
            valueFrom:
              default: ''
              path: /tmp/outputs/kept
          - name: leftovers
            description: Number of unfinished backups and abandoned uploads that were removed, or would be in a dry run.
            globalName: leftovers
            valueFrom:
              default: ''
              path: /tmp/outputs/leftovers
          - name: bytes
            description: Bytes that were freed, or would be in a dry run, including binlogs.
            globalName: bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/bytes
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
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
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
            value: prune-backups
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
          - prune-backups
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - keep-last={{=replace(inputs.parameters['keep-last'], '$', '$' + '$')}}
          - keep-daily={{=replace(inputs.parameters['keep-daily'], '$', '$' + '$')}}
          - keep-weekly={{=replace(inputs.parameters['keep-weekly'], '$', '$' + '$')}}
          - keep-monthly={{=replace(inputs.parameters['keep-monthly'], '$', '$' + '$')}}
          - max-age-days={{=replace(inputs.parameters['max-age-days'], '$', '$' + '$')}}
          - max-count={{=replace(inputs.parameters['max-count'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - adopt={{=replace(inputs.parameters['adopt'], '$', '$' + '$')}}
          - keep-hourly={{=replace(inputs.parameters['keep-hourly'], '$', '$' + '$')}}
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
          - name: keep-last
            value: ''
          - name: keep-daily
            value: ''
          - name: keep-weekly
            value: ''
          - name: keep-monthly
            value: ''
          - name: max-age-days
            value: ''
          - name: max-count
            value: ''
          - name: dry-run
          - name: adopt
            value: ''
          - name: keep-hourly
            value: ''
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/bytes
          - name: kept
            valueFrom:
              default: ''
              path: /tmp/outputs/kept
          - name: leftovers
            valueFrom:
              default: ''
              path: /tmp/outputs/leftovers
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'', ''''] ? ''(Dry run) '' : ''''}}Prune backups: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: prune-backups
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

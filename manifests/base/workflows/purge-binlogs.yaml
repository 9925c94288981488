# Rendered by `tiphys render` from workflows/purge_binlogs.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: purge-binlogs
  annotations:
    tiphys.dev/about: |
      Purges old binary log files on every member, even if its disk is full. It keeps the transactions that the archive, a
      member or a read replica lacks, and the files of the last day (see `keep`). If a reader's position is unknown, it keeps
      everything unless `accept` names that reader.

      The run does not queue behind backups. `dry-run` shows how much each member would free, and why the rest is kept.
    workflows.argoproj.io/description: Frees disk space by purging old binary logs.
    workflows.argoproj.io/title: Purge binlogs
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/public: "true"
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: keep
        description: Keep files that were written within this time, such as 24h, 90m or 0, for readers that Tiphys does not know.
        value: "24h"
      - name: accept
        description: 'Readers to ignore, separated by commas. unreachable: members and read replicas that do not respond, which may then need a rebuild. cluster-set: the replica clusters of a ClusterSet.'
        value: ''
      - name: timeout-seconds
        description: Time in seconds to wait for a backup lock, a file that is in use, or a write that found the disk full.
        value: "180"
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
  artifactGC:
    strategy: Never
  entrypoint: purge-binlogs-steps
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
            value: purge-binlogs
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
            value: purge-binlogs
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
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: purge-binlogs
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--keep={{=replace(inputs.parameters['keep'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - purge-binlogs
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
            value: change-{cluster}
          - name: TIPHYS_RUNBOOK
            value: purge-binlogs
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
          - name: keep
          - name: accept
          - name: timeout-seconds
          - name: dry-run
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: plan
            description: The files that each member purges, and the reasons for keeping the rest.
            globalName: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: summary
            description: The purged files and the free space of each member.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: freed-bytes
            description: Total size of the purged files on all members.
            globalName: freed-bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/freed-bytes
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
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
      timeout: "87600h"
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
            value: purge-binlogs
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
            description: The purged files and the free space of each member.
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
              Run purge-binlogs on this cluster, with the parameters of this run?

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
    - name: purge-binlogs-steps
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-purge-binlogs
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: keep
                  value: '{{workflow.parameters.keep}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: can-ask
                  value: "true"
            template: purge-binlogs
        - - name: approval
            template: purge-binlogs-steps-approved
            when: '{{steps.plan-or-purge-binlogs.outputs.parameters.asks-approval}} == true'
    - name: purge-binlogs-steps-approved
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: request
            template: approval
        - - name: purge-binlogs
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: keep
                  value: '{{workflow.parameters.keep}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: can-ask
                  value: "true"
            template: purge-binlogs
        - - name: renew-approval
            template: purge-binlogs-steps-approved
            when: '{{steps.purge-binlogs.outputs.parameters.asks-approval}} == true'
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
            value: purge-binlogs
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
          - purge-binlogs
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - keep={{=replace(inputs.parameters['keep'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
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
          - name: keep
            value: "24h"
          - name: accept
            value: ''
          - name: timeout-seconds
            value: "180"
          - name: dry-run
            value: "false"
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
          - name: freed-bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/freed-bytes
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Purge binlogs: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: purge-binlogs
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

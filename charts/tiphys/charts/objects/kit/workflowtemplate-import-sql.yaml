# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: import-sql
  annotations:
    tiphys.dev/about: |
      Loads a SQL file from the bucket, such as the output of mysqldump, mariadb-dump or phpMyAdmin, into all members of a
      cluster. `tiphys import` uploads a local file and starts this runbook. A file that is not a plain dump runs on a scratch
      server first, and the result is copied in.

      The whole file is checked before anything changes. It is loaded into staging schemas, and the tables are then swapped in
      atomically. The import is refused if one of the file's objects already exists. With `replace`, the old tables move to
      schemas named `SCHEMA__before_ID`. The output `summary` lists each adaptation and skipped statement. If an import is
      interrupted, run it again.
    workflows.argoproj.io/description: Loads a file from mysqldump or a similar tool.
    workflows.argoproj.io/title: Import a SQL file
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
      - name: file
        description: Required. Key of the SQL file in the bucket, without s3-prefix.
      - name: schema
        description: Schema to import into. A file that changes any other schema is refused.
        value: ''
      - name: replace
        description: Replace existing objects. The old tables are moved to schemas named SCHEMA__before_ID and kept there.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: invisible-key
        description: Add an invisible primary key to tables without one.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: parallel
        description: Number of connections that load rows.
        value: "4"
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: accept
        description: With `unencrypted`, use the named data although the installation has a backup key and that data or the binlogs after it are not encrypted. Anyone who can write to the bucket could have replaced them.
        enum:
          - ''
          - unencrypted
        value: ''
      - name: definer
        description: Existing account for views and stored programs whose definer is missing or root.
        value: ''
      - name: time-zone
        description: Time zone of the file's TIMESTAMP values, such as +00:00. It is needed if the file does not set one.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: import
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
            value: import-sql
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
            value: import-sql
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
  serviceAccountName: tiphys-verifications
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: import-sql
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--file={{=replace(inputs.parameters['file'], '$', '$' + '$')}}"
          - "--schema={{=replace(inputs.parameters['schema'], '$', '$' + '$')}}"
          - "--replace={{=replace(inputs.parameters['replace'], '$', '$' + '$')}}"
          - "--invisible-key={{=replace(inputs.parameters['invisible-key'], '$', '$' + '$')}}"
          - "--parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--definer={{=replace(inputs.parameters['definer'], '$', '$' + '$')}}"
          - "--time-zone={{=replace(inputs.parameters['time-zone'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - import-sql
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
            value: import-sql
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
          - name: file
          - name: schema
          - name: replace
          - name: invisible-key
          - name: parallel
          - name: dry-run
          - name: accept
          - name: definer
          - name: time-zone
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: verdict
            description: planned, complete, or incomplete if an object or a member is missing.
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: summary
            description: The result, the file's objects, and each adaptation and skipped statement.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: aside
            description: Schemas that hold the replaced tables, separated by commas.
            globalName: aside
            valueFrom:
              default: ''
              path: /tmp/outputs/aside
          - name: seconds
            description: Seconds until every ONLINE member had applied all rows.
            globalName: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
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
      name: import-remove
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - import-remove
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
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "30m"
    - name: afterwards
      steps:
        - - name: import-remove
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            continueOn:
              error: true
              failed: true
            template: import-remove
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded'
        - - name: tiphys-notify
            continueOn:
              error: true
              failed: true
            template: tiphys-notify
            when: '{{workflow.status}} != Succeeded'
    - name: import
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: queue
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: file
                  value: '{{workflow.parameters.file}}'
                - name: schema
                  value: '{{workflow.parameters.schema}}'
                - name: replace
                  value: '{{workflow.parameters.replace}}'
                - name: invisible-key
                  value: '{{workflow.parameters.invisible-key}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: definer
                  value: '{{workflow.parameters.definer}}'
                - name: time-zone
                  value: '{{workflow.parameters.time-zone}}'
                - name: can-ask
                  value: "true"
            template: import-plan-or-import-sql-run
        - - name: approval
            template: import-approved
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
            value: import-sql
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
            description: The result, the file's objects, and each adaptation and skipped statement.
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
              Run import-sql on this cluster, with the parameters of this run?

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
    - name: import-approved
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
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: file
                  value: '{{workflow.parameters.file}}'
                - name: schema
                  value: '{{workflow.parameters.schema}}'
                - name: replace
                  value: '{{workflow.parameters.replace}}'
                - name: invisible-key
                  value: '{{workflow.parameters.invisible-key}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: definer
                  value: '{{workflow.parameters.definer}}'
                - name: time-zone
                  value: '{{workflow.parameters.time-zone}}'
                - name: can-ask
                  value: "true"
            template: import-approved-import-sql-run
        - - name: renew-approval
            template: import-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: import-plan-or-import-sql-run
      inputs:
        parameters:
          - name: cluster
          - name: file
          - name: schema
          - name: replace
          - name: invisible-key
          - name: parallel
          - name: dry-run
          - name: accept
          - name: definer
          - name: time-zone
          - name: can-ask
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
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: file
                  value: '{{inputs.parameters.file}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: invisible-key
                  value: '{{inputs.parameters.invisible-key}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: definer
                  value: '{{inputs.parameters.definer}}'
                - name: time-zone
                  value: '{{inputs.parameters.time-zone}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: import-plan-or-import-sql-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: import-plan-or-import-sql-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: file
          - name: schema
          - name: replace
          - name: invisible-key
          - name: parallel
          - name: dry-run
          - name: accept
          - name: definer
          - name: time-zone
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-import-sql.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-import-sql
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: file
                  value: '{{inputs.parameters.file}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: invisible-key
                  value: '{{inputs.parameters.invisible-key}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: definer
                  value: '{{inputs.parameters.definer}}'
                - name: time-zone
                  value: '{{inputs.parameters.time-zone}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: import-sql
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
    - name: import-approved-import-sql-run
      inputs:
        parameters:
          - name: cluster
          - name: file
          - name: schema
          - name: replace
          - name: invisible-key
          - name: parallel
          - name: dry-run
          - name: accept
          - name: definer
          - name: time-zone
          - name: can-ask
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
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: file
                  value: '{{inputs.parameters.file}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: invisible-key
                  value: '{{inputs.parameters.invisible-key}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: definer
                  value: '{{inputs.parameters.definer}}'
                - name: time-zone
                  value: '{{inputs.parameters.time-zone}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: import-approved-import-sql-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: import-approved-import-sql-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: file
          - name: schema
          - name: replace
          - name: invisible-key
          - name: parallel
          - name: dry-run
          - name: accept
          - name: definer
          - name: time-zone
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.import-sql.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: import-sql
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: file
                  value: '{{inputs.parameters.file}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: invisible-key
                  value: '{{inputs.parameters.invisible-key}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: definer
                  value: '{{inputs.parameters.definer}}'
                - name: time-zone
                  value: '{{inputs.parameters.time-zone}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: import-sql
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
            value: import-sql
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
          - import-sql
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - file={{=replace(inputs.parameters['file'], '$', '$' + '$')}}
          - schema={{=replace(inputs.parameters['schema'], '$', '$' + '$')}}
          - replace={{=replace(inputs.parameters['replace'], '$', '$' + '$')}}
          - invisible-key={{=replace(inputs.parameters['invisible-key'], '$', '$' + '$')}}
          - parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - definer={{=replace(inputs.parameters['definer'], '$', '$' + '$')}}
          - time-zone={{=replace(inputs.parameters['time-zone'], '$', '$' + '$')}}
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
          - name: file
          - name: schema
            value: ''
          - name: replace
            value: "false"
          - name: invisible-key
            value: "false"
          - name: parallel
            value: "4"
          - name: dry-run
            value: "false"
          - name: accept
            value: ''
          - name: definer
            value: ''
          - name: time-zone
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
          - name: aside
            valueFrom:
              default: ''
              path: /tmp/outputs/aside
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Import a SQL file: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: import-sql
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

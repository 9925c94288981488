# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: migrate-in
  annotations:
    tiphys.dev/about: |
      Copies the schemas and accounts of a running MySQL server into an empty cluster, without changing the source or stopping
      its writers. The cluster then replicates from it until `cut-over`, with the accounts locked and the events disabled. Run
      it again to continue after an interruption or a failover. Before it copies a row, it tries all definitions and
      accounts on a scratch server.
    workflows.argoproj.io/description: Copies a running server, and follows it.
    workflows.argoproj.io/title: Move in from a server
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
      - name: source
        description: Secret with the source's host, port, user, password and optionally ca.crt.
        value: ''
      - name: from-cluster
        description: InnoDBCluster in this namespace to move from, instead of source. The run creates its own account there.
        value: ''
      - name: include
        description: 'Schemas to move, separated by commas; * and ? are wildcards. Default: all.'
        value: ''
      - name: exclude
        description: Schemas to leave out.
        value: ''
      - name: follow
        description: Replicate the source's changes after the copy.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: parallel
        description: Number of connections that load rows.
        value: "4"
      - name: pause
        description: Remove the channel until the next run.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: start-over
        description: Drop the cluster's copy, and copy again.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: abandon
        description: End the move without a cut-over. The copy is kept.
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
      - name: rehearse
        description: First try all definitions and accounts on a scratch server.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: map-hosts
        description: New hosts for the copied accounts, such as localhost=% or app@localhost=10.%, separated by commas. Later runs keep them.
        value: ''
      - name: accept
        description: 'Findings to ignore, separated by commas: functions, time-zone. Each finding explains its consequence.'
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: migrate-in-steps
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
            value: migrate-in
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
            value: migrate-in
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
  serviceAccountName: tiphys-verifications
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: migrate-in
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--source={{=replace(inputs.parameters['source'], '$', '$' + '$')}}"
          - "--from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}"
          - "--include={{=replace(inputs.parameters['include'], '$', '$' + '$')}}"
          - "--exclude={{=replace(inputs.parameters['exclude'], '$', '$' + '$')}}"
          - "--follow={{=replace(inputs.parameters['follow'], '$', '$' + '$')}}"
          - "--parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}"
          - "--pause={{=replace(inputs.parameters['pause'], '$', '$' + '$')}}"
          - "--start-over={{=replace(inputs.parameters['start-over'], '$', '$' + '$')}}"
          - "--abandon={{=replace(inputs.parameters['abandon'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--rehearse={{=replace(inputs.parameters['rehearse'], '$', '$' + '$')}}"
          - "--map-hosts={{=replace(inputs.parameters['map-hosts'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - migrate-in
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
            value: cluster-{cluster}
          - name: TIPHYS_RUNBOOK
            value: migrate-in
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
          - name: source
          - name: from-cluster
          - name: include
          - name: exclude
          - name: follow
          - name: parallel
          - name: pause
          - name: start-over
          - name: abandon
          - name: dry-run
          - name: rehearse
          - name: map-hosts
          - name: accept
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: verdict
            description: planned, refused, following, copied, paused or abandoned.
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: summary
            description: The plan or the result, with the accounts that were not copied.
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
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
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
            value: migrate-in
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
            description: The plan or the result, with the accounts that were not copied.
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
              Run migrate-in on this cluster, with the parameters of this run?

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
    - name: migrate-in-steps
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
                - name: source
                  value: '{{workflow.parameters.source}}'
                - name: from-cluster
                  value: '{{workflow.parameters.from-cluster}}'
                - name: include
                  value: '{{workflow.parameters.include}}'
                - name: exclude
                  value: '{{workflow.parameters.exclude}}'
                - name: follow
                  value: '{{workflow.parameters.follow}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: pause
                  value: '{{workflow.parameters.pause}}'
                - name: start-over
                  value: '{{workflow.parameters.start-over}}'
                - name: abandon
                  value: '{{workflow.parameters.abandon}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: rehearse
                  value: '{{workflow.parameters.rehearse}}'
                - name: map-hosts
                  value: '{{workflow.parameters.map-hosts}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: can-ask
                  value: "true"
            template: migrate-in-steps-plan-or-migrate-in-run
        - - name: approval
            template: migrate-in-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: migrate-in-steps-approved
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
                - name: source
                  value: '{{workflow.parameters.source}}'
                - name: from-cluster
                  value: '{{workflow.parameters.from-cluster}}'
                - name: include
                  value: '{{workflow.parameters.include}}'
                - name: exclude
                  value: '{{workflow.parameters.exclude}}'
                - name: follow
                  value: '{{workflow.parameters.follow}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: pause
                  value: '{{workflow.parameters.pause}}'
                - name: start-over
                  value: '{{workflow.parameters.start-over}}'
                - name: abandon
                  value: '{{workflow.parameters.abandon}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: rehearse
                  value: '{{workflow.parameters.rehearse}}'
                - name: map-hosts
                  value: '{{workflow.parameters.map-hosts}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: can-ask
                  value: "true"
            template: migrate-in-steps-approved-migrate-in-run
        - - name: renew-approval
            template: migrate-in-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: migrate-in-steps-plan-or-migrate-in-run
      inputs:
        parameters:
          - name: cluster
          - name: source
          - name: from-cluster
          - name: include
          - name: exclude
          - name: follow
          - name: parallel
          - name: pause
          - name: start-over
          - name: abandon
          - name: dry-run
          - name: rehearse
          - name: map-hosts
          - name: accept
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-migrate-in.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-migrate-in
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: source
                  value: '{{inputs.parameters.source}}'
                - name: from-cluster
                  value: '{{inputs.parameters.from-cluster}}'
                - name: include
                  value: '{{inputs.parameters.include}}'
                - name: exclude
                  value: '{{inputs.parameters.exclude}}'
                - name: follow
                  value: '{{inputs.parameters.follow}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: pause
                  value: '{{inputs.parameters.pause}}'
                - name: start-over
                  value: '{{inputs.parameters.start-over}}'
                - name: abandon
                  value: '{{inputs.parameters.abandon}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: rehearse
                  value: '{{inputs.parameters.rehearse}}'
                - name: map-hosts
                  value: '{{inputs.parameters.map-hosts}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: migrate-in
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: migrate-in-steps-approved-migrate-in-run
      inputs:
        parameters:
          - name: cluster
          - name: source
          - name: from-cluster
          - name: include
          - name: exclude
          - name: follow
          - name: parallel
          - name: pause
          - name: start-over
          - name: abandon
          - name: dry-run
          - name: rehearse
          - name: map-hosts
          - name: accept
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.migrate-in.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: migrate-in
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: source
                  value: '{{inputs.parameters.source}}'
                - name: from-cluster
                  value: '{{inputs.parameters.from-cluster}}'
                - name: include
                  value: '{{inputs.parameters.include}}'
                - name: exclude
                  value: '{{inputs.parameters.exclude}}'
                - name: follow
                  value: '{{inputs.parameters.follow}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: pause
                  value: '{{inputs.parameters.pause}}'
                - name: start-over
                  value: '{{inputs.parameters.start-over}}'
                - name: abandon
                  value: '{{inputs.parameters.abandon}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: rehearse
                  value: '{{inputs.parameters.rehearse}}'
                - name: map-hosts
                  value: '{{inputs.parameters.map-hosts}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: migrate-in
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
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
            value: migrate-in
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
          - migrate-in
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - source={{=replace(inputs.parameters['source'], '$', '$' + '$')}}
          - from-cluster={{=replace(inputs.parameters['from-cluster'], '$', '$' + '$')}}
          - include={{=replace(inputs.parameters['include'], '$', '$' + '$')}}
          - exclude={{=replace(inputs.parameters['exclude'], '$', '$' + '$')}}
          - follow={{=replace(inputs.parameters['follow'], '$', '$' + '$')}}
          - parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}
          - pause={{=replace(inputs.parameters['pause'], '$', '$' + '$')}}
          - start-over={{=replace(inputs.parameters['start-over'], '$', '$' + '$')}}
          - abandon={{=replace(inputs.parameters['abandon'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - rehearse={{=replace(inputs.parameters['rehearse'], '$', '$' + '$')}}
          - map-hosts={{=replace(inputs.parameters['map-hosts'], '$', '$' + '$')}}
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
          - name: source
            value: ''
          - name: from-cluster
            value: ''
          - name: include
            value: ''
          - name: exclude
            value: ''
          - name: follow
            value: "true"
          - name: parallel
            value: "4"
          - name: pause
            value: "false"
          - name: start-over
            value: "false"
          - name: abandon
            value: "false"
          - name: dry-run
            value: "false"
          - name: rehearse
            value: "true"
          - name: map-hosts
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
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Move in from a server: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: migrate-in
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: create-database
  annotations:
    tiphys.dev/about: |
      Creates a schema if needed, an account with rights on only that schema, and a Secret with `host`, `port`, `database`,
      `user`, `password` and `uri`. It then logs in through the Router. It refuses accounts and Secrets that it did not
      create. A repetition changes nothing. `dry-run` only shows the plan.

      An account with `access=read` can have several schemas, and its Secret has the read-only port. `remove` ends an
      account's access at once, and `ttl` after a time. The schema is never dropped.
    workflows.argoproj.io/description: Creates a database, an account and a Secret.
    workflows.argoproj.io/title: Create a database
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
      - name: database
        description: Required. Schema to create, or an existing one. With access=read, further existing ones may follow after commas.
      - name: user
        description: Account name. The default is DATABASE for an owner, and else DATABASE_ACCESS.
        value: ''
      - name: access
        description: Rights on the schema. `read` can select, `write` can also change rows, and `owner` also definitions. If this is empty, an existing account keeps its rights, and a new one is an owner.
        enum:
          - ''
          - owner
          - write
          - read
        value: ''
      - name: secret
        description: Secret name, by default CLUSTER-USER-db.
        value: ''
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: ttl
        description: Time after which a new account is removed, such as 8h. For an existing account that was created with it, the removal is postponed until that long from now.
        value: ''
      - name: remove
        description: Remove the account with its Secret and its sessions. The schema and its data stay.
        enum:
          - "true"
          - "false"
        value: "false"
  artifactGC:
    strategy: Never
  entrypoint: create-database-steps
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
            value: create-database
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
            value: create-database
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
  serviceAccountName: tiphys-databases
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: create-database
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--database={{=replace(inputs.parameters['database'], '$', '$' + '$')}}"
          - "--user={{=replace(inputs.parameters['user'], '$', '$' + '$')}}"
          - "--access={{=replace(inputs.parameters['access'], '$', '$' + '$')}}"
          - "--secret={{=replace(inputs.parameters['secret'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--remove={{=replace(inputs.parameters['remove'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - create-database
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
            value: create-database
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
          - name: database
          - name: user
          - name: access
          - name: secret
          - name: dry-run
          - name: ttl
          - name: remove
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
          - name: secret
            description: Name of the Secret with the connection details.
            globalName: secret
            valueFrom:
              default: ''
              path: /tmp/outputs/secret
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
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded'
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
            value: create-database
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
              Run create-database on this cluster, with the parameters of this run?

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
    - name: create-database-steps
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
                - name: database
                  value: '{{workflow.parameters.database}}'
                - name: user
                  value: '{{workflow.parameters.user}}'
                - name: access
                  value: '{{workflow.parameters.access}}'
                - name: secret
                  value: '{{workflow.parameters.secret}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: ttl
                  value: '{{workflow.parameters.ttl}}'
                - name: remove
                  value: '{{workflow.parameters.remove}}'
                - name: can-ask
                  value: "true"
            template: create-database-steps-plan-or-create-database-run
        - - name: approval
            template: create-database-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: create-database-steps-approved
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
                - name: database
                  value: '{{workflow.parameters.database}}'
                - name: user
                  value: '{{workflow.parameters.user}}'
                - name: access
                  value: '{{workflow.parameters.access}}'
                - name: secret
                  value: '{{workflow.parameters.secret}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: ttl
                  value: '{{workflow.parameters.ttl}}'
                - name: remove
                  value: '{{workflow.parameters.remove}}'
                - name: can-ask
                  value: "true"
            template: create-database-steps-approved-create-database-run
        - - name: renew-approval
            template: create-database-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: create-database-steps-plan-or-create-database-run
      inputs:
        parameters:
          - name: cluster
          - name: database
          - name: user
          - name: access
          - name: secret
          - name: dry-run
          - name: ttl
          - name: remove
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
                - name: database
                  value: '{{inputs.parameters.database}}'
                - name: user
                  value: '{{inputs.parameters.user}}'
                - name: access
                  value: '{{inputs.parameters.access}}'
                - name: secret
                  value: '{{inputs.parameters.secret}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: remove
                  value: '{{inputs.parameters.remove}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: create-database-steps-plan-or-create-database-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: create-database-steps-plan-or-create-database-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: database
          - name: user
          - name: access
          - name: secret
          - name: dry-run
          - name: ttl
          - name: remove
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-create-database.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-create-database
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: database
                  value: '{{inputs.parameters.database}}'
                - name: user
                  value: '{{inputs.parameters.user}}'
                - name: access
                  value: '{{inputs.parameters.access}}'
                - name: secret
                  value: '{{inputs.parameters.secret}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: remove
                  value: '{{inputs.parameters.remove}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: create-database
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
    - name: create-database-steps-approved-create-database-run
      inputs:
        parameters:
          - name: cluster
          - name: database
          - name: user
          - name: access
          - name: secret
          - name: dry-run
          - name: ttl
          - name: remove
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
                - name: database
                  value: '{{inputs.parameters.database}}'
                - name: user
                  value: '{{inputs.parameters.user}}'
                - name: access
                  value: '{{inputs.parameters.access}}'
                - name: secret
                  value: '{{inputs.parameters.secret}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: remove
                  value: '{{inputs.parameters.remove}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: create-database-steps-approved-create-database-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: create-database-steps-approved-create-database-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: database
          - name: user
          - name: access
          - name: secret
          - name: dry-run
          - name: ttl
          - name: remove
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.create-database.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: create-database
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: database
                  value: '{{inputs.parameters.database}}'
                - name: user
                  value: '{{inputs.parameters.user}}'
                - name: access
                  value: '{{inputs.parameters.access}}'
                - name: secret
                  value: '{{inputs.parameters.secret}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: remove
                  value: '{{inputs.parameters.remove}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: create-database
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
            value: create-database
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
          - create-database
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - database={{=replace(inputs.parameters['database'], '$', '$' + '$')}}
          - user={{=replace(inputs.parameters['user'], '$', '$' + '$')}}
          - access={{=replace(inputs.parameters['access'], '$', '$' + '$')}}
          - secret={{=replace(inputs.parameters['secret'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}
          - remove={{=replace(inputs.parameters['remove'], '$', '$' + '$')}}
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
          - name: database
          - name: user
            value: ''
          - name: access
            value: ''
          - name: secret
            value: ''
          - name: dry-run
            value: "false"
          - name: ttl
            value: ''
          - name: remove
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
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: secret
            valueFrom:
              default: ''
              path: /tmp/outputs/secret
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Create a database: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: create-database
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

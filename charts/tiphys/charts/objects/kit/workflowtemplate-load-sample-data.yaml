# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: load-sample-data
  annotations:
    tiphys.dev/about: |
      Fills a cluster with sample data: employees with their departments, titles and salaries, linked by foreign keys. The
      same seed and number of rows always give the same data. If a load is interrupted, run it again to continue.

      A schema with objects that this template did not create is refused. With `replace`, such tables are moved to a schema
      named `SCHEMA__before_ID`. Views, routines, triggers and events cannot be moved, so they are always refused.
    workflows.argoproj.io/description: Fills a cluster with sample data.
    workflows.argoproj.io/title: Load sample data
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
      - name: rows
        description: Number of rows, in all six tables together. 3.7 million rows are about 160 MB.
        value: "100000"
      - name: schema
        description: Schema to create and fill.
        value: employees
      - name: seed
        description: Seed of the random data. The same seed and number of rows give the same data.
        value: "1"
      - name: parallel
        description: Number of connections that write rows.
        value: "3"
      - name: replace
        description: Recreate the schema. Tables that load-sample-data did not create are moved to a schema named SCHEMA__before_ID; without this option, the run is refused if there are any. A sample schema with a different seed or number of rows is always recreated.
        enum:
          - "true"
          - "false"
        value: "false"
  artifactGC:
    strategy: Never
  entrypoint: load-sample-data-steps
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
            value: load-sample-data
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
            value: load-sample-data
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
      name: load-sample-data
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--rows={{=replace(inputs.parameters['rows'], '$', '$' + '$')}}"
          - "--schema={{=replace(inputs.parameters['schema'], '$', '$' + '$')}}"
          - "--seed={{=replace(inputs.parameters['seed'], '$', '$' + '$')}}"
          - "--parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}"
          - "--replace={{=replace(inputs.parameters['replace'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - load-sample-data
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
            value: load-sample-data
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
          - name: rows
          - name: schema
          - name: seed
          - name: parallel
          - name: replace
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: rows
            description: Number of rows in the schema's tables.
            globalName: rows
            valueFrom:
              default: ''
              path: /tmp/outputs/rows
          - name: rows-per-second
            description: Rows written per second.
            globalName: rows-per-second
            valueFrom:
              default: ''
              path: /tmp/outputs/rows-per-second
          - name: seconds
            description: Seconds until the last commit.
            globalName: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: seconds-applied
            description: Seconds until every ONLINE member had applied all rows.
            globalName: seconds-applied
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds-applied
          - name: change
            description: 'The action taken: made (the data was loaded), resumed (an interrupted load was completed) or nothing.'
            globalName: change
            valueFrom:
              default: ''
              path: /tmp/outputs/change
          - name: aside
            description: Schema that holds the tables that were moved aside, if any.
            globalName: aside
            valueFrom:
              default: ''
              path: /tmp/outputs/aside
          - name: summary
            description: The result, or the plan that waits for approval.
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
        mutexes:
          - name: change-{{workflow.parameters.cluster}}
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
            value: load-sample-data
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
            description: The result, or the plan that waits for approval.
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
              Run load-sample-data on this cluster, with the parameters of this run?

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
    - name: load-sample-data-steps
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
                - name: rows
                  value: '{{workflow.parameters.rows}}'
                - name: schema
                  value: '{{workflow.parameters.schema}}'
                - name: seed
                  value: '{{workflow.parameters.seed}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: replace
                  value: '{{workflow.parameters.replace}}'
                - name: can-ask
                  value: "true"
            template: load-sample-data-steps-plan-or-load-sample-data-run
        - - name: approval
            template: load-sample-data-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: load-sample-data-steps-approved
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
                - name: rows
                  value: '{{workflow.parameters.rows}}'
                - name: schema
                  value: '{{workflow.parameters.schema}}'
                - name: seed
                  value: '{{workflow.parameters.seed}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: replace
                  value: '{{workflow.parameters.replace}}'
                - name: can-ask
                  value: "true"
            template: load-sample-data-steps-approved-load-sample-data-run
        - - name: renew-approval
            template: load-sample-data-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: load-sample-data-steps-plan-or-load-sample-data-run
      inputs:
        parameters:
          - name: cluster
          - name: rows
          - name: schema
          - name: seed
          - name: parallel
          - name: replace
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
                - name: rows
                  value: '{{inputs.parameters.rows}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: seed
                  value: '{{inputs.parameters.seed}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: load-sample-data-steps-plan-or-load-sample-data-run-slot
      synchronization:
        mutexes:
          - name: cluster-{{workflow.parameters.cluster}}
    - name: load-sample-data-steps-plan-or-load-sample-data-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: rows
          - name: schema
          - name: seed
          - name: parallel
          - name: replace
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-load-sample-data.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-load-sample-data
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: rows
                  value: '{{inputs.parameters.rows}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: seed
                  value: '{{inputs.parameters.seed}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: load-sample-data
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: max-concurrent-runs
    - name: wait-for-repairs
      suspend:
        duration: "0"
    - name: wait-for-repairs-lock
      steps:
        - - name: no-repair-running
            template: wait-for-repairs
      synchronization:
        mutexes:
          - name: change-{{workflow.parameters.cluster}}
    - name: load-sample-data-steps-approved-load-sample-data-run
      inputs:
        parameters:
          - name: cluster
          - name: rows
          - name: schema
          - name: seed
          - name: parallel
          - name: replace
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
                - name: rows
                  value: '{{inputs.parameters.rows}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: seed
                  value: '{{inputs.parameters.seed}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: load-sample-data-steps-approved-load-sample-data-run-slot
      synchronization:
        mutexes:
          - name: cluster-{{workflow.parameters.cluster}}
    - name: load-sample-data-steps-approved-load-sample-data-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: rows
          - name: schema
          - name: seed
          - name: parallel
          - name: replace
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.load-sample-data.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: load-sample-data
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: rows
                  value: '{{inputs.parameters.rows}}'
                - name: schema
                  value: '{{inputs.parameters.schema}}'
                - name: seed
                  value: '{{inputs.parameters.seed}}'
                - name: parallel
                  value: '{{inputs.parameters.parallel}}'
                - name: replace
                  value: '{{inputs.parameters.replace}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: load-sample-data
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: max-concurrent-runs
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
            value: load-sample-data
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
          - load-sample-data
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - rows={{=replace(inputs.parameters['rows'], '$', '$' + '$')}}
          - schema={{=replace(inputs.parameters['schema'], '$', '$' + '$')}}
          - seed={{=replace(inputs.parameters['seed'], '$', '$' + '$')}}
          - parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}
          - replace={{=replace(inputs.parameters['replace'], '$', '$' + '$')}}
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
          - name: rows
            value: "100000"
          - name: schema
            value: employees
          - name: seed
            value: "1"
          - name: parallel
            value: "3"
          - name: replace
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
          - name: aside
            valueFrom:
              default: ''
              path: /tmp/outputs/aside
          - name: change
            valueFrom:
              default: ''
              path: /tmp/outputs/change
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: rows
            valueFrom:
              default: ''
              path: /tmp/outputs/rows
          - name: rows-per-second
            valueFrom:
              default: ''
              path: /tmp/outputs/rows-per-second
          - name: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: seconds-applied
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds-applied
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
      workflows.argoproj.io/title: 'Load sample data: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: load-sample-data
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

# Rendered by `tiphys render` from workflows/set_topology.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: set-topology
  annotations:
    tiphys.dev/about: |
      Switches a cluster to multi-primary mode, in which every member accepts writes, or back to single-primary mode. Clients
      can keep working during the switch.

      It first checks for anything that multi-primary mode does not support: tables without a key, non-InnoDB tables,
      cascading foreign keys, SERIALIZABLE isolation, members of different versions, and servers that are not ready.

      In multi-primary mode, Oracle's operator cannot rejoin failed members, and scale-cluster, rolling-restart,
      switch-primary and drills are refused. Set a `lifetime`, after which the cluster switches back even if the run was
      stopped. `dry-run` shows the findings.
    workflows.argoproj.io/description: Switches between single-primary and multi-primary mode.
    workflows.argoproj.io/title: Set topology
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/public: "true"
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: mode
        description: Required. New mode of the group. With multi-primary, every member accepts writes. With single-primary, only one does.
        enum:
          - multi-primary
          - single-primary
      - name: primary
        description: Pod of the new primary, for mode=single-primary. If empty, the previous primary is chosen, or else the best candidate.
        value: ''
      - name: lifetime
        description: Duration of multi-primary mode, such as 30m or 1h30m. The cluster then switches back, even if the run was stopped. If empty, the mode lasts until you run set-topology with mode=single-primary. In multi-primary mode, Oracle's operator cannot rejoin failed members.
        value: ''
      - name: accept
        description: 'Findings to ignore, separated by commas: tables-without-key, cascading-foreign-keys, serializable-sessions, open-transactions, divergence, running-ddl, long-rollback, uncompared. Each finding explains its consequence.'
        value: ''
      - name: timeout-seconds
        description: Timeout for the switch in seconds. The Routers then get the same time to accept writes in the new mode.
        value: "120"
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: transaction-seconds
        description: 'Seconds that a transaction or table lock on the old primary gets before its session is ended. The other clients keep working meanwhile. If empty, no session is ended: the run waits, and is then refused.'
        value: ''
      - name: max-pause-seconds
        description: Seconds for which a switch may block all clients while it waits for open transactions. Those are then rolled back, even if they have not had transaction-seconds. If empty, transaction-seconds is the limit.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: topology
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
            value: set-topology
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
            value: set-topology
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
  serviceAccountName: tiphys-runbooks
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: measuring
        labels:
          app.kubernetes.io/part-of: tiphys
      name: set-topology
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--mode={{=replace(inputs.parameters['mode'], '$', '$' + '$')}}"
          - "--primary={{=replace(inputs.parameters['primary'], '$', '$' + '$')}}"
          - "--lifetime={{=replace(inputs.parameters['lifetime'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - set-topology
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
            value: change-{cluster}
          - name: TIPHYS_RUNBOOK
            value: set-topology
        image: registry.invalid/tiphys/step:0.11.0
        resources:
          limits:
            cpu: "2"
            memory: "2Gi"
          requests:
            cpu: "250m"
            memory: "192Mi"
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
          - name: mode
          - name: primary
          - name: lifetime
          - name: accept
          - name: timeout-seconds
          - name: dry-run
          - name: transaction-seconds
          - name: max-pause-seconds
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: mode
            description: 'New mode of the group: multi-primary or single-primary.'
            globalName: mode
            valueFrom:
              default: ''
              path: /tmp/outputs/mode
          - name: primaries
            description: Pods that accept writes afterwards, separated by commas.
            globalName: primaries
            valueFrom:
              default: ''
              path: /tmp/outputs/primaries
          - name: goes-back
            description: Whether the run waits for the lifetime to end and then switches back.
            valueFrom:
              default: ''
              path: /tmp/outputs/goes-back
          - name: wait
            description: The lifetime in Argo's duration format, such as 1800s.
            valueFrom:
              default: ''
              path: /tmp/outputs/wait
          - name: expires
            description: Time at which the cluster switches back. Empty if it does not switch back.
            globalName: expires
            valueFrom:
              default: ''
              path: /tmp/outputs/expires
          - name: summary
            description: Summary of the switch or the dry run, with any findings.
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
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
      timeout: "87600h"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: topology-undo
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - topology-undo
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
      timeout: "10m"
    - name: lifetime
      inputs:
        parameters:
          - name: lifetime
      suspend:
        duration: '{{inputs.parameters.lifetime}}'
    - name: afterwards
      steps:
        - - name: topology-undo
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            template: topology-undo
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'''
        - - name: tiphys-notify
            continueOn:
              error: true
              failed: true
            template: tiphys-notify
            when: '{{workflow.status}} != Succeeded'
    - name: topology
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-apply
            template: topology-steps
        - - name: approval
            template: topology-approved
            when: '{{steps.plan-or-apply.outputs.parameters.asks-approval}} == true'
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
            value: set-topology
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
            description: Summary of the switch or the dry run, with any findings.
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
              Run set-topology on this cluster, with the parameters of this run?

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
    - name: topology-steps
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-set-topology.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-set-topology
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: mode
                  value: '{{workflow.parameters.mode}}'
                - name: primary
                  value: '{{workflow.parameters.primary}}'
                - name: lifetime
                  value: '{{workflow.parameters.lifetime}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: "true"
            template: set-topology
        - - name: lifetime
            arguments:
              parameters:
                - name: lifetime
                  value: '{{steps.plan-or-set-topology.outputs.parameters.wait}}'
            template: lifetime
            when: '{{steps.plan-or-set-topology.outputs.parameters.asks-approval}} != true && ({{steps.plan-or-set-topology.outputs.parameters.goes-back}} == true)'
    - name: topology-approved
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: request
            template: approval
        - - name: apply
            template: topology-steps
        - - name: renew-approval
            template: topology-approved
            when: '{{steps.apply.outputs.parameters.asks-approval}} == true'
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
            value: set-topology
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
          - set-topology
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - mode={{=replace(inputs.parameters['mode'], '$', '$' + '$')}}
          - primary={{=replace(inputs.parameters['primary'], '$', '$' + '$')}}
          - lifetime={{=replace(inputs.parameters['lifetime'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}
          - max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}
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
          - name: mode
          - name: primary
            value: ''
          - name: lifetime
            value: ''
          - name: accept
            value: ''
          - name: timeout-seconds
            value: "120"
          - name: dry-run
            value: "false"
          - name: transaction-seconds
            value: ''
          - name: max-pause-seconds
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
          - name: expires
            valueFrom:
              default: ''
              path: /tmp/outputs/expires
          - name: mode
            valueFrom:
              default: ''
              path: /tmp/outputs/mode
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: primaries
            valueFrom:
              default: ''
              path: /tmp/outputs/primaries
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Set topology: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: set-topology
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: switch-primary
  annotations:
    tiphys.dev/about: |
      Makes another member the primary: the member named in `to`, or else the best candidate. No server stops. Open
      transactions and table locks get `transaction-seconds` to finish, while the other clients keep working. The run succeeds
      when a majority of the members confirms the new primary and every Router sends writes to it.

      Test clients write during the switch to measure how long writes stop. The switch is refused if the group is not healthy
      enough, if it is in multi-primary mode, or if a drill or another runbook is active. `dry-run` shows which member would
      be chosen, and why. A member whose transactions differ from the primary's is promoted only if you name it and set
      `accept=divergence`.
    workflows.argoproj.io/description: Makes another member the primary.
    workflows.argoproj.io/title: Switch primary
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
      - name: to
        description: Pod of the new primary. If empty, the step chooses a member that is ONLINE, caught up, not diverged and on a healthy node. The highest group_replication_member_weight wins, and the lowest lag breaks a tie.
        value: ''
      - name: measure
        description: Run test clients that write through the Router during the switch, to measure write downtime and detect lost writes. Their rows in the table tiphys.ledger are deleted afterwards.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: app-url
        description: HTTP or HTTPS URL of an application that uses the cluster. It is requested up to ten times per second to measure application downtime. If empty, the cluster's tiphys.dev/app-url annotation is used, if present.
        value: ''
      - name: app-verify-tls
        description: Whether to verify the application's HTTPS certificate.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: transaction-seconds
        description: Seconds that a transaction or table lock on the old primary gets before its session is ended. The other clients keep working meanwhile.
        value: "20"
      - name: timeout-seconds
        description: Timeout for the switch in seconds, in addition to transaction-seconds. The Routers then get the same time to send writes to the new primary.
        value: "60"
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: accept
        description: 'Losses to accept, separated by commas. divergence: promote the member named in to although its transactions differ from the primary''s. Clients then no longer see the rows that it lacks. running-ddl: abort DDL that outlasts transaction-seconds. long-rollback: also end a transaction that has changed 100,000 rows or more. uncompared: promote a member that could not be compared with the primary.'
        value: ''
      - name: off-node
        description: Node that is about to be drained. The primary moves to another node if it is on this one. Otherwise the run succeeds without a change.
        value: ''
      - name: max-pause-seconds
        description: Seconds for which a switch may block all clients while it waits for open transactions. Those are then rolled back, even if they have not had transaction-seconds. If empty, transaction-seconds is the limit.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: switch-primary-steps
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
            value: switch-primary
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
            value: switch-primary
          - key: phase
            value: '{{status}}'
      - name: tiphys_write_downtime_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''')}}'
        help: Longest time without an acknowledged write in the last run that told it, in seconds.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: switch-primary
          - key: fault
            value: none
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''') != ''''}}'
      - name: tiphys_lost_writes
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''lost-writes''] ?? '''')}}'
        help: Acknowledged writes that were missing after the last run that told it.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: switch-primary
          - key: fault
            value: none
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''lost-writes''] ?? '''') != ''''}}'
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
      name: switch-primary
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--to={{=replace(inputs.parameters['to'], '$', '$' + '$')}}"
          - "--measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}"
          - "--app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}"
          - "--app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--off-node={{=replace(inputs.parameters['off-node'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - switch-primary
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
            value: switch-primary
        image: '@IMAGE@'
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
          - name: to
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: transaction-seconds
          - name: timeout-seconds
          - name: dry-run
          - name: accept
          - name: off-node
          - name: max-pause-seconds
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: old-primary
            description: Pod of the old primary.
            globalName: old-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/old-primary
          - name: new-primary
            description: Pod of the new primary; in a dry run, the one that would be chosen.
            globalName: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: write-downtime-seconds
            description: Longest time without an acknowledged write, in seconds. Empty if it was not measured.
            globalName: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
          - name: lost-writes
            description: Number of acknowledged writes that are missing on a member. Empty if it was not measured.
            globalName: lost-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/lost-writes
          - name: app-downtime-seconds
            description: Longest time without a successful response from the application, in seconds. Empty if no application was monitored.
            globalName: app-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/app-downtime-seconds
          - name: summary
            description: Summary of the switch or the dry run, with the reason for the choice.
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
                  value: "false"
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
            value: switch-primary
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
            description: Summary of the switch or the dry run, with the reason for the choice.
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
              Run switch-primary on this cluster, with the parameters of this run?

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
    - name: switch-primary-steps
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-switch-primary
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: to
                  value: '{{workflow.parameters.to}}'
                - name: measure
                  value: '{{workflow.parameters.measure}}'
                - name: app-url
                  value: '{{workflow.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{workflow.parameters.app-verify-tls}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: off-node
                  value: '{{workflow.parameters.off-node}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: "true"
            template: switch-primary
        - - name: approval
            template: switch-primary-steps-approved
            when: '{{steps.plan-or-switch-primary.outputs.parameters.asks-approval}} == true'
    - name: switch-primary-steps-approved
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: request
            template: approval
        - - name: switch-primary
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: to
                  value: '{{workflow.parameters.to}}'
                - name: measure
                  value: '{{workflow.parameters.measure}}'
                - name: app-url
                  value: '{{workflow.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{workflow.parameters.app-verify-tls}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: off-node
                  value: '{{workflow.parameters.off-node}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: "true"
            template: switch-primary
        - - name: renew-approval
            template: switch-primary-steps-approved
            when: '{{steps.switch-primary.outputs.parameters.asks-approval}} == true'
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
            value: switch-primary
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
          - switch-primary
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - to={{=replace(inputs.parameters['to'], '$', '$' + '$')}}
          - measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}
          - app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}
          - app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}
          - transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - off-node={{=replace(inputs.parameters['off-node'], '$', '$' + '$')}}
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
          - name: to
            value: ''
          - name: measure
            value: "true"
          - name: app-url
            value: ''
          - name: app-verify-tls
            value: "true"
          - name: transaction-seconds
            value: "20"
          - name: timeout-seconds
            value: "60"
          - name: dry-run
            value: "false"
          - name: accept
            value: ''
          - name: off-node
            value: ''
          - name: max-pause-seconds
            value: ''
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: app-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/app-downtime-seconds
          - name: approved-at
            valueFrom:
              default: ''
              path: /tmp/outputs/approved-at
          - name: lost-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/lost-writes
          - name: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: old-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/old-primary
          - name: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Switch primary: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: switch-primary
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

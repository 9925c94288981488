# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: rolling-restart
  annotations:
    tiphys.dev/about: |
      Restarts the servers of a cluster one at a time, starting with the secondaries. Another member then becomes the primary,
      which pauses writes until open transactions have ended, and the old primary restarts last. Each server must be ONLINE
      and have caught up before the next one restarts.

      The run stops if a member does not rejoin in time, if quorum would be at risk, or if a disruption budget blocks an
      eviction. The other servers keep running. To restart only the remaining servers, run it again with `since`. `dry-run`
      shows the order.

      In a cluster of one or two servers, a restart needs `allow-outage`.
    workflows.argoproj.io/description: Restarts every server, one at a time.
    workflows.argoproj.io/title: Rolling restart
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
      - name: method
        description: Scope of each restart. With pod, the pod is evicted, so that changes to a ConfigMap or the pod template take effect. With server, only mysqld restarts, which is enough for SET PERSIST_ONLY.
        enum:
          - pod
          - server
        value: pod
      - name: since
        description: Skip members that were restarted at or after this time. To resume a failed run, pass the since output of that run. If empty, all members are restarted.
        value: ''
      - name: member-timeout-seconds
        description: Timeout in seconds for one member to shut down, start and catch up. With 0, the wait ends if there is no progress for the pod's grace period plus 600 s.
        value: "0"
      - name: measure
        description: Run test clients that write through the Router during the restart, to measure write downtime and detect lost writes.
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
      - name: allow-outage
        description: Allow restarts in a cluster of one or two servers. With one server, the database is down during the restart. With two, it is down if either server fails during a restart.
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
      - name: transaction-seconds
        description: Seconds that a transaction or table lock on the old primary gets before its session is ended. The other clients keep working meanwhile.
        value: "20"
      - name: accept
        description: 'Losses to accept if the primary is switched, separated by commas. running-ddl: abort DDL that outlasts transaction-seconds. long-rollback: also end a transaction that has changed 100,000 rows or more. uncompared: promote a member that could not be compared with the primary.'
        value: ''
      - name: max-pause-seconds
        description: Seconds for which a switch may block all clients while it waits for open transactions. Those are then rolled back, even if they have not had transaction-seconds. If empty, transaction-seconds is the limit.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: rolling-restart-steps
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
            value: rolling-restart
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
            value: rolling-restart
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
            value: rolling-restart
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
            value: rolling-restart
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
      name: rolling-restart
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--method={{=replace(inputs.parameters['method'], '$', '$' + '$')}}"
          - "--since={{=replace(inputs.parameters['since'], '$', '$' + '$')}}"
          - "--member-timeout-seconds={{=replace(inputs.parameters['member-timeout-seconds'], '$', '$' + '$')}}"
          - "--measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}"
          - "--app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}"
          - "--app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}"
          - "--allow-outage={{=replace(inputs.parameters['allow-outage'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - rolling-restart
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
            value: rolling-restart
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
          - name: method
          - name: since
          - name: member-timeout-seconds
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: allow-outage
          - name: dry-run
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: restarted
            description: Restarted pods in restart order, separated by commas.
            globalName: restarted
            valueFrom:
              default: ''
              path: /tmp/outputs/restarted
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
          - name: in-doubt-writes
            description: Number of writes whose outcome is unknown to the client.
            globalName: in-doubt-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/in-doubt-writes
          - name: new-primary
            description: Pod of the primary at the end of the run.
            globalName: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: since
            description: Start time of this run. To resume after a failure, pass this value as since.
            globalName: since
            valueFrom:
              default: ''
              path: /tmp/outputs/since
          - name: summary
            description: Summary of the restart or the dry run.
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
            value: rolling-restart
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
            description: Summary of the restart or the dry run.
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
              Run rolling-restart on this cluster, with the parameters of this run?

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
    - name: rolling-restart-steps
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
                - name: method
                  value: '{{workflow.parameters.method}}'
                - name: since
                  value: '{{workflow.parameters.since}}'
                - name: member-timeout-seconds
                  value: '{{workflow.parameters.member-timeout-seconds}}'
                - name: measure
                  value: '{{workflow.parameters.measure}}'
                - name: app-url
                  value: '{{workflow.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{workflow.parameters.app-verify-tls}}'
                - name: allow-outage
                  value: '{{workflow.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: "true"
            template: rolling-restart-steps-plan-or-rolling-restart-run
        - - name: approval
            template: rolling-restart-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: rolling-restart-steps-approved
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
                - name: method
                  value: '{{workflow.parameters.method}}'
                - name: since
                  value: '{{workflow.parameters.since}}'
                - name: member-timeout-seconds
                  value: '{{workflow.parameters.member-timeout-seconds}}'
                - name: measure
                  value: '{{workflow.parameters.measure}}'
                - name: app-url
                  value: '{{workflow.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{workflow.parameters.app-verify-tls}}'
                - name: allow-outage
                  value: '{{workflow.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: "true"
            template: rolling-restart-steps-approved-rolling-restart-run
        - - name: renew-approval
            template: rolling-restart-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: rolling-restart-steps-plan-or-rolling-restart-run
      inputs:
        parameters:
          - name: cluster
          - name: method
          - name: since
          - name: member-timeout-seconds
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: allow-outage
          - name: dry-run
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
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
                - name: method
                  value: '{{inputs.parameters.method}}'
                - name: since
                  value: '{{inputs.parameters.since}}'
                - name: member-timeout-seconds
                  value: '{{inputs.parameters.member-timeout-seconds}}'
                - name: measure
                  value: '{{inputs.parameters.measure}}'
                - name: app-url
                  value: '{{inputs.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{inputs.parameters.app-verify-tls}}'
                - name: allow-outage
                  value: '{{inputs.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{inputs.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{inputs.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: rolling-restart-steps-plan-or-rolling-restart-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: rolling-restart-steps-plan-or-rolling-restart-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: method
          - name: since
          - name: member-timeout-seconds
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: allow-outage
          - name: dry-run
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-rolling-restart.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-rolling-restart
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: method
                  value: '{{inputs.parameters.method}}'
                - name: since
                  value: '{{inputs.parameters.since}}'
                - name: member-timeout-seconds
                  value: '{{inputs.parameters.member-timeout-seconds}}'
                - name: measure
                  value: '{{inputs.parameters.measure}}'
                - name: app-url
                  value: '{{inputs.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{inputs.parameters.app-verify-tls}}'
                - name: allow-outage
                  value: '{{inputs.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{inputs.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{inputs.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: rolling-restart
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
    - name: rolling-restart-steps-approved-rolling-restart-run
      inputs:
        parameters:
          - name: cluster
          - name: method
          - name: since
          - name: member-timeout-seconds
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: allow-outage
          - name: dry-run
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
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
                - name: method
                  value: '{{inputs.parameters.method}}'
                - name: since
                  value: '{{inputs.parameters.since}}'
                - name: member-timeout-seconds
                  value: '{{inputs.parameters.member-timeout-seconds}}'
                - name: measure
                  value: '{{inputs.parameters.measure}}'
                - name: app-url
                  value: '{{inputs.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{inputs.parameters.app-verify-tls}}'
                - name: allow-outage
                  value: '{{inputs.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{inputs.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{inputs.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: rolling-restart-steps-approved-rolling-restart-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: rolling-restart-steps-approved-rolling-restart-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: method
          - name: since
          - name: member-timeout-seconds
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: allow-outage
          - name: dry-run
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.rolling-restart.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: rolling-restart
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: method
                  value: '{{inputs.parameters.method}}'
                - name: since
                  value: '{{inputs.parameters.since}}'
                - name: member-timeout-seconds
                  value: '{{inputs.parameters.member-timeout-seconds}}'
                - name: measure
                  value: '{{inputs.parameters.measure}}'
                - name: app-url
                  value: '{{inputs.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{inputs.parameters.app-verify-tls}}'
                - name: allow-outage
                  value: '{{inputs.parameters.allow-outage}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: transaction-seconds
                  value: '{{inputs.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{inputs.parameters.max-pause-seconds}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: rolling-restart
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
            value: rolling-restart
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
          - rolling-restart
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - method={{=replace(inputs.parameters['method'], '$', '$' + '$')}}
          - since={{=replace(inputs.parameters['since'], '$', '$' + '$')}}
          - member-timeout-seconds={{=replace(inputs.parameters['member-timeout-seconds'], '$', '$' + '$')}}
          - measure={{=replace(inputs.parameters['measure'], '$', '$' + '$')}}
          - app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}
          - app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}
          - allow-outage={{=replace(inputs.parameters['allow-outage'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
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
          - name: method
            value: pod
          - name: since
            value: ''
          - name: member-timeout-seconds
            value: "0"
          - name: measure
            value: "true"
          - name: app-url
            value: ''
          - name: app-verify-tls
            value: "true"
          - name: allow-outage
            value: "false"
          - name: dry-run
            value: "false"
          - name: transaction-seconds
            value: "20"
          - name: accept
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
          - name: in-doubt-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/in-doubt-writes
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
          - name: restarted
            valueFrom:
              default: ''
              path: /tmp/outputs/restarted
          - name: since
            valueFrom:
              default: ''
              path: /tmp/outputs/since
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Rolling restart: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: rolling-restart
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

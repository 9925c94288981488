# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: resize-storage
  annotations:
    tiphys.dev/about: |
      Grows the volume of every server. It also changes the StatefulSet's claim template and the cluster's spec, so that
      servers that are added or rebuilt later get the new size. The cluster need not be healthy.

      A server is restarted only if its file system cannot grow while it is mounted. If the storage class cannot expand
      volumes, the run advises the runs of `rebuild-member` that replace them. It refuses to shrink a volume. `dry-run` shows
      the plan.
    workflows.argoproj.io/description: Grows the servers' data volumes.
    workflows.argoproj.io/title: Resize storage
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
      - name: storage
        description: Required. New size of each server's volume, such as 20Gi (powers of 1024) or 20G (powers of 1000).
      - name: timeout-seconds
        description: Seconds to wait for the volumes to grow, not counting restarts.
        value: "900"
      - name: restart-after-seconds
        description: Restart a server if its claim reports FileSystemResizePending for this long. Most volume drivers grow the file system of a running server before that.
        value: "180"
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
  entrypoint: resize-storage-steps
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
            value: resize-storage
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
            value: resize-storage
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
  serviceAccountName: tiphys-resizes
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: resize-storage
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--restart-after-seconds={{=replace(inputs.parameters['restart-after-seconds'], '$', '$' + '$')}}"
          - "--allow-outage={{=replace(inputs.parameters['allow-outage'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - resize-storage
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
            value: resize-storage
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
          - name: storage
          - name: timeout-seconds
          - name: restart-after-seconds
          - name: allow-outage
          - name: dry-run
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: summary
            description: The plan of a dry run, or the size of each volume and any remaining work.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: restarted
            description: Pods that were restarted, separated by commas.
            globalName: restarted
            valueFrom:
              default: ''
              path: /tmp/outputs/restarted
          - name: needs-rebuild
            description: Pods whose volumes cannot be expanded, separated by commas.
            globalName: needs-rebuild
            valueFrom:
              default: ''
              path: /tmp/outputs/needs-rebuild
          - name: git-change
            description: The change to make in Git if Argo CD, Flux or Helm manages the cluster. Otherwise empty.
            globalName: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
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
            value: resize-storage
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
            description: The plan of a dry run, or the size of each volume and any remaining work.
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
              Run resize-storage on this cluster, with the parameters of this run?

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
    - name: resize-storage-steps
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-resize-storage
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: restart-after-seconds
                  value: '{{workflow.parameters.restart-after-seconds}}'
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
            template: resize-storage
        - - name: approval
            template: resize-storage-steps-approved
            when: '{{steps.plan-or-resize-storage.outputs.parameters.asks-approval}} == true'
    - name: resize-storage-steps-approved
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: request
            template: approval
        - - name: resize-storage
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: restart-after-seconds
                  value: '{{workflow.parameters.restart-after-seconds}}'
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
            template: resize-storage
        - - name: renew-approval
            template: resize-storage-steps-approved
            when: '{{steps.resize-storage.outputs.parameters.asks-approval}} == true'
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
            value: resize-storage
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
          - resize-storage
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - restart-after-seconds={{=replace(inputs.parameters['restart-after-seconds'], '$', '$' + '$')}}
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
          - name: storage
          - name: timeout-seconds
            value: "900"
          - name: restart-after-seconds
            value: "180"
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
          - name: approved-at
            valueFrom:
              default: ''
              path: /tmp/outputs/approved-at
          - name: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: needs-rebuild
            valueFrom:
              default: ''
              path: /tmp/outputs/needs-rebuild
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: restarted
            valueFrom:
              default: ''
              path: /tmp/outputs/restarted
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Resize storage: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: resize-storage
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

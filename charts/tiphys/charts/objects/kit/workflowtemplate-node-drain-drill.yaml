# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: node-drain-drill
  annotations:
    tiphys.dev/about: |
      Drains the node of a cluster member like `kubectl drain`, and measures the effect on clients. It cordons the node,
      evicts its pods within their disruption budgets, keeps the node empty for a while, and then uncordons it. The report
      shows how long writes stopped, whether any were lost, and how each pod was removed.

      **All pods on the node are evicted**, including those of other applications. Only DaemonSet and mirror pods stay.
      `dry-run` shows what would be evicted and changes nothing. The cluster needs the label `tiphys.dev/drills: allowed`. If
      it is labelled `tiphys.dev/environment: production`, the drill needs manual approval. A node that was already cordoned
      stays cordoned.
    workflows.argoproj.io/description: Drains a node and measures how long writes stop.
    workflows.argoproj.io/title: Node drain drill
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/artifacts: "true"
    tiphys.dev/public: "true"
  namespace: '@NAMESPACE@'
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Required. Name of the InnoDBCluster.
      - name: target
        description: 'Node to drain: the node of the primary, of a secondary or of a Router (preferably one without the primary), or the node named in the node parameter.'
        enum:
          - primary
          - secondary
          - router
          - node
        value: primary
      - name: node
        description: Name of the node to drain if target=node. One of the cluster's servers must run on it.
        value: ''
      - name: switchover-first
        description: Switch the primary to a member on another node before the drain.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: eviction-seconds
        description: Timeout for all evictions together, in seconds. 0 means twice the longest grace period plus 30 s.
        value: "0"
      - name: delete-emptydir-data
        description: Also evict unrelated pods that have an emptyDir volume, whose data is lost. Otherwise the drill is refused if the node has such pods.
        enum:
          - ''
          - "true"
          - "false"
        value: ''
      - name: force
        description: Also evict pods without a controller, which are not recreated. Otherwise the drill is refused if the node has such pods.
        enum:
          - ''
          - "true"
          - "false"
        value: ''
      - name: empty-dir
        description: Deprecated; use delete-emptydir-data. evict means true, refuse means false.
        enum:
          - ''
          - refuse
          - evict
        value: ''
      - name: unmanaged
        description: Deprecated; use force. evict means true, refuse means false.
        enum:
          - ''
          - refuse
          - evict
        value: ''
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: hold-seconds
        description: Seconds to keep the node cordoned after it is drained.
        value: "10"
      - name: spread-members
        description: If a secondary is rescheduled on the same node as another member, evict it again, provided that another node is free.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: app-url
        description: 'Application: HTTP or HTTPS URL of an application that uses the cluster. It is requested up to ten times per second to measure application downtime. If empty, the cluster''s tiphys.dev/app-url annotation is used, if present.'
        value: ''
      - name: app-verify-tls
        description: 'Application: whether to verify the application''s HTTPS certificate.'
        enum:
          - "true"
          - "false"
        value: "true"
      - name: max-write-downtime-seconds
        description: 'Budget: write downtime budget. The drill fails if writes stop for longer than this many seconds.'
        value: "30"
      - name: max-lost-writes
        description: 'Budget: lost write budget. The drill fails if more acknowledged writes than this are lost.'
        value: "0"
      - name: steady-seconds
        description: 'Measuring: seconds for which all writes and reads must succeed before the fault is injected.'
        value: "3"
      - name: settle-seconds
        description: 'Measuring: seconds to keep measuring after the group has recovered.'
        value: "2"
      - name: timeout-seconds
        description: 'Measuring: seconds to wait for the group to recover. 0 means 180 s for a server that keeps its pod, plus 150 s for each additional member that the fault targets. A deleted pod gets 381 s, and a drained one up to 630 s. The grace period of a shutdown is added, and the wait continues while a member is catching up.'
        value: "0"
      - name: write-interval-ms
        description: 'Measuring: interval between the writes or reads of each client, in milliseconds.'
        value: "20"
      - name: writers
        description: 'Measuring: number of clients that write.'
        value: "4"
      - name: readers
        description: 'Measuring: number of clients that read.'
        value: "2"
      - name: keep-ledger
        description: 'Measuring: keep the drill''s rows in the tiphys.ledger table instead of removing them at the end.'
        enum:
          - "true"
          - "false"
        value: "false"
      - name: abort-no-quorum-seconds
        description: 'Abort: abort the drill if the group has no quorum for this many seconds. Ignored if the fault is an outage.'
        value: "30"
      - name: abort-no-primary-seconds
        description: 'Abort: abort the drill if the group has no primary for this many seconds. Ignored if the fault is an outage.'
        value: "90"
      - name: abort-write-downtime-seconds
        description: 'Abort: abort the drill if no write is acknowledged for this many seconds. 0 means four times max-write-downtime-seconds but at least 120 s, or no limit if the fault is an outage.'
        value: "0"
      - name: transaction-seconds
        description: 'Switchover: seconds that a transaction or table lock on the old primary gets before its session is ended. The other clients keep working meanwhile.'
        value: "20"
      - name: accept
        description: 'Switchover: losses to accept if the primary is switched, separated by commas. running-ddl: abort DDL that outlasts transaction-seconds. long-rollback: also end a transaction that has changed 100,000 rows or more. uncompared: promote a member that could not be compared with the primary.'
        value: ''
      - name: max-app-downtime-seconds
        description: 'Verdict: application downtime budget. The drill fails if the application at app-url is unavailable for longer than this many seconds, or is still unavailable at the end. If empty, the application does not affect the verdict.'
        value: ''
      - name: max-pause-seconds
        description: 'Pause: seconds for which a switch may block all clients while it waits for open transactions. Those are then rolled back, even if they have not had transaction-seconds. If empty, transaction-seconds is the limit.'
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: node-drain-drill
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
            value: node-drain-drill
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
            value: node-drain-drill
          - key: phase
            value: '{{status}}'
      - name: tiphys_verdicts_total
        counter:
          value: "1"
        help: 'Verdicts that runs came to: PASS, FAIL, INVALID or ABORTED.'
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: node-drain-drill
          - key: fault
            value: drain-node
          - key: verdict
            value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''verdict''] ?? '''')}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''verdict''] ?? '''') != ''''}}'
      - name: tiphys_verdict_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : string(now().Unix())}}'
        help: When a run last came to this verdict, in seconds since 1970.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: node-drain-drill
          - key: fault
            value: drain-node
          - key: verdict
            value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''verdict''] ?? '''')}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''verdict''] ?? '''') != ''''}}'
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
            value: node-drain-drill
          - key: fault
            value: drain-node
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''verdict''] ?? '''') in [''PASS'', ''FAIL''] && (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''') != ''''}}'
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
            value: node-drain-drill
          - key: fault
            value: drain-node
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
  serviceAccountName: tiphys-drains
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: drain-preflight
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}"
          - "--app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}"
          - "--max-app-downtime-seconds={{=replace(inputs.parameters['max-app-downtime-seconds'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--target={{=replace(inputs.parameters['target'], '$', '$' + '$')}}"
          - "--node={{=replace(inputs.parameters['node'], '$', '$' + '$')}}"
          - "--switchover-first={{=replace(inputs.parameters['switchover-first'], '$', '$' + '$')}}"
          - "--eviction-seconds={{=replace(inputs.parameters['eviction-seconds'], '$', '$' + '$')}}"
          - "--delete-emptydir-data={{=replace(inputs.parameters['delete-emptydir-data'], '$', '$' + '$')}}"
          - "--force={{=replace(inputs.parameters['force'], '$', '$' + '$')}}"
          - "--empty-dir={{=replace(inputs.parameters['empty-dir'], '$', '$' + '$')}}"
          - "--unmanaged={{=replace(inputs.parameters['unmanaged'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - drain-preflight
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
                optional: true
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
          - name: TIPHYS_MUTEXES
            value: cluster-{cluster},change-{cluster}
          - name: TIPHYS_RUNBOOK
            value: node-drain-drill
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
          - name: app-url
          - name: app-verify-tls
          - name: max-app-downtime-seconds
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: target
          - name: node
          - name: switchover-first
          - name: eviction-seconds
          - name: delete-emptydir-data
          - name: force
          - name: empty-dir
          - name: unmanaged
          - name: dry-run
      outputs:
        parameters:
          - name: go
            description: Whether the run continues. False for a dry run.
            valueFrom:
              default: ''
              path: /tmp/outputs/go
          - name: needs-approval
            description: Whether the run waits for approval.
            valueFrom:
              default: ''
              path: /tmp/outputs/needs-approval
          - name: node
            description: Name of the node to drain.
            globalName: node
            valueFrom:
              default: ''
              path: /tmp/outputs/node
          - name: plan
            description: The drill's plan and the results of the preflight checks.
            globalName: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: internal_unchanged
            globalName: internal_unchanged
            valueFrom:
              default: "false"
              path: /tmp/outputs/internal_unchanged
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
          - name: summary
            description: The result in words.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "5m"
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
            value: node-drain-drill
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
            description: The result in words.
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
              Approve draining this node?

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
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: measuring
        labels:
          app.kubernetes.io/part-of: tiphys
      name: drain-measure
      activeDeadlineSeconds: 315360000
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchFields:
                  - key: metadata.name
                    operator: NotIn
                    values:
                      - '{{inputs.parameters.node}}'
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}"
          - "--app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}"
          - "--max-app-downtime-seconds={{=replace(inputs.parameters['max-app-downtime-seconds'], '$', '$' + '$')}}"
          - "--transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--max-pause-seconds={{=replace(inputs.parameters['max-pause-seconds'], '$', '$' + '$')}}"
          - "--target={{=replace(inputs.parameters['target'], '$', '$' + '$')}}"
          - "--node={{=replace(inputs.parameters['node'], '$', '$' + '$')}}"
          - "--switchover-first={{=replace(inputs.parameters['switchover-first'], '$', '$' + '$')}}"
          - "--eviction-seconds={{=replace(inputs.parameters['eviction-seconds'], '$', '$' + '$')}}"
          - "--delete-emptydir-data={{=replace(inputs.parameters['delete-emptydir-data'], '$', '$' + '$')}}"
          - "--force={{=replace(inputs.parameters['force'], '$', '$' + '$')}}"
          - "--empty-dir={{=replace(inputs.parameters['empty-dir'], '$', '$' + '$')}}"
          - "--unmanaged={{=replace(inputs.parameters['unmanaged'], '$', '$' + '$')}}"
          - "--max-write-downtime-seconds={{=replace(inputs.parameters['max-write-downtime-seconds'], '$', '$' + '$')}}"
          - "--max-lost-writes={{=replace(inputs.parameters['max-lost-writes'], '$', '$' + '$')}}"
          - "--steady-seconds={{=replace(inputs.parameters['steady-seconds'], '$', '$' + '$')}}"
          - "--settle-seconds={{=replace(inputs.parameters['settle-seconds'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--write-interval-ms={{=replace(inputs.parameters['write-interval-ms'], '$', '$' + '$')}}"
          - "--writers={{=replace(inputs.parameters['writers'], '$', '$' + '$')}}"
          - "--readers={{=replace(inputs.parameters['readers'], '$', '$' + '$')}}"
          - "--abort-no-quorum-seconds={{=replace(inputs.parameters['abort-no-quorum-seconds'], '$', '$' + '$')}}"
          - "--abort-no-primary-seconds={{=replace(inputs.parameters['abort-no-primary-seconds'], '$', '$' + '$')}}"
          - "--abort-write-downtime-seconds={{=replace(inputs.parameters['abort-write-downtime-seconds'], '$', '$' + '$')}}"
          - "--hold-seconds={{=replace(inputs.parameters['hold-seconds'], '$', '$' + '$')}}"
          - "--spread-members={{=replace(inputs.parameters['spread-members'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - drain-measure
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
                optional: true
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
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
          - name: TIPHYS_CAN_ASK
            value: "false"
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
            value: node-drain-drill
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
          - name: app-url
          - name: app-verify-tls
          - name: max-app-downtime-seconds
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: target
          - name: node
          - name: switchover-first
          - name: eviction-seconds
          - name: delete-emptydir-data
          - name: force
          - name: empty-dir
          - name: unmanaged
          - name: max-write-downtime-seconds
          - name: max-lost-writes
          - name: steady-seconds
          - name: settle-seconds
          - name: timeout-seconds
          - name: write-interval-ms
          - name: writers
          - name: readers
          - name: abort-no-quorum-seconds
          - name: abort-no-primary-seconds
          - name: abort-write-downtime-seconds
          - name: hold-seconds
          - name: spread-members
          - name: s3-prefix
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
              default: ''
          - name: can-ask
            value: "false"
      outputs:
        artifacts:
          - name: measurement-json-gz
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/measurement.json.gz
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/measurement.json.gz'
        parameters:
          - name: end
            description: 'How the observation ended: recovered, timeout, aborted or not-landed.'
            valueFrom:
              default: ''
              path: /tmp/outputs/end
          - name: internal_digest_measurement
            globalName: internal_digest_measurement
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_measurement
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
          - name: next
            description: What to do next, as a JSON list, best first.
            globalName: next
            valueFrom:
              default: '[{"reason": "The run did not finish.", "risk": "none", "runbook": "check-cluster", "parameters": {"cluster": "{{workflow.parameters.cluster}}"}}]'
              path: /tmp/outputs/next
          - name: summary
            description: The result in words.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) == 75) || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "87600h"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: drill-report
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--keep-ledger={{=replace(inputs.parameters['keep-ledger'], '$', '$' + '$')}}"
        command:
          - step
          - drill-report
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
                optional: true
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
          - name: TIPHYS_ARGO_UI_URL
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: argo-ui-url
                optional: true
          - name: TIPHYS_DIGEST_MEASUREMENT
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_measurement ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
          - name: TIPHYS_RUNBOOK
            value: node-drain-drill
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "2Gi"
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
        artifacts:
          - name: measurement-json-gz
            path: /tmp/inputs/measurement.json.gz
        parameters:
          - name: keep-ledger
          - name: s3-prefix
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
              default: ''
      outputs:
        artifacts:
          - name: report-html
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.html
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.html'
          - name: report-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.json'
          - name: report-xml
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.xml
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.xml'
          - name: verification-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/verification.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/verification.json'
        parameters:
          - name: verdict
            description: 'Verdict: PASS, FAIL, INVALID or ABORTED.'
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: write-downtime-seconds
            description: Longest time without an acknowledged write, in seconds.
            globalName: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
          - name: read-downtime-seconds
            description: Longest time without a successful read, in seconds.
            globalName: read-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/read-downtime-seconds
          - name: app-downtime-seconds
            description: Longest time without a successful response from the application, in seconds. Empty if no application was monitored.
            globalName: app-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/app-downtime-seconds
          - name: lost-writes
            description: Number of acknowledged writes that are missing.
            globalName: lost-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/lost-writes
          - name: in-doubt-writes
            description: Number of writes whose outcome the client does not know.
            globalName: in-doubt-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/in-doubt-writes
          - name: new-primary
            description: Pod name of the new primary.
            globalName: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: report
            description: Path of the HTML report in the bucket.
            globalName: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
          - name: warning
            description: Set if the application was still unavailable at the end.
            globalName: warning
            valueFrom:
              default: ''
              path: /tmp/outputs/warning
          - name: write-outages
            description: Number of times that writes stopped for 0.5 s or more.
            globalName: write-outages
            valueFrom:
              default: ''
              path: /tmp/outputs/write-outages
          - name: ended-sessions
            description: The sessions that a switchover has ended.
            globalName: ended-sessions
            valueFrom:
              default: ''
              path: /tmp/outputs/ended-sessions
          - name: summary
            description: The result in words.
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
      timeout: "15m"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: drill-late-report
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args: []
        command:
          - step
          - drill-late-report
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
          - name: TIPHYS_ARGO_UI_URL
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: argo-ui-url
                optional: true
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
        image: '@IMAGE@'
        resources:
          limits:
            cpu: "1"
            memory: "2Gi"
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
          - name: s3-prefix
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
              default: ''
      outputs:
        artifacts:
          - name: report-html
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.html
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.html'
          - name: report-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.json'
          - name: report-xml
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.xml
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.xml'
        parameters:
          - name: made
            description: Whether this step wrote a report.
            valueFrom:
              default: ''
              path: /tmp/outputs/made
          - name: verdict
            description: 'Verdict: PASS, FAIL, INVALID or ABORTED. Empty if the drill ended without one.'
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "5m"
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
        - - name: drill-undo
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: keep-ledger
                  value: '{{workflow.parameters.keep-ledger}}'
            continueOn:
              error: true
              failed: true
            template: drill-undo
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded'
        - - name: drill-late-report
            continueOn:
              error: true
              failed: true
            template: drill-late-report
            when: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1'']}} != true && ''{{=workflow.outputs?.parameters?.internal_unchanged ?? false}}'' != ''true'' && {{workflow.status}} != Succeeded'
        - - name: tiphys-notify
            continueOn:
              error: true
              failed: true
            template: tiphys-notify
            when: '{{workflow.status}} != Succeeded'
    - name: node-drain-drill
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
                - name: app-url
                  value: '{{workflow.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{workflow.parameters.app-verify-tls}}'
                - name: max-app-downtime-seconds
                  value: '{{workflow.parameters.max-app-downtime-seconds}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: target
                  value: '{{workflow.parameters.target}}'
                - name: node
                  value: '{{workflow.parameters.node}}'
                - name: switchover-first
                  value: '{{workflow.parameters.switchover-first}}'
                - name: eviction-seconds
                  value: '{{workflow.parameters.eviction-seconds}}'
                - name: delete-emptydir-data
                  value: '{{workflow.parameters.delete-emptydir-data}}'
                - name: force
                  value: '{{workflow.parameters.force}}'
                - name: empty-dir
                  value: '{{workflow.parameters.empty-dir}}'
                - name: unmanaged
                  value: '{{workflow.parameters.unmanaged}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
            template: node-drain-drill-drain-preflight-run
        - - name: approval
            template: approval
            when: '{{steps.queue.outputs.parameters.needs-approval}} == true'
        - - name: queue-before-drill
            arguments:
              parameters:
                - name: node
                  value: '{{steps.queue.outputs.parameters.node}}'
            template: node-drain-drill-drill-run
            when: '{{steps.queue.outputs.parameters.go}} == true'
    - name: drill
      inputs:
        parameters:
          - name: node
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: drain-measure
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: app-url
                  value: '{{workflow.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{workflow.parameters.app-verify-tls}}'
                - name: max-app-downtime-seconds
                  value: '{{workflow.parameters.max-app-downtime-seconds}}'
                - name: transaction-seconds
                  value: '{{workflow.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{workflow.parameters.max-pause-seconds}}'
                - name: target
                  value: '{{workflow.parameters.target}}'
                - name: node
                  value: '{{inputs.parameters.node}}'
                - name: switchover-first
                  value: '{{workflow.parameters.switchover-first}}'
                - name: eviction-seconds
                  value: '{{workflow.parameters.eviction-seconds}}'
                - name: delete-emptydir-data
                  value: '{{workflow.parameters.delete-emptydir-data}}'
                - name: force
                  value: '{{workflow.parameters.force}}'
                - name: empty-dir
                  value: '{{workflow.parameters.empty-dir}}'
                - name: unmanaged
                  value: '{{workflow.parameters.unmanaged}}'
                - name: max-write-downtime-seconds
                  value: '{{workflow.parameters.max-write-downtime-seconds}}'
                - name: max-lost-writes
                  value: '{{workflow.parameters.max-lost-writes}}'
                - name: steady-seconds
                  value: '{{workflow.parameters.steady-seconds}}'
                - name: settle-seconds
                  value: '{{workflow.parameters.settle-seconds}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: write-interval-ms
                  value: '{{workflow.parameters.write-interval-ms}}'
                - name: writers
                  value: '{{workflow.parameters.writers}}'
                - name: readers
                  value: '{{workflow.parameters.readers}}'
                - name: abort-no-quorum-seconds
                  value: '{{workflow.parameters.abort-no-quorum-seconds}}'
                - name: abort-no-primary-seconds
                  value: '{{workflow.parameters.abort-no-primary-seconds}}'
                - name: abort-write-downtime-seconds
                  value: '{{workflow.parameters.abort-write-downtime-seconds}}'
                - name: hold-seconds
                  value: '{{workflow.parameters.hold-seconds}}'
                - name: spread-members
                  value: '{{workflow.parameters.spread-members}}'
            template: drain-measure
        - - name: drill-report
            arguments:
              artifacts:
                - name: measurement-json-gz
                  from: '{{steps.drain-measure.outputs.artifacts.measurement-json-gz}}'
              parameters:
                - name: keep-ledger
                  value: '{{workflow.parameters.keep-ledger}}'
            template: drill-report
          - name: release-lock
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: keep-ledger
                  value: "true"
            template: drill-undo
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-change-'' : ''change-''}}{{workflow.parameters.cluster}}'
    - name: node-drain-drill-drain-preflight-run
      inputs:
        parameters:
          - name: cluster
          - name: app-url
          - name: app-verify-tls
          - name: max-app-downtime-seconds
          - name: transaction-seconds
          - name: accept
          - name: max-pause-seconds
          - name: target
          - name: node
          - name: switchover-first
          - name: eviction-seconds
          - name: delete-emptydir-data
          - name: force
          - name: empty-dir
          - name: unmanaged
          - name: dry-run
      outputs:
        parameters:
          - name: go
            valueFrom:
              parameter: '{{steps.drain-preflight.outputs.parameters.go}}'
          - name: needs-approval
            valueFrom:
              parameter: '{{steps.drain-preflight.outputs.parameters.needs-approval}}'
          - name: node
            valueFrom:
              parameter: '{{steps.drain-preflight.outputs.parameters.node}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: wait-for-repairs
            template: wait-for-repairs-lock
        - - name: drain-preflight
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: app-url
                  value: '{{inputs.parameters.app-url}}'
                - name: app-verify-tls
                  value: '{{inputs.parameters.app-verify-tls}}'
                - name: max-app-downtime-seconds
                  value: '{{inputs.parameters.max-app-downtime-seconds}}'
                - name: transaction-seconds
                  value: '{{inputs.parameters.transaction-seconds}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: max-pause-seconds
                  value: '{{inputs.parameters.max-pause-seconds}}'
                - name: target
                  value: '{{inputs.parameters.target}}'
                - name: node
                  value: '{{inputs.parameters.node}}'
                - name: switchover-first
                  value: '{{inputs.parameters.switchover-first}}'
                - name: eviction-seconds
                  value: '{{inputs.parameters.eviction-seconds}}'
                - name: delete-emptydir-data
                  value: '{{inputs.parameters.delete-emptydir-data}}'
                - name: force
                  value: '{{inputs.parameters.force}}'
                - name: empty-dir
                  value: '{{inputs.parameters.empty-dir}}'
                - name: unmanaged
                  value: '{{inputs.parameters.unmanaged}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
            template: drain-preflight
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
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
    - name: node-drain-drill-drill-run
      inputs:
        parameters:
          - name: node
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
                - name: node
                  value: '{{inputs.parameters.node}}'
            template: node-drain-drill-drill-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: node-drain-drill-drill-run-slot
      inputs:
        parameters:
          - name: node
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: drill
            arguments:
              parameters:
                - name: node
                  value: '{{inputs.parameters.node}}'
            template: drill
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
            value: node-drain-drill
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
          - node-drain-drill
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - target={{=replace(inputs.parameters['target'], '$', '$' + '$')}}
          - node={{=replace(inputs.parameters['node'], '$', '$' + '$')}}
          - switchover-first={{=replace(inputs.parameters['switchover-first'], '$', '$' + '$')}}
          - eviction-seconds={{=replace(inputs.parameters['eviction-seconds'], '$', '$' + '$')}}
          - delete-emptydir-data={{=replace(inputs.parameters['delete-emptydir-data'], '$', '$' + '$')}}
          - force={{=replace(inputs.parameters['force'], '$', '$' + '$')}}
          - empty-dir={{=replace(inputs.parameters['empty-dir'], '$', '$' + '$')}}
          - unmanaged={{=replace(inputs.parameters['unmanaged'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - hold-seconds={{=replace(inputs.parameters['hold-seconds'], '$', '$' + '$')}}
          - spread-members={{=replace(inputs.parameters['spread-members'], '$', '$' + '$')}}
          - app-url={{=replace(inputs.parameters['app-url'], '$', '$' + '$')}}
          - app-verify-tls={{=replace(inputs.parameters['app-verify-tls'], '$', '$' + '$')}}
          - max-write-downtime-seconds={{=replace(inputs.parameters['max-write-downtime-seconds'], '$', '$' + '$')}}
          - max-lost-writes={{=replace(inputs.parameters['max-lost-writes'], '$', '$' + '$')}}
          - steady-seconds={{=replace(inputs.parameters['steady-seconds'], '$', '$' + '$')}}
          - settle-seconds={{=replace(inputs.parameters['settle-seconds'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - write-interval-ms={{=replace(inputs.parameters['write-interval-ms'], '$', '$' + '$')}}
          - writers={{=replace(inputs.parameters['writers'], '$', '$' + '$')}}
          - readers={{=replace(inputs.parameters['readers'], '$', '$' + '$')}}
          - keep-ledger={{=replace(inputs.parameters['keep-ledger'], '$', '$' + '$')}}
          - abort-no-quorum-seconds={{=replace(inputs.parameters['abort-no-quorum-seconds'], '$', '$' + '$')}}
          - abort-no-primary-seconds={{=replace(inputs.parameters['abort-no-primary-seconds'], '$', '$' + '$')}}
          - abort-write-downtime-seconds={{=replace(inputs.parameters['abort-write-downtime-seconds'], '$', '$' + '$')}}
          - transaction-seconds={{=replace(inputs.parameters['transaction-seconds'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - max-app-downtime-seconds={{=replace(inputs.parameters['max-app-downtime-seconds'], '$', '$' + '$')}}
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
          - name: target
            value: primary
          - name: node
            value: ''
          - name: switchover-first
            value: "false"
          - name: eviction-seconds
            value: "0"
          - name: delete-emptydir-data
            value: ''
          - name: force
            value: ''
          - name: empty-dir
            value: ''
          - name: unmanaged
            value: ''
          - name: dry-run
            value: "false"
          - name: hold-seconds
            value: "10"
          - name: spread-members
            value: "true"
          - name: app-url
            value: ''
          - name: app-verify-tls
            value: "true"
          - name: max-write-downtime-seconds
            value: "30"
          - name: max-lost-writes
            value: "0"
          - name: steady-seconds
            value: "3"
          - name: settle-seconds
            value: "2"
          - name: timeout-seconds
            value: "0"
          - name: write-interval-ms
            value: "20"
          - name: writers
            value: "4"
          - name: readers
            value: "2"
          - name: keep-ledger
            value: "false"
          - name: abort-no-quorum-seconds
            value: "30"
          - name: abort-no-primary-seconds
            value: "90"
          - name: abort-write-downtime-seconds
            value: "0"
          - name: transaction-seconds
            value: "20"
          - name: accept
            value: ''
          - name: max-app-downtime-seconds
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
          - name: ended-sessions
            valueFrom:
              default: ''
              path: /tmp/outputs/ended-sessions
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
          - name: node
            valueFrom:
              default: ''
              path: /tmp/outputs/node
          - name: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
          - name: read-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/read-downtime-seconds
          - name: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
          - name: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: warning
            valueFrom:
              default: ''
              path: /tmp/outputs/warning
          - name: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
          - name: write-outages
            valueFrom:
              default: ''
              path: /tmp/outputs/write-outages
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Node drain drill: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: node-drain-drill
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

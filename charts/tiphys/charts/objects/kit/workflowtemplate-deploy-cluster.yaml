# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: deploy-cluster
  annotations:
    tiphys.dev/about: |
      Creates a MySQL InnoDB Cluster, or adds servers, adds Routers or changes labels on an existing one. The run succeeds
      when all members are ONLINE, all Routers are ready, and every member has received a test write through a Router.

      A new cluster has scheduled backups if there is a bucket, and forbids drills. For production, set `profile=production`,
      or `environment=production` and `memory`. That adds approvals and the binlog archive, and derives the buffer pool, the
      redo log and the caches from the memory. `dry-run` shows the InnoDBCluster without creating it.

      With `ttl`, a new cluster is temporary: it has no scheduled backups, and `reap` deletes it after that time.

      You can run it again at any time. Omitted counts keep the cluster's size. It never removes servers or Routers; use
      *Scale cluster* for that.

      If volumes of an earlier cluster with this name exist, their data is reused. If one volume has transactions that the
      others lack, those are copied first. If several volumes have such transactions, nothing starts until you choose one.
      Such a cluster gets the version, spec and labels of its newest backup. If it has no backup, you must set `version`.
    workflows.argoproj.io/description: Creates a cluster, or changes an existing one.
    workflows.argoproj.io/title: Deploy cluster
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
      - name: servers
        description: Number of MySQL servers. An odd number is recommended. If empty, an existing cluster keeps its number, and a new one gets 3.
        value: ''
      - name: routers
        description: Number of MySQL Routers, which clients connect to. If empty, an existing cluster keeps its number, and a new one gets 2.
        value: ''
      - name: version
        description: MySQL version or LTS series. If empty, it is the newest LTS release that the operator is known to accept. A deleted cluster whose volumes remain gets the version of its newest backup.
        value: ''
      - name: mycnf
        description: Server settings of a new cluster, as name=value pairs separated by semicolons. If empty, the defaults apply.
        value: ''
      - name: storage
        description: Volume size of each new server. If empty, a profile or a copied spec sets it, or else it is 5Gi.
        value: ''
      - name: environment
        description: Purpose of the cluster. With keep, an existing cluster is not changed, and a new one is set to test, or to production by that profile. A new production cluster also gets approvals, the binlog archive and incident reports, unless it is restored.
        enum:
          - test
          - production
          - keep
        value: keep
      - name: drills
        description: Whether drills may inject faults into this cluster. With keep, an existing cluster is not changed, and a new one forbids drills. A webhook can allow them only for a cluster that it creates.
        enum:
          - allowed
          - forbidden
          - keep
        value: keep
      - name: backups
        description: Whether backups of this cluster are created, verified and pruned on schedule. With keep, an existing cluster keeps its setting, and a new cluster has them if there is a bucket, unless it is restored.
        enum:
          - "on"
          - "off"
          - keep
        value: keep
      - name: binlogs
        description: Whether every transaction is archived for point-in-time recovery. With keep, an existing cluster keeps its setting, and a new cluster archives if it is deployed for production.
        enum:
          - "on"
          - "off"
          - keep
        value: keep
      - name: timeout-seconds
        description: Seconds to wait until all members are ONLINE and all Routers are ready. If empty, the wait ends after 600 s without progress.
        value: ''
      - name: join-guard
        description: Whether members that rejoin are protected from a MySQL bug that makes them diverge. With keep, an existing cluster keeps its setting, and a new cluster is guarded.
        enum:
          - "on"
          - "off"
          - keep
        value: keep
      - name: cpu
        description: CPU request of each server in a new cluster, such as 2 or 500m.
        value: ''
      - name: memory
        description: Memory request and limit of each server in a new cluster, such as 4Gi. The buffer pool, the redo log and the caches are derived from it, unless mycnf sets them.
        value: ''
      - name: storage-class
        description: Storage class of a new cluster's volumes. If empty, it is that of a profile or a copied spec, or else the default class.
        value: ''
      - name: profile
        description: 'Partial specs for a new cluster, separated by commas: production, restricted, or keys of the ConfigMap tiphys-profiles.'
        value: ''
      - name: dry-run
        description: Show the plan without changing anything. Fails if the real run would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: ttl
        description: Time after which a new cluster is deleted without a backup, such as 4h. For an existing cluster that was created with it, the deletion is postponed until that long from now.
        value: ''
      - name: accept
        description: With series, a deleted cluster starts with a later series than its newest backup records. Set it if the cluster was upgraded after that backup. Otherwise its volumes are upgraded with no way back.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: deploy-cluster-steps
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
            value: deploy-cluster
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
            value: deploy-cluster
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
      name: deploy-cluster
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}"
          - "--version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}"
          - "--mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}"
          - "--storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}"
          - "--environment={{=replace(inputs.parameters['environment'], '$', '$' + '$')}}"
          - "--drills={{=replace(inputs.parameters['drills'], '$', '$' + '$')}}"
          - "--backups={{=replace(inputs.parameters['backups'], '$', '$' + '$')}}"
          - "--binlogs={{=replace(inputs.parameters['binlogs'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--join-guard={{=replace(inputs.parameters['join-guard'], '$', '$' + '$')}}"
          - "--cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}"
          - "--memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}"
          - "--storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}"
          - "--profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}"
          - "--dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}"
          - "--ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - deploy-cluster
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
            value: deploy-cluster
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
          - name: servers
          - name: routers
          - name: version
          - name: mycnf
          - name: storage
          - name: environment
          - name: drills
          - name: backups
          - name: binlogs
          - name: timeout-seconds
          - name: join-guard
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: dry-run
          - name: ttl
          - name: accept
          - name: can-ask
            value: "false"
      outputs:
        parameters:
          - name: change
            description: 'Effect on the InnoDBCluster: created, changed or unchanged.'
            globalName: change
            valueFrom:
              default: ''
              path: /tmp/outputs/change
          - name: primary
            description: Pod of the primary.
            globalName: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: members-online
            description: Number of members that are ONLINE.
            globalName: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: drills
            description: 'Whether drills may inject faults into the cluster: allowed or forbidden.'
            globalName: drills
            valueFrom:
              default: ''
              path: /tmp/outputs/drills
          - name: router-address
            description: Address and port of the Router for writes.
            globalName: router-address
            valueFrom:
              default: ''
              path: /tmp/outputs/router-address
          - name: seconds
            description: Seconds until the cluster was ready and tested.
            globalName: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: summary
            description: Summary of the result, including whether the volumes of an earlier cluster with this name were reused.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: git-change
            description: The change to make in Git if Argo CD, Flux or Helm manages the cluster. Otherwise empty.
            globalName: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: size
            description: CPU, memory, volume and buffer sizes of each server.
            globalName: size
            valueFrom:
              default: ''
              path: /tmp/outputs/size
          - name: manifest
            description: After a dry run, the new InnoDBCluster as YAML.
            globalName: manifest
            valueFrom:
              default: ''
              path: /tmp/outputs/manifest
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
            value: deploy-cluster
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
            description: Summary of the result, including whether the volumes of an earlier cluster with this name were reused.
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
              Run deploy-cluster on this cluster, with the parameters of this run?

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
    - name: deploy-cluster-steps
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
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: routers
                  value: '{{workflow.parameters.routers}}'
                - name: version
                  value: '{{workflow.parameters.version}}'
                - name: mycnf
                  value: '{{workflow.parameters.mycnf}}'
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: environment
                  value: '{{workflow.parameters.environment}}'
                - name: drills
                  value: '{{workflow.parameters.drills}}'
                - name: backups
                  value: '{{workflow.parameters.backups}}'
                - name: binlogs
                  value: '{{workflow.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: join-guard
                  value: '{{workflow.parameters.join-guard}}'
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: ttl
                  value: '{{workflow.parameters.ttl}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: can-ask
                  value: "true"
            template: deploy-cluster-steps-plan-or-deploy-cluster-run
        - - name: approval
            template: deploy-cluster-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: deploy-cluster-steps-approved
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
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: routers
                  value: '{{workflow.parameters.routers}}'
                - name: version
                  value: '{{workflow.parameters.version}}'
                - name: mycnf
                  value: '{{workflow.parameters.mycnf}}'
                - name: storage
                  value: '{{workflow.parameters.storage}}'
                - name: environment
                  value: '{{workflow.parameters.environment}}'
                - name: drills
                  value: '{{workflow.parameters.drills}}'
                - name: backups
                  value: '{{workflow.parameters.backups}}'
                - name: binlogs
                  value: '{{workflow.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: join-guard
                  value: '{{workflow.parameters.join-guard}}'
                - name: cpu
                  value: '{{workflow.parameters.cpu}}'
                - name: memory
                  value: '{{workflow.parameters.memory}}'
                - name: storage-class
                  value: '{{workflow.parameters.storage-class}}'
                - name: profile
                  value: '{{workflow.parameters.profile}}'
                - name: dry-run
                  value: '{{workflow.parameters.dry-run}}'
                - name: ttl
                  value: '{{workflow.parameters.ttl}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
                - name: can-ask
                  value: "true"
            template: deploy-cluster-steps-approved-deploy-cluster-run
        - - name: renew-approval
            template: deploy-cluster-steps-approved
            when: '{{steps.queue.outputs.parameters.asks-approval}} == true'
    - name: deploy-cluster-steps-plan-or-deploy-cluster-run
      inputs:
        parameters:
          - name: cluster
          - name: servers
          - name: routers
          - name: version
          - name: mycnf
          - name: storage
          - name: environment
          - name: drills
          - name: backups
          - name: binlogs
          - name: timeout-seconds
          - name: join-guard
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: dry-run
          - name: ttl
          - name: accept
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
                - name: servers
                  value: '{{inputs.parameters.servers}}'
                - name: routers
                  value: '{{inputs.parameters.routers}}'
                - name: version
                  value: '{{inputs.parameters.version}}'
                - name: mycnf
                  value: '{{inputs.parameters.mycnf}}'
                - name: storage
                  value: '{{inputs.parameters.storage}}'
                - name: environment
                  value: '{{inputs.parameters.environment}}'
                - name: drills
                  value: '{{inputs.parameters.drills}}'
                - name: backups
                  value: '{{inputs.parameters.backups}}'
                - name: binlogs
                  value: '{{inputs.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{inputs.parameters.timeout-seconds}}'
                - name: join-guard
                  value: '{{inputs.parameters.join-guard}}'
                - name: cpu
                  value: '{{inputs.parameters.cpu}}'
                - name: memory
                  value: '{{inputs.parameters.memory}}'
                - name: storage-class
                  value: '{{inputs.parameters.storage-class}}'
                - name: profile
                  value: '{{inputs.parameters.profile}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: deploy-cluster-steps-plan-or-deploy-cluster-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: deploy-cluster-steps-plan-or-deploy-cluster-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: servers
          - name: routers
          - name: version
          - name: mycnf
          - name: storage
          - name: environment
          - name: drills
          - name: backups
          - name: binlogs
          - name: timeout-seconds
          - name: join-guard
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: dry-run
          - name: ttl
          - name: accept
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.plan-or-deploy-cluster.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: plan-or-deploy-cluster
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: servers
                  value: '{{inputs.parameters.servers}}'
                - name: routers
                  value: '{{inputs.parameters.routers}}'
                - name: version
                  value: '{{inputs.parameters.version}}'
                - name: mycnf
                  value: '{{inputs.parameters.mycnf}}'
                - name: storage
                  value: '{{inputs.parameters.storage}}'
                - name: environment
                  value: '{{inputs.parameters.environment}}'
                - name: drills
                  value: '{{inputs.parameters.drills}}'
                - name: backups
                  value: '{{inputs.parameters.backups}}'
                - name: binlogs
                  value: '{{inputs.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{inputs.parameters.timeout-seconds}}'
                - name: join-guard
                  value: '{{inputs.parameters.join-guard}}'
                - name: cpu
                  value: '{{inputs.parameters.cpu}}'
                - name: memory
                  value: '{{inputs.parameters.memory}}'
                - name: storage-class
                  value: '{{inputs.parameters.storage-class}}'
                - name: profile
                  value: '{{inputs.parameters.profile}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: deploy-cluster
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
    - name: deploy-cluster-steps-approved-deploy-cluster-run
      inputs:
        parameters:
          - name: cluster
          - name: servers
          - name: routers
          - name: version
          - name: mycnf
          - name: storage
          - name: environment
          - name: drills
          - name: backups
          - name: binlogs
          - name: timeout-seconds
          - name: join-guard
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: dry-run
          - name: ttl
          - name: accept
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
                - name: servers
                  value: '{{inputs.parameters.servers}}'
                - name: routers
                  value: '{{inputs.parameters.routers}}'
                - name: version
                  value: '{{inputs.parameters.version}}'
                - name: mycnf
                  value: '{{inputs.parameters.mycnf}}'
                - name: storage
                  value: '{{inputs.parameters.storage}}'
                - name: environment
                  value: '{{inputs.parameters.environment}}'
                - name: drills
                  value: '{{inputs.parameters.drills}}'
                - name: backups
                  value: '{{inputs.parameters.backups}}'
                - name: binlogs
                  value: '{{inputs.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{inputs.parameters.timeout-seconds}}'
                - name: join-guard
                  value: '{{inputs.parameters.join-guard}}'
                - name: cpu
                  value: '{{inputs.parameters.cpu}}'
                - name: memory
                  value: '{{inputs.parameters.memory}}'
                - name: storage-class
                  value: '{{inputs.parameters.storage-class}}'
                - name: profile
                  value: '{{inputs.parameters.profile}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: deploy-cluster-steps-approved-deploy-cluster-run-slot
      synchronization:
        mutexes:
          - name: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? workflow.name + ''-dry-cluster-'' : ''cluster-''}}{{workflow.parameters.cluster}}'
    - name: deploy-cluster-steps-approved-deploy-cluster-run-slot
      inputs:
        parameters:
          - name: cluster
          - name: servers
          - name: routers
          - name: version
          - name: mycnf
          - name: storage
          - name: environment
          - name: drills
          - name: backups
          - name: binlogs
          - name: timeout-seconds
          - name: join-guard
          - name: cpu
          - name: memory
          - name: storage-class
          - name: profile
          - name: dry-run
          - name: ttl
          - name: accept
          - name: can-ask
      outputs:
        parameters:
          - name: asks-approval
            valueFrom:
              parameter: '{{steps.deploy-cluster.outputs.parameters.asks-approval}}'
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: deploy-cluster
            arguments:
              parameters:
                - name: cluster
                  value: '{{inputs.parameters.cluster}}'
                - name: servers
                  value: '{{inputs.parameters.servers}}'
                - name: routers
                  value: '{{inputs.parameters.routers}}'
                - name: version
                  value: '{{inputs.parameters.version}}'
                - name: mycnf
                  value: '{{inputs.parameters.mycnf}}'
                - name: storage
                  value: '{{inputs.parameters.storage}}'
                - name: environment
                  value: '{{inputs.parameters.environment}}'
                - name: drills
                  value: '{{inputs.parameters.drills}}'
                - name: backups
                  value: '{{inputs.parameters.backups}}'
                - name: binlogs
                  value: '{{inputs.parameters.binlogs}}'
                - name: timeout-seconds
                  value: '{{inputs.parameters.timeout-seconds}}'
                - name: join-guard
                  value: '{{inputs.parameters.join-guard}}'
                - name: cpu
                  value: '{{inputs.parameters.cpu}}'
                - name: memory
                  value: '{{inputs.parameters.memory}}'
                - name: storage-class
                  value: '{{inputs.parameters.storage-class}}'
                - name: profile
                  value: '{{inputs.parameters.profile}}'
                - name: dry-run
                  value: '{{inputs.parameters.dry-run}}'
                - name: ttl
                  value: '{{inputs.parameters.ttl}}'
                - name: accept
                  value: '{{inputs.parameters.accept}}'
                - name: can-ask
                  value: '{{inputs.parameters.can-ask}}'
            template: deploy-cluster
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-settings
              key: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''max-concurrent-dry-runs'' : ''max-concurrent-runs''}}'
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
            value: deploy-cluster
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
          - deploy-cluster
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}
          - routers={{=replace(inputs.parameters['routers'], '$', '$' + '$')}}
          - version={{=replace(inputs.parameters['version'], '$', '$' + '$')}}
          - mycnf={{=replace(inputs.parameters['mycnf'], '$', '$' + '$')}}
          - storage={{=replace(inputs.parameters['storage'], '$', '$' + '$')}}
          - environment={{=replace(inputs.parameters['environment'], '$', '$' + '$')}}
          - drills={{=replace(inputs.parameters['drills'], '$', '$' + '$')}}
          - backups={{=replace(inputs.parameters['backups'], '$', '$' + '$')}}
          - binlogs={{=replace(inputs.parameters['binlogs'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - join-guard={{=replace(inputs.parameters['join-guard'], '$', '$' + '$')}}
          - cpu={{=replace(inputs.parameters['cpu'], '$', '$' + '$')}}
          - memory={{=replace(inputs.parameters['memory'], '$', '$' + '$')}}
          - storage-class={{=replace(inputs.parameters['storage-class'], '$', '$' + '$')}}
          - profile={{=replace(inputs.parameters['profile'], '$', '$' + '$')}}
          - dry-run={{=replace(inputs.parameters['dry-run'], '$', '$' + '$')}}
          - ttl={{=replace(inputs.parameters['ttl'], '$', '$' + '$')}}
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
          - name: servers
            value: ''
          - name: routers
            value: ''
          - name: version
            value: ''
          - name: mycnf
            value: ''
          - name: storage
            value: ''
          - name: environment
            value: keep
          - name: drills
            value: keep
          - name: backups
            value: keep
          - name: binlogs
            value: keep
          - name: timeout-seconds
            value: ''
          - name: join-guard
            value: keep
          - name: cpu
            value: ''
          - name: memory
            value: ''
          - name: storage-class
            value: ''
          - name: profile
            value: ''
          - name: dry-run
            value: "false"
          - name: ttl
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
          - name: change
            valueFrom:
              default: ''
              path: /tmp/outputs/change
          - name: drills
            valueFrom:
              default: ''
              path: /tmp/outputs/drills
          - name: git-change
            valueFrom:
              default: ''
              path: /tmp/outputs/git-change
          - name: manifest
            valueFrom:
              default: ''
              path: /tmp/outputs/manifest
          - name: members-online
            valueFrom:
              default: ''
              path: /tmp/outputs/members-online
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: router-address
            valueFrom:
              default: ''
              path: /tmp/outputs/router-address
          - name: seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/seconds
          - name: size
            valueFrom:
              default: ''
              path: /tmp/outputs/size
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
      workflows.argoproj.io/title: '{{=lower(trim(workflow.parameters[''dry-run''])) in [''true'', ''t'', ''yes'', ''y'', ''on'', ''1''] ? ''(Dry run) '' : ''''}}Deploy cluster: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: deploy-cluster
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

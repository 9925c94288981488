# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: verify-backup
  annotations:
    tiphys.dev/about: |
      Proves that a backup can be restored. It verifies the checksum of every file, restores the backup into a scratch
      cluster, and compares every table, view, routine, trigger, event and account with the backup. It can also run your own
      queries from the ConfigMap `CLUSTER-verify-queries`.

      The report shows how long it took until the restored data was usable (RTO), and how old that data is (RPO). If the
      cluster has a binlog archive, the archive is replayed too, and the RPO is its lag behind the live cluster. With
      `compare=source`, every table, definition and account of the recovered copy is also compared with a snapshot of the live
      cluster.

      The cluster itself is not changed. The scratch cluster has the same settings and is always deleted at the end. The
      verdict is PASS, FAIL, INVALID or ABORTED; the report is HTML, JSON and JUnit XML.
    workflows.argoproj.io/description: Proves that a backup can be restored.
    workflows.argoproj.io/title: Verify a backup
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
      - name: backup
        description: Name of the backup, or latest for the cluster's newest backup.
        value: latest
      - name: mode
        description: Restore the backup into a scratch cluster and check everything (full), or only check its files (objects).
        enum:
          - full
          - objects
        value: full
      - name: servers
        description: Number of servers in the scratch cluster.
        value: "1"
      - name: queries
        description: ConfigMap with your own queries and their expected results. If empty, CLUSTER-verify-queries is used if it exists.
        value: ''
      - name: query-seconds
        description: Timeout for each query, in seconds.
        value: "60"
      - name: max-rto
        description: Longest acceptable time until the data is usable in a new cluster, such as 15m. A longer time gives the verdict FAIL. If empty, the time is only measured.
        value: ''
      - name: max-age
        description: Maximum age of the data in the backup, such as 26h. Older data gives the verdict FAIL. If empty, the age is only measured.
        value: ''
      - name: parallel
        description: Number of connections that load the data and check it.
        value: "4"
      - name: timeout-seconds
        description: Timeout for the scratch cluster to start, in seconds.
        value: "900"
      - name: compare
        description: Compare the restored data with the backup (backup), or also replay the binlog archive and compare every table, definition and account with the live cluster (source).
        enum:
          - backup
          - source
        value: backup
      - name: compare-server
        description: 'Server that compare=source reads: a pod''s name, primary or secondary. If empty, the secondary with the least lag is read, or the only server.'
        value: ''
      - name: rate-limit
        description: Read at most this many MB of rows per second on the live cluster, for compare=source. 0 means no limit.
        value: "0"
      - name: accept
        description: With `unencrypted`, use the named data although the installation has a backup key and that data or the binlogs after it are not encrypted. Anyone who can write to the bucket could have replaced them.
        enum:
          - ''
          - unencrypted
        value: ''
      - name: from-bucket
        description: Secret with the keys of tiphys-s3 for another bucket that has the backup. That bucket is only read.
        value: ''
      - name: from-namespace
        description: Namespace of the cluster that was backed up. Without from-bucket, this selects the mirror that was pulled from that namespace, if there is one.
        value: ''
  artifactGC:
    strategy: Never
  entrypoint: verify-backup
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
            value: verify-backup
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
            value: verify-backup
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
            value: verify-backup
          - key: fault
            value: none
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
            value: verify-backup
          - key: fault
            value: none
          - key: verdict
            value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''verdict''] ?? '''')}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''verdict''] ?? '''') != ''''}}'
      - name: tiphys_backup_verified_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : string(now().Unix())}}'
        help: When a backup was last restored and found whole, in seconds since 1970.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''verdict''] ?? '''') == ''PASS'' && workflow.parameters.mode == ''full''}}'
      - name: tiphys_backup_rto_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''rto-seconds''] ?? '''')}}'
        help: Seconds from asking for a cluster to usable data, in the last verification that came so far.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''rto-seconds''] ?? '''') != ''''}}'
      - name: tiphys_backup_rpo_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''rpo-seconds''] ?? '''')}}'
        help: Seconds of writes that a recovery would have lost at the last verification, with the binlog archive if any.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''rpo-seconds''] ?? '''') != ''''}}'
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
  synchronization:
    mutexes:
      - name: verify-{{workflow.parameters.cluster}}
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: verify-prepare
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}"
          - "--from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}"
          - "--backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}"
          - "--mode={{=replace(inputs.parameters['mode'], '$', '$' + '$')}}"
          - "--servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}"
          - "--queries={{=replace(inputs.parameters['queries'], '$', '$' + '$')}}"
          - "--query-seconds={{=replace(inputs.parameters['query-seconds'], '$', '$' + '$')}}"
          - "--max-rto={{=replace(inputs.parameters['max-rto'], '$', '$' + '$')}}"
          - "--max-age={{=replace(inputs.parameters['max-age'], '$', '$' + '$')}}"
          - "--parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}"
          - "--timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}"
          - "--compare={{=replace(inputs.parameters['compare'], '$', '$' + '$')}}"
          - "--compare-server={{=replace(inputs.parameters['compare-server'], '$', '$' + '$')}}"
          - "--rate-limit={{=replace(inputs.parameters['rate-limit'], '$', '$' + '$')}}"
          - "--accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - verify-prepare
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
          - name: TIPHYS_RUNBOOK
            value: verify-backup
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
          - name: from-bucket
          - name: from-namespace
          - name: backup
          - name: mode
          - name: servers
          - name: queries
          - name: query-seconds
          - name: max-rto
          - name: max-age
          - name: parallel
          - name: timeout-seconds
          - name: compare
          - name: compare-server
          - name: rate-limit
          - name: accept
          - name: s3-prefix
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
              default: ''
      outputs:
        artifacts:
          - name: order-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/order.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/order.json'
        parameters:
          - name: backup
            description: Name of the backup that is verified.
            globalName: backup
            valueFrom:
              default: ''
              path: /tmp/outputs/backup
          - name: rpo-seconds
            description: 'Seconds of writes that a recovery would lose: the age of the oldest transaction that the binlog archive lacks (0 if none). Without a verified archive, it is the age of the data in the backup.'
            globalName: rpo-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rpo-seconds
          - name: full
            description: Whether the backup may be restored into a scratch cluster.
            valueFrom:
              default: ''
              path: /tmp/outputs/full
          - name: internal_digest_order
            globalName: internal_digest_order
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_order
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
      timeout: "10m"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: copying
        labels:
          app.kubernetes.io/part-of: tiphys
      name: verify-data
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args: []
        command:
          - step
          - verify-data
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
          - name: TIPHYS_DIGEST_ORDER
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_order ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
          - name: TIPHYS_RUNBOOK
            value: verify-backup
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
        artifacts:
          - name: order-json
            path: /tmp/inputs/order.json
        parameters:
          - name: s3-prefix
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-prefix
              default: ''
      outputs:
        artifacts:
          - name: objects-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/objects.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/objects.json'
          - name: scratch-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/scratch.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/scratch.json'
          - name: restoration-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/restoration.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/restoration.json'
          - name: checks-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/checks.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/checks.json'
          - name: replay-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/replay.json
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/replay.json'
          - name: report-sealed
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.sealed
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.sealed'
        parameters:
          - name: internal_digest_objects
            globalName: internal_digest_objects
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_objects
          - name: internal_digest_scratch
            globalName: internal_digest_scratch
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_scratch
          - name: internal_digest_restoration
            globalName: internal_digest_restoration
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_restoration
          - name: internal_digest_checks
            globalName: internal_digest_checks
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_checks
          - name: internal_digest_replay
            globalName: internal_digest_replay
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_replay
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
      timeout: "87600h"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: verify-report
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args: []
        command:
          - step
          - verify-report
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
          - name: TIPHYS_DIGEST_ORDER
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_order ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_OBJECTS
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_objects ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_SCRATCH
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_scratch ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_RESTORATION
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_restoration ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_CHECKS
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_checks ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_REPLAY
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_replay ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
          - name: TIPHYS_RUNBOOK
            value: verify-backup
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
          - name: verdict
            description: PASS, FAIL, INVALID or ABORTED.
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: rto-seconds
            description: Seconds from the request for a new cluster until the data was usable. Empty if it never became usable.
            globalName: rto-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rto-seconds
          - name: rpo-seconds
            description: 'Seconds of writes that a recovery would lose: the age of the oldest transaction that the binlog archive lacks (0 if none). Without a verified archive, it is the age of the data in the backup.'
            globalName: rpo-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rpo-seconds
          - name: report
            description: Path of the HTML report in the bucket.
            globalName: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
          - name: internal_digest_report
            globalName: internal_digest_report
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_report
          - name: comparison
            description: 'Result of compare=source: equal, different, partial, not-run or not-requested.'
            globalName: comparison
            valueFrom:
              default: ''
              path: /tmp/outputs/comparison
          - name: comparison-detail
            description: The findings of compare=source, or the reason why it did not run.
            globalName: comparison-detail
            valueFrom:
              default: ''
              path: /tmp/outputs/comparison-detail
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
      timeout: "10m"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: verify-late-report
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - verify-late-report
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
          - name: TIPHYS_DIGEST_ORDER
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_order ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_OBJECTS
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_objects ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_SCRATCH
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_scratch ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_RESTORATION
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_restoration ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_CHECKS
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_checks ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_REPLAY
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_replay ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_DIGEST_REPORT
            value: '{{=replace(string(workflow.outputs?.parameters?.internal_digest_report ?? false), ''$'', ''$'' + ''$'')}}'
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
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
          - name: verdict
            description: PASS, FAIL, INVALID or ABORTED.
            globalName: verdict
            valueFrom:
              default: ''
              path: /tmp/outputs/verdict
          - name: rto-seconds
            description: Seconds from the request for a new cluster until the data was usable. Empty if it never became usable.
            globalName: rto-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rto-seconds
          - name: rpo-seconds
            description: 'Seconds of writes that a recovery would lose: the age of the oldest transaction that the binlog archive lacks (0 if none). Without a verified archive, it is the age of the data in the backup.'
            globalName: rpo-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rpo-seconds
          - name: report
            description: Path of the HTML report in the bucket.
            globalName: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
          - name: internal_digest_report
            globalName: internal_digest_report
            valueFrom:
              default: ''
              path: /tmp/outputs/internal_digest_report
          - name: comparison
            description: 'Result of compare=source: equal, different, partial, not-run or not-requested.'
            globalName: comparison
            valueFrom:
              default: ''
              path: /tmp/outputs/comparison
          - name: comparison-detail
            description: The findings of compare=source, or the reason why it did not run.
            globalName: comparison-detail
            valueFrom:
              default: ''
              path: /tmp/outputs/comparison-detail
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
      timeout: "10m"
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: steps
        labels:
          app.kubernetes.io/part-of: tiphys
      name: verify-remove
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - verify-remove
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
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: (asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error') || lastRetry.message startsWith 'Pod was rejected' || (lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')
        limit: "3"
        retryPolicy: Always
      timeout: "10m"
    - name: verify-backup
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: verify-prepare
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: from-bucket
                  value: '{{workflow.parameters.from-bucket}}'
                - name: from-namespace
                  value: '{{workflow.parameters.from-namespace}}'
                - name: backup
                  value: '{{workflow.parameters.backup}}'
                - name: mode
                  value: '{{workflow.parameters.mode}}'
                - name: servers
                  value: '{{workflow.parameters.servers}}'
                - name: queries
                  value: '{{workflow.parameters.queries}}'
                - name: query-seconds
                  value: '{{workflow.parameters.query-seconds}}'
                - name: max-rto
                  value: '{{workflow.parameters.max-rto}}'
                - name: max-age
                  value: '{{workflow.parameters.max-age}}'
                - name: parallel
                  value: '{{workflow.parameters.parallel}}'
                - name: timeout-seconds
                  value: '{{workflow.parameters.timeout-seconds}}'
                - name: compare
                  value: '{{workflow.parameters.compare}}'
                - name: compare-server
                  value: '{{workflow.parameters.compare-server}}'
                - name: rate-limit
                  value: '{{workflow.parameters.rate-limit}}'
                - name: accept
                  value: '{{workflow.parameters.accept}}'
            template: verify-prepare
        - - name: verify-data
            arguments:
              artifacts:
                - name: order-json
                  from: '{{steps.verify-prepare.outputs.artifacts.order-json}}'
            template: verify-data
        - - name: verify-report
            template: verify-report
          - name: verify-remove
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            template: verify-remove
            when: '{{steps.verify-prepare.outputs.parameters.full}} == true'
      synchronization:
        semaphores:
          - configMapKeyRef:
              name: tiphys-slots
              key: max-concurrent-verifications
    - name: afterwards
      steps:
        - - name: verify-remove
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            continueOn:
              error: true
              failed: true
            template: verify-remove
            when: '{{workflow.status}} != Succeeded'
          - name: verify-late-report
            continueOn:
              error: true
              failed: true
            template: verify-late-report
            when: '{{workflow.status}} != Succeeded'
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
            value: verify-backup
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
          - verify-backup
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - backup={{=replace(inputs.parameters['backup'], '$', '$' + '$')}}
          - mode={{=replace(inputs.parameters['mode'], '$', '$' + '$')}}
          - servers={{=replace(inputs.parameters['servers'], '$', '$' + '$')}}
          - queries={{=replace(inputs.parameters['queries'], '$', '$' + '$')}}
          - query-seconds={{=replace(inputs.parameters['query-seconds'], '$', '$' + '$')}}
          - max-rto={{=replace(inputs.parameters['max-rto'], '$', '$' + '$')}}
          - max-age={{=replace(inputs.parameters['max-age'], '$', '$' + '$')}}
          - parallel={{=replace(inputs.parameters['parallel'], '$', '$' + '$')}}
          - timeout-seconds={{=replace(inputs.parameters['timeout-seconds'], '$', '$' + '$')}}
          - compare={{=replace(inputs.parameters['compare'], '$', '$' + '$')}}
          - compare-server={{=replace(inputs.parameters['compare-server'], '$', '$' + '$')}}
          - rate-limit={{=replace(inputs.parameters['rate-limit'], '$', '$' + '$')}}
          - accept={{=replace(inputs.parameters['accept'], '$', '$' + '$')}}
          - from-bucket={{=replace(inputs.parameters['from-bucket'], '$', '$' + '$')}}
          - from-namespace={{=replace(inputs.parameters['from-namespace'], '$', '$' + '$')}}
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
          - name: backup
            value: latest
          - name: mode
            value: full
          - name: servers
            value: "1"
          - name: queries
            value: ''
          - name: query-seconds
            value: "60"
          - name: max-rto
            value: ''
          - name: max-age
            value: ''
          - name: parallel
            value: "4"
          - name: timeout-seconds
            value: "900"
          - name: compare
            value: backup
          - name: compare-server
            value: ''
          - name: rate-limit
            value: "0"
          - name: accept
            value: ''
          - name: from-bucket
            value: ''
          - name: from-namespace
            value: ''
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: backup
            valueFrom:
              default: ''
              path: /tmp/outputs/backup
          - name: comparison
            valueFrom:
              default: ''
              path: /tmp/outputs/comparison
          - name: comparison-detail
            valueFrom:
              default: ''
              path: /tmp/outputs/comparison-detail
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
          - name: rpo-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rpo-seconds
          - name: rto-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/rto-seconds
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
      workflows.argoproj.io/title: 'Verify a backup: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: verify-backup
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

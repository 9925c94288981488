# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: incident-report
  annotations:
    tiphys.dev/about: |
      Collects the evidence of a failure before it disappears, without changing anything:

      - the logs of the servers and Routers, including those of previous containers, and the operator's log
      - exit codes, OOM kills, Events and node conditions
      - each member's view of the group and its GTID set

      The report shows the likely cause, a timeline, the current health and what could not be collected. `report.tar.gz`
      holds the files for a support case. Secrets are removed from both. The run does not wait for other runs, and it
      succeeds even if the cluster is down.
    workflows.argoproj.io/description: Collects evidence of a failure and names its cause.
    workflows.argoproj.io/title: Incident report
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
      - name: reason
        description: Why the report was started. Shown in the report.
        value: ''
      - name: since
        description: How far to look back, such as 30m or 12h.
        value: "1h"
      - name: wait-seconds
        description: If the group has no primary, how long to wait for one after collecting the evidence.
        value: "45"
      - name: operator-namespace
        description: Namespace of the MySQL operator, whose log is read if that is allowed.
        value: mysql-operator
  artifactGC:
    strategy: Never
  entrypoint: incident-report
  hooks:
    auto-repair:
      expression: workflow.status == 'Succeeded' && (workflow.outputs?.parameters?.['auto-repair'] ?? '') != ''
      template: after-report
    notify:
      expression: workflow.status == 'Failed' || workflow.status == 'Error' || (workflow.status == 'Succeeded' && workflow.labels.json matches '"tiphys.dev/trigger":"(alertmanager|watch|check)"')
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
            value: incident-report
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
            value: incident-report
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
  serviceAccountName: tiphys-incidents
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          karpenter.sh/do-not-disrupt: "true"
          tiphys.dev/size: reading
        labels:
          app.kubernetes.io/part-of: tiphys
      name: incident-report
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--reason={{=replace(inputs.parameters['reason'], '$', '$' + '$')}}"
          - "--since={{=replace(inputs.parameters['since'], '$', '$' + '$')}}"
          - "--wait-seconds={{=replace(inputs.parameters['wait-seconds'], '$', '$' + '$')}}"
          - "--operator-namespace={{=replace(inputs.parameters['operator-namespace'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - incident-report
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
          - name: TIPHYS_OPTIONAL_REPORTS
            value: "true"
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
          - name: TIPHYS_ARTIFACT_FOLDER
            value: '{{=replace(string(trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')), ''$'', ''$'' + ''$'')}}runs/{{workflow.name}}/{{workflow.uid}}'
          - name: TIPHYS_RUNBOOK
            value: incident-report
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
          - name: cluster
          - name: reason
          - name: since
          - name: wait-seconds
          - name: operator-namespace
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
          - name: report-tar-gz
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.tar.gz
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.tar.gz'
          - name: report-sealed
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.sealed
            s3:
              key: '{{=trimPrefix(trim(trim(inputs.parameters[''s3-prefix'']), ''/'') + ''/'', ''/'')}}runs/{{workflow.name}}/{{workflow.uid}}/report.sealed'
        parameters:
          - name: cause
            description: 'Likely cause: cluster-deleted, never-started, node-lost, node-pressure, disk-full, oom-killed, evicted, pod-deleted, probe-killed, crashed, killed, replication-error, start-failed, shut-down, quorum-lost, expelled, primary-switched, stalled, connections-full, router-full, host-blocked, own-run, unknown, none.'
            globalName: cause
            valueFrom:
              default: ''
              path: /tmp/outputs/cause
          - name: summary
            description: What happened, and the state of the group now.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
          - name: advice
            description: What to do next.
            globalName: advice
            valueFrom:
              default: ''
              path: /tmp/outputs/advice
          - name: health
            description: 'Health of the cluster now: ok, warning or critical.'
            globalName: health
            valueFrom:
              default: ''
              path: /tmp/outputs/health
          - name: primary
            description: Pod name of the primary now. Empty if there is none.
            globalName: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: report
            description: Path of the HTML report in the bucket.
            globalName: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
          - name: auto-repair
            description: '`requested` if the cluster asks for automatic repairs.'
            globalName: auto-repair
            valueFrom:
              default: ''
              path: /tmp/outputs/auto-repair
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
      name: start-auto-repair
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - start-auto-repair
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
      serviceAccountName: tiphys-alerts
      timeout: "2m"
    - name: after-report
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      steps:
        - - name: start-auto-repair
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
            template: start-auto-repair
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
            value: incident-report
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
          - incident-report
          - cluster={{=replace(inputs.parameters['cluster'], '$', '$' + '$')}}
          - reason={{=replace(inputs.parameters['reason'], '$', '$' + '$')}}
          - since={{=replace(inputs.parameters['since'], '$', '$' + '$')}}
          - wait-seconds={{=replace(inputs.parameters['wait-seconds'], '$', '$' + '$')}}
          - operator-namespace={{=replace(inputs.parameters['operator-namespace'], '$', '$' + '$')}}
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
          - name: reason
            value: ''
          - name: since
            value: "1h"
          - name: wait-seconds
            value: "45"
          - name: operator-namespace
            value: mysql-operator
      outputs:
        parameters:
          - name: run
            valueFrom:
              default: ''
              path: /tmp/outputs/run
          - name: advice
            valueFrom:
              default: ''
              path: /tmp/outputs/advice
          - name: auto-repair
            valueFrom:
              default: ''
              path: /tmp/outputs/auto-repair
          - name: cause
            valueFrom:
              default: ''
              path: /tmp/outputs/cause
          - name: health
            valueFrom:
              default: ''
              path: /tmp/outputs/health
          - name: next
            valueFrom:
              default: ''
              path: /tmp/outputs/next
          - name: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: report
            valueFrom:
              default: ''
              path: /tmp/outputs/report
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
      workflows.argoproj.io/title: 'Incident report: {{workflow.parameters.cluster}}'
    labels:
      app.kubernetes.io/part-of: tiphys
      tiphys.dev/public: "true"
      tiphys.dev/template: incident-report
    labelsFrom:
      tiphys.dev/cluster:
        expression: 'workflow.parameters.cluster matches ''^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'' ? workflow.parameters.cluster : '''''

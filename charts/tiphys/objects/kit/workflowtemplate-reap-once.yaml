# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: reap-once
  annotations:
    tiphys.dev/about: Cleans up after interrupted runs. A CronWorkflow starts it.
    workflows.argoproj.io/description: Cleans up after interrupted runs.
    workflows.argoproj.io/title: Reap once
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/internal: "true"
  namespace: '@NAMESPACE@'
spec:
  activeDeadlineSeconds: 315360000
  artifactGC:
    strategy: Never
  entrypoint: reap
  hooks:
    notify:
      expression: workflow.status == 'Failed' || workflow.status == 'Error'
      template: tiphys-notify-hook
  metrics:
    prometheus:
      - name: tiphys_schedule_timestamp_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : string(now().Unix())}}'
        help: End of the schedule's last run with this phase, as a Unix timestamp.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: runbook
            value: reap
          - key: phase
            value: '{{status}}'
  podSpecPatch: '{"initContainers": [{"name": "init", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}], "containers": [{"name": "wait", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}]}'
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccountName: tiphys-reap
  templates:
    - metadata:
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
        labels:
          app.kubernetes.io/part-of: tiphys
      name: reap
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - reap
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: TIPHYS_TEMPLATE_VERSION
            value: "0.2.0"
          - name: TIPHYS_MYSQL_TLS_VERIFY
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: mysql-tls-verify
                optional: true
        image: '@IMAGE@'
        resources:
          limits:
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
      outputs:
        parameters:
          - name: reaped
            description: Number of drills, cordons, ledgers and scratch clusters that were cleaned up.
            valueFrom:
              default: ''
              path: /tmp/outputs/reaped
          - name: undelivered
            description: Number of remaining dead letters (events for which no run was created).
            valueFrom:
              default: ''
              path: /tmp/outputs/undelivered
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error'
        limit: "3"
        retryPolicy: Always
      timeout: "5m"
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
            value: "0.2.0"
          - name: TIPHYS_MYSQL_TLS_VERIFY
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: mysql-tls-verify
                optional: true
          - name: TIPHYS_WORKFLOW_STATUS
            value: '{{workflow.status}}'
        image: '@IMAGE@'
        resources:
          limits:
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
      retryStrategy:
        backoff:
          duration: "1s"
          maxDuration: "87600h"
        limit: "0"
        retryPolicy: OnTransientError
      serviceAccountName: tiphys-notify
      timeout: "120s"
  volumes:
    - name: tiphys-scratch
      emptyDir: {}

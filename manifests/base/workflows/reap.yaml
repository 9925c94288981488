# Rendered by `tiphys render` from workflows/reap.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: reap
  annotations:
    workflows.argoproj.io/description: Cleans up after runs that could not do it themselves, and removes old scratch clusters.
    workflows.argoproj.io/title: Reap
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 3
  schedules:
    - '*/5 * * * *'
  startingDeadlineSeconds: 120
  successfulJobsHistoryLimit: 1
  timezone: UTC
  workflowSpec:
    entrypoint: reap
    podSpecPatch: '{"initContainers": [{"name": "init", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}], "containers": [{"name": "wait", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}]}'
    securityContext:
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    serviceAccountName: tiphys-reap
    templates:
      - name: reap
        container:
          args:
            - "--namespace={{workflow.namespace}}"
          command:
            - step
            - reap
          env:
            - name: TIPHYS_WORKFLOW
              value: '{{workflow.name}}'
          image: ghcr.io/tiphys/step:0.2.0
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
              description: Drills, cordons, ledgers and scratch clusters that were cleared away.
              valueFrom:
                default: ''
                path: /tmp/outputs/reaped
            - name: undelivered
              description: Events that became no run, whose dead letters nobody has removed.
              valueFrom:
                default: ''
                path: /tmp/outputs/undelivered
        retryStrategy:
          backoff:
            duration: "2s"
            factor: "2"
          expression: asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error'
          limit: "3"
        timeout: "5m"
    volumes:
      - name: tiphys-scratch
        emptyDir: {}

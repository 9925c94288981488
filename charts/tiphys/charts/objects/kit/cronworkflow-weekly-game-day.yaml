# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: weekly-game-day
  annotations:
    workflows.argoproj.io/description: 'Starts a game day for every cluster labelled `tiphys.dev/game-day: on`, unless the calendar does.'
    workflows.argoproj.io/title: Weekly game day
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 5
  schedules:
    - "0 10 * * 3"
  startingDeadlineSeconds: 3600
  successfulJobsHistoryLimit: 3
  timezone: UTC
  workflowSpec:
    arguments:
      parameters:
        - name: skip
          valueFrom:
            configMapKeyRef:
              name: tiphys-calendar
              key: starts-game-days
            default: "false"
    podGC:
      strategy: OnWorkflowSuccess
    workflowTemplateRef:
      name: start-game-days

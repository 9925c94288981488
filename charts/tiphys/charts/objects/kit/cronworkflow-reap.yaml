# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: reap
  annotations:
    workflows.argoproj.io/description: Cleans up after interrupted runs, sends notifications, and starts per-cluster backups.
    workflows.argoproj.io/title: Reap
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Allow
  failedJobsHistoryLimit: 3
  schedules:
    - '*/5 * * * *'
  startingDeadlineSeconds: 120
  successfulJobsHistoryLimit: 1
  timezone: UTC
  workflowSpec:
    activeDeadlineSeconds: 3900
    podGC:
      strategy: OnWorkflowSuccess
    workflowTemplateRef:
      name: reap-once

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: daily-prune-backups
  annotations:
    workflows.argoproj.io/description: 'Prunes the backups of every cluster labelled `tiphys.dev/backups: on`.'
    workflows.argoproj.io/title: Daily prune
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 5
  schedules:
    - "30 7 * * *"
  startingDeadlineSeconds: 10800
  successfulJobsHistoryLimit: 3
  timezone: UTC
  workflowSpec:
    arguments:
      parameters:
        - name: template
          description: Template to run.
          value: prune-backups
        - name: max-age-hours
          description: Fail if a cluster's newest good backup (for verify-backup, its newest PASS) is older than this many hours. 0 disables the check.
          value: "0"
    podGC:
      strategy: OnWorkflowSuccess
    workflowTemplateRef:
      name: start-for-clusters

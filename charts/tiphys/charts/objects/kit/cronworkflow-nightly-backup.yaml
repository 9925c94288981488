# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: nightly-backup
  annotations:
    workflows.argoproj.io/description: 'Starts a backup of every cluster labelled `tiphys.dev/backups: on`.'
    workflows.argoproj.io/title: Nightly backup
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 5
  schedules:
    - "30 1 * * *"
  startingDeadlineSeconds: 10800
  successfulJobsHistoryLimit: 3
  timezone: UTC
  workflowSpec:
    arguments:
      parameters:
        - name: template
          description: Template to run.
          value: backup
        - name: max-age-hours
          description: Fail if a cluster's newest good backup (for verify-backup, its newest PASS) is older than this many hours. 0 disables the check.
          value: "30"
    podGC:
      strategy: OnWorkflowSuccess
    workflowTemplateRef:
      name: start-for-clusters

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: weekly-verify-backup
  annotations:
    workflows.argoproj.io/description: 'Verifies the newest backup of every cluster labelled `tiphys.dev/backups: on`.'
    workflows.argoproj.io/title: Weekly verification
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 5
  schedules:
    - "0 4 * * 0"
  startingDeadlineSeconds: 10800
  successfulJobsHistoryLimit: 3
  timezone: UTC
  workflowSpec:
    arguments:
      parameters:
        - name: template
          description: Template to run.
          value: verify-backup
        - name: max-age-hours
          description: Fail if a cluster's newest good backup (for verify-backup, its newest PASS) is older than this many hours. 0 disables the check.
          value: "360"
    podGC:
      strategy: OnWorkflowSuccess
    workflowTemplateRef:
      name: start-for-clusters

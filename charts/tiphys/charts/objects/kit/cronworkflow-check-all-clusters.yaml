# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: check-all-clusters
  annotations:
    workflows.argoproj.io/description: Checks every cluster and fails on critical findings.
    workflows.argoproj.io/title: Check all clusters
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 5
  schedules:
    - "17 * * * *"
  startingDeadlineSeconds: 600
  successfulJobsHistoryLimit: 3
  timezone: UTC
  workflowSpec:
    workflowTemplateRef:
      name: check-all-clusters-once

# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: schedule-binlogs
  annotations:
    tiphys.dev/cluster-selector: tiphys.dev/binlogs in (on,true,yes)|tiphys.dev/join-guard in (on,true,yes)
    workflows.argoproj.io/description: 'Keeps an archiver running for every cluster labelled `tiphys.dev/binlogs: on`.'
    workflows.argoproj.io/title: Schedule binlog archives
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
spec:
  concurrencyPolicy: Allow
  failedJobsHistoryLimit: 1
  schedules:
    - '* * * * *'
  successfulJobsHistoryLimit: 1
  timezone: UTC
  when: '{{= fromJSON(sprig.toString(cronworkflow.labels.json))[''tiphys.dev/idle''] != ''true'' || cronworkflow.lastScheduledTime == nil || (now() - cronworkflow.lastScheduledTime).Seconds() >= 1800 }}'
  workflowSpec:
    activeDeadlineSeconds: 300
    ttlStrategy:
      secondsAfterCompletion: 86400
    workflowTemplateRef:
      name: schedule-binlogs-once

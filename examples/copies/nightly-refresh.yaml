# Replaces the tables of the cluster staging with a masked copy of shop's newest backup. See docs/copies.md.
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: refresh-staging
spec:
  schedules: ["30 5 * * *"]
  concurrencyPolicy: Forbid
  workflowSpec:
    workflowTemplateRef:
      name: restore
    arguments:
      parameters:
        - {name: cluster, value: staging}
        - {name: from-cluster, value: shop}
        - {name: backup, value: latest}
        - {name: mask, value: masks}
        - {name: replace, value: "true"}

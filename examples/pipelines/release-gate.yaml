# Fails unless the staging cluster fails over within the budget. Add the steps of your release after `drill`.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: release-gate
spec:
  entrypoint: main
  arguments:
    parameters:
      - {name: cluster, value: staging}
      - {name: fault, value: crash}
      - {name: budget-seconds, value: "30"}
  templates:
    - name: main
      steps:
        - - name: drill
            templateRef: {name: failover-drill, template: call}
            arguments:
              parameters:
                - {name: cluster, value: "{{workflow.parameters.cluster}}"}
                - {name: fault, value: "{{workflow.parameters.fault}}"}
                - {name: max-write-downtime-seconds, value: "{{workflow.parameters.budget-seconds}}"}
      outputs:
        parameters:
          - name: downtime
            globalName: write-downtime-seconds
            valueFrom:
              parameter: "{{steps.drill.outputs.parameters.write-downtime-seconds}}"

# For clusters that must not lose events. Adds three persistent event bus replicas, two webhook replicas, resource
# limits, disruption budgets and network policies to the base.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - ../../base
components:
  - component

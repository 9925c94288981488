# The team kit: templates, schedules, accounts and settings for one existing namespace. It needs neither Argo Events nor
# cluster-wide permissions. See docs/helm.md#kustomize.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - ../base
components:
  - component

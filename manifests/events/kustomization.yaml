# The event bus, the webhook and the calendar, for a namespace that has the team kit. It needs Argo Events and the
# Secrets tiphys-webhook and tiphys-webhook-alerts. See docs/helm.md#kustomize.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - ../base
components:
  - component

# A Job that makes Argo start new schedules at once. List it beside the kit or an overlay. See docs/helm.md#kustomize.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - hook.yaml

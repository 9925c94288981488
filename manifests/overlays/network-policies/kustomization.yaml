# The base, plus network policies that allow only the necessary connections. `production` includes them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - ../../base
components:
  - component

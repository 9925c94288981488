# For clusters with one or a few nodes. Every component has a single replica.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: tiphys
resources:
  - ../../base
components:
  - component

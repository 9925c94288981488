# Removes the node permissions, so that only a kustomization that lists node-permissions grants them. The target
# selects the objects, and Kustomize ignores the kind and name in the patch.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      labelSelector: tiphys.dev/part=nodes
    patch: |
      $patch: delete
      kind: Any
      metadata:
        name: any

# Removes everything but the team kit and its hook, so list it after other components. Each target selects the objects,
# and Kustomize ignores the kind and name in the patch.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      labelSelector: tiphys.dev/part,tiphys.dev/part!=activation
    patch: |
      $patch: delete
      kind: Any
      metadata:
        name: any
  # Store reports in the repository of examples/kit-artifact-repository.yaml, not in the namespace's default one.
  - target:
      kind: WorkflowTemplate
      labelSelector: tiphys.dev/artifacts
    patch: |
      - op: add
        path: /spec/artifactRepositoryRef
        value:
          configMap: tiphys-artifacts
          key: default

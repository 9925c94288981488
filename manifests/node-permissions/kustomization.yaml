# The cluster-wide permissions for the team kit in one namespace. Anyone who can create a pod in that namespace can then
# cordon any node and evict any pod. Use it from your own kustomization:
#
#   namespace: team-a
#   resources: [PATH/node-permissions]
#   transformers: [PATH/node-permissions/names]
#
# The transformer replaces the placeholder NAMESPACE. Without it, the bindings match no account.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
nameSuffix: -NAMESPACE
resources:
  - roles.yaml
  - namespace-source.yaml
replacements:
  - source:
      kind: ConfigMap
      name: tiphys-namespace-source
      fieldPath: data.placeholder
    targets:
      - select: {kind: ClusterRoleBinding}
        fieldPaths: [subjects.*.namespace]

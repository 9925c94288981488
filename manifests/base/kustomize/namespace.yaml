# Makes Kustomize's `namespace` also set the namespace whose pods the EventSource `watch` watches. Kustomizations that
# build on the base inherit this configuration.
namespace:
  - kind: EventSource
    path: spec/resource/servers/namespace

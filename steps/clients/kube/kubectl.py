"""Builds the kubectl commands that messages suggest."""

FIELD_MANAGER_OPTION = "--field-manager=tiphys-admin"
"""Option for every `kubectl label`, `annotate` or `patch` that adds a field to an object that may come from Git.

A Flux Kustomization removes the fields of all managers whose name starts with "kubectl" (`apply` in
kustomize-controller's kustomization_controller.go). The name also differs from the manager of `tiphys install`, which
keeps the values of other managers.
"""


def kubectl(arguments: str) -> str:
    """Return a kubectl command whose change survives a Flux sync."""
    return f"kubectl {arguments} {FIELD_MANAGER_OPTION}"

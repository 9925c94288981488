"""Owner references that let Kubernetes delete a run's objects together with its Workflow."""

from steps.clients.kube.api import KubeApi, Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of


def owner_of(kube: KubeApi, workflow: str) -> Object | None:
    """Return an owner reference to a Workflow, or None if the Workflow does not exist."""
    for item in kube.all("workflows", fields=f"metadata.name={workflow}"):
        if name_of(item) == workflow:
            uid = Meta(item).uid
            return {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "name": workflow, "uid": uid}
    return None

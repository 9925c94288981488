"""Reads the existing objects in a namespace, from which an install derives its defaults."""

from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.s3.settings import CONFIG_MAP as SETTINGS
from tiphys.clients.objects import ObjectClient, UnknownKind
from tiphys.install import applyset, artifacts, images, instance, node_permissions, ownership


@dataclass(frozen=True)
class Existing:
    """The state of a namespace before an install.

    Attributes:
        parent: The ApplySet parent, or None if `tiphys install` has not run here.
        settings: The ConfigMap tiphys-settings, or None.
        objects: The WorkflowTemplates, CronWorkflows and Sensors of Tiphys.
    """

    parent: Object | None
    settings: Object | None
    objects: list[Object]
    grant: node_permissions.Grant

    @property
    def is_installed(self) -> bool:
        # Detect an installation by its built-in template `backup`, and not by the Tiphys label.
        # Custom runbooks also have the Tiphys label, and they remain after an uninstall.
        return self.parent is not None or any(name_of(item) == "backup" for item in self.templates)

    @property
    def templates(self) -> list[Object]:
        return [item for item in self.objects if item["kind"] == "WorkflowTemplate"]

    @property
    def step_repository(self) -> str:
        """The repository of the image that backups run, or "" if Tiphys is not installed."""
        specs = [item["spec"] for item in self.templates if name_of(item) == "backup"]
        steps = [step for spec in specs for step in spec.get("templates") or [] if "container" in step]
        return images.repository_of(steps[0]["container"]["image"]) if steps else ""

    @property
    def helm_release(self) -> str:
        """A description of the Helm release that manages this installation, or "" if Helm does not manage it."""
        return ownership.helm_release(self.settings) if self.settings else ""


def read(kube: ObjectClient) -> Existing:
    return Existing(
        find(kube, "v1", "ConfigMap", applyset.PARENT),
        find(kube, "v1", "ConfigMap", SETTINGS),
        instance.installed(kube),
        node_permissions.find(kube),
    )


def find(kube: ObjectClient, api_version: str, kind: str, name: str) -> Object | None:
    """Return an object, or None if it is missing or unreadable. The permission check reports unreadable objects."""
    try:
        return kube.find_object({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}})
    except Forbidden, UnknownKind:
        return None


def is_first(kube: ObjectClient, grant: node_permissions.Grant) -> bool:
    """Return True only if it can be verified that Tiphys is not installed in any other namespace."""
    if not grant.is_visible or grant.names_taken:
        return False
    try:
        listed = kube.call("GET", "/api/v1/configmaps", query={"labelSelector": f"{ownership.PART_OF}=tiphys"})
    except Forbidden:
        return False
    return not any(
        name_of(item) == SETTINGS and Meta(item).namespace != kube.namespace for item in listed.get("items") or []
    )


def uses_own_repository(objects: list[Object]) -> bool:
    """Return whether a template in `objects` refers to the Tiphys artifact repository."""
    references = [item["spec"].get("artifactRepositoryRef") for item in objects if item["kind"] == "WorkflowTemplate"]
    return any(reference and reference.get("configMap") == artifacts.CONFIG_MAP for reference in references)


def has_other_workflows(kube: ObjectClient) -> bool:
    """Return whether the namespace has Argo Workflows objects that are unrelated to Tiphys."""
    for kind in ("WorkflowTemplate", "CronWorkflow", "Workflow"):
        listed = kube.readable(ownership.ARGO, kind)
        # Skip an object that runs a WorkflowTemplate in this namespace, because the template is checked instead.
        if any(not ownership.is_tiphys(item) and not _runs_local_template(item) for item in listed):
            return True
    return False


def _runs_local_template(item: Object) -> bool:
    reference = (item.get("spec") or {}).get("workflowTemplateRef") or {}
    return bool(reference) and not reference.get("clusterScope")

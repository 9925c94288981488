"""Configures the templates to use the Tiphys artifact repository instead of the namespace's default repository.

If an `artifactRepositoryRef` does not resolve, Argo fails the run instead of falling back to the default (`Resolve` in
workflow/artifactrepositories). The reference is therefore added at install time. The templates in manifests/base omit
it, so that they keep working in namespaces with a default repository.
"""

from collections.abc import Iterable

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from workflows.building.overrides import ARTIFACTS_LABEL

CONFIG_MAP = "tiphys-artifacts"
KEY = "default"
UNDO = "undo-transaction"


def use_own_repository(objects: Iterable[Object]) -> list[Object]:
    """Return the objects with a reference to `CONFIG_MAP` in each template that has artifacts.

    Templates without artifacts, such as `reap`, get no reference, so that they can run even if the ConfigMap is
    missing.
    """
    return [
        {**manifest, "spec": {**manifest["spec"], "artifactRepositoryRef": {"configMap": CONFIG_MAP, "key": KEY}}}
        if ARTIFACTS_LABEL in Meta(manifest).labels
        else manifest
        for manifest in objects
    ]


def run_undo_without_s3(objects: Iterable[Object]) -> None:
    """Change the undo's template so that it runs although `CONFIG_MAP` does not exist.

    Its steps also lose access to S3, so that they write no report. Otherwise, Argo could upload row values to the
    namespace's default repository, which may belong to someone else.
    """
    for manifest in objects:
        if (manifest["kind"], name_of(manifest)) == ("WorkflowTemplate", UNDO):
            del manifest["spec"]["artifactRepositoryRef"]
            for template in manifest["spec"]["templates"]:
                if container := template.get("container"):
                    container["env"] = [variable for variable in container["env"] if variable["name"] != "S3_BUCKET"]

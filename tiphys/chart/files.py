"""The generated files of the chart.

The objects are plain files, not templates, so Helm never evaluates Argo's ``{{...}}`` expressions. Placeholders such as
``@IMAGE@`` mark the values that charts/tiphys/templates/_objects.tpl replaces.

They are in a library subchart. Helm stores a chart's own files with each release, in a Secret of at most 1 MiB, but not
the files of its subcharts.
"""

import json
from collections.abc import Iterable
from importlib.metadata import version
from typing import Any

from eventsources.scopes import route_scopes, separate_tokens
from steps.backups import key_policy
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.orchestration.notify.settings import NOTIFY_SECRET
from tiphys.install import images, kustomize, parts, schema, shared_bus
from tiphys.install.delegation import objects as delegation

FOLDER = "../../charts/tiphys"
"""Location of the chart, relative to manifests/base."""
_SUBCHART = "objects"
OBJECTS = f"charts/{_SUBCHART}"
SHARED_EVENTS = "shared-events"
"""Name of the folder of Argo Events objects that the chart uses instead of `events` if the event bus is shared.

Each of the chart's other object folders is named after an installable part of Tiphys.
"""
NAMESPACE = "@NAMESPACE@"
WEBHOOK = "tiphys-webhook"
SECRETS = {"tiphys-s3": "@S3_SECRET@", WEBHOOK: "@WEBHOOK_SECRET@", key_policy.SECRET: "@BACKUP_KEY_SECRET@"}
"""The placeholder for each Secret's name, keyed by the Secret's default name."""


def documents(base: Iterable[Object]) -> dict[str, Object]:
    """Return the content of each generated file, by its path in the chart.

    Args:
        base: The objects of manifests/base, and the node permissions.
    """
    moved = kustomize.in_namespace(list(base), NAMESPACE)
    separate_tokens(moved, ())  # The chart's templates apply the value `tokenScopes`.
    objects = _with_placeholders(moved)
    files = {"Chart.yaml": _metadata(), "values.schema.json": schema.values_schema(objects)}
    files[f"{OBJECTS}/Chart.yaml"] = _subchart_metadata()
    files["route-scopes.json"] = route_scopes()
    for manifest in [*objects, *delegation.build(moved, NAMESPACE, "@INSTANCE_ID@")]:
        files[_path(parts.part_of(manifest), manifest)] = parts.with_suffix(manifest, NAMESPACE)
    return files | {_path(SHARED_EVENTS, manifest): manifest for manifest in _on_shared_bus(moved)}


def _path(folder: str, manifest: Object) -> str:
    name = name_of(manifest).replace("@TEAM@", "team").removesuffix(f"-{NAMESPACE}")
    return f"{OBJECTS}/{folder}/{manifest['kind'].lower()}-{name}.yaml"


def _on_shared_bus(objects: list[Object]) -> list[Object]:
    """Return the Argo Events objects that the installer would create for a shared event bus."""
    events = [manifest for manifest in objects if parts.part_of(manifest) == parts.EVENTS]
    # `move_to_shared_bus` would reject `@EVENTS_NAMESPACE@` as a namespace name.
    # Pass a valid dummy namespace name, and replace it with `@EVENTS_NAMESPACE@` afterwards.
    text = json.dumps(shared_bus.move_to_shared_bus(events, NAMESPACE, "events-namespace-placeholder"))
    text = text.replace("events-namespace-placeholder", "@EVENTS_NAMESPACE@")
    text = text.replace(shared_bus.shared_name(WEBHOOK, NAMESPACE), SECRETS[WEBHOOK])
    # Inside object names, use the placeholder `@TEAM@`, which stands for the namespace name, shortened if necessary.
    text = text.replace(f"-{NAMESPACE}-", "-@TEAM@-")
    return list(json.loads(text))


def _metadata() -> Object:
    return {
        "apiVersion": "v2",
        "name": "tiphys",
        "description": "MySQL InnoDB Cluster runbooks for Argo Workflows",
        "type": "application",
        "version": version("tiphys"),
        "appVersion": version("tiphys"),
        "keywords": ["mysql", "innodb-cluster", "argo-workflows", "backup"],
        "sources": ["https://github.com/tiphys/tiphys"],
        "dependencies": [{"name": _SUBCHART, "version": version("tiphys")}],
    }


def _subchart_metadata() -> Object:
    return {"apiVersion": "v2", "name": _SUBCHART, "type": "library", "version": version("tiphys")}


def _with_placeholders(node: Any, key: str = "") -> Any:
    """Return a copy with placeholders for the step image and the Secret names."""
    if isinstance(node, dict) and node.get("resources") == ["secrets"] and node.get("resourceNames") == [NOTIFY_SECRET]:
        # Replace the notification Secret's name only in RBAC rules.
        # A ServiceAccount and a Role have the same name as that Secret, and they must keep it.
        # The notification step needs no placeholder, because it reads the Secret's name from tiphys-settings.
        return {**node, "resourceNames": ["@NOTIFY_SECRET@"]}
    if isinstance(node, dict):
        return {name: _with_placeholders(child, name) for name, child in node.items()}
    if isinstance(node, list):
        return [_with_placeholders(child) for child in node]
    if key == "image" and str(node).startswith(f"{images.STEP}:"):
        return "@IMAGE@"
    if key in ("name", "secretName"):
        return SECRETS.get(node, node)
    return node

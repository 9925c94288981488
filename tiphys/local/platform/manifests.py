"""Find the rendered Tiphys manifests and apply them to the local API server.

The applied configuration is stored in the same annotation that ``kubectl apply`` uses. As a result, fields that a later
version drops are removed, and kubectl can apply the same files to the same objects.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

import tiphys
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError
from tiphys.local.api.registry import by_kind
from tiphys.local.process.settings import NAMESPACE

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # The C YAML loader is about ten times faster.

APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
FIRST = ("Namespace", "CustomResourceDefinition", "ServiceAccount", "Secret", "ConfigMap", "Role", "ClusterRole")
LAST = ("CronWorkflow", "EventSource", "Sensor")
"""Kinds that start workflows. They are applied last, after the objects that they refer to."""
USER_EDITABLE = ("ConfigMap", "Secret")
"""Kinds with data that users may edit at run time. An example is the ConfigMap that can disable drills.

Applying the manifests overwrites a value only if the manifests have changed that value since they were last applied. A
key that was dropped from the manifests is removed only if the user has not edited its value.
"""


class ManifestError(Exception):
    """A manifest cannot be applied. The message names the file or object."""


@dataclass
class Applied:
    """The result of applying manifests, as lists of ``Kind/name`` strings."""

    created: list[str] = field(default_factory=list)
    changed: list[str] = field(default_factory=list)
    unchanged: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return f"{len(self.created)} created, {len(self.changed)} changed, {len(self.unchanged)} unchanged"


def base_folder() -> Path | None:
    """Return the rendered manifests directory next to or inside the package, or None if neither exists."""
    package = Path(tiphys.__file__).parent
    for folder in (package.parent / "manifests" / "base", package / "manifests" / "base"):
        if folder.is_dir() and any(folder.rglob("*.yaml")):
            return folder
    return None


def read_folder(folder: Path, *more_files: Path) -> list[dict[str, Any]]:
    """Return the objects in `folder` and `more_files`, in the order in which to apply them.

    If the folder has a kustomization, read only the resources that it lists.
    """
    objects = []
    for file in (*_files(folder), *more_files):
        try:
            documents = list(yaml.load_all(file.read_text(), _LOADER))
        except (OSError, yaml.YAMLError) as error:
            raise ManifestError(f"Cannot read {file}: {error}") from error
        for document in documents:
            if document is None:
                continue
            for obj in document.get("items", []) if document.get("kind") == "List" else [document]:
                if not (obj.get("kind") and obj.get("metadata", {}).get("name")):
                    raise ManifestError(f"{file} contains an object without kind or metadata.name")
                objects.append(obj)
    return sorted(objects, key=_rank)


def _files(folder: Path) -> Iterator[Path]:
    """Yield the manifest files in a directory, following the resources listed in its kustomization."""
    kustomization = folder / "kustomization.yaml"
    if not kustomization.exists():
        yield from sorted(folder.rglob("*.yaml"))
        return
    for resource in (yaml.safe_load(kustomization.read_text()) or {}).get("resources", []):
        path = folder / resource
        if path.is_dir():
            yield from _files(path)
        else:
            yield path


def _rank(obj: dict[str, Any]) -> int:
    kind = obj["kind"]
    if kind in FIRST:
        return FIRST.index(kind)
    return len(FIRST) + (1 + LAST.index(kind) if kind in LAST else 0)


async def apply(kube: Kube, objects: list[dict[str, Any]]) -> Applied:
    """Create the objects that are missing from the API server and patch those that differ.

    Raises:
        ManifestError: The API server does not support a kind or rejects an object.
    """
    summary = Applied()
    for obj in objects:
        name = f"{obj['kind']}/{obj['metadata']['name']}"
        try:
            (await _apply(kube, obj, summary)).append(name)
        except ApiError as error:
            raise ManifestError(f"The API server rejected {name}: {error.message}") from error
    return summary


async def _apply(kube: Kube, obj: dict[str, Any], summary: Applied) -> list[str]:
    """Apply one object, and return the list in `summary` that matches the outcome, such as `created`."""
    kind = by_kind(obj.get("apiVersion", ""), obj["kind"])
    if kind is None:
        raise ManifestError(
            f"{obj['kind']}/{obj['metadata']['name']}: the local API server does not support kind {obj['kind']} in "
            f"{obj.get('apiVersion')}"
        )
    meta = obj["metadata"]
    namespace = (meta.get("namespace") or NAMESPACE) if kind.namespaced else None
    desired = {**obj, "metadata": {**meta, **({"namespace": namespace} if namespace else {})}}
    applied = json.dumps(desired, sort_keys=True, separators=(",", ":"))
    annotated = with_annotation(desired, applied)
    try:
        await kube.create(kind.plural, annotated)
        return summary.created
    except AlreadyExists:
        live = await kube.get(kind.plural, meta["name"], namespace)
    last_applied = json.loads(live["metadata"].get("annotations", {}).get(APPLIED) or "{}")
    current = last_applied if last_applied and obj["kind"] in USER_EDITABLE else live
    patch = changes(last_applied, desired, current)
    if obj["kind"] in USER_EDITABLE:
        _keep_edited_keys(patch, last_applied, live)
    patch.pop("apiVersion", None)
    patch.pop("kind", None)
    if not patch and last_applied:
        return summary.unchanged
    await kube.patch(kind.plural, meta["name"], with_annotation(patch, applied), namespace)
    return summary.changed


def _keep_edited_keys(patch: dict[str, Any], last_applied: dict[str, Any], live: dict[str, Any]) -> None:
    """Modify `patch` so that it keeps any data key whose value a user has edited since the last apply."""
    if patch.get("data"):
        applied, current = last_applied.get("data") or {}, live.get("data") or {}
        patch["data"] = {
            key: value
            for key, value in patch["data"].items()
            if value is not None or current.get(key) == applied.get(key)
        }


def with_annotation(obj: dict[str, Any], applied: str) -> dict[str, Any]:
    """Return a copy of `obj` with the last-applied-configuration annotation set to `applied`."""
    meta = obj.get("metadata", {})
    return {**obj, "metadata": {**meta, "annotations": {**(meta.get("annotations") or {}), APPLIED: applied}}}


def changes(last_applied: dict[str, Any], desired: dict[str, Any], live: dict[str, Any]) -> dict[str, Any]:
    """Return the merge patch that turns `live` into `desired`.

    A field is removed only if it is in `last_applied` but not in `desired`, so fields added by other clients are kept.
    """
    patch: dict[str, Any] = {key: None for key in last_applied if key not in desired and key in live}
    for key, value in desired.items():
        current = live.get(key)
        if isinstance(value, dict) and isinstance(current, dict):
            previous = last_applied.get(key)
            if inner := changes(previous if isinstance(previous, dict) else {}, value, current):
                patch[key] = inner
        elif value != current:
            patch[key] = value
    return patch

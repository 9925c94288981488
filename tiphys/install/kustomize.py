"""The subset of Kustomize that the Tiphys overlays use, so that installing does not require Kustomize.

Unsupported fields are errors. A test compares the output with `kubectl kustomize`.
"""

import functools
import pickle
from collections.abc import Iterable
from pathlib import Path
from typing import cast

import yaml

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from tiphys.merge_patch import merge

KUSTOMIZATION = "kustomization.yaml"
CLUSTER_WIDE = frozenset({"Namespace", "ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition"})
"""The cluster-scoped kinds that Tiphys installs."""
_DEFAULT_NAMESPACE = "tiphys"
"""The namespace that the subjects of the bindings have in the files."""
_KNOWN = frozenset({"apiVersion", "kind", "namespace", "resources", "components", "patches", "configurations"})


class KustomizeError(Exception):
    """A kustomization cannot be read or uses an unsupported feature."""


def build(folder: Path, onto: list[Object] | None = None) -> list[Object]:
    """Return the objects that a kustomization describes.

    Args:
        folder: Folder of a Kustomization or Component.
        onto: Objects that a Component extends and patches. They are copied, not modified.

    Raises:
        KustomizeError: A file cannot be read, or a field is not supported.
    """
    return _copy(_build(folder, onto or []))


def read(file: Path) -> list[Object]:
    """Return the objects in a file that no kustomization lists. Raise KustomizeError if it cannot be read."""
    return _copy(_read(file))


def build_layers(folders: Iterable[Path], namespace: str) -> list[Object]:
    """Return the objects of a Kustomization and of the Components that follow it, moved to `namespace`.

    Raises:
        KustomizeError: A file cannot be read, or a field is not supported.
    """
    objects: list[Object] = []
    for folder in folders:
        objects = _build(folder, objects)
    return _copy(_moved(objects, namespace))


def _build(folder: Path, onto: list[Object]) -> list[Object]:
    """Build a kustomization. The result shares data with `onto` and with the cached files, so do not modify it."""
    documents = _read(folder / KUSTOMIZATION)
    if len(documents) != 1:
        raise KustomizeError(f"{folder / KUSTOMIZATION} contains {len(documents)} documents; expected one")
    kustomization = documents[0]
    if unknown := set(kustomization) - _KNOWN:
        raise KustomizeError(
            f"{folder / KUSTOMIZATION}: `tiphys install` does not support {', '.join(sorted(unknown))}"
        )
    objects = list(onto)
    for name in kustomization.get("resources", []):
        path = folder / name
        objects += _build(path, []) if path.is_dir() else _read(path)
    for name in kustomization.get("components", []):
        objects = _build(folder / name, objects)
    for patch in kustomization.get("patches", []):
        _apply(objects, patch, folder)
    if "namespace" in kustomization:
        objects = _moved(objects, kustomization["namespace"])
    return objects


def in_namespace(objects: list[Object], namespace: str) -> list[Object]:
    """Return copies of the objects, moved to `namespace`.

    The Namespace object is renamed, and the subjects of role bindings are updated to match.
    """
    return _copy(_moved(objects, namespace))


def _moved(objects: list[Object], namespace: str) -> list[Object]:
    """Move the objects to `namespace`, copying only the parts that change."""
    moved = [{**manifest, "metadata": dict(manifest["metadata"])} for manifest in objects]
    old_namespaces = {_DEFAULT_NAMESPACE, *(manifest["metadata"].get("namespace") for manifest in moved)} - {None}
    for manifest in moved:
        if manifest["kind"] == "Namespace":
            manifest["metadata"]["name"] = namespace
        elif manifest["kind"] not in CLUSTER_WIDE:
            manifest["metadata"]["namespace"] = namespace
        if manifest["kind"] == "EventSource":
            # Make the EventSource watch the new namespace.
            # Kustomize makes the same change, as configured in base/namespace-fields.conf.
            manifest["spec"] = _copy(manifest["spec"])
            for watch in manifest["spec"].get("resource", {}).values():
                watch["namespace"] = namespace
        if "subjects" in manifest:
            manifest["subjects"] = _copy(manifest["subjects"])
        for subject in manifest.get("subjects", []):
            if subject["kind"] == "ServiceAccount" and subject.get("namespace") in {*old_namespaces, namespace}:
                subject["namespace"] = namespace
    return moved


def key_of(obj: Object) -> tuple[str, str, str]:
    """Return the group, kind and name, which identify an object within an installation."""
    version = str(obj["apiVersion"])
    return version.rpartition("/")[0], str(obj["kind"]), name_of(obj)


def _copy[T](value: T) -> T:
    """Return a deep copy, several times as fast as `copy.deepcopy`."""
    return cast(T, pickle.loads(pickle.dumps(value)))


def _read(path: Path) -> list[Object]:
    try:
        return _parsed(path.read_text(encoding="utf-8"))
    except (OSError, yaml.YAMLError) as error:
        raise KustomizeError(f"{path} cannot be read: {error}") from error


@functools.cache
def _parsed(text: str) -> list[Object]:
    # Use PyYAML's C loader if it is available, because it is ten times as fast as the Python loader.
    return list(filter(None, yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))))


def _apply(objects: list[Object], patch: Object, folder: Path) -> None:
    """Apply a patch to the object with the same kind and name.

    A missing object is an error, unless the patch has a `target`. In that case, the patch is skipped.
    """
    target = patch.get("target")
    if set(patch) - {"target"} != {"path"} or (target is not None and set(target) != {"kind", "name"}):
        problem = f"a patch has {sorted(patch)}" + (f", its target {sorted(target)}" if target else "")
        raise KustomizeError(
            f"{folder / KUSTOMIZATION}: {problem}; only `path` and a target with `kind` and `name` are supported"
        )
    for document in _read(folder / patch["path"]):
        if target and (document["kind"], name_of(document)) != (target["kind"], target["name"]):
            raise KustomizeError(
                f"{folder / patch['path']} patches a different object than its target, {target['name']}"
            )
        matches = [index for index, manifest in enumerate(objects) if key_of(manifest) == key_of(document)]
        if not matches and not target:
            name = f"{document['kind']} {name_of(document)}"
            raise KustomizeError(f"{folder}: a patch refers to {name}, which does not exist")
        for index in matches:
            objects[index] = merge(objects[index], document)

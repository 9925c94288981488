"""Applies the values for pods to the objects of an installation, as charts/tiphys/templates/_pods.tpl does."""

from __future__ import annotations

import json

from steps.clients.kube.api import Object
from workflows.building import sizes
from workflows.building.containers import PROTECTED

SIZES = ("all", *sizes.STEP_SIZES, "executor", "events", "bus", "busSidecars", "gateway")
"""The keys of the value `resources`."""
REMOVE = "none"
"""The amount that removes a request or a limit."""


def apply(objects: list[Object], values: Object) -> None:
    """Change the objects in place. `values` must match :func:`tiphys.install.schema.installer_schema`."""
    for manifest in objects:
        match manifest["kind"]:
            case "WorkflowTemplate":
                _place(manifest["spec"], values)
                _annotate(manifest["spec"], "podMetadata", values)
                _adapt_steps(manifest["spec"], values)
            case "EventSource" | "Sensor":
                _place(manifest["spec"]["template"], values)
                _annotate(manifest["spec"]["template"], "metadata", values)
                _resize(manifest["spec"]["template"]["container"], "events", values)
            case "Deployment":
                _place(manifest["spec"]["template"]["spec"], values)
                _annotate(manifest["spec"]["template"], "metadata", values)
                for container in manifest["spec"]["template"]["spec"]["containers"]:
                    _resize(container, "gateway", values)
            case "EventBus":
                _place(manifest["spec"]["jetstream"], values)
                _annotate(manifest["spec"]["jetstream"], "metadata", values)
                _adapt_bus(manifest["spec"]["jetstream"], values)


def _place(pod: Object, values: Object) -> None:
    if tolerations := values.get("tolerations"):
        pod["tolerations"] = [*pod.get("tolerations", []), *tolerations]
    if selector := values.get("nodeSelector"):
        pod["nodeSelector"] = {key: _text(value) for key, value in selector.items()}
    if values.get("omitRunAsUser"):
        for field in ("runAsUser", "runAsGroup", "fsGroup"):
            pod["securityContext"].pop(field, None)


def _annotate(owner: Object, key: str, values: Object) -> None:
    if given := values.get("podAnnotations"):
        metadata = owner.get(key, {})
        annotations = {name: _text(value) for name, value in given.items()}
        owner[key] = metadata | {"annotations": metadata.get("annotations", {}) | annotations}


def _resize(container: Object, size: str, values: Object) -> None:
    # Build new dicts, because containers share their resources through YAML anchors.
    resources = dict(container["resources"])
    for key in ("all", size):
        for kind, amounts in values.get("resources", {}).get(key, {}).items():
            merged = resources[kind] | amounts
            resources[kind] = {name: _text(amount) for name, amount in merged.items() if amount != REMOVE}
    container["resources"] = resources


def _resize_executor(spec: Object, values: Object) -> None:
    patch = json.loads(spec["podSpecPatch"])
    for container in (*patch["initContainers"], *patch["containers"]):
        _resize(container, "executor", values)
    spec["podSpecPatch"] = json.dumps(patch, sort_keys=True, separators=(",", ":"))


def _adapt_steps(spec: Object, values: Object) -> None:
    _resize_executor(spec, values)
    for template in spec["templates"]:
        if "podSpecPatch" in template:  # It runs in other Workflows, without the settings of `spec`.
            _place(template, values)
            _annotate(template, "metadata", values)
            _resize_executor(template, values)
        if "container" in template:
            annotations = template["metadata"]["annotations"]
            _resize(template["container"], annotations[sizes.ANNOTATION], values)
            if values.get("allowEviction"):
                template["metadata"]["annotations"] = {
                    key: value for key, value in annotations.items() if PROTECTED.get(key) != value
                }


def _adapt_bus(bus: Object, values: Object) -> None:
    _resize(bus["containerTemplate"], "bus", values)
    _resize(bus["metricsContainerTemplate"], "busSidecars", values)
    _resize(bus["reloaderContainerTemplate"], "busSidecars", values)
    volume = values.get("eventBus", {}).get("persistence", {})
    for key, field in (("size", "volumeSize"), ("storageClass", "storageClassName")):
        if volume.get(key):
            bus["persistence"][field] = volume[key]
    if not volume.get("enabled", True):
        del bus["persistence"]


def _text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value)

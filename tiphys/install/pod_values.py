"""Applies the values for pods to the objects of an installation, as charts/tiphys/templates/_pods.tpl does."""

import json
import re

from steps.backups.scratch.labels import VARIABLE as LABELS_VARIABLE
from steps.clients.kube.api import Object
from workflows.building import sizes
from workflows.building.containers import PROTECTED

SIZES = ("all", *sizes.STEP_SIZES, "executor", "events", "bus", "busSidecars", "gateway")
"""The keys of the value `resources`."""
REMOVE = "none"
"""The amount that removes a request or a limit."""
RESERVED_LABEL = re.compile(r"app\.kubernetes\.io/(part-of|managed-by)$|tiphys\.dev/|workflows\.argoproj\.io/")
"""The labels that `commonLabels` must not set."""
MAX_ANNOTATION_BYTES = 256 * 1024
"""The limit of Kubernetes for the total size of a pod's annotations."""


def annotation_bytes(values: Object) -> int:
    """Return the size of `podAnnotations` as Kubernetes counts it."""
    return sum(len(f"{key}{text}".encode()) for key, text in _texts(values.get("podAnnotations", {})).items())


def apply(objects: list[Object], values: Object) -> None:
    """Change the objects in place. `values` must match :func:`tiphys.install.schema.installer_schema`."""
    for manifest in objects:
        match manifest["kind"]:
            case "WorkflowTemplate":
                _place(manifest["spec"], values, priority_field="podPriorityClassName")
                _add_metadata(manifest["spec"], "podMetadata", values)
                _adapt_steps(manifest["spec"], values)
            case "EventSource" | "Sensor":
                _place(manifest["spec"]["template"], values)
                _add_metadata(manifest["spec"]["template"], "metadata", values)
                _adapt_container(manifest["spec"]["template"]["container"], "events", values)
            case "Deployment":
                pod = manifest["spec"]["template"]
                _place(pod["spec"], values)
                _add_metadata(pod, "metadata", values)
                pod["metadata"]["labels"] |= manifest["spec"]["selector"]["matchLabels"]
                for container in pod["spec"]["containers"]:
                    _adapt_container(container, "gateway", values)
            case "EventBus":
                _place(manifest["spec"]["jetstream"], values)
                _add_metadata(manifest["spec"]["jetstream"], "metadata", values)
                _adapt_bus(manifest["spec"]["jetstream"], values)


def add_common_labels(objects: list[Object], values: str) -> None:
    """Add the value `commonLabels` to the objects themselves. `values` is JSON, or an empty string."""
    for manifest in objects:
        _add_metadata(manifest, "metadata", {"commonLabels": json.loads(values or "{}").get("commonLabels")})


def _place(pod: Object, values: Object, priority_field: str = "priorityClassName") -> None:
    if tolerations := values.get("tolerations"):
        pod["tolerations"] = [*pod.get("tolerations", []), *tolerations]
    if selector := values.get("nodeSelector"):
        pod["nodeSelector"] = _texts(selector)
    if priority := values.get("priorityClassName"):
        pod[priority_field] = priority
    if values.get("omitRunAsUser"):
        for field in ("runAsUser", "runAsGroup", "fsGroup"):
            pod["securityContext"].pop(field, None)


def _add_metadata(owner: Object, key: str, values: Object) -> None:
    for field, name in (("annotations", "podAnnotations"), ("labels", "commonLabels")):
        if given := values.get(name):
            metadata = owner.get(key, {})
            owner[key] = metadata | {field: metadata.get(field, {}) | _texts(given)}


def _adapt_container(container: Object, size: str, values: Object) -> None:
    _resize(container, size, values)
    for variable in values.get("env", []):
        _set_variable(container, variable | ({"value": _text(variable["value"])} if "value" in variable else {}))


def _set_variable(container: Object, variable: Object) -> None:
    container["env"] = [*(each for each in container.get("env", []) if each["name"] != variable["name"]), variable]


def _resize(container: Object, size: str, values: Object) -> None:
    # Build new dicts, because containers share their resources through YAML anchors.
    resources = dict(container["resources"])
    for key in ("all", size):
        for kind, amounts in values.get("resources", {}).get(key, {}).items():
            merged = resources[kind] | amounts
            resources[kind] = {name: _text(amount) for name, amount in merged.items() if amount != REMOVE}
    container["resources"] = resources


def _adapt_executor(spec: Object, values: Object) -> None:
    patch = json.loads(spec["podSpecPatch"])
    for container in (*patch["initContainers"], *patch["containers"]):
        _adapt_container(container, "executor", values)
    spec["podSpecPatch"] = _compact(patch)


def _adapt_steps(spec: Object, values: Object) -> None:
    _adapt_executor(spec, values)
    for template in spec["templates"]:
        if "podSpecPatch" in template:  # It runs in other Workflows, without the settings of `spec`.
            _place(template, values)
            _add_metadata(template, "metadata", values)
            _adapt_executor(template, values)
        if "container" in template:
            annotations = template["metadata"]["annotations"]
            _adapt_container(template["container"], annotations[sizes.ANNOTATION], values)
            if labels := values.get("commonLabels"):
                _set_variable(template["container"], {"name": LABELS_VARIABLE, "value": _compact(_texts(labels))})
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


def _compact(document: Object) -> str:
    """Return the same text as Helm's `toRawJson`."""
    return json.dumps(document, sort_keys=True, ensure_ascii=False, separators=(",", ":"))


def _texts(values: Object) -> dict[str, str]:
    return {key: _text(value) for key, value in values.items()}


def _text(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value)

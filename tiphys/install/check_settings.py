"""Checks the requeue time of Argo Workflows and the JetStream versions of Argo Events."""

from __future__ import annotations

from collections.abc import Iterator

import yaml

from steps.kube.client import Object
from tiphys.install.check_controllers import Controllers
from tiphys.install.findings import ERROR, OK, Finding
from tiphys.install.kube import Kube
from tiphys.runs.errors import Forbidden, NotFound

BUS_VERSION = "event-bus-version"
_EVENTS_SETTINGS = "controller-config.yaml"
"""ConfigMap key that lists the supported bus versions (Argo Events, pkg/reconciler/config.go, LoadConfig)."""

_REQUEUE = "DEFAULT_REQUEUE_TIME"
"""Environment variable for the delay before Argo's controller reconciles a changed run, such as after a pod ends.

The default is 10 s, and the lowest useful value is 1 s (Argo Workflows, workflow/controller/rate_limiters.go).
"""


def requeue_time(controllers: Controllers) -> Iterator[Finding]:
    """Suggest a shorter requeue time if the Argo Workflows controller uses the default value."""
    for workload, container in controllers.workloads[:1]:
        if _REQUEUE in {variable["name"] for variable in container.get("env") or []}:
            continue
        meta = workload["metadata"]
        fix = (
            "this slows down short runs with several steps. To speed them up:",
            f"kubectl -n {meta['namespace']} set env {workload['kind'].lower()}/{meta['name']} {_REQUEUE}=1s",
        )
        text = "Argo waits 10 s after each step before it continues a run"
        yield Finding("requeue-time", OK, text, fix)


def bus_version(kube: Kube, controllers: Controllers, objects: list[Object]) -> Iterator[Finding]:
    """Yield an error if Argo Events does not support the JetStream version of the EventBus.

    Yield nothing if the settings of the Argo Events controller cannot be read.
    """
    for workload, _ in controllers.workloads[:1]:
        supported = _bus_versions(kube, workload)
        required = {
            str(manifest["spec"]["jetstream"]["version"]) for manifest in objects if manifest["kind"] == "EventBus"
        }
        if supported and (missing := sorted(required - set(supported))):
            text = f"Argo Events does not support JetStream {', '.join(missing)}, so the event bus cannot start"
            where = f"ConfigMap that {workload['metadata']['namespace']}/{workload['metadata']['name']} mounts"
            fix = (f"supported: {', '.join(supported)}", f"add the version to the {where}, key {_EVENTS_SETTINGS}")
            yield Finding(BUS_VERSION, ERROR, text, fix)


def _bus_versions(kube: Kube, workload: Object) -> list[str]:
    """Return the JetStream versions in a controller's settings, or an empty list if they cannot be read."""
    namespace = workload["metadata"]["namespace"]
    for volume in workload["spec"]["template"]["spec"].get("volumes") or []:
        if not (name := (volume.get("configMap") or {}).get("name")):
            continue
        try:
            data = kube.get("configmaps", name, namespace).get("data") or {}
            settings = yaml.safe_load(data.get(_EVENTS_SETTINGS, ""))
            return [str(entry["version"]) for entry in settings["eventBus"]["jetstream"]["versions"]]
        except (Forbidden, NotFound, yaml.YAMLError, KeyError, TypeError):
            continue
    return []

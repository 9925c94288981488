"""Apply a version change by updating the images in the pod templates. The workload controllers do the rollout.

This follows the source code of Oracle's operator (9.1.0-2.2.2). The server StatefulSet and the Router Deployment are
patched at the same time, and the `{n}-initconf` ConfigMap is regenerated from the spec. Other StatefulSet fields are
left unchanged, so a custom update strategy is preserved. The operator does not perform a switchover or control the
order. With RollingUpdate, the StatefulSet controller deletes the pod with the highest ordinal first.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import NotFound
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.spec import ClusterSpec, InvalidSpec, recorded_version
from tiphys.local.mysql.installation import MySQLUnavailable
from tiphys.local.mysql.versions import TESTED, default_version, installed
from tiphys.local.operator import objects
from tiphys.local.operator.workloads import router_deployment, stateful_set

OLDEST = (8, 0, 27)
"""The oldest accepted version, equal to MIN_SUPPORTED_MYSQL_VERSION in Oracle's operator."""


def newest() -> tuple[int, int, int]:
    """Return the newest MySQL version that the operator accepts.

    Oracle's operator rejects versions newer than its own. This operator's limit is the newest release series that is
    installed, and it accepts every patch release of that series (see `mysql.versions`).
    """
    try:
        versions = [mysql.version for mysql in installed()]
    except MySQLUnavailable:
        versions = [TESTED]
    major, minor = max(tuple(map(int, version.split(".")[:2])) for version in versions)
    return major, minor, 99


@dataclass(frozen=True)
class ClusterEvent:
    """An Event to record for a cluster. `kind` is Normal or Warning."""

    reason: str
    text: str
    kind: str = "Normal"


def with_version(spec: ClusterSpec, obj: Mapping[str, Any]) -> ClusterSpec:
    """Return the spec with its MySQL version filled in.

    A cluster that does not specify a version keeps the version that it was created with.

    Raises:
        InvalidSpec: A new cluster specifies an unsupported version.
    """
    if recorded_version(obj):
        return spec
    if not (obj.get("spec") or {}).get("version"):
        return replace(spec, version=default_version())
    if reason := unsupported_reason(spec.version):
        raise InvalidSpec(reason)
    return spec


def unsupported_reason(version: str) -> str:
    """Return the reason why the operator rejects a version, or an empty string if it is supported."""
    parts = version.partition("-")[0].split(".")
    if len(parts) != 3 or not all(part.isdigit() for part in parts):
        return f"Invalid version number {version}. Must be n.n.n"
    limits = OLDEST, newest()
    if not limits[0] <= tuple(map(int, parts)) <= limits[1]:
        first, last = (".".join(map(str, limit)) for limit in limits)
        return f"version {version} must be between {first} and {last}"
    return ""


async def apply_version_change(kube: Kube, spec: ClusterSpec, obj: Mapping[str, Any]) -> ClusterEvent | None:
    """Apply a MySQL version change to the pod templates, and return the Event to publish.

    The operation is idempotent. The new version is recorded last, so an interrupted change is repeated after a restart.
    """
    recorded = json.loads((obj["metadata"].get("annotations") or {}).get(names.ANNOTATION_SPEC) or "null")
    current = {"version": spec.version, "router": spec.router_version}
    if recorded is not None and {"router": "", **recorded} == current:
        return None
    event = None
    if recorded is not None:
        for version in filter(None, current.values()):
            if reason := unsupported_reason(version):
                return ClusterEvent("VersionRefused", f"{reason}; the cluster was not changed", "Warning")
        templates = stateful_set(spec, 0), router_deployment(spec, 0)
        with suppress(NotFound):
            initconf = objects.initconf(spec)
            await kube.patch("configmaps", initconf["metadata"]["name"], {"data": initconf["data"]}, spec.namespace)
        for resource, template in zip(("statefulsets", "deployments"), templates, strict=True):
            with suppress(NotFound):
                await _update_images(kube, resource, template)
        event = ClusterEvent("VersionChange", f"Propagating spec.version={spec.version} (was {recorded['version']})")
    patch = {"metadata": {"annotations": {names.ANNOTATION_SPEC: json.dumps(current)}}}
    await kube.patch("innodbclusters", spec.name, patch, spec.namespace)
    return event


async def _update_images(kube: Kube, resource: str, template: Object) -> None:
    """Copy the container images from `template` to the live workload of the same name, and change nothing else."""
    meta = template["metadata"]
    live = await kube.get(resource, meta["name"], meta["namespace"])
    images = _images_by_container(template)
    pod = live["spec"]["template"]["spec"]
    patch = {
        key: [{**container, "image": images.get(container["name"], container["image"])} for container in pod[key]]
        for key in ("containers", "initContainers")
        if pod.get(key)
    }
    if any(patch[key] != pod[key] for key in patch):
        # Include the resourceVersion, because the patch replaces whole lists that another client may have changed.
        version = {"resourceVersion": live["metadata"]["resourceVersion"]}
        body = {"metadata": version, "spec": {"template": {"spec": patch}}}
        await kube.patch(resource, meta["name"], body, meta["namespace"])


def _images_by_container(obj: Object) -> dict[str, str]:
    pod = obj["spec"]["template"]["spec"]
    return {
        container["name"]: container["image"]
        for key in ("containers", "initContainers")
        for container in pod.get(key) or []
    }

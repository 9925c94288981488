"""Parse and validate the spec of an InnoDBCluster."""

import json
import re
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from tiphys.local.innodbcluster import names
from tiphys.local.mysql.versions import TESTED

MAX_NAME = 28
"""Maximum cluster name length. Oracle's operator enforces it because other object names are derived from it."""

_GROUP_NAMESPACE = uuid.UUID("5f2c8a51-7c0e-4a7e-9d63-6c8f7b1f6a10")


class InvalidSpec(Exception):
    """The spec is invalid. The message names the field."""


@dataclass(frozen=True)
class ClusterSpec:
    """The supported fields of an InnoDBCluster.

    Attributes:
        secret_name: Name of the Secret with the root account.
        instances: Number of servers.
        base_server_id: The server_id of the pod with ordinal 0.
        version: MySQL version, used as the image tag.
        router_version: Router version, if specified separately.
        mycnf: Additional mysqld configuration, applied only at creation.
        claim: Overrides for the volume claim template's spec.
        pod: Overrides for the server pods' spec, labels and annotations.
        router_pod: Overrides for the Router pods' spec, labels and annotations.
        plain_names: Whether to name the accounts as operator 9.1 did. It applies only when their Secrets are created.
    """

    name: str
    namespace: str
    uid: str
    secret_name: str
    instances: int
    routers: int
    base_server_id: int
    version: str
    mycnf: str
    router_version: str
    claim: Mapping[str, Any]
    pod: Mapping[str, Any]
    router_pod: Mapping[str, Any]
    plain_names: bool

    @property
    def group_name(self) -> str:
        """The replication group's UUID, derived deterministically from the InnoDBCluster's UID."""
        return str(uuid.uuid5(_GROUP_NAMESPACE, self.uid))


def parse(obj: Mapping[str, Any]) -> ClusterSpec:
    """Parse and validate an InnoDBCluster.

    Raises:
        InvalidSpec: A field is invalid. The message gives its path and the expected value.
    """
    meta, spec = obj["metadata"], obj.get("spec") or {}
    name = meta["name"]
    if len(name) > MAX_NAME:
        raise InvalidSpec(f"metadata.name: {name!r} has {len(name)} characters, but at most {MAX_NAME} are allowed")
    if not re.fullmatch(r"[a-z]([-a-z0-9]*[a-z0-9])?", name):
        raise InvalidSpec(f"metadata.name: {name!r} must consist of lowercase letters, digits and hyphens")
    if not spec.get("secretName"):
        raise InvalidSpec(
            "spec.secretName: missing; set it to the name of a Secret with rootUser, rootHost and rootPassword"
        )
    instances = _number(spec.get("instances", 1), "spec.instances", 1, 9)
    router = spec.get("router") or {}
    return ClusterSpec(
        name=name,
        namespace=meta["namespace"],
        uid=meta["uid"],
        secret_name=str(spec["secretName"]),
        instances=instances,
        routers=_number(router.get("instances", 1), "spec.router.instances", 0, 100),
        base_server_id=_number(spec.get("baseServerId", 1000), "spec.baseServerId", 0, 4294967195),
        version=str(spec.get("version") or recorded_version(obj) or TESTED),
        router_version=str(router.get("version") or ""),
        mycnf=str(spec.get("mycnf") or ""),
        claim=spec.get("datadirVolumeClaimTemplate") or {},
        pod=_overlay(spec, "podSpec", "podLabels", "podAnnotations"),
        router_pod=_overlay(router, "podSpec", "podLabels", "podAnnotations"),
        plain_names=_operator_version(meta) == "9.1",
    )


def _operator_version(meta: Mapping[str, Any]) -> str:
    """Return the release series of the operator to imitate. A full version such as 9.1.0-2.2.2 is accepted too."""
    value = str((meta.get("annotations") or {}).get(names.ANNOTATION_OPERATOR) or "9.3")
    series = ".".join(value.strip().split(".")[:2])
    if series not in ("9.1", "9.3"):
        raise InvalidSpec(f"metadata.annotations[{names.ANNOTATION_OPERATOR}]: {value!r} must be 9.1 or 9.3")
    return series


def recorded_version(obj: Mapping[str, Any]) -> str:
    """Return the version that the operator last applied, or an empty string if it has not processed the cluster."""
    text = (obj["metadata"].get("annotations") or {}).get(names.ANNOTATION_SPEC)
    return str(json.loads(text)["version"]) if text else ""


def _number(value: Any, path: str, lowest: int, highest: int) -> int:
    if not isinstance(value, int) or isinstance(value, bool) or not lowest <= value <= highest:
        raise InvalidSpec(f"{path}: {value!r} is not an integer from {lowest} to {highest}")
    return value


def _overlay(spec: Mapping[str, Any], pod: str, labels: str, annotations: str) -> Mapping[str, Any]:
    meta = {"labels": spec.get(labels) or {}, "annotations": spec.get(annotations) or {}}
    return {"metadata": meta, "spec": spec.get(pod) or {}}


def merged(base: Any, override: Any, path: str = "") -> Any:
    """Return `base` with `override` merged into it.

    Dicts are merged by key. Containers, volumes and environment variables are merged by name. Other lists are replaced.
    """
    if isinstance(base, Mapping) and isinstance(override, Mapping):
        keys = [*base, *(key for key in override if key not in base)]
        return {
            key: merged(base[key], override[key], key) if key in base and key in override else {**base, **override}[key]
            for key in keys
        }
    if path in ("containers", "initContainers", "volumes", "env") and isinstance(base, list) and override:
        names = {item["name"]: item for item in override}
        merged_items = [merged(item, names.pop(item["name"])) if item["name"] in names else item for item in base]
        # Skip the settings for init containers that only Oracle's operator has.
        return [*merged_items, *(item for name, item in names.items() if name not in ("fixdatadir", "initconf"))]
    return override

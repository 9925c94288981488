"""The parts of Tiphys that can be installed separately."""

from typing import Any

from steps.clients.kube.metadata import Meta

LABEL = "tiphys.dev/part"
"""Label that assigns an object to an optional part of Tiphys, such as `events`. Required objects lack this label."""

KIT = "kit"
"""The required part of Tiphys, called the team kit: templates, schedules, service accounts and settings.

It needs no long-running pods or cluster-wide permissions.
"""
NODES = "nodes"
"""The node permissions part: cluster-wide RBAC rules for drain drills, which an administrator grants to a namespace."""
EVENTS = "events"
"""The events part: the event bus, EventSources and Sensors, with their service accounts."""
DELEGATION = "delegation"
"""The admission policy, and the Roles that would be an administrator's without it."""
VOLUME = "backup-volume"
ACTIVATION = "activation"
"""The hook that starts new schedules. `tiphys install` does its work itself."""
NAMESPACE = "namespace"


def part_of(manifest: dict[str, Any]) -> str:
    if manifest["kind"] == "Namespace":
        return NAMESPACE
    return Meta(manifest).labels.get(LABEL, KIT)


def suffixed(name: str, namespace: str) -> str:
    """Return the name of a cluster-scoped object with the namespace appended."""
    return f"{name}-{namespace}"


def with_suffix(manifest: dict[str, Any], namespace: str) -> dict[str, Any]:
    """Add `namespace` as a name suffix to a node permission object. Return any other object unchanged."""
    if part_of(manifest) != NODES:
        return manifest
    fields = [key for key in ("metadata", "roleRef") if key in manifest]
    return manifest | {key: {**manifest[key], "name": suffixed(manifest[key]["name"], namespace)} for key in fields}

"""Adapters for code that uses the stand-in operator's API as of commit 777ac35."""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.metadata import Instance
from tiphys.local.innodbcluster.sql import Session
from tiphys.local.operator import backups, publish
from tiphys.local.process.pace import PACES

_Function = Callable[..., Any]
_Object = Mapping[str, Any]

API = "/apis/mysql.oracle.com/v2"
replicaset_log = logging.getLogger("tiphys.local.controllers.replicaset")


def shared_context(
    current: _Function, self: Any, kube: Kube, clusters: Any, pods: Any, threads: Any, pace: Any
) -> None:
    """Convert the former `pre_stop_seconds` argument to the `Pace` object that the current API expects."""
    if isinstance(pace, int):
        pace = replace(PACES["quick"], pre_stop_seconds=pace)
    current(self, kube, clusters, pods, threads, pace)


def pre_stop_seconds(shared: Any) -> Any:
    return shared.pace.pre_stop_seconds


def cluster_key(controller: Any) -> Any:
    return controller._context.key


def cluster_parts(controller: Any) -> Any:
    return controller._context.shared


def backup_pod(obj: _Object, spec: Any, cluster: _Object) -> dict[str, Any]:
    """Return a standalone Pod that runs a MySQLBackup, built from the pod template of the backup's Job."""
    job = backups.backup_job(obj, spec, cluster)
    template = job["spec"]["template"]
    metadata = {**job["metadata"], **template["metadata"]}
    metadata["labels"] = {"job-name": metadata["name"], **metadata["labels"]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def create_metadata(
    current: _Function, first: Any, admin: Any, cluster_name: str, group_name: str, accounts: Any
) -> None:
    """Convert the former argument, the primary's address, to the `Instance` object that the current API expects."""
    if isinstance(first, str):
        with Session(admin.user, admin.password, address=first, read_seconds=30) as session:
            [(uuid, host)] = session.rows("SELECT @@server_uuid, @@hostname")
        first = Instance(str(uuid), first, str(host))
    current(first, admin, cluster_name, group_name, accounts)


def may_begin(current: _Function, self: Any, join: Any, diagnosis: Any, expected: int, busy: bool) -> bool:
    """Return whether a member may start to join the group.

    The adapter calls the current implementation and adds one rule. If the group has no ONLINE majority, a member may
    not rejoin while the operator is busy with another member.
    """
    group = diagnosis.group
    lacks_majority = group is not None and 2 * sum(peer.state == "ONLINE" for peer in group.peers) <= expected
    return bool(current(self, join)) and not (busy and join.rejoin and lacks_majority)


def membership(current: _Function, member: Any, diagnosis: Any, old: _Object) -> Any:
    return current(member, diagnosis.group)


async def publish_member(current: _Function, kube: Kube, pod: _Object, member: Any, diagnosis: Any) -> str | None:
    """Publish a member's state. Return the new status if the member's ID, status or role changed, or else None."""
    annotations = pod["metadata"].get("annotations") or {}
    old = json.loads(annotations.get(names.ANNOTATION_MEMBERSHIP) or "{}")
    new = publish.membership(member, diagnosis.group)
    await current(kube, pod, member, diagnosis)
    changed = new is not None and any(old.get(key) != new[key] for key in ("memberId", "status", "role"))
    return str(new["status"]) if new and changed else None


async def publish_status(
    current: _Function, kube: Kube, cluster: _Object, status: str, online: int, created: bool
) -> bool:
    """Publish the cluster's status unless it is empty, and record the creation time of a new cluster."""
    changed = bool(status and await current(kube, cluster, status, online))
    if created and not (cluster.get("status") or {}).get("createTime"):
        await publish.record_creation(kube, cluster)
        return True
    return changed


async def set_finalizer(kube: Kube, resource: str, obj: _Object, finalizer: str, present: bool) -> None:
    change = publish.add_finalizer if present else publish.remove_finalizers
    await change(kube, resource, obj, finalizer)

"""Simulates a lost node: its processes are frozen, and its objects change as Kubernetes' node controller does it."""

import copy
import os
import signal
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from steps.clients.kube.api import Object
from steps.clients.kube.pods import conditions, has_condition, is_terminating, name_of
from steps.core.documents import lookup
from steps.core.timestamps import format_time, parse_time
from tiphys.local.api.client import Kube
from tiphys.local.kubelet.processes import members
from tiphys.local.kubelet.records import ContainerRecord

LOST_AT = "local.tiphys.dev/lost-at"
FROZEN = "frozen"
"""File in a frozen pod's folder, with the name of its node. It outlasts the Pod object and a restart of the kubelet."""
_NOT_READY_AFTER = timedelta(seconds=50)
_EVICTED_AFTER = _NOT_READY_AFTER + timedelta(minutes=5)
_TAINT = "node.kubernetes.io/unreachable"


def lost_at(node: Object) -> datetime | None:
    return parse_time(lookup(node, "metadata", "annotations", LOST_AT))


def frozen_pods(home: Path) -> dict[Path, str]:
    """Return the node of each frozen pod, by the pod's folder."""
    return {file.parent: file.read_text() for file in home.glob(f"pods/*/{FROZEN}")}


def freeze(folder: Path, node: str) -> None:
    with suppress(FileNotFoundError):  # The pod has not been accepted yet, or has just been removed.
        (folder / FROZEN).write_text(node)
    _send(folder, signal.SIGSTOP)


def thaw(folder: Path) -> None:
    _send(folder, signal.SIGCONT)


def container_ids(folder: Path) -> set[str]:
    names = [record.name.removesuffix(".run.json") for record in folder.glob("*.run.json")]
    return {ContainerRecord.load(folder / name).container_id for name in names} - {""}


def _send(folder: Path, number: signal.Signals) -> None:
    for container_id in container_ids(folder):
        for pid in members(container_id):
            with suppress(ProcessLookupError):
                os.kill(pid, number)


async def mark_lost(kube: Kube, node: Object, pods: Sequence[Object], since: datetime) -> None:
    """Make the changes that are due for a node that has been silent since a time, and for its pods."""
    silence = datetime.now(UTC) - since
    if silence < _NOT_READY_AFTER:
        return
    noticed = {"lastTransitionTime": format_time(since + _NOT_READY_AFTER)}
    if has_condition(node, "Ready"):
        await set_taints(kube, node, ("NoSchedule", "NoExecute"))
        unknown = {"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown", **noticed}
        await kube.patch("nodes", name_of(node), {"status": {"conditions": [unknown]}}, subresource="status")
    for pod in copy.deepcopy(pods):
        if has_condition(pod, "Ready"):
            conditions(pod)["Ready"].update(status="False", **noticed)
            await kube.replace("pods", pod, subresource="status")
        if silence >= _EVICTED_AFTER and not is_terminating(pod):
            await kube.delete("pods", name_of(pod), pod["metadata"]["namespace"], uid=pod["metadata"]["uid"])


async def set_taints(kube: Kube, node: Object, effects: Sequence[str]) -> None:
    """Replace the taints that mark a node as unreachable."""
    others = [taint for taint in lookup(node, "spec", "taints") or [] if taint["key"] != _TAINT]
    own = [{"key": _TAINT, "effect": effect} for effect in effects]
    await kube.patch("nodes", name_of(node), {"spec": {"taints": others + own or None}})

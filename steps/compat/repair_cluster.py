"""Parts of the `repair-cluster` steps of earlier releases, whose work the frame now does."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from steps.cluster.locks.hold import HeldLock, hold_lock
from steps.cluster.model.client import Kube
from steps.cluster.operations.repair.plan import Outsider
from steps.core import advice
from steps.core.declare import option
from steps.core.errors import Refused
from steps.orchestration.diagnosis.group import rebuild_advice
from steps.runbooks.repair_cluster import locks
from steps.runbooks.repair_cluster.step import RepairOptions


def decision_options(function: Callable[..., Any]) -> Any:
    for name in ("fenced", "winner", "accept"):
        declared = RepairOptions.__dataclass_fields__[name].metadata
        function = (declared["shared"] or option(f"--{name}", **declared["attributes"]))(function)
    return function


@contextmanager
def repair_lock(kube: Kube, cluster: str, workflow: str, *, is_running: bool, seconds: float) -> Iterator[HeldLock]:
    if reasons := locks.lock_refusals(kube, cluster, workflow, is_running=is_running):
        raise Refused.because(reasons)
    state = locks.takeover_state(kube, cluster, workflow)
    with hold_lock(kube, cluster, workflow, "repair-cluster", state=state, expires_after=seconds) as held:
        locks.drop_superseded(held)
        yield held


def rebuild_commands(cluster: str, outsiders: Iterable[Outsider]) -> list[str]:
    return advice.lines([rebuild_advice(cluster, each) for each in outsiders], "")

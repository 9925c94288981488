"""Explains which run a queued run waits for. All functions are pure."""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import is_over, nodes_of, phase_of, template_of
from steps.core.documents import lookup
from steps.core.runbook import BACKUP, declarations, priority_of
from steps.core.text import join_names
from steps.orchestration.stuck.lost import LostStep


def awaited_locks(run: Object) -> set[str]:
    """Return Argo's keys of the locks for which a run waits."""
    if is_over(run):
        return set()
    # Argo 4.1 leaves a lock in the run's list `waiting` after acquiring it, so a started run's nodes decide.
    pending = [node for node in nodes_of(run).values() if node.get("phase") == "Pending"]
    of_steps = {lookup(node, "synchronizationStatus", "waiting") for node in pending} - {None, ""}
    of_run = _locks(run, "waiting") if phase_of(run) == "Pending" else set()
    return of_steps | of_run


def held_locks(run: Object) -> set[str]:
    """Return Argo's keys of the locks that a run holds."""
    return set() if is_over(run) else _locks(run, "holding")


def _locks(run: Object, state: str) -> set[str]:
    keys = set()
    for kind in ("mutex", "semaphore"):
        entries = lookup(run, "status", "synchronization", kind, state) or []
        # A released semaphore keeps its entry, without holders.
        keys |= {each[kind] for each in entries if each.get("holder") or each.get("holders")}
    return keys


def why_waiting(run: Object, runs: Sequence[Object], lost: Sequence[LostStep]) -> str:
    """Return a clause to follow the run's name, or an empty string if it waits for neither a lock nor a lost node."""
    nodes = {step.run: step.node for step in lost}
    if name_of(run) in nodes and not is_over(run):
        return f"has a step on the lost node {nodes[name_of(run)]}"
    others = [each for each in runs if name_of(each) != name_of(run)]  # `runs` may be newer, and show it as the holder.
    for key in sorted(awaited_locks(run)):
        holders = [other for other in others if key in held_locks(other)]
        described = [_describe(holder, run, nodes.get(name_of(holder), "")) for holder in holders]
        if described:
            return f"waits for the lock {key.rpartition('/')[2]}, held by {join_names(described)}"
    return ""


def _describe(holder: Object, waiting: Object, lost_node: str) -> str:
    name = name_of(holder)
    if lost_node:
        return f"{name} (its node {lost_node} is lost)"
    is_urgent = bool(priority_of(template_of(waiting)))
    # A run that only reads the cluster can be stopped without leaving a change unfinished.
    if is_urgent and _only_reads(holder):
        return f"{name} (to stop it: tiphys stop {name} -n {lookup(holder, 'metadata', 'namespace')})"
    return name


def _only_reads(run: Object) -> bool:
    runbook = declarations().get(template_of(run))
    return runbook is not None and runbook.lock == BACKUP and not runbook.needs_approval

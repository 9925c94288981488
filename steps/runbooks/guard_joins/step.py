"""The `guard-joins` step, which runs for as long as its cluster has the join guard's label."""

import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import click

from steps.cluster.locks.record import read_annotation
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.policy.declared import may_be_on
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import now, poll
from steps.core.termination import stop_on_sigterm
from steps.orchestration.auto_repair.rejoin import rejoin_if_allowed

LABEL_SECONDS = 5.0
_EVENT_SECONDS = 30.0
"""Interval between two checks of the label and the members' events, once all members have one."""
_REMOVE_SECONDS = 60.0


@dataclass(frozen=True)
class GuardJoinsOutputs:
    summary: str = parameter("Reason why the guard stopped.", is_global=True)


@step("guard-joins")
@target_options
@option("--remove", type=click.BOOL, default=False, help="Only drop the guard's event from every member, and end.")
def guard_joins(namespace: str, cluster: str, remove: bool = False) -> GuardJoinsOutputs:
    """Follow each tagged transaction with an untagged one, while the cluster has the label tiphys.dev/join-guard.

    The step also keeps a scheduled event on every member that does the same, and drops it when the label is removed.
    While a member is missing, it takes the shortcuts past the operator's timers.
    If the cluster allows automatic repairs, it rejoins a restarted server that the operator has missed.
    """
    kube, terminated = client.connect(namespace), stop_on_sigterm()
    handle = ClusterHandle(kube, cluster)
    if remove:
        return _remove(handle)
    reads = kube.caching()
    with (
        guarding_joins(handle) as online_members,
        skipping_timers(handle, is_needed=lambda: online_members() != reads.cluster(cluster).server_count),
    ):
        return _guard(handle, terminated)


def _guard(cluster: ClusterHandle, terminated: Callable[[], str]) -> GuardJoinsOutputs:
    ended = GuardJoinsOutputs(f"no cluster {cluster} has the label {JOIN_GUARD}=on")
    next_check, reported = now(), list[str]()
    uid = ""
    for _ in poll(math.inf, LABEL_SECONDS):
        if terminated():
            break
        if now() < next_check:
            continue
        with suppress(Temporary):
            reads = cluster.kube.caching()
            resource = reads.find_cluster(cluster.name)
            # A restore may have created another cluster of this name since the last check.
            if resource is None or resource.is_being_deleted or uid not in ("", resource.uid):
                return ended
            uid = resource.uid
            if read_annotation(resource) is not None:  # That run may change the same server variables.
                continue
            is_on = may_be_on(reads, resource, JOIN_GUARD)
            problems = reconcile_guard_events(ClusterHandle(reads, cluster.name))
            if problems:
                rejoin_if_allowed(cluster)
            if not problems and not is_on:
                return ended
            if not problems:
                next_check = now() + _EVENT_SECONDS
            elif problems != reported:
                log("join-guard-event-postponed", cluster=cluster.name, why=" ".join(problems))
            reported = problems
    raise Temporary("The join guard was stopped.")  # After an eviction, Argo's retry is faster than the schedule.


def _remove(cluster: ClusterHandle) -> GuardJoinsOutputs:
    cluster.read()  # Raises an error if the cluster does not exist.
    for _ in poll(_REMOVE_SECONDS, LABEL_SECONDS):
        if not (problems := reconcile_guard_events(cluster, remove=True)):
            return GuardJoinsOutputs(f"No member of {cluster} has the join guard's event any more.")
    raise StepError(f"Some members of {cluster} may still have the join guard's event. {' '.join(problems)}")

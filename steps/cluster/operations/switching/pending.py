"""Waits for a group action whose caller is gone. It still changes the primary, so the cluster must stay locked."""

from collections.abc import Callable
from contextlib import suppress

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.switching.rules import is_short, open_work
from steps.cluster.state.activity.model import MemberActivity, describe_sessions
from steps.cluster.state.activity.read import activity_session, read_group_action, read_member
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import read_topology
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll

WAIT_SECONDS = 60.0


def wait_for_group_action(cluster: ClusterHandle, stop_reason: Callable[[], str] = lambda: "") -> None:
    """Return when no switch is running in MySQL. Raise Temporary if one outlasts `WAIT_SECONDS`."""
    for attempt, _ in enumerate(poll(WAIT_SECONDS, interval=0.5)):
        if not (pending := pending_action(cluster)):
            return
        if attempt == 0:
            log("group-action-awaited", cluster=cluster.name, missing=f"the end of a switch in MySQL; {pending}")
        if stop_reason():
            break
    raise Temporary(
        f"A switch of {cluster} is still running in MySQL, and cannot be cancelled: {pending}. End what it waits for. "
        "The CronWorkflow reap then resumes the scheduled events and releases the cluster lock."
    )


def pending_action(cluster: ClusterHandle) -> str:
    """Describe a running switch. The result is empty if the group is down, because a repair must not wait for it."""
    with suppress(StepError):
        credentials = find_login(cluster.kube, cluster.read()).credentials
        members = read_topology(cluster.with_credentials(credentials)).members
        for member in (each for each in members if each.is_primary and each.is_online):
            with activity_session(member, credentials) as connection:
                stage = read_group_action(connection)
            if stage:
                return _describe(stage, read_member(member, credentials))
    return ""


def _describe(stage: str, primary: MemberActivity) -> str:
    blockers = primary.applier_blockers or [each for each in open_work([primary]) if not is_short(each)]
    return f"it waits for {describe_sessions(blockers)}" if blockers else stage

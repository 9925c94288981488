"""Starts Group Replication on servers that have restarted, and that the operator has not brought back.

The operator rejoins a server when it sees the restart count of its container change. Since 9.7, a new operator process
takes the first count that it sees for normal, so it misses a server that has restarted together with it
(`ephemeral_value_changed` in 26.10.0-2.3.2). Before 9.6, it does not repeat a rejoin that has failed.
"""

from collections.abc import Collection

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import SERVER_PORT, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.unconfigured import unconfigured_servers
from steps.cluster.operations.repair import actions
from steps.cluster.operations.repair.plan import Action, Kind, RepairPlan, Request, make_plan
from steps.cluster.operations.repair.state import Survey
from steps.cluster.operations.repair.survey import Surveyor, has_started_replication
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION
from steps.cluster.state.topology import Topology, server_addresses
from steps.core.errors import StepError
from steps.core.log import log

HEAD_START_SECONDS = 25
"""Time after a server's start in which the operator can act first. The server's container is ready after about 15 s."""

_NO_DECISIONS = Request(may_force=False, may_wait=False)


def forgotten_servers(cluster: ClusterHandle, topology: Topology) -> list[str]:
    """Return the servers on which START GROUP_REPLICATION has not run since mysqld started.

    That excludes a server which a person has taken out of the group, and one whose rejoin has failed. New pods and new
    members are excluded too, because the operator keeps trying to add them.
    """
    outside = {pod for pod, view in topology.views.items() if not view.group}
    if not outside:
        return []
    outside.difference_update(unconfigured_servers(cluster.read()))
    pods = [pod for pod in cluster.servers() if CREATION_ANNOTATION not in Meta(pod).annotations]
    addresses = {pod: address for pod, address in server_addresses(pods).items() if pod in outside}
    return sorted(pod for pod, address in addresses.items() if not _has_started(cluster, pod, address))


def _has_started(cluster: ClusterHandle, pod: str, address: str) -> bool:
    with session(address, SERVER_PORT, cluster.credentials, what=pod) as connection:
        return has_started_replication(connection)


def start_forgotten(cluster: ClusterHandle, topology: Topology, head_start: int = HEAD_START_SECONDS) -> bool:
    """Find the forgotten servers, and call `start_next` if the operator would act on them too.

    The operator starts a group that is down only if it reaches every server. Errors are only logged, because
    `check-cluster` reports a server that stays outside the group.
    """
    try:
        forgotten = forgotten_servers(cluster, topology)
        may_act = topology.quorum or len(forgotten) == topology.expected
        return bool(forgotten) and may_act and start_next(cluster, forgotten, head_start)
    except StepError as error:
        log("warning-given", message=f"A server of {cluster} may stay outside the group. {error} Run check-cluster.")
        return False


def start_next(cluster: ClusterHandle, forgotten: Collection[str], head_start: int = HEAD_START_SECONDS) -> bool:
    """Bring back one forgotten server, if that is due and needs no decision. Return whether to call this again.

    Args:
        head_start: Seconds for which a server must have been running.
    """
    surveyor = Surveyor(cluster)
    survey, plan = _look(surveyor)
    returning = _returning(survey, plan, forgotten)
    action = _next_start(plan, returning)
    if action is None or survey.servers[action.pod].uptime < head_start:
        return bool(returning)
    affected = [action.pod] if action.kind is Kind.REJOIN else list(survey.servers)
    with actions.excluding_shell(survey, affected, cluster.credentials):
        survey, plan = _look(surveyor)  # The operator may have acted before the servers were locked.
        if _next_start(plan, _returning(survey, plan, forgotten)) == action:
            log("forgotten-server-started", cluster=cluster.name, pod=action.pod, what=action.text)
            actions.take(cluster.kube, cluster.credentials, survey, action)
    return True


def _look(surveyor: Surveyor) -> tuple[Survey, RepairPlan]:
    survey = surveyor.survey()
    return survey, make_plan(survey, _NO_DECISIONS)


def _returning(survey: Survey, plan: RepairPlan, forgotten: Collection[str]) -> list[str]:
    """Return the forgotten servers that can return without a loss, now or once the group has expelled them."""
    starts_with_loss = not plan.is_running and bool(plan.losses or plan.spreads)
    if plan.refusals or starts_with_loss:
        return []
    outsiders = {each.pod for each in plan.outsiders}
    unstarted = [pod for pod, status in survey.servers.items() if not status.has_started]
    return [pod for pod in unstarted if pod in forgotten and pod not in outsiders]


def _next_start(plan: RepairPlan, pods: Collection[str]) -> Action | None:
    """Return the action that starts one of `pods`, unless another action must come before it."""
    if not plan.is_running:
        return next((each for each in plan.actions[:1] if each.kind is Kind.BOOTSTRAP and each.pod in pods), None)
    first_actions = (next((each for each in plan.actions if each.pod == pod), None) for pod in pods)
    return next((each for each in first_actions if each and each.kind is Kind.REJOIN), None)

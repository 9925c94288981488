"""The part of the diagnosis that looks at sessions, connections and Routers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.health.servers import judge_full_members, read_full_members
from steps.cluster.health.stalls.cures import Cures
from steps.cluster.health.stalls.findings import judge_sessions, judge_shortages
from steps.cluster.health.stalls.routers import check_routers
from steps.cluster.model.client import Kube
from steps.cluster.operations.repair.state import Survey
from steps.cluster.state.activity.model import MemberActivity
from steps.cluster.state.activity.read import read_activity
from steps.cluster.state.waiting import ClusterSnapshot


@dataclass(frozen=True, kw_only=True)
class SessionCauses:
    """The findings, by the point at which their cures come.

    Attributes:
        stalls: Locks that stop clients. They can also use up the connections, so they come first.
        hidden_servers: Full servers that the survey has missed. A repair would take them for failed ones.
        refusals: Other servers, and Routers, that refuse clients.
    """

    members: Sequence[MemberActivity]
    stalls: Sequence[Finding]
    hidden_servers: Sequence[Finding]
    refusals: Sequence[Finding]
    warnings: Sequence[Finding]


def read_session_causes(
    kube: Kube, snapshot: ClusterSnapshot, survey: Survey, credentials: Credentials, timeout: float
) -> SessionCauses:
    topology = snapshot.topology
    cures = Cures(survey.cluster, kube.namespace)
    members = read_activity([each for each in topology.members if each.address and each.state == "ONLINE"], credentials)
    # Without a quorum, every write waits, and ending a session does not help.
    sessions = judge_sessions(members, cures) if topology.quorum else []
    full = read_full_members(topology, credentials, timeout)
    # The number of connections can differ between two readings, and either of them can be refused.
    shortages = {each.pod: judge_shortages([each], cures) for each in members}
    for pod in full:
        shortages[pod] = _critical(shortages.get(pod, [])) or judge_full_members(survey.cluster, [pod], kube.namespace)
    hidden = [finding for pod, found in shortages.items() if pod not in survey.servers for finding in found]
    refusals = [finding for pod, found in shortages.items() if pod in survey.servers for finding in found]
    primary_has_room = any(each.load.is_primary and not _critical(shortages[each.pod]) for each in members)
    refusals += check_routers(kube, snapshot.routers, credentials, members if primary_has_room else [], cures)
    primaries = {each.pod for each in topology.members if each.role == "PRIMARY"}
    unread = [_unread(each) for each in members if each.pod in primaries and not each.is_complete]
    return SessionCauses(
        members=members,
        stalls=_critical(sessions),
        hidden_servers=_critical(hidden),
        refusals=_critical(refusals),
        warnings=[each for each in (*sessions, *hidden, *refusals, *unread) if each.severity != CRITICAL],
    )


def _critical(findings: Sequence[Finding]) -> list[Finding]:
    return [each for each in findings if each.severity == CRITICAL]


def _unread(primary: MemberActivity) -> Finding:
    seen = f"the locks on the primary {primary.pod} could not all be read"
    action = "check the load of that server and the network to it, then run check-cluster again"
    if primary.load.may_lack_rows:
        action = "set performance_schema_max_thread_instances and performance_schema_max_metadata_locks to -1"
    elif not primary.load.shows_locks:
        action = "enable the instrument wait/lock/metadata/sql/mdl of the Performance Schema"
    return Finding("sessions", WARNING, seen, "a stall would not be found", action)

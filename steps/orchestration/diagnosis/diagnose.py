"""Finds the causes of an incident, and the next step towards its end. Nothing is changed."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from steps.backups.status.divergence import diverged_findings
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.events import check_events
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, advice_of
from steps.cluster.health.members import judge_saturation
from steps.cluster.health.new_servers import judge_new_servers
from steps.cluster.health.servers import judge_full_members, read_full_members
from steps.cluster.health.stalls.cures import Cures
from steps.cluster.health.stalls.findings import judge_sessions, judge_shortages
from steps.cluster.health.stalls.routers import check_routers
from steps.cluster.health.storage import new_volume_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.unconfigured import unconfigured_servers
from steps.cluster.operations.repair.failed_rejoin import failed_rejoins
from steps.cluster.operations.repair.plan import Outsider, Request, make_plan
from steps.cluster.operations.repair.state import Survey
from steps.cluster.operations.repair.survey import Surveyor
from steps.cluster.state.activity.model import MemberActivity
from steps.cluster.state.activity.read import read_activity
from steps.cluster.state.divergence import MemberComparison, compare_members
from steps.cluster.state.facts.read_facts import read_errant
from steps.cluster.state.login import Login, find_login
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.advice import Advice, Risk
from steps.core.submission import submit
from steps.core.text import sentence
from steps.orchestration.diagnosis import causes, group
from steps.orchestration.diagnosis.deleted import empty_group, recreated_cluster, unfinished_deletion
from steps.orchestration.diagnosis.resources import read_resources

_CONSEQUENCES = (
    *("quorum", "primary", "members", "pods", "writes", "reads", "routers", "operator", "servers"),
    *("divergence", "errant transactions", "deleted claim"),
)
"""The checks whose advice is that of the diagnosis."""
_STALE = ("operator", "role labels")
"""The checks of values that the operator updates only at its next event. They need no action."""


@dataclass(frozen=True)
class Diagnosis:
    """The causes that were found, and the ways to remove the first one, best first.

    `errant` and `comparison` are not read while a cause may block the queries, or make a sound member look ahead.
    """

    causes: Sequence[Finding] = ()
    advice: Sequence[Advice] = ()
    errant: Mapping[str, str] | None = None
    comparison: MemberComparison = field(default_factory=MemberComparison)
    activity: Sequence[MemberActivity] = ()

    def explain(self, findings: Sequence[Finding]) -> list[Finding]:
        """Put the causes before other findings, and replace the advice of those that are only consequences."""
        result = list(self.causes)
        for each in findings:
            if self.advice and each.check in _CONSEQUENCES and each.run:
                each = replace(each, run="", advice=self.advice)
            if not any(_repeats(each, cause) for cause in self.causes):
                result.append(each)
        return result

    def next(self, cluster: str, findings: Sequence[Finding] = ()) -> list[Advice]:
        """Return the output `next`. The advice of other findings is given once the incident is over."""
        problems = [each for level in (CRITICAL, WARNING) for each in findings or self.causes if each.severity == level]
        return list(self.advice) or advice_of(cluster, [each for each in problems if each.check not in _STALE])


def _repeats(finding: Finding, cause: Finding) -> bool:
    """Return whether a cause makes a finding redundant. Each volume has its own finding."""
    if finding.check != cause.check or finding.severity not in (cause.severity, OK):
        return False
    return finding.check != "disk" or finding.severity == OK or finding.pod == cause.pod


def diagnose_cluster(cluster: ClusterHandle) -> Diagnosis:
    login = find_login(cluster.kube, cluster.read())
    return diagnose(cluster.kube, read_cluster(cluster.with_credentials(login.credentials)), login)


def diagnose(kube: Kube, snapshot: ClusterSnapshot, login: Login, timeout: float = 5.0) -> Diagnosis:
    """Diagnose a cluster as far as the step's permissions allow."""
    cluster, credentials, namespace = snapshot.cluster, login.credentials, kube.namespace
    survey = Surveyor(ClusterHandle(kube, cluster.name, credentials)).survey()
    resources = read_resources(kube, cluster, credentials, survey)
    members = [member.pod for member in snapshot.topology.members]
    recreated = empty_group(kube, cluster, members) or recreated_cluster(kube, cluster, snapshot.servers)
    secret = [] if recreated else causes.rejected_secret(cluster, login)  # deploy-cluster also sets root's password.
    # A rejected root Secret prevents a repair only if the operator's account cannot be used either.
    blocking_secret = [] if login.is_operator else secret
    bypassed_secret = secret if login.is_operator else []
    sessions = read_session_causes(kube, snapshot, survey, credentials, timeout)
    startup = causes.startup_obstacles(kube, cluster)
    # A pod that cannot be added must not delay the repair of a cluster that has data.
    has_data = cluster.is_initialized or recreated
    obstacles = [
        *unfinished_deletion(cluster, snapshot.servers),
        *([] if has_data else startup),
        *blocking_secret,
        *resources.exhausted.values(),
        *recreated,
        *causes.blocked_primary(survey, namespace, sessions.members),
        *sessions.stalls,
        *judge_saturation(snapshot.topology, namespace),
        *sessions.hidden_servers,
    ]
    lockouts = [*causes.lockouts(survey, cluster), *sessions.refusals]
    clones = causes.clones(survey, namespace)
    diverged: list[Finding] = []
    events: list[Finding] = []
    errant = None
    comparison = MemberComparison(skipped=["all members, because of the incident"])
    # A server that is down does not block the queries on the others.
    if snapshot.topology.quorum and all(each.check == "memory" for each in obstacles):
        errant = read_errant(snapshot, credentials, timeout)
        comparison = compare_members(snapshot.topology, credentials)
        events = check_events(snapshot, credentials, namespace, timeout)
        diverged = [causes.conflict(cluster.name, pod) for pod in resources.conflicting]
        diverged += diverged_findings(kube, snapshot, credentials, errant or {}, comparison, resources.conflicting)
    plan = make_plan(survey, Request())
    stranded = failed_rejoins(survey, plan, snapshot.servers)
    to_rebuild = {*stranded, *(each.parameters.get("member") for each in advice_of(cluster.name, diverged))}
    if plan.is_running:
        plan = replace(plan, actions=tuple(each for each in plan.actions if not group.is_futile(each, to_rebuild)))
    new_servers = judge_new_servers(cluster, snapshot.topology)
    completion = advice_of(cluster.name, new_servers)
    for_outsider = group.outsider_advice(survey, plan, resources, namespace)
    # Each cure needs those before it. For example, a password can be changed only in a group that accepts writes.
    stages = (
        advice_of(cluster.name, obstacles[:1]),
        group.repair_advice(survey, Request(), plan, resources, namespace),
        advice_of(cluster.name, [*secret, *lockouts][:1]),
        advice_of(cluster.name, clones),
        advice_of(cluster.name, diverged),
        [group.rebuild_advice(cluster.name, Outsider(pod, "a repair could not rejoin it")) for pod in stranded[:1]],
        group.with_completion(for_outsider, completion, unconfigured_servers(cluster), survey, plan),
        new_volume_advice(cluster, resources.deleted_claims, plan.source, "A deleted claim needs a rebuild."),
    )
    found = [*obstacles, *lockouts, *bypassed_secret, *clones, *diverged, *new_servers]
    found += startup if has_data else []
    found += [*sessions.warnings, *resources.warnings, *causes.broken_channels(survey), *events]
    return Diagnosis(found, next(filter(None, stages), []), errant, comparison, sessions.members)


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
    members = read_activity(topology.online_with_address, credentials)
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
    primaries = {each.pod for each in topology.primaries}
    unread = [_unread(each, snapshot.cluster) for each in members if each.pod in primaries and not each.is_complete]
    return SessionCauses(
        members=members,
        stalls=_critical(sessions),
        hidden_servers=_critical(hidden),
        refusals=_critical(refusals),
        warnings=[each for each in (*sessions, *hidden, *refusals, *unread) if each.severity != CRITICAL],
    )


def _critical(findings: Sequence[Finding]) -> list[Finding]:
    return [each for each in findings if each.severity == CRITICAL]


def _unread(primary: MemberActivity, cluster: Cluster) -> Finding:
    seen = f"the locks on the primary {primary.pod} could not all be read"
    impact = "a stall would not be found"
    if not primary.is_instrumented:
        seen += ", because performance_schema is off"
        target = {"cluster": cluster.name, "allow_outage": cluster.server_count < 3 or None}
        cure = submit("set-config", sentence(seen), Risk.DOWNTIME, settings="performance_schema=ON", **target)
        return Finding("sessions", WARNING, seen, impact, advice=[cure])
    action = "check the load of that server and the network to it, then run check-cluster again"
    if primary.load.may_lack_rows:
        action = "set performance_schema_max_thread_instances and performance_schema_max_metadata_locks to -1"
    elif not primary.load.shows_locks:
        action = "enable the instrument wait/lock/metadata/sql/mdl of the Performance Schema"
    return Finding("sessions", WARNING, seen, impact, action)

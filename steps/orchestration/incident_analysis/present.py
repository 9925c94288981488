"""Waits for a failover to end, and checks the cluster's present health."""

from collections.abc import Sequence

from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.mysql.connection import Credentials
from steps.cluster.health import servers
from steps.cluster.health.finding import CRITICAL, UNKNOWN, WARNING, Finding, health, unknown
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.read_facts import read_facts_of_snapshot
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.topology import majority_topology, read_views, server_addresses
from steps.cluster.state.waiting import read_cluster
from steps.core.log import log
from steps.core.polling import poll
from steps.orchestration.diagnosis.diagnose import Diagnosis, diagnose_cluster
from steps.orchestration.incident_analysis.evidence import Evidence
from steps.orchestration.incident_analysis.gather import Gatherer
from steps.orchestration.inspection.judge import judge_facts

HEALTH_SECONDS = 40.0
QUERY_SECONDS = 3.0


def needs_primary(evidence: Evidence) -> bool:
    """Return whether the group has no primary or the primary's pod is terminating.

    Return False if no server could be verified, because the step would not be able to see a new primary either.
    """
    if evidence.is_state_unknown:
        return False
    leaving = {name_of(pod) for pod in evidence.servers if is_terminating(pod)}
    return bool(evidence.servers) and not set(evidence.primaries) - leaving


def wait_for_primary(cluster: ClusterHandle, seconds: float) -> None:
    """Wait up to about `seconds` until the group has a writable primary whose pod is not terminating."""

    def has_primary() -> bool:
        pods = cluster.servers()
        views, silent = read_views(server_addresses(pods), cluster.credentials, timeout=QUERY_SECONDS)
        staying = {name_of(pod) for pod in pods if not is_terminating(pod)}
        return any(
            member.is_primary and member.pod in staying and member.pod in views and views[member.pod].writable
            for member in majority_topology(cluster.name, len(pods), views, silent).members
        )

    log("election-awaited", cluster=cluster.name, seconds=seconds)
    for _ in poll(seconds, interval=1.0):
        if Gatherer().start("primary", has_primary).result():
            return


def check(cluster: ClusterHandle, credentials: Credentials | None) -> list[Finding]:
    """Run the diagnosis, and the checks of check-cluster that cover the group, the Routers and the servers."""
    return check_and_advise(cluster, credentials)[0]


def check_and_advise(cluster: ClusterHandle, credentials: Credentials | None) -> tuple[list[Finding], Diagnosis]:
    if credentials is None:
        return [unknown("health", "the root account could not be read")], Diagnosis()

    def group() -> list[Finding]:
        snapshot = read_cluster(cluster.with_credentials(credentials))
        return judge_facts(read_facts_of_snapshot(cluster.kube, snapshot, credentials, timeout=QUERY_SECONDS))

    def each_server() -> list[Finding]:
        states = read_servers(server_addresses(cluster.servers()), credentials, QUERY_SECONDS)
        judges = (servers.judge_lag, servers.judge_connections, servers.judge_certificates, servers.judge_clocks)
        return [finding for judge in judges for finding in judge(states)]

    gatherer = Gatherer(HEALTH_SECONDS)
    readings = [gatherer.start("health", group), gatherer.start("servers", each_server)]
    diagnosis = gatherer.start("diagnosis", lambda: diagnose_cluster(cluster)).result() or Diagnosis()
    findings = diagnosis.explain([finding for reading in readings for finding in reading.result() or []])
    findings += [unknown(gap.source, gap.reason) for gap in gatherer.gaps]
    return [each.in_namespace(cluster.namespace) for each in findings], diagnosis


def overall(findings: Sequence[Finding], evidence: Evidence) -> str:
    """Return ok, warning or critical. A cluster whose group could not be checked is never ok."""
    if evidence.full or not evidence.primaries:
        return CRITICAL
    is_unchecked = any(finding.check == "health" and finding.severity == UNKNOWN for finding in findings)
    is_degraded = len(evidence.online) < len(evidence.expected_pods)
    return health([*findings, *([Finding("members", WARNING, "")] if is_unchecked or is_degraded else [])])

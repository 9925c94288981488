"""The list of all checks that check-cluster runs, in the order in which they are reported."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from steps.backups.catalog.estimate import RecoveryEstimate
from steps.backups.status.backups import BackupStatus, judge_backups
from steps.backups.status.binlog_checks import Archiving, judge_archiving, judge_recovery
from steps.backups.status.recovery_time import judge_recovery_time
from steps.cluster.health import config_drift, data, members, placement, routers, servers, storage
from steps.cluster.health.config_drift import judge_components
from steps.cluster.health.data import judge_divergence, judge_prepared
from steps.cluster.health.finding import WARNING, Finding, unknown
from steps.cluster.model.operator.names import config_map
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.facts.values import Facts, Placement, Server, Volume
from steps.orchestration.diagnosis.diagnose import Diagnosis


@dataclass(frozen=True)
class Inspection:
    """All data that was collected about one cluster.

    Attributes:
        facts: State of the group, the Routers and the tables.
        servers: State that each server reports about itself.
        placement: Pods, nodes, PodDisruptionBudgets and locks.
        volumes: Data volumes of the servers.
        config: The copy of ``spec.mycnf`` in the cluster's ConfigMap, or None if it could not be read.
        config_error: Reason why the ConfigMap could not be read.
        declaration: Findings about the cluster's labels, annotations and schedules.
        accounts: Findings about the operator and Router accounts of other clusters, and about applications' Secrets.
    """

    facts: Facts
    servers: Sequence[Server]
    placement: Placement
    volumes: Sequence[Volume]
    mycnf: str
    config: str | None
    config_error: str
    protection: BackupStatus
    archiving: Archiving
    comparison: MemberComparison
    declaration: Sequence[Finding]
    accounts: Sequence[Finding]
    diagnosis: Diagnosis
    backup_volume: Sequence[Finding]
    move: Sequence[Finding]
    join_guard: Sequence[Finding]
    certificates: Sequence[Finding]
    replicas: Sequence[Finding]
    mirrors: Sequence[Finding]
    standby: Sequence[Finding]
    sizes: Sequence[Finding]
    runs: Sequence[Finding]
    keys: Sequence[Finding]
    estimate: RecoveryEstimate | None
    max_rto: int | None


BASIC: Mapping[str, Callable[[Facts], list[Finding]]] = {
    "members": members.judge_members,
    "writers": members.judge_writers,
    "operator": members.judge_operator,
    "metadata": members.judge_metadata,
    "pods": members.judge_pods,
    "routers": routers.judge_routers,
    "replication": data.judge_replication,
    "tables": data.judge_tables,
    "restores": data.judge_restores,
}
"""The health checks that need only a cluster's `Facts`, keyed by the subject that each one examines."""


def _configuration(inspection: Inspection) -> list[Finding]:
    findings = config_drift.judge_wanted_settings(inspection.servers, inspection.mycnf, inspection.config)
    if inspection.config is None:
        command = f"kubectl get configmap {config_map(inspection.facts.name)}"
        findings.append(unknown("configuration", inspection.config_error, command, needs_namespace=True))
    return findings


def _unread_primary(inspection: Inspection) -> list[Finding]:
    """Warn if a primary could not be read. Its checks are then `unknown`, which does not count towards `health`."""
    facts = inspection.facts
    read = {server.pod for server in servers.answering(inspection.servers)} - set(facts.topology.unreachable)
    impact = "its checks did not run, so the cluster may have problems that are not listed"
    action = "check the load of that server and the network to it, then run check-cluster again"
    return [
        Finding("servers", WARNING, f"the primary {member.name} could not be read", impact, action)
        for member in facts.topology.members
        if member.is_primary and (member.pod not in read or facts.keyless is None)
    ]


DEEP: Mapping[str, Callable[[Inspection], list[Finding]]] = {
    "divergence": lambda inspection: judge_divergence(inspection.comparison),
    "mode": lambda inspection: members.judge_mode(inspection.servers, inspection.facts.topology),
    "servers": lambda inspection: servers.judge_silence(inspection.servers),
    "unread primary": _unread_primary,
    "lag": lambda inspection: servers.judge_lag(inspection.servers),
    "replicas": lambda inspection: list(inspection.replicas),
    "settings": lambda inspection: config_drift.judge_members_settings(inspection.servers, inspection.mycnf),
    "components": lambda inspection: judge_components(inspection.servers),
    "configuration": _configuration,
    "pending settings": lambda inspection: config_drift.judge_pending_settings(inspection.servers),
    "connections": lambda inspection: servers.judge_connections(inspection.servers),
    "certificates": lambda inspection: [*inspection.certificates, *servers.judge_certificates(inspection.servers)],
    "clocks": lambda inspection: servers.judge_clocks(inspection.servers),
    "storage": lambda inspection: storage.judge_storage(inspection.volumes),
    "spread": lambda inspection: placement.judge_spread(inspection.placement, inspection.facts.topology),
    "sizes": lambda inspection: list(inspection.sizes),
    "cordoned nodes": lambda inspection: placement.judge_cordons(inspection.placement),
    "disruption budget": lambda inspection: placement.judge_budget(inspection.placement, inspection.facts.topology),
    "role labels": lambda inspection: placement.judge_labels(inspection.placement, inspection.facts.topology),
    "router versions": lambda inspection: placement.judge_router_versions(
        inspection.placement, inspection.facts.topology
    ),
    "notes": lambda inspection: placement.judge_notes(inspection.placement, bool(inspection.facts.writers_by_mode)),
    "runs": lambda inspection: list(inspection.runs),
    "protection": lambda inspection: [*inspection.backup_volume, *judge_backups(inspection.protection)],
    "keys": lambda inspection: list(inspection.keys),
    "binlogs": lambda inspection: judge_archiving(inspection.archiving, inspection.protection),
    "recovery time": lambda inspection: judge_recovery_time(
        inspection.estimate, inspection.max_rto, inspection.protection
    ),
    "mirrors": lambda inspection: list(inspection.mirrors),
    "standby": lambda inspection: list(inspection.standby),
    "recovery": lambda inspection: judge_recovery(inspection.servers),
    "XA transactions": lambda inspection: judge_prepared(inspection.servers),
    "declaration": lambda inspection: list(inspection.declaration),
    "accounts": lambda inspection: list(inspection.accounts),
    "move": lambda inspection: list(inspection.move),
    "join guard": lambda inspection: list(inspection.join_guard),
}
"""The health checks that need all collected data (an `Inspection`), keyed by the subject that each one examines."""


def judge_facts(facts: Facts) -> list[Finding]:
    """Return the findings of the checks that need only `Facts`, including the checks that passed."""
    return [finding for judge in BASIC.values() for finding in judge(facts)]


def judge_all(inspection: Inspection) -> list[Finding]:
    """Return the findings of all checks, including those that passed. The causes of an incident come first."""
    deep = [finding for judge in DEEP.values() for finding in judge(inspection)]
    return inspection.diagnosis.explain(judge_facts(inspection.facts) + deep)

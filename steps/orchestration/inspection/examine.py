"""Collects data about one cluster and runs all health checks on it."""

import time
from dataclasses import dataclass, replace

from steps.backups.catalog.model import Catalog
from steps.backups.mirror.checks import check_mirrors
from steps.backups.status.backups import backup_status
from steps.backups.status.binlog_checks import read_archiving
from steps.backups.status.key_checks import check_keys
from steps.backups.status.last_run import check_last_backup
from steps.backups.status.max_age import read_backup_limit
from steps.backups.status.recovery_time import estimate_to_present, max_rto_of
from steps.backups.status.volume import check_backup_volume
from steps.clients.kube.api import Object
from steps.cluster.health.accounts import check_accounts
from steps.cluster.health.application_logins import check_logins
from steps.cluster.health.certificates import check_certificates, check_rejections
from steps.cluster.health.declared import judge_declaration, suggest_protection
from steps.cluster.health.finding import Finding, health, unknown
from steps.cluster.health.join_guard import check_join_guard
from steps.cluster.health.move import check_move
from steps.cluster.health.records import judge_records
from steps.cluster.health.release import judge_release
from steps.cluster.health.replicas import check_replicas
from steps.cluster.health.sizes import suggest_sizes
from steps.cluster.health.standby import judge_role
from steps.cluster.health.storage import judge_claim_sizes
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.cluster.state.facts.read_facts import REGISTRATION_SECONDS, read_facts_of_snapshot
from steps.cluster.state.facts.read_kube import read_config, read_placement
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.facts.read_volumes import read_volumes
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import read_settled_cluster
from steps.core.advice import Advice, ranked
from steps.core.errors import StepError
from steps.orchestration.diagnosis.diagnose import diagnose
from steps.orchestration.diagnosis.space import with_remedies
from steps.orchestration.inspection.judge import Inspection, judge_all
from steps.orchestration.schedules.status import check_schedules
from steps.orchestration.stuck.findings import check_runs


@dataclass(frozen=True)
class CheckedCluster:
    """The data collected about one cluster, and the resulting findings."""

    inspection: Inspection
    findings: list[Finding]
    namespace: str

    @property
    def next(self) -> list[Advice]:
        # This advice is also given during an incident, because the cure could wait for such a run's locks.
        for_stuck_runs = [advice for finding in self.inspection.runs for advice in finding.advice]
        return ranked([*self.inspection.diagnosis.next(self.name, self.findings), *for_stuck_runs])

    @property
    def name(self) -> str:
        return self.inspection.facts.name

    @property
    def health(self) -> str:
        """The highest severity among the findings."""
        return health(self.findings)

    def of(self, *severities: str) -> list[Finding]:
        return [finding for finding in self.findings if finding.severity in severities]


def inspect_cluster(
    cluster: ClusterHandle, backups: Catalog | str, last_runs: dict[str, Object] | None, *, timeout: float = 5.0
) -> Inspection:
    """Collect all data that check-cluster evaluates, without changing anything.

    Args:
        backups: The backup catalog, or the reason why it is unavailable.
        last_runs: The result of `last_backup_runs`, if the caller has read it.
        timeout: Timeout for each connection and query, in seconds.

    Raises:
        BadParameters: The cluster does not exist.
    """
    login = find_login(cluster.kube, cluster.read())
    credentials = login.credentials
    snapshot = read_settled_cluster(cluster.with_credentials(credentials), seconds=REGISTRATION_SECONDS)
    addresses = server_addresses(snapshot.servers)
    servers = read_servers(addresses, credentials, timeout)
    if not role_of(snapshot.cluster).is_primary:
        servers = [replace(each, recovery_channel=False) for each in servers]  # That channel is the follower's.
    config, config_error = read_config(cluster)
    declarations = read_declarations(cluster.kube)
    resource = declarations.apply(snapshot.cluster)
    facts = read_facts_of_snapshot(cluster.kube, snapshot, credentials, timeout=timeout, with_errant=False)
    diagnosis = diagnose(cluster.kube, snapshot, login, timeout)
    latest = [] if isinstance(backups, str) else backups.of(cluster.name, cluster.namespace)
    placement = read_placement(cluster.kube, snapshot.cluster, snapshot.servers, snapshot.routers)
    protection = backup_status(resource, backups, read_backup_limit(cluster.kube))
    archiving = read_archiving(resource, backups)
    return Inspection(
        facts=replace(facts, errant=diagnosis.errant),
        diagnosis=diagnosis,
        servers=servers,
        placement=placement,
        sizes=[*suggest_sizes(resource, placement, servers), *_check_claims(cluster.kube, resource)],
        volumes=with_remedies(
            cluster.kube, resource, credentials, read_volumes(cluster.kube, snapshot.servers, servers)
        ),
        mycnf=snapshot.cluster.mycnf,
        config=config,
        config_error=config_error,
        protection=protection,
        archiving=archiving,
        comparison=diagnosis.comparison,
        declaration=[
            *judge_declaration(declarations, snapshot.cluster),
            *judge_records(snapshot.cluster),
            *judge_release(snapshot.cluster, snapshot.topology),
            *check_schedules(cluster.kube, resource),
            *suggest_protection(resource),
        ],
        accounts=[
            *check_accounts(cluster.kube, snapshot.topology, credentials, timeout),
            *check_logins(cluster.kube, snapshot, credentials, timeout),
        ],
        backup_volume=[
            *check_backup_volume(cluster.name, latest[0].standalone_size if latest else 0),
            *check_last_backup(cluster.kube, resource, last_runs),
        ],
        move=check_move(snapshot, credentials, timeout),
        join_guard=check_join_guard(resource, snapshot.topology, credentials, timeout),
        certificates=[
            *check_rejections(resource, credentials, addresses),
            *check_certificates(cluster.kube, resource, servers),
        ],
        keys=list(check_keys(resource, backups)),
        mirrors=check_mirrors(resource, backups),
        standby=judge_role(resource, time.time()),
        replicas=check_replicas(cluster.kube, snapshot, credentials, timeout),
        runs=check_runs(cluster.kube, cluster.name),
        estimate=estimate_to_present(protection, archiving, backups),
        max_rto=max_rto_of(resource),
    )


def _check_claims(kube: Kube, cluster: Cluster) -> list[Finding]:
    try:
        return judge_claim_sizes(cluster, kube.all("persistentvolumeclaims"))
    except StepError as error:
        return [unknown("claim sizes", str(error), "kubectl get pvc", needs_namespace=True)]


def examine(
    cluster: ClusterHandle, backups: Catalog | str, last_runs: dict[str, Object] | None = None, *, timeout: float = 5.0
) -> CheckedCluster:
    """Inspect a cluster and run all checks on the result."""
    inspection = inspect_cluster(cluster, backups, last_runs, timeout=timeout)
    findings = [finding.in_namespace(cluster.namespace) for finding in judge_all(inspection)]
    return CheckedCluster(inspection, findings, cluster.namespace)

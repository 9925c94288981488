"""Gauges derived from an inspection, for the JSON report and for Prometheus."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from steps.cluster.health.finding import CRITICAL, OK, UNKNOWN, WARNING
from steps.cluster.health.servers import answering
from steps.orchestration.inspection.examine import CheckedCluster
from steps.orchestration.inspection.session_values import session_values

LEVELS = {OK: 0, WARNING: 1, CRITICAL: 2}
"""Numeric value of each health level."""


@dataclass(frozen=True)
class Gauge:
    """One sample of a Prometheus gauge. The name includes the unit."""

    name: str
    help: str
    value: float
    labels: dict[str, str] = field(default_factory=dict)


def gauges(one: CheckedCluster) -> list[Gauge]:
    """Return a cluster's gauges, omitting unknown values."""
    return [*_gauges(one), *_backup_gauges(one), *_session_gauges(one)]


def _session_gauges(checked: CheckedCluster) -> Iterator[Gauge]:
    diagnosis = checked.inspection.diagnosis
    if all(each.error for each in diagnosis.activity):
        return
    values = session_values(diagnosis)
    labels = {"cluster": checked.name}
    yield Gauge("tiphys_cluster_stalls", "locks and Routers that stop clients", values.stalls, labels)
    yield Gauge("tiphys_cluster_blocked_sessions", "sessions that wait in a stall", values.blocked_sessions, labels)
    description = "age of the application's oldest transaction"
    yield Gauge("tiphys_cluster_oldest_transaction_seconds", description, values.oldest_transaction, labels)
    yield Gauge("tiphys_cluster_history_length", "longest history list of a member", values.history_length, labels)


def _gauges(checked: CheckedCluster) -> Iterator[Gauge]:
    facts, cluster_label = checked.inspection.facts, {"cluster": checked.name}
    yield Gauge(
        "tiphys_cluster_health", "cluster health: 0 ok, 1 warning, 2 critical", LEVELS[checked.health], cluster_label
    )
    for severity in (WARNING, CRITICAL, UNKNOWN):
        labels = {**cluster_label, "severity": severity}
        yield Gauge("tiphys_cluster_findings", "number of check-cluster findings", len(checked.of(severity)), labels)
    yield Gauge("tiphys_cluster_members_online", "members that are ONLINE", facts.topology.online, cluster_label)
    yield Gauge("tiphys_cluster_members_wanted", "members in the cluster spec", facts.topology.expected, cluster_label)
    yield Gauge("tiphys_cluster_routers_ready", "Routers that are ready", facts.routers_ready, cluster_label)
    if facts.keyless is not None:
        yield Gauge("tiphys_cluster_keyless_tables", "tables without a primary key", len(facts.keyless), cluster_label)
    for pod, queue in sorted(facts.queues.items()):
        queued = queue.certifying + queue.applying
        yield Gauge("tiphys_member_queued_transactions", "queued transactions", queued, {**cluster_label, "pod": pod})
    for server in answering(checked.inspection.servers):
        labels = {**cluster_label, "pod": server.pod}
        description = "fraction of max_connections in use"
        yield Gauge("tiphys_member_connections_ratio", description, round(server.connections_used, 4), labels)
        description = "age of the transaction being applied"
        yield Gauge("tiphys_member_lag_seconds", description, round(server.apply_seconds, 3), labels)
        if (days := server.certificate_days) is not None:
            yield Gauge("tiphys_member_certificate_days", "days until the certificate expires", round(days, 2), labels)
    for volume in checked.inspection.volumes:
        labels = {**cluster_label, "pod": volume.pod}
        if volume.disk_used is not None:
            yield Gauge("tiphys_member_disk_ratio", "fraction of the disk in use", round(volume.disk_used, 4), labels)
        if volume.claim_used is not None:
            description = "fraction of the volume claim used by the server's files"
            yield Gauge("tiphys_member_claim_ratio", description, round(volume.claim_used, 4), labels)


def _backup_gauges(checked: CheckedCluster) -> Iterator[Gauge]:
    cluster_label = {"cluster": checked.name}
    if archive := checked.inspection.archiving.status:
        description = "age of the latest point in time in the binlog archive"
        yield Gauge("tiphys_cluster_binlog_lag_seconds", description, archive.lag.total_seconds(), cluster_label)
        yield Gauge("tiphys_cluster_binlog_gaps", "gaps with no later backup", len(archive.open_gaps), cluster_label)
    if (newest := checked.inspection.protection.newest) is not None:
        yield Gauge(
            "tiphys_cluster_backup_age_seconds", "age of the newest backup", newest.total_seconds(), cluster_label
        )
    estimate = checked.inspection.estimate
    if estimate and estimate.seconds is not None:
        description = "estimated duration of a recovery to the present"
        yield Gauge("tiphys_cluster_recovery_estimate_seconds", description, estimate.seconds, cluster_label)


def exposition(all_gauges: Sequence[Gauge]) -> str:
    """Format gauges in the Prometheus text format, grouping the samples by name."""
    lines, by_name = [], dict[str, list[Gauge]]()
    for gauge in all_gauges:
        by_name.setdefault(gauge.name, []).append(gauge)
    for name, samples in by_name.items():
        lines += [f"# HELP {name} {samples[0].help}", f"# TYPE {name} gauge"]
        for sample in samples:
            labels = ",".join(f'{key}="{value}"' for key, value in sample.labels.items())
            lines.append(f"{name}{{{labels}}} {sample.value}")
    return "\n".join([*lines, ""])

"""Health checks for each server's certificate, connections, clock and replication lag."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown

CERTIFICATE_SOON, CERTIFICATE_NOW = timedelta(days=30), timedelta(days=7)
"""Warning and critical thresholds for the time until a certificate expires."""

CONNECTIONS_HIGH, CONNECTIONS_FULL = 0.80, 0.95
"""Warning and critical thresholds for the fraction of max_connections in use."""

CLOCK_APART, CLOCK_FAR = 1.0, 30.0
"""Warning and critical thresholds for the clock difference between two members, in seconds."""

LAG_SECONDS = 10.0
"""A member counts as lagging if the transaction that it is applying is older than this."""


@dataclass(frozen=True)
class Server:
    """The state that one server reports about itself.

    Attributes:
        at: Time of the reading, on the local clock.
        error: Reason why the server did not respond. If set, the fields below have their defaults.
        persisted: Persisted variables by name, which apply at the next startup.
        certificate_until: Expiry time of the server's TLS certificate, or None if it has no certificate.
        connections: Number of open connections.
        clock: Seconds by which the server's clock is ahead of the local clock.
        clock_error: Uncertainty of `clock`, which is half of the round-trip time.
        apply_seconds: Age of the oldest transaction being applied, or 0 if the applier is idle.
        stored_bytes: Size of the tablespaces, redo log and binary logs, or None if it is unknown.
        recovering: Whether a point-in-time recovery is running on the server.
        unfinished_recovery: Backup name of an unfinished recovery, or empty if there is none.
        recovery_channel: Whether the replication channel for recoveries exists.
        prepared_xa: XIDs of all prepared XA transactions, if any of these transactions is old.
        is_full: Whether `error` is error 1040, Too many connections.
        data_bytes: Size of the tablespaces.
    """

    pod: str
    at: datetime
    error: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)
    persisted: Mapping[str, str] = field(default_factory=dict)
    certificate_until: datetime | None = None
    connections: int = 0
    clock: float = 0.0
    clock_error: float = 0.0
    apply_seconds: float = 0.0
    stored_bytes: int | None = None
    recovering: bool = False
    unfinished_recovery: str = ""
    recovery_channel: bool = False
    prepared_xa: tuple[str, ...] = ()
    is_full: bool = False
    components: tuple[str, ...] = ()
    data_bytes: int = 0

    @property
    def connections_used(self) -> float:
        """Fraction of max_connections in use."""
        return self.connections / max(1, int(self.settings.get("max_connections") or 151))

    @property
    def certificate_days(self) -> float | None:
        """Days until the certificate expires, or None if there is no certificate."""
        until = self.certificate_until
        return None if until is None else (until - self.at).total_seconds() / 86400


def answering(servers: Sequence[Server]) -> list[Server]:
    return [server for server in servers if not server.error]


def judge_certificates(servers: Sequence[Server]) -> list[Finding]:
    findings, valid = [], []
    for server in answering(servers):
        until = server.certificate_until
        if until is None:
            advice = "check with SHOW STATUS that TLS is enabled"
            findings.append(unknown("certificates", f"{server.pod} reports no certificate", advice))
            continue
        remaining = until - server.at
        if remaining > CERTIFICATE_SOON:
            valid.append(until)
            continue
        expired = remaining <= timedelta(0)
        findings.append(
            Finding(
                "certificates",
                CRITICAL if remaining <= CERTIFICATE_NOW else WARNING,
                f"the certificate of {server.pod} {'expired' if expired else 'expires'} on {until:%Y-%m-%d}"
                + ("" if expired else f", in {remaining.total_seconds() / 86400:.0f} days"),
                "clients that verify it " + ("cannot connect" if expired else "will be unable to connect after that"),
                "renew it in the Secret named by spec.tlsSecretName (or in the data directory if it is "
                "self-signed), then run ALTER INSTANCE RELOAD TLS on that member",
            )
        )
    if valid:
        findings.append(Finding("certificates", OK, f"{len(valid)} valid until at least {min(valid):%Y-%m-%d}"))
    return findings


def judge_connections(servers: Sequence[Server]) -> list[Finding]:
    responding = answering(servers)
    findings = [
        Finding(
            "connections",
            CRITICAL if server.connections_used >= CONNECTIONS_FULL else WARNING,
            f"{server.pod}: {server.connections} of max_connections={server.settings.get('max_connections')}",
            "when the limit is reached, clients get error 1040, Too many connections",
            "find the clients that hold the connections with SHOW PROCESSLIST; then run set-config with "
            "settings='max_connections=...', or reduce the size of the clients' connection pools",
        )
        for server in responding
        if server.connections_used >= CONNECTIONS_HIGH
    ]
    findings += [
        Finding("connections", CRITICAL, server.error, "clients cannot connect", "run check-cluster again")
        for server in servers
        if server.is_full
    ]
    if responding and not findings:
        busiest = max(responding, key=lambda server: server.connections_used)
        findings.append(Finding("connections", OK, f"at most {busiest.connections_used:.0%} in use ({busiest.pod})"))
    return findings


def judge_clocks(servers: Sequence[Server]) -> list[Finding]:
    """Compare the members' clocks, allowing for round-trip times."""
    responding = answering(servers)
    if len(responding) < 2:
        return []
    slow, fast = min(responding, key=lambda server: server.clock), max(responding, key=lambda server: server.clock)
    difference = fast.clock - slow.clock
    min_difference = difference - fast.clock_error - slow.clock_error
    if min_difference <= CLOCK_APART:
        error = fast.clock_error + slow.clock_error
        return [
            Finding(
                "clocks",
                OK,
                f"the members' clocks differ by {max(0.0, min_difference):.2f} s to {difference + error:.2f} s",
            )
        ]
    return [
        Finding(
            "clocks",
            CRITICAL if min_difference > CLOCK_FAR else WARNING,
            f"{fast.pod} is {difference:.1f} s ahead of {slow.pod}",
            "NOW() jumps after a failover, which breaks expiry times and ordering by timestamp",
            "check time synchronization (chrony) on their nodes",
        )
    ]


def judge_lag(servers: Sequence[Server]) -> list[Finding]:
    """Warn about lagging servers, which are applying a transaction that is more than `LAG_SECONDS` old."""
    return [
        Finding(
            "lag",
            WARNING,
            f"{server.pod} is applying a transaction that is {server.apply_seconds:.0f} s old",
            "reads from this member are stale, and a failover to it would take longer",
            "run SHOW PROCESSLIST on this member and look for lock waits and large transactions",
        )
        for server in answering(servers)
        if server.apply_seconds > LAG_SECONDS
    ]


def judge_silence(servers: Sequence[Server]) -> list[Finding]:
    advice = "see the findings about pods and members"
    return [unknown("servers", f"{server.pod}: {server.error}", advice) for server in servers if server.error]

"""Health checks for each server's certificate, connections, clock and replication lag."""

from collections.abc import Sequence
from datetime import timedelta

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.reserved import is_too_many_connections
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown
from steps.cluster.state.facts.values import Server
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.topology import Topology
from steps.core.advice import Advice, manual
from steps.core.errors import StepError

CERTIFICATE_SOON, CERTIFICATE_NOW = timedelta(days=30), timedelta(days=7)
"""Warning and critical thresholds for the time until a certificate expires."""

CONNECTIONS_HIGH, CONNECTIONS_FULL = 0.80, 0.95
"""Warning and critical thresholds for the fraction of max_connections in use."""

CLOCK_APART, CLOCK_FAR = 1.0, 30.0
"""Warning and critical thresholds for the clock difference between two members, in seconds."""

LAG_SECONDS = 10.0
"""A member counts as lagging if the transaction that it is applying is older than this."""

_IS_FULL = (
    "SELECT variable_value >= @@global.max_connections FROM performance_schema.global_status"
    " WHERE variable_name = 'Threads_connected'"
)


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


def is_full(connection: Connection) -> bool:
    return query(connection, _IS_FULL) == [(1,)]


def read_full_members(topology: Topology, credentials: Credentials, timeout: float) -> list[str]:
    """Return the pods of the members that have reported their view, but would refuse an application."""

    def refuses(address: str) -> bool:
        try:
            with session(address, SERVER_PORT, credentials, timeout=timeout, read_timeout=timeout) as connection:
                return is_full(connection)
        except StepError as error:
            return is_too_many_connections(error)

    return [each.pod for each in topology.members if each.pod in topology.views and refuses(each.address)]


def judge_full_members(cluster: str, pods: Sequence[str], namespace: str) -> list[Finding]:
    if not pods:
        return []
    seen = f"{', '.join(pods)} reached max_connections"
    advice = saturation_advice(cluster, pods, namespace, seen)
    return [Finding("connections", CRITICAL, seen, "clients get error 1040, Too many connections", advice=[advice])]


def saturation_advice(cluster: str, pods: Sequence[str], namespace: str, seen: str) -> Advice:
    scope = f" -n {namespace}" if namespace else ""
    lines = [
        "Close the connections that go through the Routers, or raise the limit, retrying until the command connects. "
        "Then find the clients with SHOW PROCESSLIST, and make the new limit permanent with set-config.",
        # A rolling restart would keep the old pods, because a new Router cannot connect and never becomes ready.
        f"kubectl delete pod -l component=mysqlrouter,mysql.oracle.com/cluster={cluster}{scope}",
        *(sql_command(namespace, pod, "SET GLOBAL max_connections = @@max_connections + 200") for pod in pods),
    ]
    return manual("\n".join(lines), f"{seen}.")

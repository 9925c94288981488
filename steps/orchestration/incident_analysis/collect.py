"""Collects the evidence for an incident report. Each source is read independently, with a timeout and a size limit."""

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.reserved import is_too_many_connections
from steps.clients.mysql.tls import UnverifiedPeer
from steps.cluster.health.servers import is_full
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator import log as operator_log
from steps.cluster.model.operator import names, own_pods
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.references import references
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import query_view, server_addresses
from steps.core.documents import lookup
from steps.core.errors import Refused, StepError
from steps.orchestration.incident_analysis import attribution
from steps.orchestration.incident_analysis.evidence import (
    ContainerRun,
    Evidence,
    Gap,
    MemberState,
    container_runs,
    event_time,
)
from steps.orchestration.incident_analysis.gather import SOURCE_SECONDS, Gatherer, Reading
from steps.orchestration.incident_analysis.redact import secret_values

LOG_LINES, LOG_BYTES = 5000, 2 * 2**20
OPERATOR_LINES, OPERATOR_BYTES = 20000, 8 * 2**20
EVENTS_PER_OBJECT = 200

NODE_GRANT = "Ask an administrator to run `tiphys install -n {namespace} --only-node-permissions`."
OPERATOR_GRANT = "Ask an administrator to apply manifests/examples/operator-log.yaml (see docs/incident-report.md)."
SECRET_REMEDY = "Its values were removed only where they match a pattern. Review the files before you share them."
REJECTED_ADVICE = (
    "The certificate of {pods} could not be verified. Remove the cause, which is in the report's list of what was not "
    "collected."
)

SECONDS = 4.0
LOG_ROWS, MESSAGE_LENGTH = 2000, 8192

RECEIVED_SQL = (
    "SELECT received_transaction_set FROM performance_schema.replication_connection_status"
    " WHERE channel_name = 'group_replication_applier' LIMIT 1"
)
ERRORS_SQL = (
    " UNION ALL ".join(
        "SELECT channel_name, last_error_timestamp, last_error_number, last_error_message"
        f" FROM performance_schema.{table} WHERE last_error_number <> 0"
        for table in ("replication_connection_status", "replication_applier_status_by_worker")
    )
    + " LIMIT 20"
)
LOG_SQL = (
    f"SELECT logged, thread_id, prio, error_code, subsystem, LEFT(data, {MESSAGE_LENGTH})"
    f" FROM performance_schema.error_log WHERE logged >= %s ORDER BY logged DESC LIMIT {LOG_ROWS}"
)
IN_UTC = "SET time_zone = '+00:00', sql_select_limit = 100000"


class Collector:
    """Collects evidence about one cluster, once or several times.

    Attributes:
        secrets: The secret values that have been seen so far.
        credentials: The administrator's account, or None if it could not be read.
    """

    def __init__(self, cluster: ClusterHandle, operator_namespace: str, seconds: float = SOURCE_SECONDS) -> None:
        self._cluster = cluster
        self._operator_namespace = operator_namespace
        self._seconds = seconds
        self.secrets: set[str] = set()
        self.credentials: Credentials | None = None

    def collect(self, since: datetime) -> Evidence:
        """Read every source of evidence. A source that cannot be read is listed in the result's `gaps`."""
        kube, cluster, gatherer = self._cluster.kube, self._cluster.name, Gatherer(self._seconds)
        start, at = gatherer.start, datetime.now(UTC)
        reading_resource = start("InnoDBCluster", lambda: Cluster(kube.get(CLUSTERS, cluster)))
        reading_servers = start("Server pods", lambda: self._cluster.servers())
        reading_routers = start("Router pods", lambda: self._cluster.routers())
        reading_claims = start("Volume claims", lambda: kube.all("persistentvolumeclaims"))
        reading_runs = start("Runs of Tiphys", lambda: attribution.of_cluster(kube.all("workflows"), cluster))
        reading_operator = start(
            "Log of the operator",
            partial(self._operator_log, gatherer.gaps),
            grant=OPERATOR_GRANT,
            remedy="If the operator runs in another namespace, set `operator-namespace`.",
        )
        servers = reading_servers.result() or []
        # Start reading the container logs as early as possible, because they are lost if their pod is deleted.
        reading_logs = self._start_logs(gatherer, servers)
        resource, routers = reading_resource.result(), reading_routers.result() or []
        reading_logs |= self._start_logs(gatherer, routers)
        pods = sorted({*Evidence(cluster, "", at, since, resource).expected_pods, *map(name_of, servers)})
        claims = [names.data_claim(pod) for pod in pods]
        reading_events = [
            start("Events", partial(self._events, name))
            for name in (cluster, names.router_deployment(cluster), *pods, *claims, *map(name_of, routers))
        ]
        reading_nodes = [
            start(
                "Node conditions",
                partial(self._node, name),
                grant=NODE_GRANT.format(namespace=kube.namespace),
            )
            for name in sorted({lookup(pod, "spec", "nodeName") or "" for pod in servers} - {""})
        ]
        reading_secrets = [
            start(f"Secret {name}", partial(self._secret, name), remedy=SECRET_REMEDY)
            for name in self._secret_names(resource)
        ]
        if resource is not None and self.credentials is None:
            reading_account = start("Root account", lambda: find_login(kube, resource).credentials)
            self.credentials = reading_account.result()
        addresses = {pod: address for pod, address in server_addresses(servers).items() if address}
        reading_members, reading_error_logs = {}, {}
        for pod in pods:
            source = f"View and GTID set of {pod}"
            if self.credentials is None or pod not in addresses:
                reason = "The pod is missing or has no address." if self.credentials else "No account to log in with."
                gatherer.gaps.append(Gap(source, reason))
                continue
            server = (pod, addresses[pod], self.credentials)
            reading_members[pod] = start(source, partial(read_member, *server))
            reading_error_logs[pod] = start(
                f"performance_schema.error_log of {pod}", partial(read_error_log, *server, since)
            )
        for reading in reading_secrets:
            self.secrets |= reading.result() or set()
        if self.credentials:
            self.secrets.add(self.credentials.password)
        states = {pod: state for pod, each in reading_members.items() if (state := each.result())}
        refusing = [pod for pod, each in reading_members.items() if each.error and is_too_many_connections(each.error)]
        unverified = [pod for pod, each in reading_members.items() if isinstance(each.error, Refused | UnverifiedPeer)]
        tls_advice = REJECTED_ADVICE.format(pods=", ".join(unverified)) if unverified else ""
        return Evidence(
            cluster=cluster,
            namespace=kube.namespace,
            at=at,
            since=since,
            resource=resource,
            servers=servers,
            routers=routers,
            claims=[claim for claim in reading_claims.result() or [] if name_of(claim) in claims],
            nodes=[node for each in reading_nodes if (node := each.result())],
            events=[event for each in reading_events for event in each.result() or []],
            runs=reading_runs.result(),
            logs={run: text for run, each in reading_logs.items() if (text := each.result()) is not None},
            members=states,
            error_logs={pod: text for pod, each in reading_error_logs.items() if (text := each.result())},
            operator_log=reading_operator.result() or "",
            gaps=_distinct(gatherer.gaps),
            is_deleted=isinstance(reading_resource.error, NotFound),
            unverified=unverified,
            tls_advice=tls_advice,
            full=sorted(refusing + [pod for pod, state in states.items() if state.is_full]),
        )

    def _start_logs(self, gatherer: Gatherer, pods: Sequence[Object]) -> dict[ContainerRun, Reading[str]]:
        readings = {}
        for pod in pods:
            for run, previous, _ in container_runs(pod):
                source = f"{'Previous log' if previous else 'Log'} of {run.pod}, container {run.container}"
                read = partial(_tail, self._cluster.kube, run, previous, (LOG_LINES, LOG_BYTES), source, gatherer.gaps)
                readings[run] = gatherer.start(source, read)
        return readings

    def _events(self, name: str) -> list[Object]:
        events = self._cluster.kube.all("events", fields=f"involvedObject.name={name}")
        return sorted(events, key=lambda event: str(event_time(event)))[-EVENTS_PER_OBJECT:]

    def _node(self, name: str) -> Object:
        """Return a node's taints and status. Omit annotations and images, which may expose other teams' data."""
        node = self._cluster.kube.get("nodes", name)
        status = {key: lookup(node, "status", key) for key in ("conditions", "capacity", "allocatable", "nodeInfo")}
        spec = {key: lookup(node, "spec", key) for key in ("unschedulable", "taints")}
        return {"kind": "Node", "metadata": {"name": name}, "spec": spec, "status": status}

    def _secret_names(self, resource: Cluster | None) -> list[str]:
        spec = lookup(resource, "spec") or {}
        named = {name for kind, name in references(spec, optional=True) if kind == "Secret"}
        generated = (names.admin_secret, names.router_secret, names.backup_secret)
        named |= {spec.get("secretName", ""), *(secret_name(self._cluster.name) for secret_name in generated)}
        return sorted(filter(None, named))

    def _secret(self, name: str) -> set[str]:
        return secret_values(self._cluster.kube.find("secrets", name) or {})

    def _operator_log(self, gaps: list[Gap]) -> str:
        kube = self._cluster.kube.within(self._operator_namespace)
        pods = [pod for pod in kube.all("pods") if own_pods.is_operator_pod(pod)]
        if not pods:
            raise StepError(f"Namespace {kube.namespace} has no pod with the container {own_pods.CONTAINER}.")
        runs = sorted((run, previous) for pod in pods[:3] for run, previous, _ in container_runs(pod))
        limits = (OPERATOR_LINES, OPERATOR_BYTES)
        text = "".join(_tail(kube, run, previous, limits, "Log of the operator", gaps) for run, previous in runs)
        return operator_log.own_lines(text, self._cluster.namespace, self._cluster.name)


def _tail(kube: Kube, run: ContainerRun, previous: bool, limits: tuple[int, int], source: str, gaps: list[Gap]) -> str:
    """Return the end of a container's log. `limits` holds the maximum numbers of lines and of bytes."""
    most_lines, most_bytes = limits
    for lines in (most_lines, most_lines // 10, most_lines // 100):
        text = kube.log(run.pod, run.container, lines=lines, previous=previous, limit_bytes=most_bytes)
        # If the byte limit was reached, retry with fewer lines, because the limit cuts off the newest lines.
        if len(text.encode()) < most_bytes:
            break
    else:
        gaps.append(Gap(source, f"The last {lines} lines exceed {most_bytes // 2**20} MiB, so the newest are missing."))
        # Drop the truncated last line, because redaction would not recognize a partial secret.
        return text[: text.rfind("\n") + 1]
    # If the kubelet cannot retrieve a log, it returns its error message as the log's content, with HTTP status 200.
    if text.startswith("unable to retrieve container logs"):
        raise StepError(text.strip()[:300])
    if text.count("\n") >= lines:
        gaps.append(Gap(source, f"Only the last {lines} lines were read.", "Look for older lines in your log store."))
    return text


def _distinct(gaps: Sequence[Gap]) -> list[Gap]:
    """Remove duplicates from the list of missing evidence, keeping the first entry for each source."""
    return list({gap.source: gap for gap in reversed(gaps)}.values())[::-1]


def read_member(pod: str, address: str, credentials: Credentials) -> MemberState:
    with session(address, SERVER_PORT, credentials, what=pod, timeout=SECONDS, read_timeout=SECONDS) as connection:
        query(connection, IN_UTC)
        view = query_view(connection)
        executed = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
        received = "".join(str(row[0] or "") for row in query(connection, RECEIVED_SQL))
        errors = [
            f"{at} UTC, channel {channel}, error {number}: {message}"
            for channel, at, number, message in query(connection, ERRORS_SQL)
        ]
        return MemberState(view, executed.replace("\n", ""), received.replace("\n", ""), errors, is_full(connection))


def read_error_log(pod: str, address: str, credentials: Credentials, since: datetime) -> str:
    """Return the newest rows of ``performance_schema.error_log``, formatted like the log file.

    This table is the only way to read the error log if the server logs to a file instead of the container's output.
    """
    with session(address, SERVER_PORT, credentials, what=pod, timeout=SECONDS, read_timeout=SECONDS) as connection:
        query(connection, IN_UTC)
        rows = query(connection, LOG_SQL, [since.astimezone(UTC).replace(tzinfo=None)])
    return "".join(
        f"{at:%Y-%m-%dT%H:%M:%S.%f}Z {thread or 0} [{level}] [{code}] [{subsystem}] {text}\n"
        for at, thread, level, code, subsystem, text in reversed(rows)
    )

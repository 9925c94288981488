"""Finds the servers that have reached `max_connections`. An administrator may still have one connection to them."""

from __future__ import annotations

from collections.abc import Sequence

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.reserved import is_too_many_connections
from steps.cluster.health.finding import CRITICAL, Finding
from steps.cluster.operator.accounts import sql_command
from steps.cluster.topology import Topology
from steps.core.advice import Advice, manual
from steps.core.errors import StepError

_IS_FULL = (
    "SELECT variable_value >= @@global.max_connections FROM performance_schema.global_status"
    " WHERE variable_name = 'Threads_connected'"
)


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

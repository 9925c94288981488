"""Takes a change of accounts to the servers that do not get it by replication.

Such a server may later rejoin, and then applies the group's statements on top of the change. The change must therefore
let each of them succeed, and lead to the same result.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.error_numbers import LOGIN_DENIED, cause_number
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.local_changes import READ_ONLY_SECONDS, accepting_local_changes
from steps.cluster.state.operator.accounts import operator_login, pods_with_accounts
from steps.cluster.state.topology import server_addresses
from steps.core.advice import Advice, check_cluster
from steps.core.errors import Incomplete, StepError

LOCK_SECONDS = 20


def all_servers(cluster: ClusterHandle) -> dict[str, str]:
    """Return the address of each member and read replica by pod name. It is empty if the pod is missing or has none."""
    resource = cluster.read()
    sizes = {cluster.name: resource.server_count}
    for replicas in resource.spec.get("readReplicas") or ():
        sizes[f"{cluster.name}-{replicas['name']}"] = replicas.get("instances", 1)
    expected = [f"{name}-{ordinal}" for name, size in sizes.items() for ordinal in range(size)]
    return dict.fromkeys(expected, "") | server_addresses(pods_with_accounts(cluster))


def visit_servers(
    cluster: ClusterHandle, addresses: Mapping[str, str], visit: Callable[[str, Connection], None]
) -> dict[str, str]:
    """Call `visit` with each server's pod name and a session. Return the reason for each server where that failed."""
    failures = {}
    for pod, address in addresses.items():
        if not address:
            failures[pod] = "it is not running"
            continue
        try:
            with _administrator_session(cluster, pod, address) as server:
                visit(pod, server)
        except StepError as error:
            failures[pod] = str(error).rstrip(".")
    return failures


@contextmanager
def _administrator_session(cluster: ClusterHandle, pod: str, address: str) -> Iterator[Connection]:
    with ExitStack() as stack:

        def log_in(credentials: Credentials) -> Connection:
            login = replace(credentials, eventual=True)
            return stack.enter_context(session(address, SERVER_PORT, login, what=pod, read_timeout=READ_ONLY_SECONDS))

        try:
            server = log_in(cluster.credentials)
        except StepError as error:
            if cause_number(error) != LOGIN_DENIED:
                raise
            # The server may have missed a rotation of root. The operator's password is never rotated without it.
            server = log_in(operator_login(cluster, cluster.credentials))
        yield server


@contextmanager
def unlogged(server: Connection) -> Iterator[None]:
    """Let the block change a read-only server without a GTID, which would keep the server from rejoining."""
    query(server, f"SET SESSION {NO_CLIENT_LIMITS}")
    query(server, f"SET SESSION sql_log_bin = OFF, transaction_read_only = OFF, lock_wait_timeout = {LOCK_SECONDS}")
    with accepting_local_changes(server):
        yield


def not_everywhere(cluster: str, danger: str, failures: Mapping[str, str], later: Iterable[Advice]) -> Incomplete:
    """Return the error for a change that has not reached all servers.

    Args:
        danger: What may still be possible there, such as "analyst may still log in".
        later: The runs that complete the change on a server that answers again.
    """
    pods = ", ".join(failures)
    causes = " ".join(f"{pod}: {reason}." for pod, reason in failures.items())
    check = check_cluster(cluster, f"This shows how to bring back {pods}.")
    message = f"The change has reached the other servers, but {danger} on {pods}. {causes}"
    return Incomplete(message, advice=[check, *later])

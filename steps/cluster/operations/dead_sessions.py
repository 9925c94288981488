"""Ends the MySQL sessions of steps whose pod is gone. After the loss of a node, nothing closes their connections."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple

from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import has_ended
from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.clients.mysql.connection import (
    NO_CLIENT_LIMITS,
    POD_ATTRIBUTE,
    SERVER_PORT,
    Connection,
    Credentials,
    query,
    session,
)
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.state.activity.load import OWN_SESSIONS_SQL
from steps.cluster.state.operator.accounts import pods_with_accounts
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.polling import poll
from steps.core.runbook import NO_LOCK, declarations
from steps.core.step_result import RUNBOOK
from steps.core.threads import map_in_threads

_SECONDS = 3.0
"""Timeout for a login, for each statement, and for the killed sessions to end. A long rollback goes on afterwards."""
_WITHOUT_ACCESS = "start-auto-repair"
"""The only step with a cluster whose ServiceAccount may not read that cluster's Secret."""

_PODS = f"""
SELECT processlist_id, attr_value FROM performance_schema.session_connect_attrs WHERE attr_name = '{POD_ATTRIBUTE}'
"""
_CONNECTED = "SELECT processlist_id FROM performance_schema.threads WHERE processlist_id IN ({ids})"
MUST_FINISH = "^(CLONE INSTANCE|(START|STOP) GROUP_REP|(SELECT|SET GLOBAL) group_replication_)"
"""These statements need no client, and a retry waits for them. An interrupted clone leaves a server without data."""


class _StepSession(NamedTuple):
    id: int
    run: str
    pod_uid: str


def prepare_successor(step: str, namespace: str, cluster: str) -> None:
    """Call `end_dead_sessions` before a step, unless its runbook only observes. Exit handlers have no runbook."""
    runbook = declarations().get(os.environ.get(RUNBOOK, ""))
    only_observes = runbook and runbook.lock == NO_LOCK and not runbook.never_ends and not runbook.cures
    if not only_observes and step != _WITHOUT_ACCESS:
        with _logging_failure(cluster=cluster):
            end_dead_sessions(ClusterHandle(client.connect(namespace), cluster))


def end_dead_sessions(cluster: ClusterHandle) -> int:
    """End the sessions of this namespace's dead steps on all servers that respond, and return their number.

    A step is dead if its pod has ended or no longer exists. The cluster needs no quorum. Failures are only logged.
    """
    with _logging_failure(cluster=cluster.name):
        addresses = server_addresses(pods_with_accounts(cluster))
        if pods := [pod for pod, address in addresses.items() if address]:
            resource = cluster.read()
            root = replace(root_credentials(cluster.kube, resource), eventual=True, waits_if_full=True)

            def end_on(pod: str) -> int:
                return end_on_server(cluster.kube, pod, (addresses[pod], SERVER_PORT), root, resource.uid)

            return sum(map_in_threads(end_on, pods))
    return 0


def end_on_server(kube: Kube, server: str, address: tuple[str, int], login: Credentials, cluster_uid: str) -> int:
    """End the dead sessions that have logged in with `cluster_uid` on one server, and return their number."""
    ended = []
    # One connection both reads and kills, because a server reuses its session IDs after a restart.
    with (
        _logging_failure(server=server),
        session(*address, login, what=server, timeout=_SECONDS, read_timeout=_SECONDS) as connection,
    ):
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        for dead in _without_pod(kube, _step_sessions(connection, cluster_uid)):
            must_finish = query(
                connection, f"{_CONNECTED.format(ids=dead.id)} AND processlist_info RLIKE '{MUST_FINISH}'"
            )
            if not must_finish and kill_if_connected(connection, dead.id):
                log("dead-session-ended", server=server, session=dead.id, run=dead.run, pod_uid=dead.pod_uid)
                ended.append(str(dead.id))
        for _ in poll(_SECONDS, interval=0.05):
            if not ended or not query(connection, _CONNECTED.format(ids=", ".join(ended))):
                break
    return len(ended)


def _step_sessions(connection: Connection, cluster_uid: str) -> list[_StepSession]:
    """Return the other sessions of steps that run in the cluster's own namespace."""
    runs = dict(query(connection, f"{OWN_SESSIONS_SQL} AND processlist_id <> CONNECTION_ID()"))
    found = []
    for session_id, attribute in query(connection, _PODS):
        pod_uid, _, named_cluster = str(attribute).partition("/")
        if session_id in runs and named_cluster == cluster_uid:
            found.append(_StepSession(session_id, runs[session_id], pod_uid))
    return found


def _without_pod(kube: Kube, sessions: list[_StepSession]) -> list[_StepSession]:
    """List the pods after the sessions were read. In the other order, a step that has just started would seem dead."""
    pods = kube.all("pods", WORKFLOW_LABEL) if sessions else []
    live = {Meta(pod).uid for pod in pods if not has_ended(pod)}
    return [each for each in sessions if each.pod_uid not in live]


@contextmanager
def _logging_failure(**fields: str) -> Iterator[None]:
    try:
        yield
    except StepError as error:
        log("dead-sessions-not-checked", **fields, why=str(error))

"""Keeps a joining member from applying a transaction twice. See docs/join-guard.md.

Distributed recovery counts a tagged GTID only once it is committed, so it runs too far if its last transaction is
tagged. MySQL Shell commits such transactions before every join. The guard follows them with an untagged one.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from steps.clients.mysql.connection import NO_QUERY_LOGS, SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.join_guard import AS_PRIMARY, BACKUP_LOCK_SQL, LAST_CERTIFIED_SQL, STATEMENT
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import AccessDenied, read_topology
from steps.core.log import log

_PRIMARY_SQL = (
    "SELECT @@global.gtid_executed,"
    " IF(@@global.read_only AND NOT @@global.super_read_only, '', @@global.group_replication_group_name),"
    " @@global.super_read_only,"
    " SUM(member_state = 'ONLINE'),"
    f" GROUP_CONCAT(IF(member_state = 'RECOVERING', member_id, NULL)) {AS_PRIMARY}"
)

POLL_SECONDS = 0.1
SEARCH_SECONDS = 0.25
LOGIN_SECONDS = 0.75
TIMEOUT_SECONDS = 2.0


@contextmanager
def guarding_joins(cluster: ClusterHandle) -> Iterator[Callable[[], int]]:
    """Run the guard in a thread during the block. The cluster may be down or missing, and errors are only logged.

    The block gets a function that returns the number of ONLINE members, or 0 while the guard has no primary.
    """
    guard = _Guard(cluster)
    thread = threading.Thread(target=guard.run, name="join-guard", daemon=True)
    thread.start()
    try:
        yield lambda: guard.online
    finally:
        guard.stopped.set()
        thread.join(SEARCH_SECONDS)


class _Guard:
    def __init__(self, cluster: ClusterHandle) -> None:
        self._cluster = cluster
        self._credentials: Credentials | None = None
        self.stopped = threading.Event()
        self.online = 0

    def run(self) -> None:
        reported = ""
        while not self.stopped.is_set():
            try:
                self._follow_primary()
            except Exception as error:  # The run matters more than its guard.
                if str(error) != reported and not self.stopped.is_set():
                    log("join-guard-interrupted", cluster=self._cluster.name, why=str(error))
                reported = str(error)
            self.online = 0
            self.stopped.wait(SEARCH_SECONDS if self._credentials else LOGIN_SECONDS)

    def _follow_primary(self) -> None:
        """Watch the current primary, if there is one, until it loses that role."""
        credentials = self._credentials or find_login(self._cluster.kube, self._cluster.read()).credentials
        self._credentials = None  # Read them again unless a server accepts them. The password or CA may have changed.
        topology = read_topology(self._cluster.with_credentials(credentials), timeout=TIMEOUT_SECONDS)
        if topology.views and not any(isinstance(why, AccessDenied) for why in topology.unreachable.values()):
            self._credentials = credentials
        # In multi-primary mode, any primary will do.
        in_group = {pod for pod, view in topology.views.items() if view.has_quorum}
        primary = next((each for each in topology.primaries if each.pod in in_group), None)
        if primary is None:
            return
        with session(primary.address, SERVER_PORT, credentials, read_timeout=TIMEOUT_SECONDS) as connection:
            query(connection, f"SET SESSION lock_wait_timeout = 1, transaction_read_only = OFF, {NO_QUERY_LOGS}")
            log("join-guard-started", cluster=self._cluster.name, primary=primary.pod)
            self._watch(connection, has_majority=2 * len(topology.members) > topology.expected)

    def _watch(self, connection: Connection, *, has_majority: bool) -> None:
        covered = None  # The tagged transactions that an untagged one has followed.
        protected = {""}  # The recovering members that have been seen while the last transaction was untagged.
        while (rows := query(connection, _PRIMARY_SQL)) and not self.stopped.is_set():
            executed, group, read_only, online, ids = rows[0]
            self.online = int(online)
            tagged = _tagged(executed, group)
            recovering = set((ids or "").split(","))
            if covered is None:
                # The last transaction is unknown if the primary has certified none since it joined. Assume that it is
                # tagged, except in a minority, which may have been bootstrapped by mistake and would then diverge.
                last = query(connection, LAST_CERTIFIED_SQL)[0][0]
                ends_tagged = bool(_tagged(last, group)) if last else has_majority
                covered = GtidSet() if ends_tagged else tagged
            if not tagged - covered:
                protected = recovering | {""}
            elif recovering - protected:
                # The guard is too late for this member, which would apply the guard's own transaction twice.
                last = query(connection, LAST_CERTIFIED_SQL)[0][0]
                if last and not _tagged(last, group):
                    covered = tagged
            elif not read_only and not query(connection, BACKUP_LOCK_SQL):
                query(connection, STATEMENT)
                covered = tagged
            self.stopped.wait(POLL_SECONDS)


def _tagged(gtids: str, group: str) -> GtidSet:
    """Return the group's own tagged GTIDs. Others arrive by replication, and a write on a replica would be errant.

    For a standby, `group` is empty. It may write to the schema of Tiphys, so the tags of its source count too.
    """
    parts = GtidSet.parse(gtids).parts
    return GtidSet(
        {source: each for source, each in parts.items() if ":" in source and source.startswith(group.lower())}
    )

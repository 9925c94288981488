"""Query the state of each server in its own thread, with short timeouts and persistent connections."""

import asyncio
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from mysql.connector.errors import ReadTimeoutError

from steps.clients.mysql.gtid import GtidSet
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.metadata import SCHEMA, ClusterMetadata, Instance, RouterInstance
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.operator.member import Peer, View

ANSWER_SECONDS = 1.5
"""How long a reconcile waits for the servers to respond. A healthy server on a busy laptop needs about 5 ms."""

LONGEST_PAUSE = 10.0
"""Maximum back-off in seconds for a server that accepts connections but does not respond."""

_SERVER_STATE = """
SELECT @@server_uuid, SUBSTRING_INDEX(VERSION(), '-', 1), @@GLOBAL.gtid_executed,
  (SELECT received_transaction_set FROM performance_schema.replication_connection_status
   WHERE channel_name = 'group_replication_applier'),
  (SELECT MAX(view_id) FROM performance_schema.replication_group_member_stats WHERE member_id = @@server_uuid),
  (SELECT COUNT(*) FROM performance_schema.threads WHERE processlist_command = 'Query'
   AND processlist_info LIKE 'START GROUP\\_REPLICATION%%'),
  (SELECT COUNT(*) FROM performance_schema.threads WHERE name = 'thread/group_rpl/THD_autorejoin'),
  @@group_replication_group_seeds,
  @@super_read_only AND EXISTS (SELECT 1 FROM performance_schema.replication_group_member_actions
   WHERE name = 'mysql_disable_super_read_only_if_primary' AND NOT enabled)
"""
_PEERS = """
SELECT member_id, member_host, member_state, member_role FROM performance_schema.replication_group_members
WHERE member_id <> ''
"""
_CHANNELS = """
SELECT channel_name FROM performance_schema.replication_connection_configuration
WHERE channel_name NOT IN ('group_replication_applier', 'group_replication_recovery') AND host <> ''
"""
_METADATA = f"""
SELECT 'instance', mysql_server_uuid, SUBSTRING_INDEX(address, ':', 1), instance_name, 0 FROM {SCHEMA}.instances
UNION ALL SELECT 'router', router_id, address, router_name, COALESCE(UNIX_TIMESTAMP(last_check_in), 0)
FROM {SCHEMA}.routers
UNION ALL SELECT 'cluster', cluster_id, '', '', 0 FROM {SCHEMA}.clusters
"""


def _text(value: object) -> str:
    if value is None:
        return ""
    return value.decode() if isinstance(value, bytes | bytearray) else str(value)


def ask(session: Session) -> View:
    """Query a server for its state and its view of the group. Raise SqlError if the server does not respond in time."""
    uuid, version, executed, received, view_id, starting, rejoining, seeds, fenced = session.rows(_SERVER_STATE)[0]
    peers = tuple(Peer(*map(_text, row)) for row in session.rows(_PEERS))
    executed_set = GtidSet.parse(_text(executed))
    metadata, check_ins = _metadata(session)
    return View(
        uuid=_text(uuid),
        version=_text(version),
        gtids=executed_set.union(GtidSet.parse(_text(received))),
        empty=not executed_set.parts,
        peers=peers,
        view_id=_text(view_id),
        starting=bool(starting),
        rejoining=bool(rejoining),
        seeds=_text(seeds),
        metadata=metadata,
        check_ins=check_ins,
        channels=tuple(_text(name) for (name,) in session.rows(_CHANNELS)),
        is_fenced=bool(fenced),
    )


def _metadata(session: Session) -> tuple[ClusterMetadata | None, dict[int, float]]:
    """Return the server's copy of the cluster metadata and the time of each Router's last check-in."""
    try:
        rows = session.rows(_METADATA)
    except SqlError as error:
        # Errors 1049 and 1146 mean that the metadata schema or one of its tables does not exist.
        if error.errno in (1049, 1146):
            return None, {}
        raise
    by_kind: dict[str, list[tuple[object, ...]]] = {"instance": [], "router": [], "cluster": []}
    for kind, *values in rows:
        by_kind[_text(kind)].append(tuple(values))
    contents = ClusterMetadata(
        next((_text(row[0]) for row in by_kind["cluster"]), ""),
        frozenset(Instance(_text(a), _text(b), _text(c)) for a, b, c, _ in by_kind["instance"]),
        frozenset(RouterInstance(int(_text(a)), _text(c), _text(b)) for a, b, c, _ in by_kind["router"]),
    )
    return contents, {int(_text(row[0])): float(_text(row[3])) for row in by_kind["router"]}


class Prober:
    """Queries the servers of a cluster, keeping one connection open to each."""

    def __init__(self, threads: ThreadPoolExecutor):
        self._threads = threads
        self._sessions: dict[str, Session] = {}
        self._pending: dict[str, asyncio.Future[View | None]] = {}
        self._started_at: dict[str, float] = {}
        self._backoff: dict[str, tuple[int, float]] = {}

    async def ask_all(self, addresses: Mapping[str, str], admin: Account) -> dict[str, View | None]:
        """Query servers concurrently, given their addresses by pod UID. A server that times out maps to None.

        Each server is queried in its own thread, so a hung server does not delay the others. A hung server is not
        queried again until its pending query has timed out. The pause between queries then grows with each timeout,
        because every query may leave a stuck connection on that server.
        """
        for uid in [uid for uid in self._sessions if uid not in addresses and uid not in self._pending]:
            self._sessions.pop(uid).close()
        loop = asyncio.get_running_loop()
        requests: dict[str, asyncio.Future[View | None]] = {}
        for uid, address in addresses.items():
            if uid not in self._pending and self._backoff.get(uid, (0, 0.0))[1] <= loop.time():
                requests[uid] = loop.run_in_executor(self._threads, self._query, uid, address, admin)
                self._pending[uid] = requests[uid]
                self._started_at[uid] = loop.time()
                requests[uid].add_done_callback(partial(self._on_query_done, uid))
        if requests:
            await asyncio.wait(requests.values(), timeout=ANSWER_SECONDS)
        return {uid: requests[uid].result() if uid in requests and requests[uid].done() else None for uid in addresses}

    def _on_query_done(self, uid: str, future: asyncio.Future[View | None]) -> None:
        del self._pending[uid]
        failures = self._backoff.pop(uid, (0, 0.0))[0]
        if future.cancelled() or future.exception():
            return
        loop = asyncio.get_running_loop()
        if future.result() is None and loop.time() - self._started_at.pop(uid, loop.time()) > ANSWER_SECONDS:
            self._backoff[uid] = (failures + 1, loop.time() + min(2.0**failures, LONGEST_PAUSE))

    def _query(self, uid: str, address: str, admin: Account) -> View | None:
        # A cached connection may belong to a server process that has exited, so retry once with a new connection.
        # If the server is frozen, the first query hits the read timeout and later queries hit the connect timeout.
        for session in (self._sessions.pop(uid, None), None):
            try:
                session = session or Session(admin.user, admin.password, address=address)
                view = ask(session)
            except (SqlError, OSError) as error:
                if session is not None:
                    session.close()
                if isinstance(error, ReadTimeoutError):
                    break
            else:
                self._sessions[uid] = session
                return view
        return None

    def close(self) -> None:
        for session in self._sessions.values():
            session.close()
        self._sessions.clear()

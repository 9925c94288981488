"""Finds XA transactions that stay prepared, for example after a point-in-time recovery."""

from __future__ import annotations

from collections.abc import Sequence

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.prepared_xa import how_to_finish, read_prepared
from steps.cluster.health.finding import WARNING, Finding, first
from steps.cluster.health.servers import Server

LONG_SECONDS = 60
"""Age at which a prepared transaction is reported. Transaction managers normally finish within milliseconds."""
_DETACHED = """
SELECT 1 FROM information_schema.innodb_trx
WHERE trx_mysql_thread_id = 0 AND trx_started <= CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL %s SECOND
"""


def read_long_prepared(connection: Connection, seconds: int = LONG_SECONDS) -> tuple[str, ...]:
    """Return all prepared XIDs of a server if any transaction has been prepared for more than `seconds`.

    Recently prepared XIDs are then included too, because MySQL does not report an age per XID.
    """
    xids = read_prepared(connection)
    return tuple(xids) if xids and query(connection, _DETACHED, [seconds]) else ()


def judge_prepared(servers: Sequence[Server]) -> list[Finding]:
    """Return a warning if an XA transaction has been in the prepared state for more than `LONG_SECONDS`."""
    xids = sorted({xid for server in servers for xid in server.prepared_xa})
    if not xids:
        return []
    summary = f"at least one has been in the prepared state for over {LONG_SECONDS} s: {first(xids)}"
    return [Finding("XA transactions", WARNING, summary, "writes to their rows time out", how_to_finish(xids[:5]))]

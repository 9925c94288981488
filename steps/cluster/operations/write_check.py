"""An end-to-end check of a cluster that writes a row as a client would and reads it back on every member."""

import uuid
from collections.abc import Mapping

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.cluster.destruction.gate import drop_if_empty
from steps.cluster.destruction.work_tables import SCHEMA, drop_work_tables
from steps.core.errors import Temporary
from steps.core.polling import now, poll_until

_NAME = "deploy_proof"
TABLE = f"{SCHEMA}.{_NAME}"


def prove_write(
    host: str, port: int, members: Mapping[str, str], credentials: Credentials, *, timeout: float = 30.0
) -> float:
    """Write a row, read it back on every member and remove it. Return the elapsed seconds.

    Args:
        host: Address that clients write to, which is the Router Service or the primary.
        members: Address of every member, by pod name.
        credentials: An account that can create a schema.
        timeout: Seconds within which every member must have the row.

    Raises:
        Temporary: The write failed, or a member did not receive the row in time.
    """
    row_id = str(uuid.uuid4())
    started = now()
    with session(host, port, credentials, what="the write port") as writer:
        query(writer, f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
        query(writer, f"CREATE TABLE IF NOT EXISTS {TABLE} (id CHAR(36) PRIMARY KEY, at TIMESTAMP(6) NOT NULL)")
        query(writer, f"INSERT INTO {TABLE} VALUES (%s, NOW(6))", [row_id])
        try:
            for pod, address in members.items():
                _read_back(pod, address, credentials, row_id, started + timeout)
            return now() - started
        finally:
            drop_work_tables(writer, _NAME)
            drop_if_empty(writer, SCHEMA)


def _read_back(pod: str, address: str, credentials: Credentials, row_id: str, deadline: float) -> None:
    with session(address, SERVER_PORT, credentials, what=f"member {pod}") as reader:
        for _ in poll_until(deadline, interval=0.05):
            if _has_row(reader, row_id):
                return
    raise Temporary(
        f"A row written through the write port did not reach member {pod} in time, because its applier is lagging or "
        "stopped. Run check-cluster for details."
    )


def _has_row(reader: Connection, row_id: str) -> bool:
    tables = query(
        reader, "SELECT 1 FROM information_schema.tables WHERE table_schema=%s AND table_name='deploy_proof'", [SCHEMA]
    )
    return bool(tables) and bool(query(reader, f"SELECT 1 FROM {TABLE} WHERE id=%s", [row_id]))

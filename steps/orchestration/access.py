"""Ends the access of an account of `create-database`, on request or when its time has passed."""

import json
from datetime import datetime

lazy from mysql.connector import errorcode

from steps.backups.dump_format.needed_accounts import read_definers
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Connection, kill_session, query
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.cluster.model.application_account import DEFINER_MARK, read_accounts
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.application_login import find_secret
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import Member, read_topology
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.timestamps import parse_time

_APPLY_SECONDS = 20
_EXPIRIES = """
SELECT CAST(user AS CHAR), user_attributes ->> '$.metadata.tiphys.expires' FROM mysql.user
WHERE host = '%' AND user_attributes -> '$.metadata.tiphys.expires' IS NOT NULL
"""
_SESSIONS = "SELECT processlist_id FROM performance_schema.threads WHERE CAST(processlist_user AS BINARY) = %s"


def expired_users(connection: Connection, now: datetime) -> list[str]:
    return [user for user, text in query(connection, _EXPIRIES) if (end := parse_time(text)) and end <= now]


def is_definer(connection: Connection, user: str) -> bool:
    return f"{user}@%" in read_definers(connection)


def end_access(cluster: ClusterHandle, user: str, secret: str = "") -> None:
    """Lock an account, end its sessions on all members, delete its Secret, and drop it. A definer stays, locked.

    The account is dropped last, because it records the name of its Secret for a repetition.

    Args:
        secret: The Secret's name, if the account no longer exists.
    """
    with primary_session(cluster) as connection:
        query(connection, "SET SESSION lock_wait_timeout = %s", [_APPLY_SECONDS])
        recorded = next((each.secret for each in read_accounts(connection, user) if each.secret), secret)
        query(connection, "ALTER USER IF EXISTS %s@'%' ACCOUNT LOCK", [user])
        [(gtids,)] = query(connection, "SELECT @@gtid_executed")
        members = sorted(read_topology(cluster).members, key=lambda member: not member.is_primary)
        ended = sum(_end_sessions(cluster, member, user, gtids) for member in members)
        if stored := find_secret(cluster, user, recorded):
            cluster.kube.delete("secrets", name_of(stored))
        if is_definer(connection, user):
            mark = json.dumps({"tiphys": None, DEFINER_MARK: True})
            query(connection, "ALTER USER IF EXISTS %s@'%' DISCARD OLD PASSWORD", [user])
            query(connection, "ALTER USER IF EXISTS %s@'%' IDENTIFIED BY RANDOM PASSWORD ATTRIBUTE %s", [user, mark])
        else:
            query(connection, "DROP USER IF EXISTS %s@'%'", [user])
    log("access-ended", cluster=cluster.name, user=user, sessions=ended)


def _end_sessions(cluster: ClusterHandle, member: Member, user: str, gtids: str) -> int:
    with member.session(cluster.credentials) as connection:
        # Until the member has applied the lock, a client could log in again.
        [(has_timed_out,)] = query(connection, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s, %s)", [gtids, _APPLY_SECONDS])
        if has_timed_out:
            raise Temporary(f"{user} is locked, but {member.name} lags behind, and may still have its sessions.")
        sessions = query(connection, _SESSIONS, [user])
        for (session_id,) in sessions:
            with suppress_mysql(errorcode.ER_NO_SUCH_THREAD):
                kill_session(connection, session_id)
    return len(sessions)

"""Ends the access of an account of `create-database`, on request or when its time has passed."""

import json
import re
from datetime import datetime

lazy from mysql.connector import errorcode

from steps.backups.dump_format.needed_accounts import read_definers
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Connection, kill_session, query, quoted
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.cluster.model.application_account import DEFINER_MARK, Account, access_of, read_accounts, read_grants
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.removed_logins import record_removal
from steps.cluster.operations.absent_servers import all_servers, not_everywhere, unlogged, visit_servers
from steps.cluster.state.application_login import find_secret
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import read_topology
from steps.core.advice import Advice, Risk
from steps.core.errors import TimedOut
from steps.core.log import log
from steps.core.submission import submit
from steps.core.timestamps import parse_time

_APPLY_SECONDS = 20
_EXPIRIES = """
SELECT CAST(user AS CHAR), user_attributes ->> '$.metadata.tiphys.expires' FROM mysql.user
WHERE host = '%' AND user_attributes -> '$.metadata.tiphys.expires' IS NOT NULL
"""
_LOCK = "ALTER USER IF EXISTS %s@'%' ACCOUNT LOCK"
_WAIT = "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s, %s)"
_SESSIONS = "SELECT processlist_id FROM performance_schema.threads WHERE CAST(processlist_user AS BINARY) = %s"


def expired_users(connection: Connection, now: datetime) -> list[str]:
    return [user for user, text in query(connection, _EXPIRIES) if (end := parse_time(text)) and end <= now]


def is_definer(connection: Connection, user: str) -> bool:
    return f"{user}@%" in read_definers(connection)


def may_linger(cluster: ClusterHandle, user: str) -> bool:
    """Return whether a server accepts a login that the primary no longer has, or cannot be asked."""
    open_servers = []

    def inspect(pod: str, server: Connection) -> None:
        if any(each.secret and not each.is_locked for each in read_accounts(server, user)):
            open_servers.append(pod)

    failures = visit_servers(cluster, all_servers(cluster), inspect)
    return bool(failures or open_servers)


def end_access(cluster: ClusterHandle, user: str, secret: str = "") -> None:
    """Lock an account and end its sessions on all servers, delete its Secret, and drop it. A definer stays, locked.

    The account is dropped last, because a repetition needs its expiry and the name of its Secret.

    Args:
        secret: The Secret's name, if the account no longer exists.

    Raises:
        Incomplete: A server may still accept the account. It is locked on all others, and its Secret is deleted.
    """
    with primary_session(cluster) as connection:
        query(connection, "SET SESSION lock_wait_timeout = %s", [_APPLY_SECONDS])
        account = next((each for each in read_accounts(connection, user) if each.secret), None)
        if account:
            record_removal(cluster, user, access_of({privilege for _, privilege in read_grants(connection, user)}))
        query(connection, _LOCK, [user])
        [(gtids,)] = query(connection, "SELECT @@gtid_executed")
    ended, failures = _close_servers(cluster, user, gtids)
    if stored := find_secret(cluster, user, account.secret if account else secret):
        cluster.kube.delete("secrets", name_of(stored))
    if failures:
        repeat = removal_advice(cluster.name, user, account, "This finishes the removal once all servers answer.")
        raise not_everywhere(cluster.name, f"{user} may still log in", failures, [repeat])
    with primary_session(cluster) as connection:
        query(connection, "SET SESSION lock_wait_timeout = %s", [_APPLY_SECONDS])
        if is_definer(connection, user):
            mark = json.dumps({"tiphys": None, DEFINER_MARK: True})
            query(connection, "ALTER USER IF EXISTS %s@'%' DISCARD OLD PASSWORD", [user])
            query(connection, "ALTER USER IF EXISTS %s@'%' IDENTIFIED BY RANDOM PASSWORD ATTRIBUTE %s", [user, mark])
        else:
            query(connection, "DROP USER IF EXISTS %s@'%'", [user])
    log("access-ended", cluster=cluster.name, user=user, sessions=ended)


def login_parameters(user: str, account: Account | None) -> dict[str, str]:
    """Return the parameters of `create-database` that select a login. Without an account, any database will do."""
    names = {"database": account.database if account else "any", "user": user}
    return {key: name if re.fullmatch(r"[\w$-]+", name, re.ASCII) else quoted(name) for key, name in names.items()}


def removal_advice(cluster: str, user: str, account: Account | None, reason: str, risk: Risk = Risk.NONE) -> Advice:
    return submit("create-database", reason, risk, cluster=cluster, **login_parameters(user, account), remove=True)


def _close_servers(cluster: ClusterHandle, user: str, gtids: str) -> tuple[int, dict[str, str]]:
    """Close all members and read replicas to the account. Return the number of ended sessions, and the failures."""
    ended = []
    topology = read_topology(cluster)
    outside = {*topology.views, *topology.unreachable} - topology.online_pods

    def close(pod: str, server: Connection) -> None:
        # Until the server has the lock, a client could log in again.
        has_applied = pod not in outside and query(server, _WAIT, [gtids, _APPLY_SECONDS]) == [(0,)]
        is_lagging_member = not has_applied and pod in topology.online_pods
        if not (has_applied or is_lagging_member) and _is_open(server, user):
            with unlogged(server):  # After a DROP USER, the server could not apply a GRANT that it has missed.
                query(server, _LOCK, [user])
        for (session_id,) in query(server, _SESSIONS, [user]):
            with suppress_mysql(errorcode.ER_NO_SUCH_THREAD):
                kill_session(server, session_id)
                ended.append(session_id)
        if is_lagging_member:
            raise TimedOut(f"it has not applied the lock within {_APPLY_SECONDS} s")

    servers = all_servers(cluster)
    primary_first = sorted(servers, key=lambda pod: pod != topology.primary_pod)
    failures = visit_servers(cluster, {pod: servers[pod] for pod in primary_first}, close)
    return len(ended), failures


def _is_open(server: Connection, user: str) -> bool:
    return any(each.host == "%" and not each.is_locked for each in read_accounts(server, user))

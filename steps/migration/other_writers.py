"""Finds what could still take a write after the source has become read-only. The cluster would lack that write."""

import re
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass

import mysql.connector
from mysql.connector import errorcode

from steps.backups.dump_format.needed_accounts import with_grantees
from steps.clients.mysql.connection import Connection, query
from steps.core.blocker import Blocker, Refusal
from steps.core.polling import poll
from steps.core.text import counted, join_names
from steps.migration.accounts import Account, Accounts, unmanaged_users, with_lock
from steps.migration.blockers import cured_on_source
from steps.migration.source import is_replica, read_privileges

PASSING_SECONDS = 2
"""A session or a prepared transaction counts only if it lasts this long. Many end by themselves at once."""

_EXEMPTING = re.compile(r"GRANT [\w, ]*\b(SUPER|CONNECTION_ADMIN)\b")
_CHANNELS = "SELECT CAST(channel_name AS CHAR) FROM mysql.slave_master_info WHERE host NOT IN ('', '<NULL>')"
UNBOUND_ACCOUNTS = """
SELECT CONCAT(user, '@', host) FROM mysql.user WHERE super_priv = 'Y'
UNION SELECT CONCAT(user, '@', host) FROM mysql.global_grants WHERE priv = 'CONNECTION_ADMIN'
"""
_OPEN_XA = """
SELECT thread_id, event_id FROM performance_schema.events_transactions_current
WHERE state = 'ACTIVE' AND xa_state IN ('ACTIVE', 'IDLE')
"""
_SESSIONS = """
SELECT id, user FROM information_schema.processlist
WHERE id <> CONNECTION_ID() AND command NOT LIKE 'Binlog Dump%'
"""


@dataclass(frozen=True)
class OtherWriters:
    """The result of the checks.

    Attributes:
        obstacles: Each thing that could take a write, with its cure.
        unchecked: A sentence for each check that was not possible.
        prepared: The obstacle about prepared XA transactions, if there is one. A copy would lack those.
    """

    obstacles: tuple[Refusal, ...]
    unchecked: tuple[str, ...]
    prepared: Refusal = ""


def can_freeze(source: Connection) -> bool:
    """Return whether the account can make the source read-only in a way that survives a restart."""
    may_set = read_privileges(source) & {"SUPER", "SYSTEM_VARIABLES_ADMIN"}
    return bool(may_set and query(source, "SELECT @@persisted_globals_load")[0][0])


def find_other_writers(
    source: Connection, accepted_users: Collection[str] = (), *, by_schema: bool = False
) -> OtherWriters:
    """Check the source, without changing it.

    Args:
        accepted_users: Users who may keep sessions that `read_only` does not bind.
        by_schema: Whether the moved schemas become read-only instead of the server.
    """
    obstacles = list(_other_servers(source))
    unchecked = []
    about_prepared: Refusal = ""
    # An XA transaction that has written can be prepared and committed even with super_read_only.
    # Read the open ones first, so that one that is prepared meanwhile is not missed.
    if unprepared := lasting_rows(lambda: set(query(source, _OPEN_XA))):
        transactions = counted(len(unprepared), "open XA transaction")
        obstacles.append(f"the source has {transactions}: let the application end each one")
    if not query(source, "SELECT @@performance_schema")[0][0]:
        unchecked.append("Open XA transactions were not checked, because performance_schema is off.")
    try:
        prepared = lasting_rows(lambda: set(query(source, "XA RECOVER CONVERT XID")))
    except mysql.connector.Error as error:
        if error.errno not in (errorcode.ER_XAER_RMERR, errorcode.ER_SPECIFIC_ACCESS_DENIED_ERROR):
            raise
        unchecked.append(
            "Prepared XA transactions were not checked, because the account lacks XA_RECOVER_ADMIN. The cluster would "
            "lack one that commits after the cut-over."
        )
    else:
        if prepared:
            transactions = counted(len(prepared), "prepared XA transaction")
            about_prepared = Blocker.of(
                f"the source has {transactions}", "commit or roll back each one that XA RECOVER lists"
            )
            obstacles.append(about_prepared)
    if not _binds_all(source, by_schema) and (users := _unbound_users(source) - set(accepted_users)):
        obstacles.append(
            f"read_only does not stop the sessions of {join_names(sorted(users))}: disconnect them, or if they do not "
            f"write, set accept-users={','.join(sorted(users))} for cut-over"
        )
    return OtherWriters(tuple(obstacles), tuple(unchecked), about_prepared)


def exempt_accounts(source: Connection, accounts: Accounts, accepted_users: Collection[str] = ()) -> list[str]:
    """Return the applications' accounts that can write in spite of read_only, directly or through a role."""

    def on_source(account: Account) -> Account:
        return accounts.origins.get(account, account)

    granted = {"@".join(on_source(name)) for name, sql in accounts.wanted.items() if any(map(_EXEMPTING.match, sql))}
    still_open = with_lock(source, map(on_source, accounts.unlock), locked=False)
    candidates = {f"{user}@{host}" for user, host in still_open if user not in accepted_users}
    return sorted(with_grantees(source, granted) & candidates)


def _binds_all(source: Connection, by_schema: bool) -> bool:
    """Return whether the cut-over will also stop the writes of administrators."""
    return by_schema or can_freeze(source) or bool(query(source, "SELECT @@super_read_only")[0][0])


def exempt_obstacles(
    source: Connection, accounts: Accounts, accepted_users: Collection[str] = (), *, by_schema: bool
) -> list[Blocker]:
    """Return an obstacle if plain read_only would not be enough. Once that is set, the applications cannot write."""
    if _binds_all(source, by_schema):
        return []
    if not (exempt := exempt_accounts(source, accounts, accepted_users)):
        return []
    users = {name.rpartition("@")[0] for name in exempt}.union(filter(None, accepted_users))
    seen = f"read_only does not stop {join_names(exempt)}, because of SUPER or CONNECTION_ADMIN"
    acceptance = f"set accept-users={','.join(sorted(users))} for cut-over"
    return [Blocker.of(seen, f"revoke that or lock the accounts on the source, or if they do not write, {acceptance}")]


def _other_servers(source: Connection) -> Iterator[Refusal]:
    nodes = dict(query(source, "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_size'")).get("wsrep_cluster_size", 0)
    if int(nodes) > 1:
        yield f"the source is one of {nodes} Galera nodes, and the others would go on taking writes: shut them down"
    channels = [name for (name,) in query(source, _CHANNELS) if not name.startswith("group_replication")]
    if is_replica(source):
        yield "the source is a replica, so it cannot stop the writes: make it the only primary"
    elif channels:
        names = join_names([repr(name) for name in channels])
        seen = f"the source is a replica with the stopped channel {names}, whose primary may still take writes"
        yield cured_on_source(seen, "RESET REPLICA ALL", cure="if it does not, run on the source")


def _unbound_users(source: Connection) -> set[str]:
    """Return the users with a session that can write in spite of `read_only`, except for those of the provider."""
    accounts = with_grantees(source, {name for (name,) in query(source, UNBOUND_ACCOUNTS)})
    all_users = {user for (user,) in query(source, "SELECT CAST(user AS CHAR) FROM mysql.user")}
    users = unmanaged_users(all_users) & {name.rpartition("@")[0] for name in accounts}
    sessions = lasting_rows(lambda: {session for session in query(source, _SESSIONS) if session[1] in users})
    return {user for _, user in sessions}


def lasting_rows(read: Callable[[], set[tuple[str, ...]]]) -> set[tuple[str, ...]]:
    """Return the rows that `read` keeps returning for `PASSING_SECONDS`."""
    rows = read()
    for _ in poll(PASSING_SECONDS, interval=0.1):
        if not rows:
            break
        rows &= read()
    return rows

"""Blocking SQL operations that bootstrap, join or leave a group and update its metadata. Run them in threads."""

import json
import time
from collections.abc import Sequence
from contextlib import suppress

from tiphys.local.innodbcluster import clusterset
from tiphys.local.innodbcluster.accounts import (
    Account,
    Statement,
    create_local,
    follows_9_3,
    recovery_statements,
    refuse_earlier_cluster,
)
from tiphys.local.innodbcluster.metadata import SCHEMA, ClusterMetadata, Instance, schema_statements
from tiphys.local.innodbcluster.names import SERVER_PORT
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.operator.decide import seeds
from tiphys.local.operator.probe import ask

START_SECONDS = 120
"""Timeout for START GROUP_REPLICATION, which waits for the group. MySQL's own timeout is one minute."""

LEAVE_SECONDS = 30
"""Timeout in seconds for a member to leave a group that can still reach consensus."""

CLONE_BYTES = 256 * 1024 * 1024
"""Data size above which an empty member is cloned from a donor. Up to this size, it recovers from the binary log."""

SINGLE, CHECKS = "group_replication_single_primary_mode", "group_replication_enforce_update_everywhere_checks"
MODE = f"SELECT @@GLOBAL.{SINGLE}, @@GLOBAL.{CHECKS}"
CLEAR_FORCED_MEMBERS = "SET GLOBAL group_replication_force_members=''"
"""Statement that clears group_replication_force_members. Group Replication cannot start while it is set."""

_NEVER = 9223372036854775807


class GroupError(Exception):
    """A server is not in the state that an operation requires. The message gives its actual state."""


def _prepare(session: Session, admin: Account, recovery: Account, group_seeds: str) -> None:
    """Prepare a server for START GROUP_REPLICATION, and reset any variables left over from an earlier attempt."""
    # A killed operator may have left `bootstrap_group` ON. Turn it off, or the next join would start a second group.
    session.run("SET GLOBAL group_replication_bootstrap_group=OFF", CLEAR_FORCED_MEMBERS)
    # Store the recovery account's credentials, so that the member can rejoin automatically after being expelled.
    session.rows(
        "CHANGE REPLICATION SOURCE TO SOURCE_USER=%s, SOURCE_PASSWORD=%s FOR CHANNEL 'group_replication_recovery'",
        (recovery.user, recovery.password),
    )
    session.rows("SET GLOBAL group_replication_group_seeds=%s", (group_seeds,))
    if follows_9_3(admin):
        session.run(*clusterset.PERSISTED_SETTINGS)


def _state(session: Session) -> str:
    rows = session.rows(
        "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"
    )
    return str(rows[0][0]) if rows else "OFFLINE"


def bootstrap(address: str, admin: Account, recovery: Account, group_name: str) -> None:
    """Bootstrap the group on this server. Call this only for the server that `reboot.choose_seed` selected.

    Raises:
        GroupError: The server is not OFFLINE or is configured for another group.
        SqlError: The server rejected a statement.
    """
    with Session(admin.user, admin.password, address=address, read_seconds=START_SECONDS) as session:
        state = _state(session)
        if state != "OFFLINE":
            raise GroupError(f"{address} is {state}, but a group can be bootstrapped only on an OFFLINE server")
        ((configured,),) = session.rows("SELECT @@group_replication_group_name")
        if configured != group_name:
            raise GroupError(f"{address} is configured for group {configured}, expected {group_name}")
        refuse_earlier_cluster(session, group_name)
        _prepare(session, admin, recovery, seeds([address]))
        try:
            session.run("SET GLOBAL group_replication_bootstrap_group=ON", "START GROUP_REPLICATION")
        finally:
            with suppress(SqlError):
                session.run("SET GLOBAL group_replication_bootstrap_group=OFF")


def join(address: str, admin: Account, recovery: Account, peers: Sequence[str], clone: bool) -> None:
    """Join the server at `address` to the group of `peers`.

    Args:
        peers: Pod addresses of current group members.
        clone: Whether to clone a peer, which replaces the server's data. Use it only for an empty server.

    Raises:
        SqlError: The server rejected a statement, or the group did not respond.
    """
    with Session(admin.user, admin.password, address=address, read_seconds=START_SECONDS) as session:
        state = _state(session)
        if state in ("ONLINE", "RECOVERING"):
            return
        if state == "ERROR":
            ((cloning,),) = session.rows(
                "SELECT COUNT(*) FROM performance_schema.clone_status WHERE state = 'In Progress'"
            )
            if cloning:
                return  # Do not interrupt the clone. The server restarts automatically when the clone finishes.
            session.run("STOP GROUP_REPLICATION")
        if not _accepts(address, recovery):
            # MySQL Shell also creates the account on the joining server, which the other members connect to.
            create_local(session, recovery_statements(recovery))
        if follows_9_3(admin):
            _renew_recovery_account(peers, admin, recovery)
        _prepare(session, admin, recovery, seeds(peers))
        _match_group_mode(session, peers[0], admin)
        session.rows("SET GLOBAL group_replication_clone_threshold=%s", (1 if clone else _NEVER,))
        session.run("START GROUP_REPLICATION")


def _renew_recovery_account(peers: Sequence[str], admin: Account, recovery: Account) -> None:
    """Commit tagged account changes on the primary, as MySQL Shell does before every join (docs/join-guard.md)."""
    create, _, grant = recovery_statements(recovery)  # The members share this account, so it keeps its password.
    for peer in peers:
        with suppress(SqlError), Session(admin.user, admin.password, address=peer) as session:
            # This fails on a secondary. In a stuck group it times out, where an account change would block all logins.
            probe = f"UPDATE {SCHEMA}.clusters SET attributes = JSON_SET(attributes, '$.lastJoin', UUID())"
            session.run(clusterset.TAG_TRANSACTIONS, probe)
            return session.run_each([create, grant])


def _accepts(address: str, account: Account) -> bool:
    with suppress(SqlError), Session(account.user, account.password, address=address):
        return True
    return False


def _match_group_mode(session: Session, peer: str, admin: Account) -> None:
    """Set a server to the group's mode, either single-primary or multi-primary.

    A member that was offline during a mode change still has the old mode in mysqld-auto.cnf. The group would reject
    that member.
    """
    with Session(admin.user, admin.password, address=peer) as other:
        group_mode = other.rows(MODE)
    if session.rows(MODE) != group_mode:
        ((single, checks),) = group_mode
        # Turn `enforce_update_everywhere_checks` off before changing the mode, as single-primary mode requires.
        session.run(f"SET PERSIST {CHECKS}=OFF", f"SET PERSIST {SINGLE}={'ON' if single else 'OFF'}")
        if checks:
            session.run(f"SET PERSIST {CHECKS}=ON")


def set_seeds(address: str, admin: Account, places: str) -> None:
    """Set a server's `group_replication_group_seeds`, which it uses the next time that it joins the group.

    Raises:
        SqlError: The server is not responding.
    """
    with Session(admin.user, admin.password, address=address) as session:
        session.rows("SET GLOBAL group_replication_group_seeds=%s", (places,))


def leave(address: str, admin: Account) -> None:
    """Remove a server from its group gracefully, so that the other members need not detect a failure.

    Raises:
        SqlError: The server is not responding.
    """
    with Session(admin.user, admin.password, address=address, read_seconds=LEAVE_SECONDS) as session:
        session.run("STOP GROUP_REPLICATION")


def _finish_removal(address: str, admin: Account) -> None:
    """Turn `super_read_only` off for a moment, as MySQL Shell does to reset a ClusterSet member's actions."""
    if follows_9_3(admin):
        with Session(admin.user, admin.password, address=address) as session:
            session.run("SET GLOBAL super_read_only=OFF")
            time.sleep(0.1)
            session.run("SET GLOBAL super_read_only=ON")


def data_bytes(address: str, admin: Account) -> int:
    """Return the size of a server's user data in bytes."""
    with Session(admin.user, admin.password, address=address) as session:
        rows = session.rows(
            "SELECT COALESCE(SUM(file_size), 0) FROM information_schema.innodb_tablespaces"
            " WHERE space_type = 'Single' AND name NOT LIKE 'mysql/%%' AND name NOT LIKE 'sys/%%'"
        )
        return int(rows[0][0])


def create_metadata(
    first: Instance, admin: Account, cluster_name: str, group_name: str, accounts: Sequence[Statement]
) -> None:
    """Create the metadata schema, the replicated accounts and, as operator 9.3 does, a ClusterSet.

    The rows are written last and in one transaction. If the cluster's row exists already, nothing is changed.

    Args:
        first: The primary, which is the only member registered initially.
        group_name: The group's UUID, which is also the cluster ID.
        accounts: Statements that create the accounts.

    Raises:
        SqlError: The server is no longer the primary or is not responding.
    """
    attributes = json.dumps(
        {"group_replication_group_name": group_name, "group_replication_view_change_uuid": "AUTOMATIC", "adopted": 0}
    )
    with Session(admin.user, admin.password, address=first.address, read_seconds=30) as session:
        if (current := ask(session).metadata) and current.cluster == group_name:
            return
        clusterset_rows: list[Statement] = []
        if follows_9_3(admin):
            session.run(clusterset.TAG_TRANSACTIONS)
            replication = clusterset.replication_account(session.rows("SELECT @@server_id")[0][0])
            accounts = [*accounts, *clusterset.account_statements(replication)]
            clusterset_rows = clusterset.metadata_statements(group_name, cluster_name, replication)
        # An interrupted attempt may have left tables, possibly with the columns of an earlier release.
        session.run(f"DROP SCHEMA IF EXISTS {SCHEMA}", *schema_statements())
        session.run_each(accounts)
        session.run("START TRANSACTION")
        _register_instance(session, group_name, first)
        session.rows(
            f"INSERT INTO {SCHEMA}.clusters (cluster_id, cluster_name, description, options, attributes,"
            " router_options) VALUES (%s, %s, 'Tiphys', '{}', %s, '{}')",
            (group_name, cluster_name, attributes),
        )
        session.run_each(clusterset_rows)
        session.run("COMMIT")


def _register_instance(session: Session, group_name: str, instance: Instance) -> None:
    """Insert or replace a server's row in the cluster metadata."""
    endpoint = f"{instance.address}:{SERVER_PORT}"
    session.rows(
        f"REPLACE INTO {SCHEMA}.instances (cluster_id, address, mysql_server_uuid, instance_name,"
        " addresses, attributes) VALUES (%s, %s, %s, %s, %s, '{}')",
        (group_name, endpoint, instance.uuid, instance.label, json.dumps({"mysqlClassic": endpoint})),
    )


def update_metadata(
    address: str, admin: Account, group_name: str, current: ClusterMetadata, desired: ClusterMetadata
) -> None:
    """Update the server and Router rows of the cluster metadata from `current` to `desired` in one transaction.

    Raises:
        SqlError: The server is no longer the primary or is not responding.
    """
    with Session(admin.user, admin.password, address=address) as session:
        # On a real cluster, a Router adds its own row, without a tag. MySQL Shell makes all other changes.
        if follows_9_3(admin) and (current.instances != desired.instances or current.routers - desired.routers):
            session.run(clusterset.TAG_TRANSACTIONS)
        session.run("START TRANSACTION")
        for instance in current.instances - desired.instances:
            session.rows(
                f"DELETE FROM {SCHEMA}.instances WHERE mysql_server_uuid = %s AND address = %s",
                (instance.uuid, f"{instance.address}:{SERVER_PORT}"),
            )
        for instance in sorted(desired.instances - current.instances, key=lambda instance: instance.label):
            _register_instance(session, group_name, instance)
        for router in current.routers - desired.routers:
            session.rows(f"DELETE FROM {SCHEMA}.routers WHERE router_id = %s", (router.number,))
        for router in desired.routers - current.routers:
            session.rows(
                f"REPLACE INTO {SCHEMA}.routers (router_id, router_name, product_name, address, cluster_id,"
                " attributes, options) VALUES (%s, %s, 'MySQL Router', %s, %s, '{}', '{}')",
                (router.number, router.name, router.address, group_name),
            )
        session.run("COMMIT")

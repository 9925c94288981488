"""SQL for the servers of a new cluster, before and after they clone a physical backup."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import cache

lazy import mysql.connector

from steps.backups.dump_format.manifest import Manifest
from steps.backups.loading.disabled_events import alter_event, read_events
from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import on_members
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.error_numbers import LOGIN_DENIED, cause_number
from steps.cluster.model.operator.channels import SHELL_CHANNELS
from steps.cluster.model.operator.names import METADATA
from steps.cluster.state.clone_status import COMPLETED, FAILED, IN_PROGRESS, read_clone_status
from steps.cluster.state.cluster_set import query_metadata, read_cluster_set
from steps.cluster.state.operator.accounts import (
    ARCHIVER,
    create_admin_statements,
    drop_statement,
    unused_generated_accounts,
)
from steps.core.errors import StepError, Temporary
from steps.core.log import log

_INCOMPATIBLE = frozenset({*range(3864, 3874), 1021, 1114, 3675})
"""CLONE errors that a retry cannot fix: a mismatched version, platform or setting, a missing plugin, or a full disk."""
_FAILOVER_SOURCES = (
    "SELECT channel_name, managed_name FROM performance_schema.replication_asynchronous_connection_failover_managed"
)


class CloneFailed(StepError):
    """A server's clone ended with the MySQL error `number`."""

    def __init__(self, message: str, number: int) -> None:
        super().__init__(message)
        self.number = number


def hold_back(connection: Connection) -> None:
    """Keep the source's scheduled events and replication channels from starting after the clone.

    The settings are made with SET PERSIST, because the clone does not overwrite persisted variables.
    """
    if query(connection, "SELECT @@global.event_scheduler")[0][0] != "DISABLED":
        query(connection, "SET PERSIST event_scheduler = OFF")
    query(connection, "SET PERSIST_ONLY skip_replica_start = ON")


def clone_from(connection: Connection, host: str, port: int, login: Credentials) -> None:
    """Replace a server's data with a clone of a donor. The server restarts afterwards."""
    query(connection, "SET GLOBAL super_read_only = OFF")
    active = query(connection, "SELECT plugin_name FROM information_schema.plugins")
    for plugin, library in (("clone", "mysql_clone.so"), ("group_replication", "group_replication.so")):
        if (plugin,) not in active:
            query(connection, f"INSTALL PLUGIN {plugin} SONAME '{library}'")
    query(connection, "SET GLOBAL clone_valid_donor_list = %s", [f"{host}:{port}"])
    query(connection, "CLONE INSTANCE FROM %s@%s:%s IDENTIFIED BY %s", [login.user, host, port, login.password])


def watch_clone(connection: Connection, donor: str, on_failure: Callable[[str], None]) -> bool:
    """Return whether the server has restarted with the cloned data.

    If the server is still cloning from the donor of an earlier attempt, that clone is killed. If its last clone
    failed, the error is passed to `on_failure`.

    Raises:
        StepError: The server rejected the backup.
    """
    clone = read_clone_status(connection)
    if clone.state == IN_PROGRESS and donor and clone.source != donor:
        # Kill the earlier attempt's clone, which would otherwise retry its donor's address for five minutes.
        _log_restart(clone.source, donor)
        with suppress(mysql.connector.Error):  # KILL fails if the clone has ended since it was listed.
            query(connection, f"KILL QUERY {clone.session_id:d}")
    if clone.state == FAILED:
        cause = f"{clone.error_message} (error {clone.error_number})"
        if clone.source == donor and clone.error_number in _INCOMPATIBLE:
            raise CloneFailed(
                f"The new server rejected the backup: {cause}. Delete the cluster and its volume, and restore again "
                "with the source's image, settings and volume size (like=backup).",
                clone.error_number,
            )
        on_failure(cause)
    return clone.state == COMPLETED


@cache
def _log_restart(old_donor: str, donor: str) -> None:
    """Log only once that a clone is killed, because it takes several seconds to end."""
    log("clone-restarted", old_donor=old_donor, donor=donor)


def remove_channels(connection: Connection) -> None:
    """Remove the replication channels that were cloned from the source.

    They contain the source's replication passwords, and MySQL Shell refuses a server that has such channels.
    """
    for (channel,) in query(connection, "SELECT channel_name FROM performance_schema.replication_connection_status"):
        if not channel.startswith("group_replication_") and channel not in SHELL_CHANNELS:
            query(connection, "STOP REPLICA FOR CHANNEL %s", [channel])
            query(connection, "RESET REPLICA ALL FOR CHANNEL %s", [channel])
            log("channel-removed-after-clone", channel=channel)


def undo_replica_role(connection: Connection) -> None:
    """Let the server become a writable primary even if it cloned a replica cluster of a ClusterSet.

    MySQL Shell keeps a replica cluster read-only by disabling a member action, which is stored with the data.

    Raises:
        Temporary: Group Replication is starting or stopping.
    """
    actions = "SELECT name, event FROM performance_schema.replication_group_member_actions WHERE NOT enabled"
    # The table does not exist until the operator has installed the Group Replication plugin on a new server.
    for action in query_metadata(connection, actions):
        try:
            query(connection, "SET GLOBAL read_only = OFF")
            query(connection, "SELECT group_replication_enable_member_action(%s, %s)", action)
        except mysql.connector.Error as error:
            raise Temporary(f"the member action {action[0]} cannot be enabled yet: {error}") from error


def accepts(address: str, credentials: Credentials) -> bool:
    """Return whether a server accepts the credentials. Raise Temporary if the server is unavailable."""
    try:
        with session(address, SERVER_PORT, replace(credentials, renew=None)):
            return True
    except StepError as error:
        if cause_number(error) == LOGIN_DENIED:
            return False
        raise Temporary(str(error)) from error


def admit_operator(connection: Connection, operator: Credentials) -> None:
    """Drop the source's cluster metadata, and set the password of the operator's account.

    The operator's sidecar normally does both, but not if it restarts after the clone. In that case it finds the
    source's metadata and reports the server as configured, although the operator's account is missing or has the
    source's password. The password is set last, because the operator starts working as soon as it can log in.
    """
    ((was_read_only,),) = query(connection, "SELECT @@super_read_only")
    query(connection, "SET SESSION sql_log_bin = 0")
    query(connection, "SET GLOBAL super_read_only = OFF")
    query(connection, f"DROP SCHEMA IF EXISTS {METADATA}")
    for statement in create_admin_statements(operator.user):
        query(connection, statement)
    query(connection, "ALTER USER %s@'%' IDENTIFIED BY %s", [operator.user, operator.password])
    if was_read_only:
        query(connection, "SET GLOBAL super_read_only = ON")


def remove_source_state(target: Target, manifest: Manifest) -> None:
    """Drop the internal accounts and replication channels that were cloned from the source cluster.

    Also enable exactly those scheduled events that were enabled on the source's primary.
    """
    enabled = {tuple(event) for event in (manifest.physical or {}).get("enabledEvents", ())}
    with target.session() as connection:
        remove_channels(connection)
        for source in query(connection, _FAILOVER_SOURCES):
            query(connection, "SELECT asynchronous_connection_failover_delete_managed(%s, %s)", source)
        # MySQL Shell persists skip_replica_start in a ClusterSet. In other clusters, only `hold_back` has set it.
        if read_cluster_set(connection).role == "none":
            on_members(target, lambda member: query(member, "RESET PERSIST IF EXISTS skip_replica_start"))
        archivers = query(connection, "SELECT CAST(user AS CHAR), host FROM mysql.user WHERE user = %s", [ARCHIVER])
        if accounts := [*unused_generated_accounts(connection), *archivers]:
            query(connection, drop_statement(accounts))
        if "enabledEvents" not in (manifest.physical or {}):
            return
        for event in read_events(connection):
            # A secondary reports an event as REPLICA_SIDE_DISABLED, unless it created the event as the primary.
            # The backup may come from a secondary, so read from its manifest which scheduled events were enabled.
            was_enabled = (event.schema, event.name) in enabled
            if event.status.endswith("SIDE_DISABLED") or (event.status == "ENABLED" and not was_enabled):
                alter_event(target, event, "ENABLE" if was_enabled else "DISABLE")


def resume(target: Target, runs_events: bool) -> None:
    """Revert the settings that were changed on the members for their clone and the replay after it."""
    with target.session() as connection:
        ((is_strict,),) = query(connection, "SELECT @@global.innodb_strict_mode")

    def revert(connection: Connection) -> None:
        query(connection, "SET GLOBAL innodb_strict_mode = %s", [is_strict])
        query(connection, "RESET PERSIST IF EXISTS event_scheduler")
        if runs_events:
            query(connection, "SET GLOBAL event_scheduler = ON")

    on_members(target, revert)


def set_root_password(target: Target, password: str) -> None:
    """Change the administrator's password for every host, and check that the old password no longer works."""
    old = target.credentials
    with target.session() as connection:
        accounts = "SELECT user, host FROM mysql.user WHERE user = %s AND plugin LIKE %s"
        for user, host in query(connection, accounts, [old.user, "%password"]):
            query(connection, "ALTER USER %s@%s DISCARD OLD PASSWORD", [user, host])
            if password != old.password:
                query(connection, "ALTER USER %s@%s IDENTIFIED BY %s", [user, host, password])
    if not accepts(target.host, replace(old, password=password)) or (
        password != old.password and accepts(target.host, old)
    ):
        raise StepError(f"The password of {old.user} could not be replaced on {target.host}. Check its auth plugin.")

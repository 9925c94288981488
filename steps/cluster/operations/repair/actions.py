"""Carries out single actions of a repair."""

import json
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from uuid import uuid4

import mysql.connector

from steps.clients.kube.pods import name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.names import METADATA, POD_FINALIZERS
from steps.cluster.operations.repair.lockout import reset_lockouts
from steps.cluster.operations.repair.plan import Action, Kind
from steps.cluster.operations.repair.state import Survey
from steps.cluster.operations.repair.survey import BOOTSTRAP, FORCE_MEMBERS
from steps.cluster.state.move_channel import CHANNEL as MOVE_CHANNEL
from steps.cluster.state.restores.recovery import remove_channel
from steps.core.errors import StepError, Temporary

STATEMENT_SECONDS = 180.0
"""Timeout for starting, stopping or forcing a group. Each can take over a minute if members are missing."""

_SINGLE_PRIMARY = "group_replication_single_primary_mode"
_CHECKS = "group_replication_enforce_update_everywhere_checks"
_LOCK_IS_HELD = 3133
_NO_FUNCTION = (1046, 1305)

_IDENTITY = (
    "SELECT @@server_uuid, @@server_id, COALESCE(@@report_host, @@hostname), IF(@@report_port, @@report_port, @@port),"
    " @@group_replication_local_address, @@group_replication_group_name,"
    " (SELECT variable_value FROM performance_schema.global_variables WHERE variable_name = 'mysqlx_port'),"
    " (SELECT user_name FROM mysql.slave_master_info WHERE channel_name = 'group_replication_recovery')"
)
_CLUSTER = f"SELECT cluster_id FROM {METADATA}.clusters WHERE attributes->>'$.group_replication_group_name' = %s"
_SUBJECT = f"SELECT MAX(attributes->>'$.opt_certSubject') FROM {METADATA}.instances WHERE cluster_id = %s"
_HAS_TYPE = f"SHOW COLUMNS FROM {METADATA}.instances LIKE 'instance_type'"


def take(kube: Kube, credentials: Credentials, survey: Survey, action: Action) -> None:  # noqa: C901
    """Carry out an action. Raise StepError if it fails."""
    if action.kind is Kind.RELEASE:
        _release(kube, survey, action.pod)
        return
    with _session(survey, action.pod, credentials) as connection:
        status = survey.servers[action.pod]
        if query(connection, "SELECT @@server_uuid")[0][0] != status.uuid:
            raise Temporary(f"The address of {action.pod} now belongs to another server.")
        if status.has_move_channel and action.kind in (Kind.BOOTSTRAP, Kind.REJOIN):
            remove_channel(connection, MOVE_CHANNEL)
            remove_channel(connection)
        match action.kind:
            case Kind.RESET:
                reset_variables(connection)
            case Kind.UNLOCK:
                reset_lockouts(connection, action.values)
            case Kind.STOP:
                query(connection, "STOP GROUP_REPLICATION")
            case Kind.EXCLUDE:
                # An empty transaction commits although the server is read-only.
                for statement in ("STOP GROUP_REPLICATION", f"SET gtid_next = '{uuid4()}:1'", "BEGIN", "COMMIT"):
                    query(connection, statement)
            case Kind.SET_MODE:
                _set_mode(connection, single_primary=action.values == ("ON",))
            case Kind.BOOTSTRAP:
                with _temporarily(connection, BOOTSTRAP, "ON"):
                    query(connection, "START GROUP_REPLICATION")
            case Kind.FORCE:
                with _temporarily(connection, FORCE_MEMBERS, ",".join(action.values)):
                    pass
            case Kind.REJOIN:
                _rejoin(connection, survey, status.state)
            case Kind.REGISTER:
                with _session(survey, survey.primary_of(survey.groups[0]), credentials) as primary:
                    register(primary, connection)


def reset_variables(connection: Connection) -> None:
    """Reset the variables with which the next START GROUP_REPLICATION would create a second group, or fail."""
    query(connection, f"SET GLOBAL {BOOTSTRAP} = OFF")
    query(connection, f"SET GLOBAL {FORCE_MEMBERS} = ''")
    persisted = "SELECT variable_name FROM performance_schema.persisted_variables WHERE variable_name IN (%s, %s)"
    for (name,) in query(connection, f"{persisted} AND variable_value NOT IN ('', 'OFF')", [BOOTSTRAP, FORCE_MEMBERS]):
        query(connection, f"RESET PERSIST {name}")


@contextmanager
def excluding_shell(survey: Survey, pods: Iterable[str], credentials: Credentials) -> Iterator[None]:
    """Hold MySQL Shell's instance lock on servers, so that the operator cannot reboot or rejoin them meanwhile.

    The lock ends with the session. A server on which MySQL Shell has not installed the locking service is not locked.

    Raises:
        Temporary: MySQL Shell is working on one of the servers.
    """
    with ExitStack() as stack:
        for pod in pods:
            connection = stack.enter_context(_session(survey, pod, credentials))
            try:
                query(connection, "SELECT service_get_write_locks('AdminAPI_instance', 'AdminAPI_lock', 0)")
            except mysql.connector.Error as error:
                if error.errno == _LOCK_IS_HELD:
                    raise Temporary(f"The operator or another user of MySQL Shell is working on {pod}.") from error
                if error.errno not in _NO_FUNCTION:
                    raise
        yield


def _session(survey: Survey, pod: str, credentials: Credentials) -> AbstractContextManager[Connection]:
    return session(survey.pods[pod].address, SERVER_PORT, credentials, what=pod, read_timeout=STATEMENT_SECONDS)


@contextmanager
def _temporarily(connection: Connection, variable: str, value: str) -> Iterator[None]:
    """Set a variable without persisting it. If it cannot be reset afterwards, the next survey finds it."""
    try:
        query(connection, f"SET GLOBAL {variable} = %s", [value])
        yield
    finally:
        with suppress(mysql.connector.Error):
            reset_variables(connection)


def _set_mode(connection: Connection, *, single_primary: bool) -> None:
    # Group Replication refuses to change the mode in the ERROR state, and to enable both variables at once.
    query(connection, "STOP GROUP_REPLICATION")
    off, on = (_CHECKS, _SINGLE_PRIMARY) if single_primary else (_SINGLE_PRIMARY, _CHECKS)
    query(connection, f"SET PERSIST {off} = OFF")
    query(connection, f"SET PERSIST {on} = ON")


def _rejoin(connection: Connection, survey: Survey, state: str) -> None:
    if state == "ERROR":
        query(connection, "STOP GROUP_REPLICATION")
    reset_variables(connection)
    # The stored seeds may name only servers that are down. Add the group's members until the server restarts.
    stored = str(query(connection, "SELECT @@global.group_replication_group_seeds")[0][0] or "").split(",")
    seeds = dict.fromkeys([*(survey.servers[pod].local_address for pod in survey.groups[0]), *filter(None, stored)])
    query(connection, "SET GLOBAL group_replication_group_seeds = %s", [",".join(seeds)])
    query(connection, "START GROUP_REPLICATION")


def _release(kube: Kube, survey: Survey, name: str) -> None:
    def change() -> None:
        for pod in kube.servers(survey.cluster):
            metadata = pod["metadata"]
            if name_of(pod) == name and metadata["uid"] == survey.pods[name].uid:
                others = [each for each in metadata.get("finalizers") or [] if each not in POD_FINALIZERS]
                patch = {"metadata": {"finalizers": others or None}}
                kube.patch("pods", name, patch, resource_version=metadata["resourceVersion"])

    retry_on_conflict(change, f"The finalizers of pod {name} could not be removed")


def register(primary: Connection, member: Connection) -> None:
    """Write a member's entry on the primary. It replaces the entry of an earlier server at the same address.

    The row has the values that MySQL Shell writes (`MetadataStorage::insert_instance`). Running `rescan()` in the
    sidecar instead would need the permission to run commands in every pod of the namespace.
    """
    uuid, server_id, host, port, local_address, group, x_port, recovery_user = query(member, _IDENTITY)[0]
    clusters = query(primary, _CLUSTER, [group])
    if not clusters:
        raise StepError(f"The cluster metadata has no cluster for group {group}. Run rescan() in MySQL Shell.")
    cluster_id = clusters[0][0]
    address = f"{host}:{port}"
    addresses = {"mysqlClassic": address, "grLocal": local_address}
    if x_port:
        addresses["mysqlX"] = f"{host}:{x_port}"
    attributes = {"server_id": server_id}
    if recovery_user:
        attributes |= {"recoveryAccountUser": recovery_user, "recoveryAccountHost": "%"}
    # The operator gives all servers of a cluster the same certificate.
    if subject := query(primary, _SUBJECT, [cluster_id])[0][0]:
        attributes["opt_certSubject"] = subject
    row = {
        "cluster_id": cluster_id,
        "address": address,
        "mysql_server_uuid": uuid,
        "instance_name": address,
        "addresses": json.dumps(addresses),
        "attributes": json.dumps(attributes),
    }
    if query(primary, _HAS_TYPE):
        row["instance_type"] = "group-member"
    query(primary, "START TRANSACTION")
    query(primary, f"DELETE FROM {METADATA}.instances WHERE address = %s OR mysql_server_uuid = %s", [address, uuid])
    placeholders = ", ".join(["%s"] * len(row))
    query(primary, f"INSERT INTO {METADATA}.instances ({', '.join(row)}) VALUES ({placeholders})", list(row.values()))
    query(primary, "COMMIT")

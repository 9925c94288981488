"""Gives a new member what replication does not bring: components, plugins and persisted settings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal

from steps.clients.mysql.connection import (
    NO_CLIENT_LIMITS,
    SERVER_PORT,
    Connection,
    Credentials,
    literal,
    query,
    quoted,
    refuses_statement,
    session,
)
from steps.clients.mysql.option_file import same_value
from steps.cluster.health.config_drift import PER_MEMBER
from steps.cluster.operations import partial_revokes
from steps.cluster.operations.local_changes import READ_ONLY_SECONDS, accepting_local_changes
from steps.cluster.state.facts.read_servers import PERSISTED_SQL, SETTINGS_SQL
from steps.cluster.state.topology import Member, Topology
from steps.core.log import log

_NEVER_COPIED = ("transaction_read_only", "group_replication_force_members", "group_replication_start_on_boot")
_WRONG_TYPE, _NOT_DYNAMIC = 1232, 1238


@dataclass(frozen=True)
class _Configuration:
    """`installs` has the INSTALL statement of each plugin and component, in an order that meets their dependencies."""

    installs: list[str]
    persisted: dict[str, str]
    running: dict[str, str]


def inherit_configuration(topology: Topology, pod: str, credentials: Credentials) -> None:
    """Copy what all other ONLINE members agree on. What MySQL refuses is logged, and check-cluster reports it."""
    new = topology.member_in_pod(pod)
    others = [each for each in topology.online_with_address if each.pod != pod]
    if new is None or not new.is_online or not others:
        return
    own = _read(new, credentials)
    theirs = [_read(each, credentials) for each in others]
    agreed = [each for each in theirs[0].installs if all(each in other.installs for other in theirs)]
    with session(new.address, SERVER_PORT, credentials, what=pod, read_timeout=READ_ONLY_SECONDS) as server:
        query(server, f"SET SESSION {NO_CLIENT_LIMITS}, sql_log_bin = OFF, sql_mode = '', transaction_read_only = OFF")
        # The components come first, because they define variables.
        if lacking := [each for each in agreed if each not in own.installs]:
            with accepting_local_changes(server):
                for statement in lacking:
                    with _reporting(pod, statement):
                        query(server, statement)
        for name, value in _lacking_settings(own.persisted, theirs).items():
            is_in_effect = all(same_value(value, each.running.get(name, "")) for each in theirs)
            with _reporting(pod, f"SET PERSIST {name}"):
                _persist(server, pod, name, value, at_once=is_in_effect)


def copy_partial_revokes(topology: Topology, pod: str, credentials: Credentials) -> None:
    """Enable `partial_revokes` on a new member if the primary has it, or else another member, so that grants agree."""
    new = topology.member_in_pod(pod)
    others = [each for each in topology.online_with_address if each.pod != pod]
    source = max(others, key=lambda each: each.is_primary, default=None)
    if new and source and partial_revokes.is_enabled(source.address, credentials):
        partial_revokes.enable(new.address, credentials)


def _read(member: Member, credentials: Credentials) -> _Configuration:
    with member.session(credentials) as server:
        query(server, f"SET SESSION {NO_CLIENT_LIMITS}")
        plugins = query(server, "SELECT name, dl FROM mysql.plugin")
        components = query(server, "SELECT component_urn FROM mysql.component ORDER BY component_id")
        installs = [f"INSTALL PLUGIN {quoted(name)} SONAME {literal(library)}" for name, library in plugins]
        installs += [f"INSTALL COMPONENT {literal(urn)}" for (urn,) in components]
        return _Configuration(installs, dict(query(server, PERSISTED_SQL)), dict(query(server, SETTINGS_SQL)))


def _lacking_settings(own: Mapping[str, str], theirs: Sequence[_Configuration]) -> dict[str, str]:
    lacking = {}
    for name, value in theirs[0].persisted.items():
        is_agreed = all(each.persisted.get(name) == value for each in theirs)
        is_per_member = name in _NEVER_COPIED or PER_MEMBER.fullmatch(name)
        is_set_by_operator = name.startswith("group_replication_") and name in own
        if is_agreed and own.get(name) != value and not (is_per_member or is_set_by_operator):
            lacking[name] = value
    return lacking


def _persist(server: Connection, pod: str, name: str, value: str | Decimal, *, at_once: bool) -> None:
    """Persist a variable. MySQL's errors show whether it is a number, and whether it is read only at startup."""
    import mysql.connector

    variable = ".".join(map(quoted, name.split(".")))
    text = literal(value) if isinstance(value, str) else value
    try:
        query(server, f"SET {'PERSIST' if at_once else 'PERSIST_ONLY'} {variable} = {text}")
    except mysql.connector.Error as error:
        if error.errno == _WRONG_TYPE and isinstance(value, str):
            _persist(server, pod, name, Decimal(value), at_once=at_once)
        elif error.errno == _NOT_DYNAMIC and at_once:
            _persist(server, pod, name, value, at_once=False)
            log("warning-given", message=f"The persisted value of {name} takes effect when {pod} restarts.")
        else:
            raise


@contextmanager
def _reporting(pod: str, action: str) -> Iterator[None]:
    import mysql.connector

    try:
        yield
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        # MySQL's message may repeat a confidential value.
        log("warning-given", message=f"{pod} differs from the other members: {action} failed with error {error.errno}.")
    else:
        log("configuration-inherited", pod=pod, action=action)

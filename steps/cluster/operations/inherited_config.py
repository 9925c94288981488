"""Gives a new or returning member what replication does not bring: components, plugins and persisted settings."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from typing import Literal

lazy import mysql.connector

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
from steps.cluster.health.config_drift import PER_MEMBER, may_differ
from steps.cluster.operations import partial_revokes
from steps.cluster.operations.local_changes import READ_ONLY_SECONDS, accepting_local_changes
from steps.cluster.operations.repair.lockout import SWITCHES
from steps.cluster.state.facts.read_servers import PERSISTED_SQL, SETTINGS_SQL
from steps.cluster.state.topology import Member, Topology
from steps.core.log import log

_OWN_STATE = ("group_replication_force_members", "group_replication_start_on_boot")
_OPERATOR_PLUGINS = ("group_replication", "clone")
_WRONG_VALUE, _WRONG_TYPE, _NOT_DYNAMIC = 1231, 1232, 1238
_MAX_PASSES = 5


@dataclass(frozen=True)
class _Extension:
    """A component by its URN, or a plugin by its name and library."""

    name: str
    library: str = ""

    @property
    def install(self) -> str:
        if self.library:
            return f"INSTALL PLUGIN {quoted(self.name)} SONAME {literal(self.library)}"
        return f"INSTALL COMPONENT {literal(self.name)}"

    @property
    def uninstall(self) -> str:
        return f"UNINSTALL PLUGIN {quoted(self.name)}" if self.library else f"UNINSTALL COMPONENT {literal(self.name)}"


@dataclass(frozen=True)
class _Configuration:
    """The configuration of one server.

    Attributes:
        installed: The installed plugins and components, in an order that meets their dependencies.
        loaded: Their names, and those of the plugins that an option loads.
    """

    installed: list[_Extension]
    loaded: set[str]
    persisted: dict[str, str]
    running: dict[str, str]


@dataclass(frozen=True)
class _Assignment:
    """A SET statement for one variable, or RESET PERSIST."""

    scope: Literal["GLOBAL", "PERSIST", "PERSIST_ONLY", "RESET"]
    name: str
    value: str = ""


def inherit_configuration(
    topology: Topology, pod: str, credentials: Credentials, differed: Collection[str] = ()
) -> list[str]:
    """Give a member what all other ONLINE members agree on, and remove what none of them has.

    Args:
        differed: The result of an earlier attempt. Its variables are compared even if no server persists them now.

    Returns:
        The names of the components, plugins and variables that still differ.
    """
    new = topology.member_in_pod(pod)
    others = [each for each in topology.online_with_address if each.pod != pod]
    if new is None or not new.is_online or not others:
        return []
    theirs = [_read_member(each, credentials) for each in others]
    with session(new.address, SERVER_PORT, credentials, what=pod, read_timeout=READ_ONLY_SECONDS) as server:
        query(server, f"SET SESSION {NO_CLIENT_LIMITS}, sql_log_bin = OFF, sql_mode = '', transaction_read_only = OFF")
        # The components come first, because they define variables.
        return [*_match_extensions(server, pod, theirs), *_match_settings(server, pod, theirs, differed)]


def copy_partial_revokes(topology: Topology, pod: str, credentials: Credentials) -> None:
    """Enable `partial_revokes` on a new member if the primary has it, or else another member, so that grants agree."""
    new = topology.member_in_pod(pod)
    others = [each for each in topology.online_with_address if each.pod != pod]
    source = max(others, key=lambda each: each.is_primary, default=None)
    if new and source and partial_revokes.is_enabled(source.address, credentials):
        partial_revokes.enable(new.address, credentials)


def _read_member(member: Member, credentials: Credentials) -> _Configuration:
    with member.session(credentials) as server:
        query(server, f"SET SESSION {NO_CLIENT_LIMITS}")
        return _read(server)


def _read(server: Connection) -> _Configuration:
    plugins = query(server, "SELECT name, dl FROM mysql.plugin")
    components = query(server, "SELECT component_urn FROM mysql.component ORDER BY component_id")
    installed = [_Extension(*row) for row in [*plugins, *components]]
    loaded = {name for (name,) in query(server, "SELECT plugin_name FROM information_schema.plugins")}
    return _Configuration(
        installed=installed,
        loaded=loaded | {each.name for each in installed},
        persisted=dict(query(server, PERSISTED_SQL)),
        running=dict(query(server, SETTINGS_SQL)),
    )


def _match_extensions(server: Connection, pod: str, theirs: Sequence[_Configuration]) -> list[str]:
    """Install and uninstall plugins and components, and return the names of those that still differ."""
    statements = _extension_statements(_read(server), theirs)
    if not statements:
        return []
    with accepting_local_changes(server):
        for statement in statements.values():
            with _reporting(pod, statement):
                query(server, statement)
    return list(_extension_statements(_read(server), theirs))


def _extension_statements(own: _Configuration, theirs: Sequence[_Configuration]) -> dict[str, str]:
    """Return the statement for each plugin and component that differs, by name."""
    needed = set(_OPERATOR_PLUGINS).union(*(each.loaded for each in theirs))
    surplus = {each.name: each.uninstall for each in reversed(own.installed) if each.name not in needed}
    agreed = [each for each in theirs[0].installed if all(each.name in other.loaded for other in theirs)]
    return surplus | {each.name: each.install for each in agreed if each.name not in own.loaded}


def _match_settings(
    server: Connection, pod: str, theirs: Sequence[_Configuration], differed: Collection[str]
) -> list[str]:
    """Set variables until nothing changes, because one can reset or limit another. Return those that still differ."""
    original = _read(server)
    pending = _assignments(original, original, theirs, differed)
    for _ in range(_MAX_PASSES):
        if not pending:
            break
        for assignment in pending:
            with _reporting(pod, f"{assignment.scope} {assignment.name}"):
                _assign(server, assignment)
        attempted = pending
        pending = _assignments(original, _read(server), theirs, differed)
        if pending == attempted:
            break
    return sorted({each.name for each in pending})


def _assignments(
    original: _Configuration, own: _Configuration, theirs: Sequence[_Configuration], differed: Collection[str]
) -> list[_Assignment]:
    """Return the statements for the variables that any server has persisted, or that an earlier statement changed."""
    persisted = {name for each in (original, *theirs) for name in each.persisted}
    changed = {name for name, value in own.running.items() if original.running.get(name) != value}
    assignments = []
    for name in sorted(persisted.union(differed, (name for name in changed if not may_differ(name)))):
        if name in SWITCHES:
            is_inherited = not any(name in each.persisted for each in theirs)  # A lock-out is removed, never copied.
        else:
            is_inherited = not (name in _OWN_STATE or PER_MEMBER.fullmatch(name))
        if is_inherited:
            assignments += _assignments_of(name, own, theirs)
    return assignments


def _assignments_of(name: str, own: _Configuration, theirs: Sequence[_Configuration]) -> list[_Assignment]:
    """Return the statements for one variable. It is left alone as far as the other members disagree."""
    persisted = theirs[0].persisted.get(name)
    if any(each.persisted.get(name) != persisted for each in theirs):
        return []
    running = theirs[0].running.get(name, "")
    is_agreed = name in own.running and all(each.running.get(name) == running for each in theirs)
    runs_differently = is_agreed and own.running[name] != running
    if persisted is None:
        reset = [_Assignment("RESET", name)] if name in own.persisted else []
        return [*reset, _Assignment("GLOBAL", name, running)] if runs_differently else reset
    if runs_differently and same_value(persisted, running):
        return [_Assignment("PERSIST", name, persisted)]
    is_persisted = name in own.persisted and same_value(own.persisted[name], persisted)
    return [] if is_persisted else [_Assignment("PERSIST_ONLY", name, persisted)]


def _assign(server: Connection, assignment: _Assignment) -> None:
    if assignment.scope == "RESET":
        query(server, f"RESET PERSIST IF EXISTS {quoted(assignment.name)}")
    else:
        _set(server, assignment.scope, assignment.name, assignment.value)


def _set(server: Connection, scope: str, name: str, value: str | Decimal) -> None:
    """Set a variable. MySQL's errors show whether it is a number or NULL, and whether it is read only at startup."""
    variable = ".".join(map(quoted, name.split(".")))
    text = literal(value) if isinstance(value, str) else value
    try:
        query(server, f"SET {scope} {variable} = {text}")
    except mysql.connector.Error as error:
        if error.errno == _WRONG_TYPE and isinstance(value, str):
            _set(server, scope, name, Decimal(value))
        elif error.errno == _NOT_DYNAMIC and scope == "PERSIST":
            _set(server, "PERSIST_ONLY", name, value)
        elif error.errno == _WRONG_VALUE and value == "":
            query(server, f"SET {scope} {variable} = DEFAULT")
        else:
            raise


@contextmanager
def _reporting(pod: str, action: str) -> Iterator[None]:

    try:
        yield
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        # MySQL's message may repeat a confidential value.
        log("warning-given", message=f"{pod} rejected a change with error {error.errno}: {action}.")
    else:
        log("configuration-inherited", pod=pod, action=action)

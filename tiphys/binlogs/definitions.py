"""Finds the definition that a table had at the time of a transaction. It provides the column names for row events.

The definition is taken from the last backup or CREATE TABLE statement before the transaction, and is updated with the
DDL up to the transaction. If that fails, it is taken from a later backup or the live server, provided that no DDL has
changed its columns since the transaction. In both cases, the definition must match the table map event, and the archive
must have no gap between the definition's source and the transaction. For a member's own binlogs, the live server is
tried first, because searching backwards reads all of them.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.binlogs.statements.definition import Definition, alter_definition, create_definition
from steps.backups.binlogs.statements.statement import Statement, parse
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.model import Backup
from steps.backups.dump_format import ddl_reader
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from steps.core.errors import BadParameters, Refused, StepError
from tiphys.binlogs.ddl_log import Ddl, DdlLog, Place
from tiphys.binlogs.live import LiveServer
from tiphys.binlogs.member_ddl import MemberDdl
from tiphys.binlogs.table_layout import Layout, named_layout

_BESIDE_COLUMNS = ("INDEX", "KEY", "UNIQUE", "FULLTEXT", "SPATIAL", "FOREIGN", "CHECK", "PARTITION")


class _Unknown(Exception):
    """The definition cannot be determined. The message says why."""


class _Known(NamedTuple):
    """A table definition, and where it was found.

    `max_hidden` is the maximum number of hidden columns that the table's functional indexes may have added.
    """

    definition: Definition
    source: str
    max_hidden: int


class Definitions:
    """Looks up the definition that a table had at any point in a cluster's binlogs."""

    def __init__(
        self, log: DdlLog | MemberDdl, keyring: Callable[[str, bool], Keyring | None], live: LiveServer | None = None
    ) -> None:
        self._log, self._keyring, self._live = log, keyring, live
        self._in_backups: dict[tuple[str, Name], _Known | None] = {}

    def layout(self, name: Name, logged: Layout, place: Place) -> Layout:
        """Add column names to the layout from a table map event. If the names are unknown, set `problem` instead."""
        if logged.source:
            return logged
        problems = []
        finders = [self._earlier, self._from_later_backup, self._from_live_server]
        for find in finders if isinstance(self._log, DdlLog) else reversed(finders):
            try:
                if known := find(name, place):
                    if layout := named_layout(logged, *known):
                        return layout
                    # The definition has different column types than the event, so an ALTER TABLE was not logged.
                    # Report the mismatch instead of looking for the table's definition elsewhere.
                    problems.append(f"the definition from {known.source} does not match the logged column types")
                    break
            except (_Unknown, StepError) as error:
                problems.append(str(error).rstrip("."))
        if not self._backups and isinstance(self._log, DdlLog):
            problems.append("there is no backup")
        return replace(logged, problem="; ".join(dict.fromkeys(problems)) or "its CREATE TABLE was not found")

    @cached_property
    def _backups(self) -> list[tuple[Backup, GtidSet]]:
        if not isinstance(self._log, DdlLog):
            return []
        archive = self._log.extent.archive
        try:
            backups = finished_backups(archive.bucket, archive.history.cluster)
        except StepError:  # Continue without backups, because the user may be allowed to read only the binlog archive.
            return []
        return [(item, gtids_of(item)) for item in backups if belongs_to(replace(item, include=()), archive.history)]

    def _earlier(self, name: Name, place: Place) -> _Known | None:  # noqa: C901
        """Return a table's definition at `place`, or None if the table did not exist then.

        Search backwards for a backup or a CREATE TABLE statement, then apply the later DDL to that definition.
        """
        backups = [item for item in self._backups if place.gtid not in item[1]]
        later: list[tuple[Ddl, Statement]] = []
        for known, ddl, problem in self._steps_back(place):
            while backups and known is not None and backups[0][1].contains(known):
                backup = backups.pop(0)[0]
                try:
                    origin = self._in_backup(backup, name)
                except StepError:
                    # Skip an unreadable backup. An older backup or the archive may still have the definition.
                    continue
                if origin or not backup.selection:
                    return self._applied(origin, later)
            if problem:
                raise _Unknown(problem)
            if ddl and (statement := _concerning(ddl, name)):
                if statement.verb == "RENAME" or (statement.verb == "ALTER" and statement.new_name):
                    if (old := _name_before(statement, name)) is None:
                        break
                    name = old
                if statement.verb == "DROP" or statement.kind == "SCHEMA":
                    break
                later.append((ddl, statement))
                if (statement.verb, statement.kind) == ("CREATE", "TABLE") and "IF" not in statement.modifiers:
                    break
        return self._applied(None, later)

    def _steps_back(self, place: Place) -> Iterator[tuple[GtidSet | None, Ddl | None, str]]:
        """Walk backwards through the archive, and yield a tuple for each binlog file and each DDL statement.

        Each tuple is (GTID set, DDL statement or None, error message). If a backup contains a tuple's GTID set, the
        caller can stop there and take the table definition from the backup.
        """
        for stretch in self._log.before(place):
            yield stretch.known, None, stretch.problem
            yield from ((GtidSet.of([ddl.place.gtid]), ddl, "") for ddl in stretch.statements)

    def _applied(self, known: _Known | None, statements: list[tuple[Ddl, Statement]]) -> _Known | None:
        source = "the archived DDL" if isinstance(self._log, DdlLog) else "the logged DDL"
        for ddl, statement in reversed(statements):
            body = statement.body.rest()
            if statement.verb == "CREATE" and statement.kind == "TABLE" and known is None:
                body.accept("(")
                like = body.accept("LIKE")
                known = self._earlier(body.name(), ddl.place) if like else _created(statement, source)
            elif statement.verb == "ALTER" and known:
                definition = alter_definition(known.definition, statement, str(ddl.place))
                if definition is None or ddl.query.uses_temporary_table:
                    raise _Unknown(f"the effect of the ALTER TABLE in {ddl.place.gtid} is unknown")
                known = _Known(definition, known.source, known.max_hidden + _expressions(statement))
            elif statement.kind == "INDEX" and known:
                known = known._replace(max_hidden=known.max_hidden + _expressions(statement))
        return known

    def _from_later_backup(self, name: Name, place: Place) -> _Known | None:
        for backup, gtids in reversed(self._backups):
            if place.gtid in gtids:
                added = self._require_unchanged(name, place, gtids, f"backup {backup.name}")
                with suppress(Refused):  # The backup is not encrypted, but must be.
                    if known := self._in_backup(backup, name):
                        return _without(known, added)
        return None

    def _from_live_server(self, name: Name, place: Place) -> _Known | None:
        if isinstance(self._log, MemberDdl):
            sql, executed = self._log.create_table(name)
        elif self._live:
            sql, executed = self._live.create_table(name)
            if place.gtid not in executed:
                raise _Unknown("the live server does not have this transaction")
            self._log.extent = self._live.wait_until_archived(self._log.extent.archive, executed)
        else:
            return None
        added = self._require_unchanged(name, place, executed, "the live server")
        return _without(_created(parse(sql, name.schema), "the live server"), added)

    def _require_unchanged(self, name: Name, place: Place, until: GtidSet, source: str) -> set[str]:
        """Check that no DDL after `place` changed the table's columns. Return the names of the columns added since."""
        added: set[str] = set()
        for stretch in self._log.after(place):
            if stretch.problem:
                raise _Unknown(stretch.problem)
            for ddl in stretch.statements:
                statement = _concerning(ddl, name) if ddl.place.gtid in until else None
                if statement and statement.verb != "CREATE":
                    if (columns := _added_columns(statement)) is None:
                        raise _Unknown(f"{ddl.place.gtid} changed the table, so {source} has a newer definition")
                    added |= columns
            if stretch.known is not None and stretch.known.contains(until):
                return added
        raise _Unknown(f"the archive has not caught up with {source}")

    def _in_backup(self, backup: Backup, name: Name) -> _Known | None:
        assert isinstance(self._log, DdlLog)
        if (backup.name, name) not in self._in_backups:
            keyring = self._keyring(f"The backup {backup.name}", bool(backup.encryption))
            source = S3Source(self._log.extent.archive.bucket, backup_prefix(backup.name), keyring)
            try:
                (table,) = read_plan(source, tables=[name]).tables
            except BadParameters:
                known = None
            else:
                statement = parse(ddl_reader.create_table(table.ddl) or "", name.schema)
                known = _created(statement, f"backup {backup.name}")
            self._in_backups[backup.name, name] = known
        return self._in_backups[backup.name, name]


def _concerning(ddl: Ddl, name: Name) -> Statement | None:
    """Return the parsed statement if it may create, drop, rename or alter the table `name`, and otherwise None."""
    query = ddl.query
    statement = parse(query.readable, query.schema, query.sql_mode)
    if statement.verb not in ("CREATE", "ALTER", "DROP", "RENAME") or "TEMPORARY" in statement.modifiers:
        return None
    if statement.kind == "SCHEMA":
        empties = statement.verb == "DROP" or (statement.verb == "CREATE" and "IF" not in statement.modifiers)
        names = [statement.names[0]._replace(table=name.table)] if empties else []
    elif statement.kind == "INDEX":
        names = [statement.table] if statement.table and statement.verb == "CREATE" else []
    else:
        names = list(filter(None, [*statement.names, statement.new_name])) if statement.kind == "TABLE" else []
    if name in names:
        return statement
    # The names may refer to the same table, depending on the server's `lower_case_table_names`.
    if name.sql.lower() in (other.sql.lower() for other in names):
        raise _Unknown(f"{ddl.place.gtid} changes a table whose name differs only in case")
    return None


def _added_columns(statement: Statement) -> set[str] | None:
    """Return the columns that a statement adds, or None if it may also change the existing columns or the key."""
    if (statement.verb, statement.kind) != ("ALTER", "TABLE"):
        return None
    added = set()
    for clause in statement.body.rest().split():
        verb, subject = clause.take().word, clause.peek().word
        if verb in ("ALGORITHM", "LOCK", "COMMENT", "AUTO_INCREMENT") or subject in _BESIDE_COLUMNS:
            continue
        if verb != "ADD" or subject in ("CONSTRAINT", "PRIMARY"):
            return None
        clause.accept("COLUMN")
        items = clause.group().split() if clause.peek().word == "(" else [clause]
        added |= {item.peek().value.lower() for item in items if item.peek().word not in _BESIDE_COLUMNS}
    return added


def _without(known: _Known, added: set[str]) -> _Known:
    """Remove columns from a definition, together with the keys that contain them."""
    columns = tuple(column for column in known.definition.columns if column.name not in added)
    ids = {column.id for column in columns}
    unique = {name: key for name, key in known.definition.unique.items() if ids.issuperset(key)}
    return known._replace(definition=replace(known.definition, columns=columns, unique=unique))


def _name_before(statement: Statement, name: Name) -> Name | None:
    """Return the name that the table `name` had before a rename statement.

    Returns None if the statement renames `name` to something else, leaving no table with that name.
    """
    names = [*statement.names, *filter(None, [statement.new_name])]
    for old, new in reversed(list(zip(names[::2], names[1::2], strict=False))):
        if name == new:
            name = old
        elif name == old:
            return None
    return name


def _created(statement: Statement, source: str) -> _Known:
    definition = create_definition(statement) if statement.names else None
    if definition is None:
        raise _Unknown(f"the CREATE TABLE statement from {source} cannot be parsed")
    return _Known(definition, source, _expressions(statement))


def _expressions(statement: Statement) -> int:
    """Return an upper bound on the number of key parts that are expressions."""
    return sum(first.word in ("(", ",") and second.word == "(" for first, second in pairwise(statement.body.tokens))

"""Rehearses a move without rows on a scratch server, so that MySQL decides which definitions the cluster accepts."""

import tempfile
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path

from steps.backups.comparison.inventory import Inventory, ObjectName, read_inventory
from steps.backups.dump_format.ddl_writer import LabelsNotShown
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading.missing import MissingObject
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.clients.mysql.tokens import tokenize
from steps.cluster.model.handle import ClusterHandle
from steps.core.blocker import Blocker
from steps.core.errors import StepError
from steps.core.text import counted, join_names
from steps.migration.accounts import Accounts, rejected_accounts
from steps.migration.blockers import cured_on_source
from steps.migration.definitions import differences_of
from steps.migration.rehearsal import dump_definitions, imitate_cluster, load_definitions, scratch_server
from steps.migration.source import Schemas, SourceServer, repeat_after_ddl

NOT_REHEARSED = "Whether the cluster accepts each table, view, stored program and account was not checked"
_SYNTAX_ERROR, _NO_KEYRING = 1064, 3185
_UNKNOWN_TABLE = (1049, 1146)


@dataclass(frozen=True)
class Rehearsed:
    """The result of a rehearsal.

    Attributes:
        warnings: Sentences about what was not checked, and about differences that do not stop a move.
        summary: A sentence about what was tried.
    """

    obstacles: list[Blocker] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    summary: str = ""


@dataclass(frozen=True)
class Rehearsal:
    """One rehearsal. It changes nothing on the source or on the cluster.

    Attributes:
        primary: The cluster's primary, with the addresses of the other members.
    """

    cluster: ClusterHandle
    workflow: str
    primary: Target
    source: SourceServer
    schemas: Schemas
    accounts: Accounts

    def run(self) -> Rehearsed:
        with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
            dump = FolderSource(Path(folder))
            try:
                plan, theirs = repeat_after_ddl(lambda: self._read_source(dump))
            except LabelsNotShown as error:
                return Rehearsed([labels_obstacle(error)])
            try:
                scratch = stack.enter_context(self._scratch_server())
            except StepError as error:
                return Rehearsed(warnings=[f"{NOT_REHEARSED}, because no scratch server started. {error}"])
            imitate_cluster(scratch, self.primary, self.source)
            return self._judge(scratch, theirs, load_definitions(scratch, dump, plan, str(self.source)))

    def _read_source(self, dump: FolderSource) -> tuple[RestorePlan, Inventory]:
        plan, inventory = dump_definitions(self.source, self.schemas, dump, self.cluster.namespace)
        if self.primary.others:  # The real load installs the source's plugins only on a single server.
            plan = replace(plan, settings=replace(plan.settings, plugins={}, components=()))
        return plan, inventory

    def _scratch_server(self) -> AbstractContextManager[Target]:
        with self.primary.session() as connection:
            [(version,)] = query(connection, "SELECT @@version")
        return scratch_server(self.cluster, self.workflow, version, "rehearsal")

    def _judge(self, scratch: Target, theirs: Inventory, rejected: list[MissingObject]) -> Rehearsed:
        with scratch.session() as connection:
            obstacles = [self._rejection(connection, item, theirs) for item in rejected]
            ours = read_inventory(connection, self.schemas)
        # An object that is absent has been reported above, or belongs to a table that has.
        absent = theirs.definitions.keys() - ours.definitions.keys() if rejected else set()
        differences, notes = differences_of(theirs, ours, ignored=absent)
        cure = "create it again on the source, with a definition that both versions show in the same way"
        obstacles += [Blocker.of(f"in the rehearsal, {each}", cure) for each in differences]
        obstacles += rejected_accounts(scratch, self.accounts)
        tried = f"{counted(len(theirs.definitions), 'object')} and {counted(len(self.accounts.wanted), 'account')}"
        return Rehearsed(obstacles, notes, f"The rehearsal has tried {tried} on a scratch server.")

    def _rejection(self, scratch: Connection, item: MissingObject, theirs: Inventory) -> Blocker:
        version = ".".join(map(str, scratch.server_version or ()))
        seen = f"MySQL {version} rejects {item} ({' '.join(item.reason.split()).rstrip('.')})"
        name = _object_of(item, theirs)
        if item.error_number == _NO_KEYRING and name:
            cure = "deploy a cluster that has spec.keyring, or store the table unencrypted, and run on the source"
            return cured_on_source(seen, f"ALTER TABLE {name} ENCRYPTION = 'N'", cure=cure)
        if item.error_number in _UNKNOWN_TABLE and item.kind == "view" and name:
            cure = "move the objects that it uses too, or if nobody needs the view, run on the source"
            return cured_on_source(seen, f"DROP VIEW {name}", cure=cure)
        if item.error_number == _SYNTAX_ERROR and name and (words := self._new_reserved_words(scratch, theirs, name)):
            return Blocker.of(seen, f"create it again on the source, with backticks around {join_names(words)}")
        return Blocker.of(seen, "change its definition on the source, or leave its schema out with exclude")

    def _new_reserved_words(self, scratch: Connection, theirs: Inventory, name: ObjectName) -> list[str]:
        tokens = (token for statement in theirs.definitions[name] for token in tokenize(statement.sql))
        words = sorted({token.value for token in tokens if token.word.isidentifier()})
        with self.source.session() as source:
            return [word for word in words if _is_reserved(scratch, word) and not _is_reserved(source, word)]


def _is_reserved(connection: Connection, word: str) -> bool:
    """Ask the parser, because information_schema.keywords of MySQL 8.4.2 does not mark all reserved words."""
    with suppress_mysql(_SYNTAX_ERROR):
        query(connection, f"SELECT 1 AS {word}")
        return False
    return True


def labels_obstacle(error: LabelsNotShown) -> Blocker:
    return Blocker.of(error.problem, "rename the value on the source, or leave its schema out with exclude")


def _object_of(item: MissingObject, inventory: Inventory) -> ObjectName | None:
    for name in inventory.definitions:
        if name.kind == item.kind and item.name in (str(name), f"{name.schema}.{name.name}"):
            return name
    return None

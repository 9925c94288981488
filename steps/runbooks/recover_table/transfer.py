"""Copies the recovered tables from the scratch server to the live cluster through a temporary dump, and checks them."""

import hashlib
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, replace

from steps.backups.binlogs.impact.counters import highest_ids
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.comparison.checksums import checksum_again, checksum_snapshot
from steps.backups.comparison.inventory import read_inventory
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource, Source
from steps.backups.encryption import Keyring
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import RestoreOutputs, restore_from
from steps.backups.scratch.dump import RunDump
from steps.backups.scratch.folder_bucket import FolderBucket
from steps.backups.swap import children as swap_children
from steps.backups.swap.catalog import FOREIGN_KEY, Attached, read_catalog
from steps.backups.swap.constraints import raise_counter
from steps.backups.swap.displaced_tables import read_displaced, save_moves
from steps.backups.swap.replace import Hooks
from steps.backups.swap.staging import TemporaryNames, relocated_plan
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.tokens import Name
from steps.clients.s3.refusals import optional_write
from steps.clients.s3.retry import ObjectUnreadable
from steps.cluster.state.restores.state import Restore
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.rate_limit import RateLimiter
from steps.core.text import join_names
from steps.runbooks.recover_table.plan import folds_case
from steps.runbooks.recover_table.request import NAME, Request

PARALLEL = 4

_COUNTER_TYPE = (
    "SELECT column_type FROM information_schema.columns"
    " WHERE table_schema = %s AND table_name = %s AND extra LIKE '%auto_increment%'"
)


class _LocalDump(RunDump):
    runbook = NAME

    def delete(self) -> None:
        """Do nothing, because a `FolderBucket` starts empty and deletes itself."""


class TemporaryDump(RunDump):
    """The dump of the recovered tables. It is written to the pod's disk if the bucket is full or read-only."""

    runbook = NAME
    _local: FolderBucket | None = None

    @property
    def is_local(self) -> bool:
        return self._local is not None

    @property
    def source(self) -> Source:
        return FolderSource(self._local.folder / self.prefix) if self._local else super().source

    def write(self, scratch: Target, cluster: str, request: Request) -> None:
        self.write_names(scratch, request.tables, cluster)

    def write_names(self, scratch: Target, tables: Iterable[tuple[str, str]], cluster: str = "") -> None:
        selection = _selection(tables)
        with optional_write("The temporary dump used the pod's disk instead of the bucket."):
            self.write_tables(scratch, selection, cluster)
            return
        self._local = FolderBucket()
        _LocalDump(self._local, self.namespace, self.workflow).write_tables(scratch, selection, cluster)

    def delete(self) -> None:
        try:
            super().delete()
        except ObjectUnreadable:
            # Read-only keys are denied a deletion even if there is nothing to delete.
            if self.bucket.keys(self.prefix):
                raise


def _selection(tables: Iterable[tuple[str, str]]) -> Selection:
    return Selection(include=tuple(str(Name(*table)) for table in tables), exclude_users=("*",))


@dataclass(frozen=True)
class Transfer:
    """Loads the recovered tables from the completed temporary dump into the live cluster.

    Attributes:
        backup: The restore plan for the entire backup that the scratch server started from.
    """

    request: Request
    plan: RecoveryPlan
    backup: RestorePlan
    scratch: Target
    dump: TemporaryDump

    def read_plan(self) -> RestorePlan:
        plan = read_plan(self.dump.source, tables=self.request.tables)
        # All dumps of one run have the same content, so a new one can finish the swap of one that was lost.
        label = self.request.label(self.dump.workflow)
        return replace(plan, fingerprint=hashlib.sha256(label.encode()).hexdigest())

    def to_side_schemas(self, live: Target) -> RestoreOutputs:
        """Load the recovered tables into new schemas, leaving out triggers and foreign keys to unrecovered tables."""
        schemas = self.request.side_schemas
        hooks = Hooks(check=lambda _state, _missing: self._check_rows(live, schemas))
        return self._restore(live, relocated_plan(self.read_plan(), schemas), hooks, replace=False)

    def swap(self, live: Target, lock: Callable[[], None]) -> RestoreOutputs:
        """Load the tables into staging schemas, check them, call `lock`, and swap them in."""

        def check(state: Restore, missing: MissingObjects) -> None:
            self._check_rows(live, TemporaryNames(state).schemas)
            raise_counters(live, state, self.request, self.plan, self.backup)
            prepare_child_keys(live, state, self.request, missing)

        return self._restore(live, self.read_plan(), Hooks(check, lock), replace=True)

    def _restore(self, live: Target, plan: RestorePlan, hooks: Hooks, *, replace: bool) -> RestoreOutputs:
        return restore_from(
            self.dump.source,
            live,
            name=self.request.backup,
            only=[],
            replace=replace,
            parallel=PARALLEL,
            workflow=self.request.label(self.dump.workflow),
            plan=plan,
            hooks=hooks,
        )

    def _check_rows(self, live: Target, schemas: Mapping[str, str]) -> None:
        """Raise StepError unless the tables in `schemas` have the same checksums as on the scratch server."""
        with ExitStack() as stack:

            def connect(target: Target, *statements: str) -> list[Connection]:
                connections = [stack.enter_context(target.session()) for _ in range(2)]
                for connection in connections:
                    for statement in (SESSION_SQL, *statements):
                        query(connection, statement)
                return connections

            readers = connect(self.scratch, "START TRANSACTION READ ONLY")
            inventory = read_inventory(readers[0], _selection(self.request.tables))
            typed = self.read_plan().json_types
            tables = [inventory.rows_of(name, typed) for name in inventory.tables if name[1:] in self.request.tables]
            rows = sum(table.rows for table in inventory.tables.values())
            expected = checksum_snapshot(readers, tables, RateLimiter(0), rows)
            moved = [replace(item, table=replace(item.table, schema=schemas[item.table.schema])) for item in expected]
            found = checksum_again(connect(live), moved)
        equal = {
            (own.table.schema, own.table.table)
            for own, copy in zip(expected, found, strict=True)
            # Compare the checksums but not the sizes, because a JSON value's stored size depends on its update history.
            if not (own.error or copy.error) and {each[:3] for each in own.ranges} == {each[:3] for each in copy.ranges}
        }
        if wrong := [str(name) for name in self.request.tables if name not in equal]:
            reasons = "".join(f" {item.error}." for item in (*expected, *found) if item.error)
            raise StepError(
                f"The copy of {join_names(wrong)} does not have the checksums that were computed on the scratch "
                f"server.{reasons} Make sure that no client writes to the copy, and run recover-table again."
            )
        log("copy-checked", tables=len(tables), rows=sum(item.rows for item in expected))


def raise_counters(live: Target, state: Restore, request: Request, plan: RecoveryPlan, backup: RestorePlan) -> None:
    """Set each staged table's AUTO_INCREMENT counter above the table's highest ID in the binlog archive.

    Dropping a table loses its counter. IDs from after the recovery target count too, so that they are not reused.
    """
    names = TemporaryNames(state)
    with live.session() as connection:
        signed = {
            table: "unsigned" not in str(column_type)
            for table in request.tables
            for (column_type,) in query(connection, _COUNTER_TYPE, names.staged(table))
        }
        if signed:
            for table, value in highest_ids(plan, Keyring.read(os.environ), backup, signed, folds_case(backup)).items():
                raise_counter(connection, table, names.staged(table), value + 1)


def prepare_child_keys(live: Target, state: Restore, request: Request, missing: MissingObjects) -> None:
    """Check that the foreign keys of live child tables are compatible with the staged tables.

    Some foreign keys existed at the recovery target but were later dropped along with their parent table. Record those
    keys too, so that they are recreated when the recovered tables are swapped in.

    Raises:
        Refused: An existing foreign key is incompatible with the recovered table.
    """
    names = TemporaryNames(state)
    with live.session() as connection:
        existing = swap_children.read_child_keys(connection, request.tables)
        for item in existing:
            if problem := swap_children.rehearse(connection, item, names):
                raise Refused(
                    f"The foreign key {item} does not fit the recovered table: {problem}. Add the child table "
                    "to `tables`, or recover without `replace`."
                )
        catalog = read_catalog(connection, {*names.schemas, *(item.child[0] for item in request.child_keys)})
        used = {item.identity for item in catalog.attached}
        linked = {(child, key.parent, tuple(map(str.lower, key.columns))) for child, key in existing}
        lost = []
        for item in request.child_keys:
            child, key = item
            if (
                key.parent in catalog.tables
                or child not in catalog.tables
                or (child, key.parent, key.columns) in linked
            ):
                continue
            taken = Attached(child, FOREIGN_KEY, key.name).identity in used
            if problem := "another key has its name" if taken else swap_children.rehearse(connection, item, names):
                missing.add(FOREIGN_KEY, str(item), problem)
            else:
                lost.append(item.move(connection, swap_children.LOST))
        others = [move for move in read_displaced(connection, state).moves if move.kind != swap_children.LOST]
        save_moves(connection, state, [*others, *lost])

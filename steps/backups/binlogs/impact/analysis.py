"""Reads the transactions of a recovery plan before the replay, and builds the replay script."""

import hashlib
from collections.abc import Callable, Collection, Mapping
from contextlib import closing
from dataclasses import dataclass, field, replace
from datetime import datetime
from importlib.metadata import version
from itertools import compress

from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.dumped_parts import DumpedParts
from steps.backups.binlogs.impact.baseline import Missing, load_baseline
from steps.backups.binlogs.impact.catalog import Catalog, Hints, Step
from steps.backups.binlogs.impact.editor import remaining_rows
from steps.backups.binlogs.impact.partial import Dependencies, narrowed
from steps.backups.binlogs.impact.replaced_rows import ReplacedRows
from steps.backups.binlogs.impact.row_changes import Route, RowChanges
from steps.backups.binlogs.impact.script import OMIT, Cause, Conflict, Position, Script, SettingUse
from steps.backups.binlogs.impact.statements import Statements
from steps.backups.binlogs.impact.stored_columns import StoredColumns
from steps.backups.binlogs.impact.xa import Analyzed, XaTransactions
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.accounts import Account, AccountChange, parse_account_change
from steps.backups.binlogs.statements.query_event import Query, is_begin, read_query
from steps.backups.binlogs.statements.statement import Statement, parse
from steps.backups.binlogs.summaries import CoarseSet, Summaries, Summary
from steps.backups.binlogs.two_phase import Part, Phase
from steps.backups.dump_format import ddl_reader
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import QUERY, Event, Transaction
from steps.clients.mysql.binlog.row_images import END_OF_STATEMENT, flags_of
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, TableMap, read_table_map
from steps.clients.mysql.binlog.scanner import Batch, Handling, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.core.log import progress

_ROUTINES = ("PROCEDURE", "FUNCTION")
_WITHIN_TRANSACTION = ("SAVEPOINT", "ROLLBACK", "COMMIT", "XA")
"""Statements that have no effect if their transaction has no rows. XA spans two GTIDs, so see `XaTransactions`."""


@dataclass(frozen=True, kw_only=True)
class Copy:
    """The properties of the target cluster that the analysis needs.

    Attributes:
        administrator: The root account, which archived statements must not change.
        invisible_key: Whether the restore added an invisible primary key to tables without a key.
        fold_case: Whether the server stores schema and table names in lowercase.
        missing: Objects in the backup that the server rejected.
        refused: Transactions that the server rejected in an earlier attempt, each with the server's message.
    """

    administrator: str = "root"
    invisible_key: bool = False
    fold_case: bool = False
    missing: Missing = ()
    refused: Mapping[Gtid, str] = field(default_factory=dict)


def analyze(plan: RecoveryPlan, keyring: Keyring | None, copy: Copy, dump: RestorePlan | None = None) -> Script:
    """Return the replay script for a plan. This reads the archive and, unless `dump` is given, the backup's DDL.

    If the plan has the summary of an analysis with the same inputs, only the decisive transactions are read again.

    Raises:
        DamagedArchive: A piece is missing or damaged.
    """
    dump = dump or plan.baseline or read_plan(S3Source(plan.archive.bucket, backup_prefix(plan.backup.name)))
    dump = narrowed(dump, plan.only)
    try:
        return _analyze(plan, keyring, copy, dump, plan.gtids | plan.skipped)
    except DamagedArchive:
        if not plan.skipped:
            raise
    # The damaged part of the archive may contain only skipped transactions, so retry without reading them.
    # This pass may not see all of them, so it must not share its summaries.
    return _analyze(replace(plan, summaries=Summaries()), keyring, copy, dump, plan.gtids)


def analyze_with_needed(
    plan: RecoveryPlan, keyring: Keyring | None, copy: Copy, dump: RestorePlan, tables: Collection[Name]
) -> tuple[RecoveryPlan, Script]:
    """Limit a plan to `tables` and the other tables that their replay needs, and return it with its script."""
    plan = replace(plan, only=frozenset(tables))
    while lacking := _lacking(script := analyze(plan, keyring, copy, dump)) - plan.only:
        plan = replace(plan, only=plan.only | lacking)
    return plan, script


def analyze_definitions(
    plan: RecoveryPlan, keyring: Keyring | None, copy: Copy, dump: RestorePlan, likely: Collection[Name]
) -> Script:
    """Return a script of which only the table names, `definitions` and `triggers` may be used.

    The archive is read with an analysis of the `likely` tables, so that `analyze_with_needed` can reuse its summary.
    """
    if plan.skipped or plan.backup.exclude:
        # Rows that differ from the source can prevent a statement, so the statements alone are not enough.
        return analyze(plan, keyring, copy, dump)
    first = replace(plan, only=frozenset(likely), summaries=Summaries())
    analyze(first, keyring, copy, dump)
    plan.summaries.update(first.summaries)
    # Statements are decisive in every pass, whichever tables it follows.
    statements = plan.gtids & next(iter(first.summaries.values())).decisive
    script = analyze(replace(plan, gtids=statements, summaries=Summaries()), keyring, copy, dump)
    # After a conflict, rows can differ here too.
    return analyze(plan, keyring, copy, dump) if script.conflicts else script


def _lacking(script: Script) -> set[Name]:
    """Return the tables to add. As a last resort against conflicts, these are the parents of all loaded tables.

    Without its parents, a table is updated with foreign key checks off, and InnoDB then does not cascade.
    """
    if script.lacking or not script.conflicts:
        return script.lacking
    definitions = filter(None, script.definitions.values())
    return {key.parent for definition in definitions for key in definition.foreign.values()}


def _analyze(plan: RecoveryPlan, keyring: Keyring | None, copy: Copy, dump: RestorePlan, needed: GtidSet) -> Script:
    hints = Hints()
    dumped = DumpedParts(plan.archive, gtids_of(plan.backup), keyring)
    while True:
        known = len(hints)
        script = _Pass(plan, copy, dump, hints, dumped).run(keyring, needed)
        if len(hints) == known:
            return script


def _fingerprint(plan: RecoveryPlan, copy: Copy, dump: RestorePlan, hints: Hints) -> str:
    """Return a digest of the inputs that determine which transactions are decisive. Accounts have no effect on that."""
    backup = (plan.backup.name, plan.backup.exclude, dump.fingerprint, [table.ddl for table in dump.tables])
    selection = (plan.archive.prefix, str(plan.skipped), sorted(plan.only))
    server = (copy.invisible_key, copy.fold_case, sorted(copy.missing), sorted(copy.refused.items()))
    later = (sorted(map(repr, hints.needed)), sorted(map(repr, hints.counted)))
    xa = (str(hints.rolled_back), str(hints.uncommitted))
    return hashlib.sha256(repr((version("tiphys"), backup, selection, server, later, xa)).encode()).hexdigest()


class _Pass:
    """One pass of the replay analysis over all transactions. The pass is repeated if it discovers new `Hints`."""

    def __init__(self, plan: RecoveryPlan, copy: Copy, dump: RestorePlan, hints: Hints, dumped: DumpedParts) -> None:
        self._plan, self._refused, self._script = plan, copy.refused, Script()
        self._script.operator_accounts = dump.settings.operator_accounts
        self._catalog = Catalog(plan.backup.exclude, hints, self._script, plan.only)
        administrators = (copy.administrator, plan.archive.history.administrator)
        accounts = Selection(exclude_users=administrators, operator_accounts=dump.settings.operator_accounts)
        self._statements = Statements(self._catalog, accounts.user, copy.fold_case)
        self._rows = RowChanges(self._catalog)
        self._replaced = ReplacedRows(self._catalog)
        self._stored = StoredColumns(self._catalog)
        self._xa = XaTransactions(hints)
        self._dumped = dumped
        self._rolled_back = hints.rolled_back
        self._privileges = PrivilegeSettings(dump.users, accounts.user)
        load_baseline(self._catalog, self._statements, dump, invisible_key=copy.invisible_key, missing=copy.missing)
        self._dependencies = Dependencies(self._catalog)
        self._skipped = plan.skipped | hints.uncommitted
        self._named = self._skipped | GtidSet.of(copy.refused)
        self._fingerprint = _fingerprint(plan, copy, dump, hints)
        self._earlier = plan.summaries.find(self._fingerprint, plan.gtids | plan.skipped)
        self._decisive = CoarseSet(self._earlier.decisive)
        self._effective = CoarseSet(self._earlier.effective)

    def run(self, keyring: Keyring | None, needed: GtidSet) -> Script:
        """Analyze the binlog pieces that contain any of the `needed` transactions."""
        script = self._script
        summary, unseen = self._read(keyring, needed)
        self._plan.summaries[self._fingerprint] = summary
        if self._plan.only:
            # A whole cluster needs every GTID, but a scratch server with some of the tables does not.
            script.left_out = summary.worth_leaving_out(self._plan.gtids)
        conflicts = [*self._catalog.conflicts(), *self._statements.existence.conflicts(), *_unknown_effects(unseen)]
        script.conflicts = list({conflict.subject: conflict for conflict in reversed(conflicts)}.values())[::-1]
        script.after = [*self._statements.accounts.cleanup(), *self._catalog.cleanup()]
        script.tables = self._catalog.expected()
        copy = self._catalog.copy
        script.definitions = {name: copy[name].copy for name in script.tables if not copy[name].is_view}
        script.triggers = {name: copy[name].triggers for name in script.definitions}
        script.lacking = self._dependencies.lacking()
        script.setting_uses = self._privileges.uses
        self._stored.finish()
        self._xa.add_hints()
        return script

    def _read(self, keyring: Keyring | None, needed: GtidSet) -> tuple[Summary, GtidSet]:
        """Follow the transactions. Return their summary, and the skipped transactions that were not found."""
        plan = self._plan
        analyzed = plan.gtids | plan.skipped
        harmless = self._earlier.analyzed - self._earlier.decisive
        wanted = analyzed - harmless
        known = self._earlier.known
        unseen = plan.skipped
        screen = Screen(wanted=wanted, shown=self._named, handling=self._handling, version=self._version)
        with (
            progress("binlog analysis", len(wanted), "transactions") as bar,
            closing(plan.open(needed - harmless, keyring)) as pieces,
        ):
            for piece, reader in pieces:
                for item in reader.scan(screen):
                    if isinstance(item, Batch):
                        self._batch(item)
                        bar.advance(len(item.numbers))
                    elif isinstance(item, Transaction):
                        self._transaction(item, Position(piece.number, reader.index), reader.checksum_bytes)
                        bar.advance(1)
                known |= piece.known
                unseen = unseen and unseen - piece.gtids
        return Summary(known, analyzed, self._decisive.merged(), self._effective.merged()), unseen

    def _handling(self, layout: TableMap) -> Handling:
        """Return which of a table's row events `_transaction` must see, because they can change the script."""
        handling = self._rows.handling(layout)
        if Handling.SHOW in handling:
            return handling
        if Handling.OMIT not in handling and self._stored.concerns(layout):
            return Handling.SHOW
        return handling | self._replaced.handling(layout) | self._dependencies.handling(layout)

    def _version(self) -> object:
        return self._catalog.version, self._rows.version, self._dependencies.has_unlogged_updates

    def _batch(self, batch: Batch) -> None:
        if self._plan.only:
            self._effective.add(Gtid(batch.source, number) for number in compress(batch.numbers, batch.kept))

    def _transaction(self, transaction: Transaction, start: Position, checksum_bytes: int) -> None:
        gtid = transaction.gtid
        part = Part(transaction.events, checksum_bytes)
        if self._xa.is_unpaired_commit(part) and not self._plan.backup.physical:
            events = self._script.replacements[start] = self._dumped.in_one_phase(part, checksum_bytes)
            part = Part(iter(events), checksum_bytes)
        is_skipped = gtid in self._skipped
        is_effective = is_decisive = False
        if gtid not in self._rolled_back:
            first = Step(gtid, start, is_skipped)
            is_effective, is_decisive = self._events(first, part, transaction.committed, checksum_bytes)
        if part.phase != Phase.ORDINARY:
            analyzed = Analyzed(gtid, is_skipped, has_changes=is_effective and not is_skipped, is_decisive=is_decisive)
            is_emptied = self._xa.must_be_emptied(part, analyzed)
            is_effective = not is_emptied
            if is_emptied:
                self._script.set_emptied(start)
            is_decisive = True  # A pass that reuses this summary must pair the same parts.
        if is_decisive:
            self._decisive.add([gtid])
        if is_effective and self._plan.only:
            self._effective.add([gtid])

    def _events(self, first: Step, part: Part, committed: datetime, checksum_bytes: int) -> tuple[bool, bool]:
        """Analyze a transaction. Return whether the copy gets any of its changes, and whether it is decisive."""
        gtid, start, is_skipped = first
        # The scanner also shows harmless transactions, such as compressed ones, so being shown is not decisive.
        is_decisive = gtid in self._named
        is_effective = False
        state = (self._version(), self._catalog.findings)
        tables: dict[bytes, tuple[TableMap, Route]] = {}
        for index, event in enumerate(part.events):
            step = Step(gtid, Position(start.piece, start.transaction, index), is_skipped)
            if event.type == TABLE_MAP:
                layout = read_table_map(event, checksum_bytes)
                is_decisive = is_decisive or Handling.SHOW in self._handling(layout)
                self._refuse_rows(gtid, layout)
                tables[event.data[TABLE_ID]] = layout, self._rows.map_table(step, layout)
            elif event.type in ROW_EVENTS:
                layout, route = tables[event.data[TABLE_ID]]
                may_become_empty = part.phase == Phase.PREPARE and not is_effective
                follow = self._xa_row_event if may_become_empty else self._row_event
                is_effective |= follow(step, event, layout, route, checksum_bytes)
            elif event.type == QUERY and not is_begin(event, checksum_bytes):
                query = read_query(event, checksum_bytes)
                is_effective = is_effective or parse(query.sql).verb not in _WITHIN_TRANSACTION
                self._statement(step, query, committed)
        return is_effective, is_decisive or state != (self._version(), self._catalog.findings)

    def _row_event(self, step: Step, event: Event, layout: TableMap, route: Route, checksum_bytes: int) -> bool:
        """Analyze a row event, and return whether the copy gets its table's rows."""
        self._dependencies.note_rows(event, layout)
        if not step.skipped:
            if ROW_EVENTS[event.type] == "delete":
                self._rows.delete_rows(step, event, layout)
            elif not route.rule.omit:
                event = self._stored.follow(step, event, layout, checksum_bytes)
            self._replaced.follow(step, event, layout, route.rule, checksum_bytes)
        if flags_of(event) & END_OF_STATEMENT:
            self._replaced.end_statement()
        if step.skipped or route.inspect:
            self._rows.change_rows(step, event, layout, route, checksum_bytes)
        return not route.rule.omit

    def _xa_row_event(self, step: Step, event: Event, layout: TableMap, route: Route, checksum_bytes: int) -> bool:
        """Analyze a row event of an XA transaction, and return whether the copy gets any of its rows."""
        may_lose_some_rows = route.inspect and not route.rule.omit and not step.skipped
        if not may_lose_some_rows:
            return self._row_event(step, event, layout, route, checksum_bytes)
        event = Event(event.data, list(event.rest))  # It is read twice.
        self._row_event(step, event, layout, route, checksum_bytes)
        omitted = self._script.omitted_rows(step.position)
        return next(remaining_rows(event, layout, route.rule, omitted, checksum_bytes), None) is not None

    def _statement(self, step: Step, query: Query, committed: datetime) -> None:
        rewrite = self._statements.follow(step, query, refused=step.gtid in self._refused)
        self._dependencies.note_keys()
        if step.skipped:
            # The feed does not send a skipped transaction, so it needs no edit and has no effect on privileges.
            return
        if rewrite != OMIT:
            self._privileges.follow(parse(query.sql, query.schema, query.sql_mode), committed)
        if rewrite is not None:
            self._script.edit(step.position, rewrite)

    def _refuse_rows(self, gtid: Gtid, layout: TableMap) -> None:
        """Stop applying changes to a table if it caused the server to refuse the transaction `gtid`.

        The table is assumed to be the cause if the server's message mentions it or is empty.
        """
        if (message := self._refused.get(gtid)) is None:
            return
        name = Name(layout.schema, layout.table)
        is_cause = not message or ".".join(name) in message
        if is_cause and (table := self._catalog.source.get(name)):
            table.freeze(gtid, "is refused by the server")
            self._catalog.version += 1


def _unknown_effects(unseen: GtidSet) -> list[Conflict]:
    reason = (
        "these transactions are skipped and cannot be read from the archive, so any table that they changed may "
        "be wrong"
    )
    return [Conflict(f"effects of {unseen}", Cause(reason))] if unseen else []


class PrivilegeSettings:
    """Collects such statements in `uses`.

    Args:
        users: The account statements of the backup.
        is_replayed: Returns whether changes to a user are replayed.
    """

    def __init__(self, users: str, is_replayed: Callable[[str], bool]) -> None:
        self._is_replayed = is_replayed
        self._granted: dict[tuple[Account, Name], set[str]] = {}
        """The privileges that were granted on each schema and routine."""
        self.uses: list[SettingUse] = []
        for ddl in ddl_reader.statements(users):
            if (statement := parse(ddl.sql)).verb == "GRANT" and (change := parse_account_change(statement)):
                self._grant(change)

    def follow(self, statement: Statement, committed: datetime) -> None:
        """Analyze a statement that is replayed."""
        if statement.kind in _ROUTINES and statement.verb == "CREATE":
            self.uses.append(SettingUse("CREATE", committed, statement.names[0]))
        elif statement.kind in _ROUTINES and statement.verb == "DROP":
            self._drop_routine(statement.names[0], committed)
        elif (change := parse_account_change(statement)) is None:
            return
        elif statement.verb == "GRANT":
            self._grant(change)
        elif statement.verb == "REVOKE" and change.on_schema:
            self._revoke(change, Name(change.on_schema), committed)
        elif statement.verb == "RENAME":
            for old, new in zip(change.accounts[::2], change.accounts[1::2], strict=False):
                self._rename(old, new)

    def _drop_routine(self, routine: Name, committed: datetime) -> None:
        for account in [account for account, name in self._granted if name == routine]:
            self.uses.append(SettingUse("DROP", committed, routine, account, self._granted.pop((account, routine))))

    def _revoke(self, change: AccountChange, schema: Name, committed: datetime) -> None:
        for account in change.accounts:
            # Without a grant on the schema, the statement succeeds only with partial revokes, which the replay notices.
            if (account, schema) in self._granted:
                self.uses.append(SettingUse("REVOKE", committed, schema, account, change.privileges))

    def _rename(self, old: Account, new: Account) -> None:
        self.uses = [use._replace(account=new) if use.account == old else use for use in self.uses]
        for name in [name for account, name in self._granted if account == old]:
            self._granted[new, name] = self._granted.pop((old, name))

    def _grant(self, change: AccountChange) -> None:
        name = Name(change.on_schema) if change.on_schema else change.on if change.on_kind in _ROUTINES else None
        for account in change.accounts:
            if name and self._is_replayed(account.user):
                granted = self._granted.setdefault((account, name), set())
                granted |= change.privileges
                # If the privileges on a dropped routine are granted again, it does not matter whether DROP kept them.
                self.uses = [
                    use
                    for use in self.uses
                    if (use.verb, use.account, use.name) != ("DROP", account, name) or not granted >= use.privileges
                ]

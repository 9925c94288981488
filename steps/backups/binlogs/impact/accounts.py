"""Tracks statements that change accounts and privileges."""

from collections.abc import Callable, Iterator

from steps.backups.binlogs.impact.catalog import OWN_SCHEMAS, Catalog, Step
from steps.backups.binlogs.impact.objects import Existence, program_subject
from steps.backups.binlogs.impact.script import OMIT, Rewrite
from steps.backups.binlogs.statements.accounts import Account, AccountChange
from steps.backups.binlogs.statements.statement import Statement
from steps.clients.mysql.tokens import Name, replace_tokens

_WITH_CREATE = frozenset({"CREATE", "ALL", "ALL PRIVILEGES"})


class Accounts:
    """Analyzes statements that change accounts and privileges.

    MySQL rejects a grant on a nonexistent table unless the grant includes the CREATE privilege. If the restored copy
    lacks the table, CREATE is therefore added to the grant, and then revoked after the replay.

    Args:
        existence: Collects the conflicts and the accounts that exist on only one server.
        is_replayed: Returns whether changes to a user are replayed. It is false for root and the operator's users.
    """

    def __init__(self, catalog: Catalog, existence: Existence, is_replayed: Callable[[str], bool]) -> None:
        self._catalog, self._existence, self._is_replayed = catalog, existence, is_replayed
        self._omitted_grant_schemas: set[str] = set()
        """Schemas for which a GRANT was omitted from the replay.

        In these schemas, a later REVOKE is expected to find no grant. In any other schema, a missing grant means that
        the source had `partial_revokes` enabled.
        """
        self._can_create: dict[tuple[Account, Name], bool] = {}
        """The CREATE privileges on tables of the restored copy, keyed by account and table.

        The value is True for a permanent privilege, and False for one that is revoked after the replay.
        """

    def restore_grant(self, statement: Statement, change: AccountChange) -> None:
        """Record a grant from the backup.

        The restore omits grants on nonexistent tables. Such grants are therefore added to the statements that run
        before the replay.
        """
        if all(
            self._is_replayed(account.user) and _subject(account) not in self._existence.only_in_source
            for account in change.accounts
        ):
            rewrite = self._grant(statement, change)
            self._catalog.script.before += [rewrite.sql] if rewrite and rewrite.sql else []

    def follow(self, step: Step, statement: Statement, change: AccountChange) -> Rewrite | None:
        """Analyze an account statement. Return None if it is sent unchanged."""
        others = [account for account in change.accounts if self._is_replayed(account.user)]
        # Statements that change internal accounts are never replayed. `ArchiveFeed` withholds and reports them.
        is_internal = others != change.accounts
        problem = "" if is_internal or step.skipped else self._blocking_reason(statement, change)
        applied = not (is_internal or step.skipped or problem)
        for account in others if problem else ():
            self._existence.conflict(step, _subject(account), f"changes it, but {problem}; the statement is left out")
        was_absent = any(_subject(account) in self._existence.only_in_source for account in (*others, *change.roles))
        self._track_names(statement, others, applied)
        if not applied:
            self._omitted_grant_schemas.update(
                [change.on_schema] if statement.verb == "GRANT" and change.on_schema else []
            )
            return OMIT
        if statement.verb == "GRANT":
            return self._grant(statement, change)
        if statement.verb == "REVOKE":
            return self._revoke(statement, change)
        if statement.verb == "DROP" and was_absent:
            return Rewrite(f"DROP {statement.kind} IF EXISTS {', '.join(account.sql for account in others)}")
        return None

    def cleanup(self) -> Iterator[str]:
        """Yield the statements that revoke the CREATE privileges that were granted only for the replay."""
        for (account, table), granted in self._can_create.items():
            if not granted:
                yield f"REVOKE IF EXISTS CREATE ON {table.sql} FROM {account.sql} IGNORE UNKNOWN USER"

    def _blocking_reason(self, statement: Statement, change: AccountChange) -> str:
        """Return the reason why the restored copy cannot run a statement, or an empty string."""
        accounts, existence = change.accounts, self._existence
        new = {"CREATE": accounts, "RENAME": accounts[1::2]}.get(statement.verb, [])
        old = {"CREATE": [], "DROP": [], "RENAME": accounts[::2]}.get(statement.verb, accounts)
        for account in [*old, *change.roles]:
            if _subject(account) in existence.only_in_source:
                return f"{account} is not in the copy"
        for account in new if "IF" not in statement.modifiers else ():
            if _subject(account) in existence.only_in_copy:
                return f"{account} already exists in the copy"
        if statement.verb == "GRANT" and change.on and self._is_absent(change) and not _can_add_create(change):
            return f"{change.on} is not in the copy"
        return ""

    def _track_names(self, statement: Statement, accounts: list[Account], applied: bool) -> None:
        if statement.verb == "CREATE":
            moves: list[tuple[Account | None, Account | None]] = [(None, account) for account in accounts]
        elif statement.verb == "DROP":
            moves = [(account, None) for account in accounts]
        else:
            moves = list(zip(accounts[::2], accounts[1::2], strict=False)) if statement.verb == "RENAME" else []
        for old, new in moves:
            if old:
                self._existence.dropped(_subject(old), in_copy=applied)
            if new:
                self._existence.created(_subject(new), in_copy=applied)
            for key in [key for key in self._can_create if key[0] == old and applied]:
                granted = self._can_create.pop(key)
                self._can_create.update({(new, key[1]): granted} if new else {})

    def _is_absent(self, change: AccountChange) -> bool:
        catalog, name = self._catalog, change.on or Name()
        if name.schema == "mysql" or (name.schema.lower() in OWN_SCHEMAS and name.schema != "tiphys"):
            return False
        if change.on_kind == "TABLE":
            return name not in catalog.copy
        subject = program_subject(change.on_kind, name)
        return not catalog.wants(Name(name.schema)) or subject in self._existence.only_in_source

    def _grant(self, statement: Statement, change: AccountChange) -> Rewrite | None:
        if change.on is None or not _can_add_create(change):
            return None
        if change.privileges & _WITH_CREATE:
            self._can_create.update({(account, change.on): True for account in change.accounts})
        elif self._is_absent(change):
            for account in change.accounts:
                self._can_create.setdefault((account, change.on), False)
            return Rewrite(replace_tokens(statement.sql, {statement.body.tokens[0]: "GRANT CREATE,"}))
        return None

    def _revoke(self, statement: Statement, change: AccountChange) -> Rewrite | None:
        revokes_all = "GRANT OPTION" in change.privileges and not any(
            token.word == "ON" for token in statement.body.tokens
        )
        for account, table in list(self._can_create) if change.privileges & _WITH_CREATE else ():
            if account in change.accounts and (revokes_all or table == change.on):
                del self._can_create[account, table]
        may_be_absent = change.on is not None or change.on_schema in self._omitted_grant_schemas
        if may_be_absent and statement.body.peek().word != "IF":
            return Rewrite(replace_tokens(statement.sql, {statement.body.tokens[0]: "REVOKE IF EXISTS"}))
        return None


def _subject(account: Account) -> str:
    return f"account {account}"


def _can_add_create(change: AccountChange) -> bool:
    return change.on_kind == "TABLE" and not change.on_columns

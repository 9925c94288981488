"""Follows the statements about accounts and privileges."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from steps.binlogs.impact.catalog import OWN_SCHEMAS, Catalog, Step
from steps.binlogs.impact.objects import Existence, program_subject
from steps.binlogs.impact.script import OMIT, Rewrite
from steps.binlogs.sql.accounts import Account, AccountChange
from steps.binlogs.sql.statement import Statement
from steps.binlogs.sql.tokens import Name, replace_tokens

_WITH_CREATE = frozenset({"CREATE", "ALL", "ALL PRIVILEGES"})


class Accounts:
    """Analyzes account statements.

    MySQL grants privileges on a table that does not exist only together with CREATE. A grant on a table that the copy
    lacks therefore borrows CREATE, which is revoked after the replay.

    Args:
        catalog: The tables of both servers.
        existence: Collects the accounts that only one server has, and the conflicts.
        is_replayed: Tells whether a user's changes are replayed. Those of root and the operator's users are not.
    """

    def __init__(self, catalog: Catalog, existence: Existence, is_replayed: Callable[[str], bool]) -> None:
        self._catalog, self._existence, self._is_replayed = catalog, existence, is_replayed
        self._left_out: set[str] = set()
        """The schemas on which a grant was left out. Only there may a REVOKE find nothing: elsewhere, that error shows
        that the source had partial_revokes."""
        self._can_create: dict[tuple[Account, Name], bool] = {}
        """The CREATE privileges on tables in the copy; false if one is borrowed."""

    def restore_grant(self, statement: Statement, change: AccountChange) -> None:
        """Note a grant of the backup. If it is about a table that does not exist, the restore has left it out."""
        if all(
            self._is_replayed(one.user) and _subject(one) not in self._existence.only_in_source
            for one in change.accounts
        ):
            rewrite = self._grant(statement, change)
            self._catalog.script.before += [rewrite.sql] if rewrite and rewrite.sql else []

    def follow(self, step: Step, statement: Statement, change: AccountChange) -> Rewrite | None:
        """Follow an account statement; return None if it is sent unchanged."""
        others = [account for account in change.accounts if self._is_replayed(account.user)]
        own = others != change.accounts  # the feed withholds such a statement, and names the others
        problem = "" if own or step.skipped else self._obstacle(statement, change)
        applied = not (own or step.skipped or problem)
        for account in others if problem else ():
            self._existence.conflict(step, _subject(account), f"changes it, but {problem}; the statement is left out")
        was_absent = any(_subject(one) in self._existence.only_in_source for one in (*others, *change.roles))
        self._follow_names(statement, others, applied)
        if not applied:
            self._left_out.update([change.on_schema] if statement.verb == "GRANT" and change.on_schema else [])
            return OMIT
        if statement.verb == "GRANT":
            return self._grant(statement, change)
        if statement.verb == "REVOKE":
            return self._revoke(statement, change)
        if statement.verb == "DROP" and was_absent:
            return Rewrite(f"DROP {statement.kind} IF EXISTS {', '.join(account.sql for account in others)}")
        return None

    def cleanup(self) -> Iterator[str]:
        """Yield the statements that revoke the borrowed privileges."""
        for (account, table), granted in self._can_create.items():
            if not granted:
                yield f"REVOKE IF EXISTS CREATE ON {table.sql} FROM {account.sql} IGNORE UNKNOWN USER"

    def _obstacle(self, statement: Statement, change: AccountChange) -> str:
        """Return why the copy cannot run a statement; empty if it can."""
        accounts, existence = change.accounts, self._existence
        new = {"CREATE": accounts, "RENAME": accounts[1::2]}.get(statement.verb, [])
        old = {"CREATE": [], "DROP": [], "RENAME": accounts[::2]}.get(statement.verb, accounts)
        for account in [*old, *change.roles]:
            if _subject(account) in existence.only_in_source:
                return f"{account} is not in the copy"
        for account in new if "IF" not in statement.modifiers else ():
            if _subject(account) in existence.only_in_copy:
                return f"{account} already exists in the copy"
        if statement.verb == "GRANT" and change.on and self._is_absent(change) and not _can_borrow(change):
            return f"{change.on} is not in the copy"
        return ""

    def _follow_names(self, statement: Statement, accounts: list[Account], applied: bool) -> None:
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
        if change.on is None or not _can_borrow(change):
            return None
        if change.privileges & _WITH_CREATE:
            self._can_create.update({(account, change.on): True for account in change.accounts})
        elif self._is_absent(change):
            for account in change.accounts:
                self._can_create.setdefault((account, change.on), False)
            return Rewrite(replace_tokens(statement.sql, {statement.body.tokens[0]: "GRANT CREATE,"}))
        return None

    def _revoke(self, statement: Statement, change: AccountChange) -> Rewrite | None:
        everything = "GRANT OPTION" in change.privileges and not any(one.word == "ON" for one in statement.body.tokens)
        for account, table in list(self._can_create) if change.privileges & _WITH_CREATE else ():
            if account in change.accounts and (everything or table == change.on):
                del self._can_create[account, table]
        may_be_absent = change.on is not None or change.on_schema in self._left_out
        if may_be_absent and statement.body.peek().word != "IF":
            return Rewrite(replace_tokens(statement.sql, {statement.body.tokens[0]: "REVOKE IF EXISTS"}))
        return None


def _subject(account: Account) -> str:
    return f"account {account}"


def _can_borrow(change: AccountChange) -> bool:
    return change.on_kind == "TABLE" and not change.on_columns

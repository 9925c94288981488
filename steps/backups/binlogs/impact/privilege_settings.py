"""Finds the statements whose effect on privileges depends on `partial_revokes` or `automatic_sp_privileges`."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime

from steps.backups.binlogs.impact.script import SettingUse
from steps.backups.binlogs.statements.accounts import Account, AccountChange, parse_account_change
from steps.backups.binlogs.statements.statement import Statement, parse
from steps.backups.dump_format import ddl_reader
from steps.clients.mysql.tokens import Name

_ROUTINES = ("PROCEDURE", "FUNCTION")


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

    def follow(self, statement: Statement, committed: datetime) -> None:  # noqa: C901
        """Analyze a statement that is replayed."""
        if statement.kind in _ROUTINES and statement.verb == "CREATE":
            self.uses.append(SettingUse("CREATE", committed, statement.names[0]))
        elif statement.kind in _ROUTINES and statement.verb == "DROP":
            for account, name in [key for key in self._granted if key[1] == statement.names[0]]:
                self.uses.append(SettingUse("DROP", committed, name, account, self._granted.pop((account, name))))
        elif (change := parse_account_change(statement)) is None:
            return
        elif statement.verb == "GRANT":
            self._grant(change)
        elif statement.verb == "REVOKE" and change.on_schema:
            # Without a grant on the schema, the statement succeeds only with partial revokes, which the replay notices.
            schema = Name(change.on_schema)
            for account in change.accounts:
                if (account, schema) in self._granted:
                    self.uses.append(SettingUse("REVOKE", committed, schema, account, change.privileges))
        elif statement.verb == "RENAME":
            for old, new in zip(change.accounts[::2], change.accounts[1::2], strict=False):
                self.uses = [use._replace(account=new) if use.account == old else use for use in self.uses]
                for key in [key for key in self._granted if key[0] == old]:
                    self._granted[new, key[1]] = self._granted.pop(key)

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

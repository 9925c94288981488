"""Adapters for released restore functions. At commit 777ac35, they raised an error if the server rejected an object."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from steps.backups.dump_format.ddl_reader import statements
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.gtids import MAX_TRANSACTIONS
from steps.backups.loading.objects import run_statements
from steps.core.errors import StepError
from steps.core.log import log
from steps.runbooks.restore.dry_run import plan_load

_Function = Callable[..., Any]


class _FailOnMissing:
    """A replacement for `MissingObjects` that raises an error as soon as an object cannot be restored."""

    def add(self, kind: str, name: str, reason: str) -> None:
        raise StepError(f"Could not restore {kind} {name}: {reason}. Correct the cause and run the restore again.")


class _SingleConnection:
    """A replacement for `Target` that lets threads take turns using one existing connection."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._lock = threading.Lock()

    @contextmanager
    def session(self) -> Iterator[Any]:
        with self._lock:
            yield self._connection


def add_indexes(current: _Function, target: Any, plan: RestorePlan, indexes: Any, parallel: int) -> None:
    current(target, plan, indexes, _FailOnMissing(), parallel)


def create_accounts(current: _Function, connection: Any, plan: RestorePlan, accounts: list[str]) -> None:
    current(connection, plan, accounts, _FailOnMissing())


def create_objects(current: _Function, connection: Any, plan: RestorePlan) -> None:
    current(connection, plan, _FailOnMissing())


def create_tables(current: _Function, connection: Any, plan: RestorePlan, indexes: Any, *, invisible_key: bool) -> None:
    current(connection, plan, indexes, _FailOnMissing(), invisible_key=invisible_key)


def load_rows(current: _Function, target: Any, source: Any, plan: RestorePlan, restore: Any, *, parallel: int) -> None:
    current(target, source, plan, restore, _FailOnMissing(), parallel=parallel)


def grant_privileges(current: _Function, connection: Any, plan: RestorePlan, accounts: list[str]) -> None:
    """Run the GRANT statements on a single connection.

    The current implementation (`current`) is not called, because it needs a connection to every member.
    """
    grants = (s for s in statements(plan.users) if s.kind and s.kind != "user" and s.name in accounts)
    run_statements(connection, "grants", grants, secret=True)
    log("accounts-restored", accounts=accounts)


def take_over(current: _Function, target: Any, gtid_set: str, most: int = MAX_TRANSACTIONS) -> Any:
    """Call the current `take_over`, accepting a plain connection where it expects a `Target`."""
    return current(target if hasattr(target, "session") else _SingleConnection(target), gtid_set, most)


def count_rows(current: _Function, target: Any, tables: Any, loaded: Any, parallel: int) -> None:
    """Call the current `count_rows`, accepting a `RestorePlan` where it expects a list of tables."""
    current(target, tables.tables if isinstance(tables, RestorePlan) else tables, loaded, parallel)


def describe_restore(plan: RestorePlan, target: Any, **options: Any) -> list[str]:
    return list(plan_load(plan, target, **options).actions)

"""The option decorators of the `undo-transaction` steps of earlier releases, which `UndoOptions` has replaced."""

from __future__ import annotations

from copy import copy
from typing import TypeVar

from steps.runbooks.undo_transaction.step import undo_transaction

Function = TypeVar("Function")
_COMMON = ("namespace", "cluster", "workflow", "gtid", "on_conflict", "rows_per_second", "batch_rows", "history")
_SCOPE = ("level", "tables")


def undo_options(function: Function) -> Function:
    return _with_options(function, _COMMON)


def scope_options(function: Function) -> Function:
    return _with_options(function, _SCOPE)


def _with_options(function: Function, names: tuple[str, ...]) -> Function:
    options = [copy(each) for each in undo_transaction.params if each.name in names]
    # click collects a function's options in this list, last option first.
    vars(function).setdefault("__click_params__", []).extend(reversed(options))
    return function

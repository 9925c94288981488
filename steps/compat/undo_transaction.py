"""The option decorators of the `undo-transaction` steps of earlier releases, which `UndoOptions` has replaced."""

from __future__ import annotations

from copy import copy
from typing import TypeVar

from steps.runbooks.undo_transaction.step import undo_transaction

Function = TypeVar("Function")
_SCOPE = ("level", "tables")


def undo_options(function: Function) -> Function:
    return _with_options(function, of_scope=False)


def scope_options(function: Function) -> Function:
    return _with_options(function, of_scope=True)


def _with_options(function: Function, *, of_scope: bool) -> Function:
    options = [copy(each) for each in undo_transaction.params if (each.name in _SCOPE) == of_scope]
    # click collects a function's options in this list, last option first.
    vars(function).setdefault("__click_params__", []).extend(reversed(options))
    return function

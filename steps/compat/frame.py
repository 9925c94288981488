"""Adapts a subclass of `Change` whose methods were written before they took `found`. `Change` calls this module."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from functools import wraps
from typing import Any
from weakref import WeakSet

FOUND_POSITIONS = {"apply": 0, "verify": 0, "conclude": 0, "lock_refusals": 0, "shared_refusals": 0, "outputs": 1}
"""The methods that have gained the parameter `found`, with the number of parameters before it."""
_wrappers: WeakSet[Callable[..., Any]] = WeakSet()


def adapt_subclass(cls: type) -> None:
    """Wrap the methods that may not take `found`, including those of mixins. All others stay as they are."""
    for name, position in FOUND_POSITIONS.items():
        method = inspect.getattr_static(cls, name)
        if not inspect.isfunction(getattr(method, "__func__", method)) or method in _wrappers:
            continue
        signature = inspect.signature(method.__get__(cls, cls))
        if "found" not in signature.parameters and _accepts(signature, position):
            setattr(cls, name, _omitting_found(cls, name, has_optional_parameter=_accepts(signature, position + 1)))


def is_of_runbook(cls: type) -> bool:
    return cls.__module__.startswith("steps.runbooks.")


def _accepts(signature: inspect.Signature, count: int) -> bool:
    try:
        signature.bind(*[None] * count)
    except TypeError:
        return False
    return True


def _omitting_found(cls: Any, name: str, *, has_optional_parameter: bool) -> Callable[..., Any]:
    position = FOUND_POSITIONS[name]
    own = vars(cls).get(name)

    def is_wanted(found: object) -> bool:
        # An optional parameter can be `found` under another name, or something unrelated. A subclass that was written
        # without `found` has a plan without one, or with that of the built-in runbook from which it inherits.
        return has_optional_parameter and found is not None and not is_of_runbook(type(found))

    @wraps(getattr(cls, name))
    def call(change: Any, /, *arguments: Any, **keywords: Any) -> Any:
        if len(arguments) == position + 1 and not is_wanted(arguments[position]):
            arguments = arguments[:position]
        method = own.__get__(change, type(change)) if own else getattr(super(cls, change), name)
        return method(*arguments, **keywords)

    _wrappers.add(call)
    return call

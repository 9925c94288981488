"""Lets a subclass that was written for 0.4.0 call the frame's methods through `super()`."""

from collections.abc import Callable
from typing import TypeVar

_Method = TypeVar("_Method", bound=Callable[..., object])


def found_is_optional(method: _Method) -> _Method:
    """Give the last parameter the default None. In the signature, it would oblige each override to have one too."""
    method.__defaults__ = (None,)
    return method

"""The adapter for every function whose parameters have become the fields of one options object."""

from __future__ import annotations

import inspect
import typing
from collections.abc import Callable, Sequence
from typing import Any


def from_parameters(current: Callable[..., Any], names: Sequence[str], /, *arguments: Any, **keywords: Any) -> Any:
    """Call `current` with an options object that is built from a call with the released parameters `names`.

    Omitted parameters get their option's default.
    """
    [parameter] = inspect.signature(current).parameters
    options = typing.get_type_hints(current)[parameter]
    if len(arguments) > len(names):
        raise TypeError(f"{current.__name__}() takes {len(names)} positional arguments, not {len(arguments)}")
    return current(options(**dict(zip(names, arguments, strict=False)), **keywords))

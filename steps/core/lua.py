"""Runs the LuaJIT code that loops over rows and binlog events."""

import ctypes
import threading
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

lazy from lupa.luajit21 import LuaRuntime

_thread_local = threading.local()


@cache
def has_luajit() -> bool:
    """Return whether LuaJIT is installed. The step image has it, but lupa's wheels for macOS do not."""
    return find_spec("lupa.luajit21") is not None


def run_lua(file: Path) -> tuple[Any, Any]:
    """Return this thread's Lua runtime, and the value that a file returns. Both are reused, to keep compiled code."""
    if not hasattr(_thread_local, "lua"):
        lua = LuaRuntime(encoding=None, unpack_returned_tuples=True, register_eval=False, register_builtins=False)
        _thread_local.lua, _thread_local.values = lua, {}
    if file not in _thread_local.values:
        _thread_local.values[file] = _thread_local.lua.execute(file.read_bytes())
    return _thread_local.lua, _thread_local.values[file]


def address_of(data: bytes) -> int:
    """Return the address at which Lua can read `data` without a copy. It is valid as long as `data` exists."""
    return ctypes.cast(ctypes.c_char_p(data), ctypes.c_void_p).value or 0

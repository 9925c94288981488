"""Sandboxed execution of Sensors' Lua scripts. As in Argo Events, a script receives the whole event.

Each run gets its own Lua state, with memory and instruction limits. Values are converted as by `mapToTable` and
`toGoValue` in argo-events (pkg/sensors/dependencies/transform.go). Null members are omitted, lists keep only scalars
and objects, and a table with integer keys becomes a list.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lupa.lua51 import LuaError, LuaMemoryError, LuaRuntime, lua_type

MEMORY_BYTES = 64 * 1024 * 1024
INSTRUCTIONS = 10_000_000
"""Maximum number of Lua instructions per script run.

Argo Events has no such limits, so they must allow the 2 MiB of alerts that the webhook accepts.
"""

_HARNESS = """
local limit, source, getenv = ...
local function copy(library, ...)
  local made = {}
  for _, name in ipairs({...}) do made[name] = library[name] end
  return made
end
local world = copy(_G, "type", "pairs", "ipairs", "next", "tostring", "tonumber", "select", "unpack", "error",
  "assert", "pcall")
world.string = copy(string, "byte", "char", "find", "format", "gmatch", "gsub", "len", "lower", "match", "rep",
  "reverse", "sub", "upper")
world.table = copy(table, "concat", "insert", "remove", "sort", "maxn")
world.math = copy(math, "abs", "ceil", "floor", "huge", "max", "min", "fmod", "pow", "sqrt")
world.os = {getenv = function(name) return getenv[name] end, time = os.time}
local compile = loadstring
function world.loadstring(text)
  -- Reject bytecode, which could escape the sandbox.
  if type(text) ~= "string" or text:byte(1) == 27 then return nil, "loadstring: expected Lua source code" end
  local chunk, fault = compile(text, "=loadstring")
  return chunk and setfenv(chunk, world), fault
end
local sethook = debug.sethook
return world, function()
  local chunk, fault = loadstring(source, "=script")
  if not chunk then return false, fault end
  setfenv(chunk, world)
  local function stop()
    -- Make every further instruction fail, so that the script cannot continue by using pcall.
    sethook(stop, "", 1)
    error("ran for more than " .. limit .. " instructions", 0)
  end
  sethook(stop, "", limit)
  local result = {pcall(chunk)}
  sethook()
  return result[1], result[2]
end
"""


class ScriptError(Exception):
    """A script failed to compile, raised an error or exceeded its limits."""


@dataclass(frozen=True)
class ScriptResult:
    """The result of a script.

    Attributes:
        value: The script's return value, converted to JSON types.
        reason: The string in the script's global variable `reason`, or None.
    """

    value: Any
    reason: str | None


def run(script: str, event: dict[str, Any], environment: Mapping[str, str] | None = None) -> ScriptResult:
    """Run a script on an event.

    Args:
        event: Value of the script's global variable `event`.
        environment: Variables that the script can read with `os.getenv`.

    Raises:
        ScriptError: The script failed or exceeded its limits.
    """
    if script.startswith("\x1b"):
        raise ScriptError("expected Lua source code, found bytecode")
    runtime = LuaRuntime(
        unpack_returned_tuples=True, register_eval=False, register_builtins=False, max_memory=MEMORY_BYTES
    )
    try:
        runtime.globals().python = None
        sandbox, start = runtime.execute(_HARNESS, INSTRUCTIONS, script, runtime.table_from(environment or {}))
        sandbox.event = _to_table(runtime, event)
        succeeded, value = start()
        if not succeeded:
            raise ScriptError(str(value))
        reason = sandbox.reason
        return ScriptResult(_to_value(value), reason if isinstance(reason, str) else None)
    except (LuaError, LuaMemoryError, UnicodeDecodeError) as error:
        # Keep only the first line of the error. The rest is a traceback of the sandbox code.
        raise ScriptError(str(error).partition("\n")[0] or "the script exceeded its memory limit") from error


def _to_table(runtime: LuaRuntime, values: dict[str, Any]) -> Any:
    table = runtime.table()
    for key, value in values.items():
        if isinstance(value, dict):
            table[key] = _to_table(runtime, value)
        elif isinstance(value, list):
            supported = [item for item in value if item is not None and not isinstance(item, list)]
            items = (_to_table(runtime, item) if isinstance(item, dict) else _scalar(item) for item in supported)
            table[key] = runtime.table(*items)
        elif value is not None:
            table[key] = _scalar(value)
    return table


def _scalar(value: Any) -> Any:
    return float(value) if isinstance(value, int) and not isinstance(value, bool) else value


def _to_value(value: Any) -> Any:
    if lua_type(value) != "table":
        return float(value) if isinstance(value, int) and not isinstance(value, bool) else value
    length = max((key for key in value if isinstance(key, int) and not isinstance(key, bool)), default=0)
    if length:
        return [_to_value(value[index]) for index in range(1, length + 1)]
    return {str(key): _to_value(item) for key, item in value.items()}

"""Tests of the Lua sandbox for Sensor scripts, and the paths that read and set event values."""

from typing import Any

import pytest

from tiphys.local.events.lua import ScriptError, run
from tiphys.local.events.paths import PathError, as_text, look_up, set_value


def test_event_is_converted_as_in_argo_events() -> None:
    seen = run("return event", {"body": {"a": 1, "b": None, "c": [1, None, "x", [2]], "d": {}, "e": [], "f": False}})
    assert seen.value == {"body": {"a": 1.0, "c": [1.0, "x"], "d": {}, "e": {}, "f": False}}


@pytest.mark.parametrize(
    "name",
    ["io", "debug", "require", "package", "load", "dofile", "loadfile", "python", "getmetatable", "string.dump"]
    + [
        "os.execute",
        "os.remove",
        "os.rename",
        "os.exit",
        "os.tmpname",
        "setmetatable",
        "rawset",
        "getfenv",
        "setfenv",
        "coroutine",
        "module",
        "newproxy",
        "collectgarbage",
        "_G",
    ],
)
def test_unsafe_global_is_unavailable(name: str) -> None:
    assert run(f"return {name} == nil", {}).value is True
    assert run(f"return loadstring('return {name}')() == nil", {}).value is True, (
        "compiled code must run in the same sandbox"
    )


def test_loadstring_accepts_source_and_rejects_bytecode() -> None:
    # Scripts cannot create bytecode without `string.dump`, but they could load bytecode from an event's payload.
    assert run("local chunk, why = loadstring('\\27Lua') return why", {}).value == (
        "loadstring: expected Lua source code"
    )
    assert run("return loadstring('return 1 + 1')()", {}).value == 2
    with pytest.raises(ScriptError, match="ran for more than"):
        run("loadstring('while true do end')()", {})


@pytest.mark.parametrize(
    "script",
    [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local s = 'x' while true do s = s .. s end",
        "local t = {} for i = 1, 1e9 do t[i] = {i} end",
        "return ('x'):rep(1e9)",
        "local function f() return f() + 1 end return f()",
        "error('no')",
        "return nothing.at.all",
        "this is not Lua",
        "\x1bLuaQ",
    ],
)
def test_script_that_fails_or_exceeds_a_limit_is_an_error(script: str) -> None:
    with pytest.raises(ScriptError) as error:
        run(script, {})
    assert str(error.value) and "\n" not in str(error.value)


def test_script_runs_share_no_state() -> None:
    assert run("leak = 5 string.find = nil reason = 'r' return true", {}).reason == "r"
    after = run("return leak == nil and ('a'):find('a') == 1 and string.find ~= nil", {})
    assert after.value is True and after.reason is None


@pytest.mark.parametrize(
    ("value", "text"),
    [(1.0, "1"), (1.5, "1.5"), (1e-7, "0.0000001"), (600000.0, "600000"), (True, "true"), (None, ""), ("x", "x")],
)
def test_scalars_are_formatted_as_in_gjson(value: Any, text: str) -> None:
    assert as_text(value) == text


def test_paths_read_and_set_values_and_reject_invalid_steps() -> None:
    value = {"header": {"X-A": ["one", "two"]}, "body": {"a.b": 1}}
    assert look_up(value, "header.X-A.1") == "two"
    assert look_up(value, r"body.a\.b") == 1
    for path in ("header.X-A.2", "body.a.b", "body.a*", "body.#", "", "a..b", "header.X-A.-1"):
        with pytest.raises(PathError):
            look_up(value, path)
    target: dict[str, Any] = {"list": [{"name": "a"}]}
    set_value(target, "list.0.value", "x")
    set_value(target, "list.1", "end")
    set_value(target, "new.deep", 1)
    assert target == {"list": [{"name": "a", "value": "x"}, "end"], "new": {"deep": 1}}
    for path in ("list.3.value", "list.x", "list.1.value", "list.9"):
        with pytest.raises(PathError):
            set_value(target, path, 1)

"""Tests that the names and calls of every release still work, and that overrides of old method names take effect."""

import ast
import dataclasses
import dis
import functools
import inspect
import sys
from pkgutil import resolve_name
from types import ModuleType

import pytest

from steps.cluster.locks.cluster_lock import ClusterLock
from steps.compat.options import from_parameters
from steps.drills.faults.fault import Fault
from steps.drills.faults.outage import QuorumLoss
from steps.drills.faults.registry import DeletePod
from steps.moved import MovedModules, _apply_changes
from tests.help import PROJECT
from tests.help.record_api import function_of

RELEASES = PROJECT / "tests/data/api"
SELF = ("self", "cls", "_cls")
quietly = pytest.mark.filterwarnings("ignore::DeprecationWarning")


class Entered(BaseException):
    """Raised to abort a call just before the function's body runs."""


def rows(file):
    return [line.split() for line in (PROJECT / file).read_text().splitlines() if not line.startswith("#")]


RENAMES = [
    (old, new) for old, new in (row for table in PROJECT.glob("*/moved.txt") for row in rows(table)) if "." not in new
]
MEMBERS = [(*old.rsplit(".", 1), new) for old, new in RENAMES if "(" not in old]
KEYWORDS = [(*old[:-1].split("("), new) for old, new in RENAMES if "(" in old]


@functools.cache
def assigned_attributes(cls):
    methods = [inspect.unwrap(value) for value in vars(cls).values() if inspect.isfunction(value)]
    return {one.argval for method in methods for one in dis.get_instructions(method) if one.opname == "STORE_ATTR"}


def has_member(cls, name):
    bases = getattr(cls, "__mro__", ())
    declared = name in dir(cls) or any(name in inspect.get_annotations(base) for base in bases)
    return declared or any(name in assigned_attributes(base) for base in bases)


def accepted_arguments(function, arguments, keywords):
    """Call a function without running its body. Return the arguments that it, its options or its adapter received."""
    target = inspect.unwrap(function).__code__
    received = {}

    def stop_at_entry(frame, event, _):
        if event == "call" and (frame.f_code is target or builds_options(frame) or is_adapter(frame)):
            received.update(frame.f_locals)
            raise Entered

    sys.setprofile(stop_at_entry)
    try:
        suspended = function(*arguments, **keywords)
    except Entered:
        return received
    finally:
        sys.setprofile(None)
    # Calling a generator or coroutine function binds the arguments and runs nothing.
    frame = next(getattr(suspended, name) for name in ("gi_frame", "cr_frame", "ag_frame") if hasattr(suspended, name))
    received = dict(frame.f_locals)
    getattr(suspended, "close", lambda: None)()
    return received


def builds_options(frame):
    return frame.f_code.co_name == "__init__" and frame.f_back.f_code is from_parameters.__code__


def is_adapter(frame):
    """Return whether a frame is that of an adapter with a fixed signature. `adapter_problem` checks its body.

    Entering an adapter that takes any arguments proves nothing, so the call must continue through it.
    """
    takes_anything = frame.f_code.co_flags & (inspect.CO_VARARGS | inspect.CO_VARKEYWORDS)
    return ".compat." in frame.f_globals.get("__name__", "") and "current" in frame.f_locals and not takes_anything


def adapter_problem(adapter, current):
    """Return why an adapter's call of `current` would fail, or None. It reads the source, as adapters need servers."""
    for node in ast.walk(ast.parse(inspect.getsource(adapter))):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "current":
            try:
                inspect.signature(current).bind(*node.args, **{each.arg: each.value for each in node.keywords})
            except TypeError as error:
                return f"{ast.unparse(node)}: {error}"
    return None


def call_problem(value, parameters):
    """Return why a call with a released signature no longer works, or None if it works.

    The test call passes each parameter's name as its value.
    """
    function = function_of(value) or getattr(value, "__init__", None)
    if not inspect.isfunction(function):
        return "is not a Python function"
    function = getattr(value, "__wrapped__", value) if is_context_manager(function) else function
    leading, _, keyword_only = parameters.replace("=", "").partition("*")
    positional = [name for name in leading.split(",") if name not in ("", "/")]
    unnamed = leading.split(",").index("/") if "/" in leading else sum(name in SELF for name in positional[:1])
    named = {name: name for name in positional[unnamed:] + keyword_only.split(",") if name}
    required = {name: name for name in named if f",{name}=" not in f",{parameters}"}
    try:
        accepted_arguments(function, positional[:unnamed], required)
        by_name = accepted_arguments(function, positional[:unnamed], named)
        by_position = accepted_arguments(function, positional, {n: n for n in named if n not in positional})
    except TypeError as error:
        return str(error)
    moved = [key for key, value in by_name.items() if isinstance(value, str) and by_position.get(key) != value]
    return f"positional arguments moved: {moved}" if moved else None


def is_context_manager(function):
    return function.__code__.co_filename.endswith("contextlib.py")


@quietly
@pytest.mark.parametrize("release", sorted(RELEASES.glob("*.txt")), ids=lambda path: path.stem)
def test_every_released_name_exists_and_accepts_its_released_calls(release):
    problems = {}
    for place, *entries in rows(release):
        owner = resolve_name(place if ":" in place else f"{place}:")
        for entry in entries:
            name, is_callable, parameters = entry.removesuffix(")").partition("(")
            if not (hasattr(owner, name) or has_member(owner, name)):
                problems[f"{place} {name}"] = "is missing"
            elif is_callable and (problem := call_problem(getattr(owner, name), parameters)):
                problems[f"{place} {entry}"] = problem
    assert not problems, "keep these working, through moved.txt if necessary"


def renamed(cluster, seconds): ...
def extended(cluster, timeout, force): ...
def reordered(timeout, cluster): ...
def without_default(cluster, timeout): ...
def compatible(cluster, timeout=5, force=False): ...


@pytest.mark.parametrize("function", [renamed, extended, reordered, without_default, compatible])
def test_the_check_accepts_only_a_compatible_signature(function):
    assert (call_problem(function, "cluster,timeout=") is None) == (function is compatible)


@dataclasses.dataclass
class Options:
    cluster: str
    timeout: int = 5
    force: bool = False


def with_options(options: Options): ...


@pytest.mark.parametrize(
    ("listed", "released", "works"),
    [
        ("cluster,timeout", "cluster,timeout", True),
        ("timeout,cluster", "cluster,timeout", False),
        ("cluster,force", "cluster,timeout", False),
        ("cluster,timeout", "cluster,timeout,force", False),
        ("cluster,seconds", "cluster,seconds", False),
        ("timeout,force", "timeout,force", False),
    ],
    ids=["correct", "reordered", "wrong field", "too short", "removed field", "new required field"],
)
def test_the_check_accepts_only_a_correct_line_for_options(listed, released, works):
    module = ModuleType("example")
    module.step = with_options
    _apply_changes(module, {f"step({listed})": "steps.compat.options:from_parameters"})
    assert (call_problem(module.step, released) is None) == works


def test_every_adapter_calls_the_current_signature():
    lines = [row for table in PROJECT.glob("*/moved.txt") for row in rows(table) if row[0].endswith("()")]
    assert lines
    for place, path in lines:
        adapter = resolve_name(path)
        current = resolve_name(place.removesuffix("()"))
        if inspect.isclass(current):
            current = current.__init__
        if inspect.isfunction(adapter):  # The released calls run through the others.
            assert adapter_problem(adapter, current) is None, place


def example_adapter(current, cluster):
    current(cluster, timeout=5)


@pytest.mark.parametrize("function", [renamed, extended, reordered, compatible])
def test_the_check_rejects_an_outdated_adapter(function):
    assert (adapter_problem(example_adapter, function) is None) == (function is compatible)


def test_every_old_member_leads_to_the_new_one():
    for place, old, new in MEMBERS:
        cls, value = resolve_name(place), object()
        assert has_member(cls, new), (place, new)
        fields = inspect.signature(cls).parameters
        if new in fields:
            with pytest.warns(DeprecationWarning, match=rf"\({old}=\) was renamed to .*\({new}=\)"):
                holder = cls(**{name: None for name in fields if name != new}, **{old: value})
        else:
            holder, value = cls, getattr(cls, new)
        with pytest.warns(DeprecationWarning, match=rf"\.{old} (was renamed|has moved) to .*\.{new}"):
            assert getattr(holder, old) == getattr(holder, new) == value


def test_every_old_keyword_warns_and_is_not_a_current_parameter():
    for place, old, new in KEYWORDS:
        function = resolve_name(place)
        assert inspect.signature(function).parameters.keys() & {old, new} == {new}, place
        # Also pass an unknown keyword, so that the call fails before the function runs.
        with pytest.warns(DeprecationWarning, match=new), pytest.raises(TypeError, match="'unknown'"):
            function(**{old: None}, unknown=None)


def test_warnings_point_at_the_callers_line():
    with pytest.warns(DeprecationWarning) as caught:
        assert dataclasses.replace(ClusterLock("run", "crash", ""), before={"a": 1}).before == {"a": 1}
        type("Old", (Fault,), {"lasts": True})
    assert {warning.filename for warning in caught} == {__file__}


def test_a_frozen_field_stays_frozen():
    with pytest.raises(dataclasses.FrozenInstanceError):
        ClusterLock("run", "crash", "").before = {}


@quietly
def test_overrides_under_old_and_new_names_call_each_other_through_super():
    class Old(Fault):
        def obstacles(self, target):
            return [*super().obstacles(target), "old"]

    class New(Old):
        def target_preconditions(self, target):
            return [*super().target_preconditions(target), "new"]

    class Mixin:
        def obstacles(self, target):
            return [*super().obstacles(target), "mixin"]

    class Mixed(Mixin, New):
        pass

    assert Mixed().target_preconditions(None) == Mixed().obstacles(None) == ["old", "new", "mixin"]


@pytest.mark.parametrize("base", [Fault, DeletePod, QuorumLoss])
def test_an_old_guard_is_called_and_reaches_that_of_its_base(base):
    with pytest.warns(DeprecationWarning, match="overrides guard, which was renamed to group_preconditions"):

        class Old(base):
            def guard(self, topology):
                return super().guard.__func__

    with pytest.warns(DeprecationWarning):
        assert Old().group_preconditions(None) is base.group_preconditions


@quietly
def test_an_old_attribute_takes_effect_on_a_subclass_and_on_an_instance():
    fault = type("Old", (Fault,), {"lasts": True})()
    assert fault.has_duration
    fault.lasts = False
    assert not fault.has_duration


def test_overriding_both_names_gives_a_visible_warning():
    with pytest.warns(RuntimeWarning, match="only has_duration is used"):
        assert not type("Both", (Fault,), {"lasts": True, "has_duration": False}).has_duration


def test_folder_left_behind_by_git_does_not_hide_a_moved_module(tmp_path):
    (tmp_path / "old" / "__pycache__").mkdir(parents=True)
    (tmp_path / "moved.txt").write_text("steps.old json\n")
    hook = MovedModules("steps", tmp_path / "moved.txt")
    assert hook.find_spec("steps.old", [str(tmp_path)]).loader is hook


@quietly
@pytest.mark.parametrize("release", sorted(RELEASES.glob("*.txt")), ids=lambda path: path.stem)
def test_dir_and_star_import_give_the_names_of_every_released_module(release):
    missing = {}
    for module, *entries in (row for row in rows(release) if ":" not in row[0]):
        imported = {}
        exec(f"from {module} import *", imported)
        owner = resolve_name(f"{module}:")
        released = {entry.partition("(")[0] for entry in entries}
        # A module with its own `__all__` never exported its other names.
        exported = released.intersection(vars(owner).get("__all__", released))
        if lacking := (released - set(dir(owner))) | (exported - set(imported)):
            missing[module] = lacking
    assert not missing

"""Tests that subclasses and calls of the frame work as they were written for 0.4.0 and for 0.5.0."""

import ast
import contextlib
import inspect
import sys
import textwrap
from contextlib import nullcontext
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from steps.core.declare import TargetOptions
from steps.core.errors import Refused
from steps.core.registry import COMMANDS, find_step
from steps.core.runbook import Declaration
from steps.orchestration.frame.change import Change, Plan
from steps.orchestration.frame.measured import MeasuredChange
from steps.runbooks.load_sample_data import step as sample
from steps.runbooks.migrate_in import step as migrate_in

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@dataclass(frozen=True, kw_only=True)
class Options(TargetOptions):
    dry_run: bool = False


@pytest.fixture
def old():
    class Old(Change[Options, list]):
        declaration = Declaration(name="old")
        extra = ()

        def plan(self):
            self.calls = ["plan"]
            plan = Plan(actions=["paint"])
            plan.refusals += self.extra
            return plan

        def apply(self):
            self.calls.append("apply")

        def verify(self, thorough=False):
            self.calls.append(f"verify {thorough}")

        def conclude(self):
            super().conclude()
            self.calls.append("conclude")

        def outputs(self, summary):
            return summary or self.calls

        def lock_refusals(self):
            return super().lock_refusals()

        def shared_refusals(self):
            self.calls.append("shared")
            return super().shared_refusals()

        def disturbs_move(self):
            self.calls.append("move")
            return super().disturbs_move()

        def describe(self, plan, heading):
            return super().describe(plan, heading).upper()

    return Old


def test_subclass_with_the_old_hooks_runs(old):
    calls = old(Options(namespace="n", cluster="c")).run()
    assert calls == ["plan", "shared", "move", "apply", "verify False", "conclude"]
    assert "1. PAINT" in old(Options(namespace="n", cluster="c", dry_run=True)).run()
    old.extra = ["it rains"]
    with pytest.raises(Refused, match="it rains"):
        old(Options(namespace="n", cluster="c")).run()
    assert MeasuredChange[Options, list]


def test_built_in_runbook_keeps_its_attributes_and_calls(monkeypatch):
    class Reseeded(sample.SampleLoad):
        def plan(self):
            plan = super().plan()
            self.wanted = sample.DataSet(self.wanted.rows, 7)
            return Plan(actions=plan.actions)

        def apply(self):
            super().apply()

    topology = SimpleNamespace(primary=SimpleNamespace(address=""))
    for name, value in {
        "read_topology": topology,
        "require_writable": None,
        "session": nullcontext(),
        "inspect_schema": SimpleNamespace(asked=None),
        "choose_action": "resume",
    }.items():
        monkeypatch.setattr(sample, name, lambda *_, value=value, **__: value)
    monkeypatch.setattr(sample, "fill", lambda topology, credentials, schema, wanted, **_: wanted)
    options = sample.SampleDataOptions(namespace="n", cluster="c", rows=500, seed=1)
    for runbook, seed in ((sample.SampleLoad, 1), (Reseeded, 7)):
        change = runbook(options)
        change.kube = change.credentials = None
        assert not hasattr(change, "topology")
        change.plan()
        change.apply()
        assert change.topology is topology and change.outputs("") == sample.DataSet(500, seed)


class Current(Change[Options, str, str]):
    declaration = Declaration(name="current")

    def plan(self):
        return Plan(found="shop")

    def apply(self, found):
        self.applied = found

    def verify(self, _found):
        assert self.applied == _found

    def outputs(self, summary, schema=None):
        return schema


def test_found_reaches_a_parameter_of_any_name():
    assert Current(Options(namespace="n", cluster="c")).run() == "shop"
    assert Current.apply.__code__.co_filename == Current.verify.__code__.co_filename == __file__


def test_mixin_and_subclasses_of_both_releases_work_together(old):
    class Thorough:
        def apply(self):
            super().apply()
            self.verify(True)

    class Mixed(Thorough, old):
        conclude = staticmethod(lambda: None)

    class Newer(Mixed):
        def apply(self, found):
            super().apply(found)

    for runbook in (Mixed, Newer):
        assert runbook(Options(namespace="n", cluster="c")).run()[3:] == ["apply", "verify True", "verify False"]


def test_released_classes_keep_their_relations():
    for cls in (migrate_in.Follow, migrate_in._Follow):
        change = object.__new__(cls)
        assert all(isinstance(change, each) for each in (Change, migrate_in.MoveChange, migrate_in.Follow))
        assert not isinstance(change, migrate_in.Pause | type("Custom", (migrate_in.Follow,), {}))


def test_frame_enters_no_compatibility_code(monkeypatch):
    found = sample._Found(wanted=None, topology=None)
    monkeypatch.setattr(sample._SampleLoad, "plan", lambda _: Plan(found=found, waits_for_move=False))
    monkeypatch.setattr(sample._SampleLoad, "credentials", None, raising=False)
    monkeypatch.setattr(sample, "fill", lambda *_, **__: "loaded")
    entered = modules_entered(lambda: sample.load_sample_data.call(namespace="n", cluster="c"))
    assert Change.__module__ in entered
    assert not [module for module in entered if module.startswith("steps.compat")]


def modules_entered(call):
    entered = set()
    sys.setprofile(lambda frame, *_: entered.add(frame.f_globals.get("__name__", "")))
    try:
        call()
    finally:
        sys.setprofile(None)
    return entered


def built_in_runbooks():
    """Return the classes that the steps use. A released name is not among its module's own variables."""
    list(map(find_step, COMMANDS))
    runbooks = [each for each in subclasses(Change) if each.__module__.startswith("steps.runbooks.")]
    return [each for each in runbooks if each.__name__ in vars(sys.modules[each.__module__])]


def test_only_the_subclass_hook_of_the_frame_is_replaced():
    replaced = {
        f"{cls.__name__}.{name}"
        for cls in (Change, MeasuredChange, *built_in_runbooks())
        for name, member in vars(cls).items()
        if inspect.isfunction(function := getattr(member, "__func__", member))
        and function.__code__.co_filename not in (contextlib.__file__, inspect.getfile(cls))
    }
    assert replaced == {"Change.__init_subclass__"}


def assigned(function):
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(function))))
    stores = (node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store))
    return {node.attr for node in stores if getattr(node.value, "id", "") == "self"}


def subclasses(cls):
    return [each for child in cls.__subclasses__() for each in (child, *subclasses(child))]


def test_built_in_runbooks_declare_their_attributes_and_set_none_in_plan():
    runbooks = built_in_runbooks()
    assert len(runbooks) > 20
    for runbook in runbooks:
        initializers = filter(
            inspect.isfunction, (base.__init__ for base in runbook.__mro__ if issubclass(base, Change))
        )
        declared = set(dir(runbook)).union(*(assigned(each) for each in initializers))
        for name, method in vars(runbook).items():
            if inspect.isfunction(method):
                allowed = set() if "plan" in name else declared
                assert assigned(method) <= allowed, f"{runbook.__name__}.{name}"

"""The Python API of release 0.1.0: every public name works or is listed as removed, and old overrides take effect."""

import dataclasses
import dis
import functools
import inspect
from pathlib import Path
from pkgutil import resolve_name

import pytest

from steps.faults.fault import Fault
from steps.faults.outage import QuorumLoss
from steps.faults.registry import DeletePod
from steps.locks.cluster_lock import ClusterLock

ROOT = Path(__file__).parents[2]
quietly = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def rows(file):
    return [line.split() for line in (ROOT / file).read_text().splitlines() if not line.startswith("#")]


RENAMES = [(old, new) for old, new in rows("steps/moved.txt") + rows("tiphys/moved.txt") if "." not in new]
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


@quietly
def test_every_released_name_exists_or_is_listed_as_removed():
    missing = set()
    for place, *names in rows("tests/data/api-0.1.0/public.txt"):
        if ":" not in place:
            module = resolve_name(f"{place}:")
            missing |= {f"{place}:{name}" for name in names if not hasattr(module, name)}
        elif place not in missing:
            cls = resolve_name(place)
            missing |= {f"{place}.{name}" for name in names if not has_member(cls, name)}
    removed = {name for (name,) in rows("tests/data/api-0.1.0/removed.txt")}
    assert not missing - removed, "add these to moved.txt, or to tests/data/api-0.1.0/removed.txt"
    assert not removed - missing, "these exist: take them out of removed.txt"


def test_every_old_member_leads_to_the_new_one():
    for place, old, new in MEMBERS:
        cls, value = resolve_name(place), object()
        assert has_member(cls, new), (place, new)
        fields = inspect.signature(cls).parameters
        if new in fields:
            with pytest.warns(DeprecationWarning, match=rf"\({old}=\) is .*\({new}=\) now"):
                holder = cls(**{name: None for name in fields if name != new}, **{old: value})
        else:
            holder, value = cls, getattr(cls, new)
        with pytest.warns(DeprecationWarning, match=rf"\.{old} is .*\.{new} now"):
            assert getattr(holder, old) == getattr(holder, new) == value


def test_every_old_keyword_leads_to_the_new_one():
    for place, old, new in KEYWORDS:
        function = resolve_name(place)
        assert inspect.signature(function).parameters.keys() & {old, new} == {new}, place
        # The unknown keyword keeps the function from running.
        with pytest.warns(DeprecationWarning, match=new), pytest.raises(TypeError, match="'unknown'"):
            function(**{old: None}, unknown=None)


def test_warnings_point_at_the_callers_line():
    with pytest.warns(DeprecationWarning) as caught:
        from steps.drill.felt import Felt  # noqa: F401
        from steps.drill.measure import Measured  # noqa: F401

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
    with pytest.warns(DeprecationWarning, match="overrides guard, which is group_preconditions now"):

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

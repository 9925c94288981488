"""Every import path of an earlier release resolves to the current object."""

import importlib
import pkgutil
from pathlib import Path
from types import ModuleType

import pytest

import steps
import tiphys
import workflows

TABLES = [Path(package.__file__).with_name("moved.txt") for package in (steps, tiphys, workflows)]
LINES = [line.split() for table in TABLES for line in table.read_text().splitlines() if not line.startswith("#")]
TARGETS = dict(LINES)
# Only modules and top-level names are tested here. test_released_api.py covers class members and calls.
PATHS = [(old, new) for old, new in LINES if not set(old.partition(":")[2]) & set(".(")]
PACKAGES = [(old.removesuffix(".*"), new) for old, new in PATHS if old.endswith(".*")]
PATHS = [(old, new) for old, new in PATHS if not old.endswith(".*")] + [
    (f"{old}.{module.name}", f"{new}.{module.name}")
    for old, new in PACKAGES
    for module in pkgutil.iter_modules(importlib.import_module(new).__path__)
    if not module.ispkg and f"{old}.{module.name}" not in TARGETS
]


def resolve(text):
    module, _, name = text.partition(":")
    return importlib.import_module(module), name


def test_old_import_paths_resolve_to_the_new_ones():
    # There are thousands of paths, and a parameter for each would take longer than its check.
    for old, new in PATHS:
        check_path(old, new)


def check_path(old, new):
    (module, name), (target, new_name) = resolve(old), resolve(new)
    public = (
        [name]
        if name
        else [
            attribute
            for attribute, value in vars(target).items()
            if not attribute.startswith("_") and not isinstance(value, ModuleType)
            if f"{old}:{attribute}" not in TARGETS
        ]
    )
    for attribute in public:
        # A new module may have taken over the old import path, so skip the names that the module defines itself.
        if attribute not in vars(module):
            with pytest.warns(DeprecationWarning, match="has moved to"):
                assert getattr(module, attribute) is getattr(target, new_name or attribute), old


def test_unknown_name_still_raises_import_error():
    with pytest.raises(ImportError):
        importlib.import_module("steps.drill.nothing")
    with pytest.raises(ImportError):
        importlib.import_module("steps.kube.nothing")
    with pytest.raises(ImportError, match="Nothing"):
        exec("from steps.drill.measure import Nothing")
    assert not hasattr(importlib.import_module("steps.drill"), "Nothing")


def test_no_more_current_functions_are_wrapped():
    patches = {old for old in TARGETS if set(old.partition(":")[2]) & set(".(")}
    assert len(patches) <= 578, "keep the released signature, and add a parameter or a function"


@pytest.mark.parametrize(
    "old, name",
    [
        ("steps.cluster._standby.role", "role_of"),
        ("steps.cluster._standby.status", "judge_role"),
        ("steps.cluster._activity.kill", "kill_if_connected"),
        ("steps.cluster._query_logs", "NO_QUERY_LOGS"),
        ("steps.runbooks.promote_standby._step", "promote_standby"),
    ],
)
def test_released_module_with_an_underscore_resolves(old, name):
    with pytest.warns(DeprecationWarning, match="has moved to"):
        assert getattr(importlib.import_module(old), name)

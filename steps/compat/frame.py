"""Keeps subclasses and calls of `Change` working that were written when a plan left what it had read in attributes.

A method that overrides one of the frame's need not take `found`, and a call need not pass it. The attributes of the
built-in runbooks read and replace the fields of what the latest plan has found.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import replace
from functools import partial, wraps
from typing import Any

_TAKE_FOUND = {"apply": 0, "verify": 0, "conclude": 0, "lock_refusals": 0, "_shared_refusals": 0, "outputs": 1}
"""The methods that have gained the parameter `found`, with the number of parameters that they had."""
_CARRY_FOUND = ("refusal", "describe_refusal", "preflight_outputs")
"""The methods whose first argument is a `Plan` or a `Decision`."""

_ATTRIBUTES = {
    "create_database.CreateDatabase": "database pattern user secret similar has_schema accounts account wanted granted "
    "stored values password in_sync unfinished",
    "cut_over.CutOver": "since comparison instruction accounts move",
    "deploy_cluster.Deployment": "started request existing leftover deadline patch",
    "load_sample_data.SampleLoad": "wanted topology",
    "migrate_in.MoveChange": "dropped move",
    "migrate_in.Follow": "source is_new previous",
    "purge_binlogs.PurgeBinlogs": "accepted keep_seconds state plans text",
    "rebuild_member.Rebuild": "pod is_deleted facts",
    "repair_cluster.RepairCluster": "request surveyor advice archive_note survey repairs",
    "resize_storage.ResizeStorage": "git_change size suspended resize",
    "rolling_restart.RollingRestart": "began restart_options restarts earlier",
    "rotate_credentials.RotateCredentials": "actions",
    "scale_cluster.ScaleCluster": "git_change scaling",
    "set_config.SetConfig": "survey saved is_refused",
    "set_resources.SetResources": "warnings git_change suspended change",
    "set_topology.SetTopology": "target lifetime_seconds topology group obstacles",
    "switch_primary.SwitchPrimary": "old_primary new_primary choice",
    "upgrade_cluster.UpgradeCluster": "state target",
}
_DEFAULTS: dict[str, Any] = {
    **dict.fromkeys(("secret", "since", "comparison", "instruction", "git_change", "new_primary"), ""),
    **dict.fromkeys(("dropped", "warnings", "actions"), ()),
    **dict.fromkeys(("survey", "suspended"), None),
    "is_refused": False,
}
"""The values that attributes had before the plan."""
_LATEST = "_latest_found"


class _Attribute:
    """A former attribute of a built-in runbook."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, change: Any, cls: type) -> Any:
        if change is None:
            return _DEFAULTS.get(self._name, self)
        if self._name in vars(change):
            return vars(change)[self._name]
        if (found := getattr(change, _LATEST, None)) is not None:
            return getattr(found, self._name)
        if self._name in _DEFAULTS:
            return _DEFAULTS[self._name]
        raise AttributeError(f"{cls.__name__}.{self._name} exists only after a plan without refusals")


def adapt(base: Any) -> None:
    """Adapt `Change` and its future subclasses."""
    initialize = base.__init__

    @wraps(initialize)
    def init(change: Any, options: Any) -> None:
        initialize(change, options)
        for name in _TAKE_FOUND:
            setattr(change, name, partial(_call_override, change, name))

    def init_subclass(cls: Any, /, **options: Any) -> None:
        super(base, cls).__init_subclass__(**options)
        _accept_old_calls(cls)

    def class_getitem(cls: Any, types: Any) -> Any:
        types = types if isinstance(types, tuple) else (types,)
        lacks_found = len(types) == len(cls.__parameters__) - 1
        return super(base, cls).__class_getitem__((*types, Any) if lacks_found else types)

    base.__init__ = init
    base.__init_subclass__ = classmethod(init_subclass)
    base.__class_getitem__ = classmethod(class_getitem)
    _accept_old_calls(base)


def _call_override(change: Any, name: str, /, *arguments: Any, **keywords: Any) -> Any:
    """Call the method of an instance's class, and leave out `found` if it does not take that."""
    method = inspect.getattr_static(type(change), name)
    if hasattr(type(method), "__get__"):
        method = method.__get__(change)
    released = _TAKE_FOUND[name]
    return method(*(arguments if _takes_found(method, released) else arguments[:released]), **keywords)


def _takes_found(method: Callable[..., Any], released: int) -> bool:
    signature = inspect.signature(method)
    try:
        signature.bind(*[None] * released)
    except TypeError:
        return True
    return "found" in signature.parameters


def _accept_old_calls(cls: Any) -> None:
    if not cls.__module__.startswith(("steps.runbooks.", "steps.orchestration.frame.")):
        return
    for name, method in list(vars(cls).items()):
        if name in ("plan", "plan_move"):
            setattr(cls, name, _recording_found(method))
        elif name in _TAKE_FOUND:
            setattr(cls, name, _supplying_found(method, _TAKE_FOUND[name]))
        elif name in _CARRY_FOUND:
            setattr(cls, name, _completing_argument(method))
    for name in _ATTRIBUTES.get(f"{cls.__module__.split('.')[2]}.{cls.__name__}", "").split():
        setattr(cls, name, _Attribute(name))


def _current(change: Any, found: Any) -> Any:
    """Return `found`, or else that of the latest plan, with the values that were assigned to former attributes."""
    found = getattr(change, _LATEST, None) if found is None else found
    assigned = {
        name: vars(change)[name]
        for name in getattr(found, "__dataclass_fields__", ())
        if name in vars(change) and isinstance(inspect.getattr_static(type(change), name, None), _Attribute)
    }
    return replace(found, **assigned) if assigned else found


def _recording_found(method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def call(change: Any, /, *arguments: Any, **keywords: Any) -> Any:
        plan = method(change, *arguments, **keywords)
        setattr(change, _LATEST, plan.found)
        return plan

    return call


def _supplying_found(method: Callable[..., Any], released: int) -> Callable[..., Any]:
    @wraps(method)
    def call(change: Any, /, *arguments: Any, found: Any = None, **keywords: Any) -> Any:
        if len(arguments) > released:
            found = arguments[released]
        return method(change, *arguments[:released], found=_current(change, found), **keywords)

    return call


def _completing_argument(method: Callable[..., Any]) -> Callable[..., Any]:
    def completed(change: Any, value: Any) -> Any:
        return replace(value, found=_current(change, value.found)) if hasattr(value, "found") else value

    @wraps(method)
    def call(change: Any, /, *arguments: Any, **keywords: Any) -> Any:
        keywords = {name: completed(change, each) if name != "outputs" else each for name, each in keywords.items()}
        return method(change, *(completed(change, each) for each in arguments[:1]), *arguments[1:], **keywords)

    return call

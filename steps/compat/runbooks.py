"""The released classes of the built-in runbooks. Each is a subclass of the private class that a built-in run uses.

A call need not pass `found`, and the former attributes read and replace the fields of what the latest plan has found.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import replace
from functools import cache, wraps
from pkgutil import resolve_name
from typing import Any

from steps.compat.frame import FOUND_POSITIONS, is_of_runbook

_CARRY_FOUND = ("refusal", "describe_refusal", "preflight_outputs")
"""The methods whose first argument is a `Plan` or a `Decision`."""

_ATTRIBUTES = {
    "create_database.CreateDatabase": "database pattern user secret similar has_schema accounts account wanted granted "
    "stored values password in_sync unfinished",
    "cut_over.CutOver": "since comparison instruction accounts move",
    "deploy_cluster.Deployment": "started request existing leftover deadline patch",
    "import_sql.SqlImport": "",
    "load_sample_data.SampleLoad": "wanted topology",
    "migrate_in.MoveChange": "dropped move",
    "migrate_in.Follow": "source is_new previous",
    "migrate_in.Pause": "",
    "migrate_in.Abandon": "",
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
"""The former attributes of each released class, by its package and name."""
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


def __getattr__(name: str) -> type:
    for key in _ATTRIBUTES:
        package, _, released_name = key.partition(".")
        if name == released_name:
            return _released_class(resolve_name(f"steps.runbooks.{package}.step:_{name}"))
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


@cache
def _released_class(current: type) -> type:
    name = current.__name__.removeprefix("_")
    package = current.__module__.split(".")[2]
    members: dict[str, Any] = {each: _Attribute(each) for each in _ATTRIBUTES[f"{package}.{name}"].split()}
    for each, method in vars(current).items():
        if each in ("plan", "plan_move"):
            members[each] = _recording_found(method)
        elif each in FOUND_POSITIONS:
            members[each] = _supplying_found(method, FOUND_POSITIONS[each])
        elif each in _CARRY_FOUND:
            members[each] = _completing_argument(method)

    def subclass_hook(cls: type, other: type) -> Any:
        """Let the object of a built-in run count as an instance of the released class."""
        return True if cls is released and current in other.__mro__ else NotImplemented

    members.update(__module__=current.__module__, __doc__=current.__doc__, __subclasshook__=classmethod(subclass_hook))
    parents = [_released_class(base) for base in current.__bases__ if is_of_runbook(base)]
    released = type(name, (current, *parents), members)
    return released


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

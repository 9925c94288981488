"""Says in words what a run did, for the runbooks whose result is only a set of outputs."""

from collections.abc import Callable, Mapping
from contextlib import suppress

import click

from steps.clients.kube.api import Object
from steps.clients.kube.workflows import arguments_of, outputs_of, template_of
from steps.core.documents import lookup
from steps.core.text import DRY_RUN, counted, format_bytes
from tiphys.argo.nodes import phase_of

_Values = Mapping[str, str]
"""The outputs of a run, and the parameters that it was given."""


def is_dry_run(workflow: Object) -> bool:
    """Return the run's parameter `dry-run`, whose default differs between runbooks."""
    stored = lookup(workflow, "status", "storedWorkflowTemplateSpec", "arguments", "parameters") or []
    defaults = {each["name"]: each.get("value") for each in stored}
    text = str({**defaults, **arguments_of(workflow)}.get("dry-run") or "false")
    try:
        return bool(click.BOOL.convert(text, None, None))
    except click.BadParameter:
        return False


def result_sentence(workflow: Object) -> str:
    """Return the result of a successful run, or "" if the run has its own summary or only made a plan."""
    describe = (_DRY_RUN_SENTENCES if is_dry_run(workflow) else _SENTENCES).get(template_of(workflow))
    if describe and phase_of(workflow) == "Succeeded":
        with suppress(KeyError, ValueError):  # The run had nothing to do, or its template is of another release.
            return describe({**arguments_of(workflow), **outputs_of(workflow)})
    return ""


def _rows(values: _Values) -> str:
    rows = int(values["rows"])
    return "1 row" if rows == 1 else f"{rows:,} rows"


def _backup(values: _Values) -> str:
    size = format_bytes(int(values["bytes"]))
    content = f"{_rows(values)} in {size}" if int(values["rows"]) else size
    result = f"Backed up {values['cluster']} as {values['backup']}: {content}."
    return " ".join(filter(None, [result, values.get("behind"), values.get("base-choice")]))


def _verification(values: _Values) -> str:
    if values["verdict"] != "PASS":
        return ""
    was_restored = bool(values.get("rto-seconds"))
    result = "was restored into a scratch cluster, and passed all checks" if was_restored else "has intact files"
    return f"The backup {values['backup']} {result}."


def _comparison(values: _Values) -> str:
    is_equal = values["verdict"] == "equal"
    return f"All members of {values['cluster']} have the same rows in the compared tables." if is_equal else ""


def _drill(values: _Values) -> str:
    downtime, lost = float(values["write-downtime-seconds"]), int(values["lost-writes"])
    loss = f"{counted(lost, 'acknowledged write')} got lost" if lost else "no acknowledged write was lost"
    primary = f" The primary is now {values['new-primary']}." if values.get("new-primary") else ""
    outages = int(values.get("write-outages") or 0)
    times = f" {outages} times, each" if outages > 1 else ""
    return f"Writes to {values['cluster']} paused{times} for at most {downtime:.1f} s, and {loss}.{primary}"


def _game_day(values: _Values) -> str:
    return f"{values['cluster']} passed {values['drills-passed']} drills, and scored {values['score']} of 100."


def _scaling(values: _Values) -> str:
    def size(moment: str) -> str:
        servers, routers = int(values[f"servers-{moment}"]), int(values[f"routers-{moment}"])
        return f"{counted(servers, 'server')} and {counted(routers, 'Router')}"

    if size("before") == size("after"):
        result = f"{values['cluster']} already had {size('after')}."
    else:
        result = f"{values['cluster']} now has {size('after')}. It had {size('before')}."
    return "\n".join(filter(None, [values.get("summary"), result]))


def _pruning(values: _Values) -> str:
    removed, freed = counted(int(values["removed"]), "backup"), format_bytes(int(values["bytes"]))
    return f"Removed {removed} of {values['cluster']} and kept {values['kept']}, which freed {freed}."


def _planned_pruning(values: _Values) -> str:
    removed, freed = counted(int(values["removed"]), "backup"), format_bytes(int(values["bytes"]))
    return f"{DRY_RUN} Pruning would remove {removed}, keep {values['kept']} and free {freed}."


_SENTENCES: Mapping[str, Callable[[_Values], str]] = {
    "backup": _backup,
    "compare-members": _comparison,
    "failover-drill": _drill,
    "game-day": _game_day,
    "node-drain-drill": _drill,
    "prune-backups": _pruning,
    "scale-cluster": _scaling,
    "verify-backup": _verification,
}
_DRY_RUN_SENTENCES: Mapping[str, Callable[[_Values], str]] = {"prune-backups": _planned_pruning}

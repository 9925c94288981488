"""The names of all steps. A step's module is imported only if the step is used."""

from pkgutil import resolve_name

from steps.core.runbook import Disruption, effects, runbook_modules
lazy from steps.core.declare import StepCommand

_SHARED_STEPS = {
    "activate-schedules": (
        "steps.orchestration.schedules.activation:activate_schedules",
        "Make Argo start the schedules of a new installation.",
    ),
    "call": ("steps.orchestration.call:call", "Start a runbook and wait for its result."),
    "drill-approval": ("steps.drills.approval:drill_approval", "Continue a drill if it has been approved."),
    "drill-late-report": ("steps.drills.report.step:drill_late_report", "Report on a drill that was stopped."),
    "drill-report": ("steps.drills.report.step:drill_report", "Compute a drill's verdict and write its report."),
    "drill-undo": ("steps.orchestration.rollback.step:roll_back_run", "Undo the changes that a drill made."),
    "notify": ("steps.orchestration.notify.step:notify", "Report a run's failure or waiting approval."),
    "verify-remove": ("steps.backups.scratch.cluster:verify_remove", "Remove a verification's scratch cluster."),
}
"""The steps that no single template owns. All others are listed in `STEPS` of their runbook's `runbook.py`."""

COMMANDS: dict[str, tuple[str, str]] = _SHARED_STEPS | {
    name: entry for module in runbook_modules() for name, entry in getattr(module, "STEPS", {}).items()
}
"""Import path and one-line help of each command. The help is duplicated so that `--help` need not import the steps."""

_TIMED_STEPS = ("cut-over", "demote-cluster", "rehearse-migration")
"""The steps that measure or cause a pause in writes, although they disrupt no server."""


def is_timed(name: str) -> bool:
    """Return whether a step has a phase in which loading a module would prolong a pause, or distort its measurement."""
    is_disruptive = effects().get(name, Disruption.NONE) not in (Disruption.NONE, Disruption.CREATE)
    return is_disruptive or name in _TIMED_STEPS


def find_step(name: str) -> StepCommand:
    """Import and return a step. With this, a runbook can run another one's step or check its options."""
    command: StepCommand = resolve_name(COMMANDS[name][0])
    return command


def steps_of(runbook: str) -> list[StepCommand]:
    """Import and return the steps of a built-in runbook. The one that checks the request comes first."""
    names = [name for each in runbook_modules() if each.RUNBOOK.name == runbook for name in getattr(each, "STEPS", {})]
    if not names:
        raise ValueError(f"there is no runbook {runbook}")
    return sorted(map(find_step, names), key=lambda step: (step.role != "preflight", step.name != runbook))

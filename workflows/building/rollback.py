"""Adds the exit handler that rolls a run back, and skips it if the run cannot have changed anything."""

from collections.abc import Callable
from pathlib import PurePosixPath

from hera.workflows import Container
from hera.workflows.models import Arguments, EnvVar, Parameter, Template, WorkflowSpec, WorkflowStep

from steps.core.outputs import UNCHANGED
from steps.core.parameters import as_text
from steps.core.runbook import Declaration, declarations
from steps.orchestration.rollback import custom
from steps.orchestration.rollback.step import roll_back_run
from workflows.building.containers import container, internal_value
from workflows.building.graph import steps_of, steps_template
from workflows.building.locks import dry_run_expression
from workflows.building.overrides import AFTER_FAILURE

NAME = "rollback"
HANDLER = "afterwards"


def add_rollback(runbook: Declaration, spec: WorkflowSpec, container: Callable[..., Container] = container) -> None:
    """Add the exit handler that a declaration needs, unless the template of a built-in runbook has its own.

    Raises:
        ValueError: A custom runbook declares a rollback, and has its own exit handler or no custom step.
    """
    has_custom_rollback = bool(runbook.rollback) and not runbook.rollback.startswith("steps.")
    if has_custom_rollback:
        _add_custom_handler(runbook, spec, container)
    elif (runbook.cluster_lock or runbook.rollback) and not spec.on_exit:
        undo = container(roll_back_run, timeout=f"{runbook.rollback_seconds // 60}m")._build_template()
        spec.templates = _templates_without(spec, undo.name)
        _add_handler(spec, HANDLER, "roll-back", undo, keep_ledger=not runbook.work_tables)
    elif runbook.name not in declarations():
        return  # A custom exit handler may do more than roll back.
    if runbook.needs_approval:
        _skip_handler_if_unchanged(runbook, spec)


def _templates_without(spec: WorkflowSpec, name: str | None) -> list[Template]:
    """Leave out the template of an earlier call. Hera adds every template that is built in a `with` block."""
    return [each for each in spec.templates or [] if each.name != name]


def _skip_handler_if_unchanged(runbook: Declaration, spec: WorkflowSpec) -> None:
    handler = next((each for each in spec.templates or [] if each.name == spec.on_exit), None)
    if handler is None:
        return
    conditions = _conditions_of_a_change(runbook, spec)
    if not conditions:
        return
    for step in steps_of(handler):
        own_condition = [step.when] if step.when else []
        step.when = " && ".join([*conditions, *own_condition])


def _conditions_of_a_change(runbook: Declaration, spec: WorkflowSpec) -> list[str]:
    """Return conditions that hold unless the run is known to have changed nothing."""
    conditions = []
    parameters = spec.arguments.parameters if spec.arguments else None
    if is_dry := dry_run_expression(runbook, parameters or []):
        conditions.append(f"{{{{={is_dry}}}}} != true")
    if any(map(_reports_unchanged, spec.templates or [])):
        conditions.append(f"'{internal_value(UNCHANGED)}' != 'true'")
    return conditions


def _reports_unchanged(template: Template) -> bool:
    outputs = template.outputs.parameters if template.outputs else None
    return any(each.name == UNCHANGED for each in outputs or [])


def _add_handler(spec: WorkflowSpec, name: str, step: str, undo: Template, *, keep_ledger: bool) -> None:
    values = {"cluster": "{{workflow.parameters.cluster}}", "keep-ledger": as_text(keep_ledger)}
    arguments = Arguments(parameters=[Parameter(name=key, value=value) for key, value in values.items()])
    call = WorkflowStep(name=step, template=undo.name, arguments=arguments, when=AFTER_FAILURE)
    spec.templates = [*(spec.templates or []), undo, steps_template(name, call)]
    spec.on_exit = name


def _add_custom_handler(runbook: Declaration, spec: WorkflowSpec, container: Callable[..., Container]) -> None:
    """Run the rollback in the image of the runbook's first custom step, because only that image has its code."""
    templates = _templates_without(spec, f"{NAME}-step")
    containers = [each.container for each in templates if each.container]
    own = [each for each in containers if not _is_built_in(each.command or [])]
    if spec.on_exit or not own:
        raise ValueError(
            f"runbook {runbook.name} declares a rollback, which becomes its exit handler; omit on_exit, and add at "
            "least one container with `program`"
        )
    function = EnvVar(name=custom.FUNCTION, value=runbook.rollback)
    for each in own:
        each.env = [*(each.env or []), function]
    step = container(roll_back_run, timeout=f"{runbook.rollback_seconds}s", image=own[0].image)
    step.name = f"{NAME}-step"
    undo = step._build_template()
    assert undo.container
    first = own[0]
    # Pass on the step's own variables, such as the S3 settings, unless they depend on its inputs.
    undo.container.env = [each for each in first.env or [] if "inputs." not in (each.value or "")]
    if scripts := [word for word in first.command or [] if word.endswith(".py")]:
        undo.container.env.append(EnvVar(name=custom.FOLDER, value=str(PurePosixPath(scripts[0]).parent)))
    spec.templates = templates
    _add_handler(spec, NAME, NAME, undo, keep_ledger=True)


def _is_built_in(command: list[str]) -> bool:
    return command[:1] == ["step"]

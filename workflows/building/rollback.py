"""Adds the exit handler that runs the rollback of a runbook that is written with the public API."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import PurePosixPath

from hera.workflows import Container
from hera.workflows.models import Arguments, EnvVar, ParallelSteps, Parameter, Template, WorkflowSpec, WorkflowStep

from steps.core.runbook import Declaration
from steps.orchestration.rollback import custom
from steps.orchestration.rollback.step import drill_undo
from workflows.building.overrides import AFTER_FAILURE

NAME = "rollback"


def add_rollback(runbook: Declaration, spec: WorkflowSpec, container: Callable[..., Container]) -> None:
    """Make `drill-undo` the exit handler, in the image of the runbook's first custom step.

    Args:
        container: :func:`workflows.building.pack.container`. It is passed in to avoid a circular import.

    Raises:
        ValueError: The template has its own exit handler, or no custom step.
    """
    # Drop the template of an earlier call. Hera automatically adds every template that is built in a `with` block.
    templates = [each for each in spec.templates or [] if each.name != f"{NAME}-step"]
    own = [each.container for each in templates if each.container and (each.container.command or [])[:1] != ["step"]]
    if spec.on_exit or not own:
        raise ValueError(
            f"runbook {runbook.name} declares a rollback, which becomes its exit handler; omit on_exit, and add at "
            "least one container with `program`"
        )
    function = EnvVar(name=custom.FUNCTION, value=runbook.rollback)
    for each in own:
        each.env = [*(each.env or []), function]
    step = container(drill_undo, timeout=f"{runbook.rollback_seconds}s", image=own[0].image)
    step.name = f"{NAME}-step"
    undo = step._build_template()
    assert undo.container
    folders = [str(PurePosixPath(word).parent) for word in own[0].command or [] if word.endswith(".py")]
    # Pass on the step's own variables, such as the S3 settings, unless they depend on its inputs.
    undo.container.env = [each for each in own[0].env or [] if "inputs." not in (each.value or "")]
    undo.container.env += [EnvVar(name=custom.FOLDER, value=folder) for folder in folders[:1]]
    values = {"cluster": "{{workflow.parameters.cluster}}", "keep-ledger": "true"}
    arguments = Arguments(parameters=[Parameter(name=name, value=value) for name, value in values.items()])
    call = WorkflowStep(name=NAME, template=undo.name, arguments=arguments, when=AFTER_FAILURE)
    spec.templates = [*templates, undo, Template(name=NAME, steps=[ParallelSteps(root=[call])])]
    spec.on_exit = NAME

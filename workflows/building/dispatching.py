"""Builder for the templates that the Sensor `alerts` starts."""

from hera.workflows import WorkflowTemplate
from hera.workflows.models import TTLStrategy

from steps.core.declare import StepCommand
from steps.core.runbook import declarations
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import READING


def dispatcher(command: StepCommand, *, title: str, summary: str, mutex: str | None = None) -> WorkflowTemplate:
    """Return a template with one step. Webhook callers cannot start it, and it does not wait for other runbooks."""
    declared = declarations().get(str(command.name))
    with runbook(
        str(command.name),
        title=title,
        summary=summary,
        description=f"{summary} The Sensor `alerts` starts it.",
        parameters=workflow_parameters([command]),
        mutex=mutex or (declared.lock.run if declared else None),
        limited=False,
        service_account="tiphys-alerts",
        internal=True,
    ) as template:
        template.ttl_strategy = TTLStrategy(seconds_after_success=3600, seconds_after_failure=7 * 86400)
        container(command, timeout="5m", size=READING)
    return template

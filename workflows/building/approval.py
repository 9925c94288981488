"""The approval form, and the preflight step that can ask for it."""

from hera.workflows import Container, Parameter, Step, Steps, Suspend
from hera.workflows.models import SuppliedValueFrom, ValueFrom

from steps.core.declare import StepCommand
from steps.drills.approval import drill_approval
from workflows.building.containers import call, container, output_of

APPROVAL = "approval"
"""Name of the template that shows the form and checks the answer."""


APPROVAL_TIMEOUT = "2h"
"""Timeout of the approval form, after which the answer is NO."""

_PLAN = "(workflow.outputs?.parameters?.plan ?? '')"
_SUMMARY = "(workflow.outputs?.parameters?.summary ?? '')"
_PLAN_AS_MARKDOWN = f"{{{{=replace(replace({_PLAN} != '' ? {_PLAN} : {_SUMMARY}, '*', '&#42;'), '[', '&#91;')}}}}"
"""The plan that the run has made so far. The names in it must not turn into emphasis, links or images."""


def approval_of(question: str) -> Steps:
    """Add the templates of an approval form with the prompt `question`, and return the template that a step calls."""
    approval = container(drill_approval, retry_when=None, timeout="1m")
    # The plan cannot be an input of its own. The Argo UI would show it as an editable line, and submit it as a part of
    # the answer (ui/src/workflows/components/workflow-details/suspend-inputs.tsx).
    description = f"{question}\n\n{_PLAN_AS_MARKDOWN}"
    form = Suspend(
        name="approval-form",
        inputs=[Parameter(name="approve", default="NO", enum=["YES", "NO"], description=description)],
        outputs=[Parameter(name="approve", value_from=ValueFrom(supplied=SuppliedValueFrom(), default="NO"))],
        duration=APPROVAL_TIMEOUT,
    )
    with Steps(name=APPROVAL) as steps:
        Step(name="form", template=form.name)
        answer = Parameter(name="approve", value="{{steps.form.outputs.parameters.approve}}")
        Step(name="answer", template=approval.name, arguments=[answer])
    return steps


def call_preflight(preflight: StepCommand, template: Container, approval: Steps) -> str:
    """Add a preflight step and the approval that it may ask for. Return the `when` condition for the actual work."""
    call(preflight, template)
    Step(name="approval", template=approval.name, when=f"{output_of(preflight, 'needs-approval')} == true")
    return f"{output_of(preflight, 'go')} == true"

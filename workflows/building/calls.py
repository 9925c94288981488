"""Adds the template `call`, which other Workflows refer to with `templateRef`.

Argo takes only that template from the runbook, so it has its own account, volume and security settings.
"""

from hera.workflows import WorkflowTemplate
from hera.workflows.models import Inputs, Outputs, Parameter, Template, ValueFrom, WorkflowSpec

from steps.core.outputs import OUTPUTS
from steps.orchestration.call import RUN, call
from steps.orchestration.manifest import is_dry_run
from workflows.building.containers import POD_NAME, container, verbatim
from workflows.building.security import CONFINED

ACCOUNT = "tiphys-calls"


def add_call(name: str, spec: WorkflowSpec) -> None:
    """Add `call` to a finished runbook. It has the runbook's parameters as inputs, and its documented outputs."""
    defaults = {each.name: each.value for each in (spec.arguments and spec.arguments.parameters) or []}
    if is_dry_run(defaults):
        defaults["dry-run"] = None
    template = _step_template().model_copy(update={"service_account_name": ACCOUNT, **CONFINED}, deep=True)
    assert template.container and template.metadata
    template.metadata.labels = POD_NAME | (template.metadata.labels or {})
    values = [f"{each}={{{{inputs.parameters.{each}}}}}" for each in defaults]
    arguments = [verbatim(each) for each in ("--key={{node.name}}", name, *values)]
    template.container.args = [*(template.container.args or []), *arguments]
    inputs = [Parameter(name=key, value=value) for key, value in defaults.items()]
    template.inputs = Inputs(parameters=inputs) if inputs else None
    template.outputs = Outputs(parameters=[_output(each) for each in (RUN, *_output_names(spec))])
    spec.templates = [*(spec.templates or []), template]


def _step_template() -> Template:
    with WorkflowTemplate(name="holder") as holder:
        container(call)
    return Template.model_validate(holder.to_dict()["spec"]["templates"][0])


def _output_names(spec: WorkflowSpec) -> list[str]:
    declared = [
        each for template in spec.templates or [] if template.outputs for each in template.outputs.parameters or []
    ]
    return sorted({each.global_name for each in declared if each.global_name and each.description})


def _output(name: str) -> Parameter:
    return Parameter(name=name, value_from=ValueFrom(path=f"{OUTPUTS}/{name}", default=""))

"""Adds the output `next` to the steps of a runbook. The run has the value of the step that ends last."""

from __future__ import annotations

from hera.workflows.models import Outputs, Parameter, ValueFrom, WorkflowSpec

from steps.clients.kube.failures import NOTIFY
from steps.core import advice, template_version
from steps.core.declare import RUNBOOK
from steps.core.outputs import OUTPUTS
from workflows.building.containers import add_variables


def add_advice(name: str, spec: WorkflowSpec) -> None:
    """Export `next` from all steps but hooks and cleanups. After a failure, the notification step writes it last."""
    templates = {each.name: each for each in spec.templates or []}
    if any(each.name == advice.NEXT for t in templates.values() if t.outputs for each in t.outputs.parameters or []):
        return  # A custom runbook has its own output of that name.
    hooks = [hook.template for hook in (spec.hooks or {}).values()]
    cleanup = [each for each in (spec.on_exit, *hooks) if each in templates]
    for caller in cleanup:
        called = {step.template for group in templates[caller].steps or [] for step in group.root}
        cleanup += (called & templates.keys()) - {*cleanup, NOTIFY}
    has_cluster = any(each.name == "cluster" for each in (spec.arguments and spec.arguments.parameters) or [])
    default = advice.dumps([advice.check_cluster("CLUSTER" if has_cluster else "")])
    value = ValueFrom(
        path=f"{OUTPUTS}/{advice.NEXT}", default=default.replace("CLUSTER", "{{workflow.parameters.cluster}}")
    )
    output = Parameter(name=advice.NEXT, global_name=advice.NEXT, description=advice.HELP, value_from=value)
    for template in templates.values():
        variables = [each.name for each in (template.container and template.container.env) or []]
        if template_version.VARIABLE in variables and template.name not in cleanup:
            template.outputs = template.outputs or Outputs()
            template.outputs.parameters = [*(template.outputs.parameters or []), output]
            add_variables(template, {RUNBOOK: name})

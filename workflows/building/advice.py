"""Adds the output `next` to the steps of a runbook."""

from __future__ import annotations

from hera.workflows.models import Outputs, Parameter, ValueFrom, WorkflowSpec

from steps.core import advice, template_version
from steps.core.outputs import OUTPUTS


def add_advice(spec: WorkflowSpec) -> None:
    """Export `next` from each step."""
    for template in spec.templates or []:
        if template.container and template_version.VARIABLE in [each.name for each in template.container.env or []]:
            if template.name in ("notify", "drill-undo", "release-donor"):
                continue
            template.outputs = template.outputs or Outputs()
            value = ValueFrom(path=f"{OUTPUTS}/{advice.NEXT}", default="[]")
            output = Parameter(name=advice.NEXT, global_name=advice.NEXT, value_from=value)
            template.outputs.parameters = [*(template.outputs.parameters or []), output]

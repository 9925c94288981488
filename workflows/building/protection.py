"""Makes a runbook wait for approval on a protected cluster, or for an event's hazard.

The steps check the label themselves (:mod:`steps.cluster.model.policy.protection`), so other clusters need no
additional pod. If the first step asks for approval, the template shows the form and then repeats its steps. The time
of the answer is a global output, which all later steps read. A runbook that has its own approval keeps it as the only
one.
"""

from hera.workflows import WorkflowTemplate, models
from hera.workflows.models import Outputs, ParallelSteps, Parameter, Template, ValueFrom, WorkflowSpec, WorkflowStep

from steps.clients.kube.workflows import MAY_ONLY_PLAN
from steps.cluster.model.policy import answered_run, approved_plan
from steps.cluster.model.policy.protection import APPROVED_AT, ASKS, CAN_ASK, RUN_SECONDS
from steps.core.outputs import OUTPUTS
from steps.core.runbook import Declaration
from steps.drills.approval import drill_approval
from workflows.building import graph
from workflows.building.approval import APPROVAL, approval_of
from workflows.building.containers import add_output, add_variables, has_target, internal_output, internal_value
from workflows.building.graph import Templates
from workflows.building.references import rename_step

_APPROVED_AT, _CAN_ASK = "approved-at", "can-ask"
_ENVIRONMENT = {
    APPROVED_AT: f"{{{{=workflow.outputs?.parameters?.['{_APPROVED_AT}'] ?? ''}}}}",
    RUN_SECONDS: "{{workflow.duration}}",
    approved_plan.VARIABLE: internal_value(approved_plan.APPROVED),
}


def add_protection(declaration: Declaration, spec: WorkflowSpec) -> None:
    """Make a runbook's steps require approval on a protected cluster. Its exit handler never needs one."""
    if not declaration.needs_approval or not spec.templates:
        return
    templates = graph.templates_of(spec)
    entry = templates[str(spec.entrypoint)]
    called = list(graph.in_call_order(templates, entry))
    if templates.get(APPROVAL) in called:
        # Check only the step that makes the change. The preflight precedes the approval, and reports change nothing.
        position = called.index(templates[APPROVAL])
        checked = [each for each in called[position:] if has_target(each)][:1]
        planning = [each for each in templates.values() if each in called[:position] and has_target(each)]
    else:
        checked = list(filter(has_target, graph.reached(templates, entry)))
        if not checked:
            return
        planning = checked
        templates |= _approval_templates(declaration.name, checked[0])
        if entry.container:
            spec.entrypoint = f"{declaration.name}-steps"
            entry = templates[spec.entrypoint] = graph.steps_template(spec.entrypoint, graph.starting_step(spec, entry))
        _ask_first(templates, entry)
    for template in checked:
        _add_check(template, [step for each in templates.values() for step in graph.steps_of(each)])
    for template in planning:
        add_output(template, internal_output(approved_plan.REQUESTED))
    if answer := templates.get(str(drill_approval.name)):
        add_variables(answer, {approved_plan.VARIABLE: internal_value(approved_plan.REQUESTED)})
        add_output(answer, internal_output(approved_plan.APPROVED))
        add_output(answer, internal_output(answered_run.OUTPUT))
        for template in checked:
            add_variables(template, {answered_run.VARIABLE: internal_value(answered_run.OUTPUT)})
    answered = ValueFrom(parameter="{{steps.form.finishedAt}}")
    approved_at = Parameter(name=_APPROVED_AT, global_name=_APPROVED_AT, value_from=answered)
    approved_at.description = "Time of the approval, if the run needed one."
    templates[APPROVAL].outputs = Outputs(parameters=[approved_at])
    spec.templates = list(templates.values())


def _approval_templates(name: str, working: Template) -> Templates:
    """Return the templates of the form. They use the image of `working`, which may be in a private registry."""
    with WorkflowTemplate(name=name) as scratch:
        approval_of(f"Run {name} on this cluster, with the parameters of this run?")
    built = [Template.model_validate(each) for each in scratch.to_dict()["spec"]["templates"]]
    for template in built:
        if template.container and working.container:
            template.container.image = working.container.image
    return {str(template.name): template for template in built}


def _add_check(template: Template, steps: list[WorkflowStep]) -> None:
    assert template.inputs
    arguments = [step.arguments for step in steps if step.template == template.name and step.arguments]
    can_ask = any(parameter.name == _CAN_ASK for each in arguments for parameter in each.parameters or [])
    # The submitter sets an entrypoint's inputs, so a step that never asks by itself must not depend on this one.
    value = f"{{{{inputs.parameters.{_CAN_ASK}}}}}" if can_ask else "false"
    add_variables(template, {CAN_ASK: value, **_ENVIRONMENT})
    template.inputs.parameters = [*(template.inputs.parameters or []), Parameter(name=_CAN_ASK, value="false")]
    add_output(template, Parameter(name=ASKS, value_from=ValueFrom(path=f"{OUTPUTS}/{ASKS}", default="false")))


def _ask_first(templates: Templates, template: Template) -> None:
    """Let each step that can be the first checked step of a Steps template ask for approval."""
    for index, group in enumerate(template.steps or []):
        step = group.root[0]
        called = templates.get(step.template or "")
        if called is None or not any(map(has_target, graph.reached(templates, called))):
            continue
        if called.container and not step.when:
            _ask_after(templates, template, index)
            return
        if called.container:
            # Move the step into a template where it always runs, because the output of a skipped step cannot be read.
            inner = graph.passing_step(step.name, step.template, step.arguments)
            called = graph.steps_template(f"{template.name}-step-{index}", inner, passed=step.arguments)
            templates[str(called.name)] = called
            step.template = called.name
        _ask_first(templates, called)
        if not step.when:
            return


def _ask_after(templates: Templates, template: Template, index: int) -> None:
    """If the step at `index` asks for approval, show the form and repeat the steps instead of continuing."""
    assert template.steps
    if (again := f"{template.name}-approved") in templates:
        return
    step = template.steps[index].root[0]
    step.arguments = step.arguments or models.Arguments()
    step.arguments.parameters = [*(step.arguments.parameters or []), Parameter(name=_CAN_ASK, value="true")]
    for later in (each for group in template.steps[index + 1 :] for each in group.root):
        later.when = f"{_asks(step)} != true" + (f" && ({later.when})" if later.when else "")
    parameters = (template.inputs and template.inputs.parameters) or []
    inputs = models.Inputs(parameters=[each for each in parameters if not each.value_from])
    # On a protected cluster, the first node is green although nothing has changed yet, so its name has a prefix.
    if len(graph.steps_of(template)) > 1:
        first = graph.passing_step(f"{MAY_ONLY_PLAN}apply", f"{template.name}-steps", inputs)
        repeated = first.model_copy(update={"name": "apply"}, deep=True)
        templates[str(first.template)] = _group_steps(template, step, first)
    else:
        first = step
        repeated = step.model_copy(deep=True)
        rename_step(template, first, f"{MAY_ONLY_PLAN}{step.name}")
    approve = graph.passing_step(APPROVAL, again, inputs)
    approve.when = f"{_asks(first)} == true"
    template.steps = [ParallelSteps(root=[first]), ParallelSteps(root=[approve])]
    request = WorkflowStep(name="request", template=APPROVAL)
    # The repeated work asks again if `argo retry` starts it after the approval has expired.
    renew = approve.model_copy(update={"name": "renew-approval", "when": f"{_asks(repeated)} == true"}, deep=True)
    templates[again] = graph.steps_template(again, request, repeated, renew, passed=inputs)


def _asks(step: WorkflowStep) -> str:
    return f"{{{{steps.{step.name}.outputs.parameters.{ASKS}}}}}"


def _group_steps(template: Template, asking: WorkflowStep, call: WorkflowStep) -> Template:
    """Return a copy of `template` for `call` to run, so that its steps hold the run's mutex without a gap."""
    group = template.model_copy(update={"name": call.template}, deep=True)
    add_output(group, Parameter(name=ASKS, value_from=ValueFrom(parameter=_asks(asking))))
    outputs = f"steps.{call.name}.outputs"
    for parameter in (template.outputs and template.outputs.parameters) or []:
        parameter.value_from = ValueFrom(parameter=f"{{{{{outputs}.parameters.{parameter.name}}}}}")
    for artifact in (template.outputs and template.outputs.artifacts) or []:
        artifact.from_ = f"{{{{{outputs}.artifacts.{artifact.name}}}}}"
    return group

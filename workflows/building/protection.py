"""Makes a runbook wait for approval before it changes a protected cluster.

The steps check the label themselves (:mod:`steps.cluster.model.policy.protection`), so other clusters need no
additional pod. If the first step asks for approval, the template shows the form and then repeats its steps. The time
of the answer is a global output, which all later steps read. A runbook that has its own approval keeps it as the only
one.
"""

from collections.abc import Iterator, Sequence

from hera.workflows import WorkflowTemplate
from hera.workflows.models import (
    Arguments,
    Inputs,
    Outputs,
    ParallelSteps,
    Parameter,
    Template,
    ValueFrom,
    WorkflowSpec,
    WorkflowStep,
)

from steps.clients.kube.workflows import MAY_ONLY_PLAN
from steps.cluster.model.policy import answered_run, approved_plan
from steps.cluster.model.policy.protection import APPROVED_AT, ASKS, CAN_ASK, RUN_SECONDS
from steps.core.outputs import OUTPUTS
from steps.core.runbook import Declaration
from steps.drills.approval import drill_approval
from workflows.building.approval import APPROVAL, approval_of
from workflows.building.containers import add_variables, has_target, internal_output, internal_value
from workflows.building.step_names import rename_step

_APPROVED_AT, _CAN_ASK = "approved-at", "can-ask"
_ENVIRONMENT = {
    APPROVED_AT: f"{{{{=workflow.outputs?.parameters?.['{_APPROVED_AT}'] ?? ''}}}}",
    RUN_SECONDS: "{{workflow.duration}}",
    approved_plan.VARIABLE: internal_value(approved_plan.APPROVED),
}

Templates = dict[str, Template]


def needs_approval(declaration: Declaration) -> bool:
    """Return whether a runbook needs approval on a protected cluster, because it changes or disrupts the cluster."""
    return declaration.needs_approval


def add_protection(declaration: Declaration, spec: WorkflowSpec) -> None:
    """Make a runbook's steps require approval on a protected cluster. Its exit handler never needs one."""
    if not needs_approval(declaration) or not spec.templates:
        return
    name = declaration.name
    templates = {template.name or "": template for template in spec.templates}
    entry = templates[str(spec.entrypoint)]
    reached = list(_reached(templates, entry))
    if templates.get(APPROVAL) in reached:
        # Check only the step that makes the change. The preflight precedes the approval, and reports change nothing.
        position = reached.index(templates[APPROVAL])
        checked = [each for each in reached[position:] if has_target(each)][:1]
        planning = [each for each in reached[:position] if has_target(each)]
    else:
        checked = [each for each in templates.values() if each in reached and has_target(each)]
        if not checked:
            return
        planning = checked
        templates |= _approval_templates(name, checked[0])
        if entry.container:
            arguments = _passed(_input_names(entry), "workflow")
            entry = _steps(f"{name}-steps", (), WorkflowStep(name=entry.name, template=entry.name, arguments=arguments))
            templates[str(entry.name)] = entry
            spec.entrypoint = entry.name
        _ask_first(templates, entry)
    for template in checked:
        _add_check(template, can_ask=template.name in _asking(templates))
    for template in planning:
        _add_output(template, internal_output(approved_plan.REQUESTED))
    if answer := templates.get(str(drill_approval.name)):
        add_variables(answer, {approved_plan.VARIABLE: internal_value(approved_plan.REQUESTED)})
        _add_output(answer, internal_output(approved_plan.APPROVED))
        _add_output(answer, internal_output(answered_run.OUTPUT))
        for template in checked:
            add_variables(template, {answered_run.VARIABLE: internal_value(answered_run.OUTPUT)})
    answered = ValueFrom(parameter="{{steps.form.finishedAt}}")
    approved_at = Parameter(name=_APPROVED_AT, global_name=_APPROVED_AT, value_from=answered)
    approved_at.description = "Time of the approval, if the run needed one."
    templates[APPROVAL].outputs = Outputs(parameters=[approved_at])
    spec.templates = list(templates.values())


def _reached(templates: Templates, template: Template) -> Iterator[Template]:
    """Yield a template and all that it calls, in the order in which they run."""
    yield template
    called = [step.template for group in template.steps or [] for step in group.root]
    called += [task.template for task in (template.dag.tasks if template.dag else [])]
    for name in called:
        if name in templates:
            yield from _reached({key: each for key, each in templates.items() if each is not template}, templates[name])


def _approval_templates(name: str, working: Template) -> Templates:
    """Return the templates of the form. They use the image of `working`, which may be in a private registry."""
    with WorkflowTemplate(name=name) as scratch:
        approval_of(f"Run {name} on this protected cluster, with the parameters of this run?")
    built = [Template.model_validate(each) for each in scratch.to_dict()["spec"]["templates"]]
    for template in built:
        if template.container and working.container:
            template.container.image = working.container.image
    return {str(template.name): template for template in built}


def _asking(templates: Templates) -> Iterator[str | None]:
    """Yield the names of the templates that some step allows to ask for the form."""
    for step in (step for each in templates.values() for group in each.steps or [] for step in group.root):
        if any(each.name == _CAN_ASK for each in (step.arguments and step.arguments.parameters) or []):
            yield step.template


def _add_check(template: Template, *, can_ask: bool) -> None:
    assert template.inputs
    # The submitter sets an entrypoint's inputs, so a step that never asks by itself must not depend on this one.
    value = f"{{{{inputs.parameters.{_CAN_ASK}}}}}" if can_ask else "false"
    add_variables(template, {CAN_ASK: value, **_ENVIRONMENT})
    template.inputs.parameters = [*(template.inputs.parameters or []), Parameter(name=_CAN_ASK, value="false")]
    _add_output(template, Parameter(name=ASKS, value_from=ValueFrom(path=f"{OUTPUTS}/{ASKS}", default="false")))


def _add_output(template: Template, output: Parameter) -> None:
    template.outputs = template.outputs or Outputs()
    template.outputs.parameters = [*(template.outputs.parameters or []), output]


def _ask_first(templates: Templates, template: Template) -> None:
    """Let each step that can be the first checked step of a Steps template ask for approval."""
    for index, group in enumerate(template.steps or []):
        step = group.root[0]
        called = templates.get(step.template or "")
        if called is None or not any(map(has_target, _reached(templates, called))):
            continue
        if called.container and not step.when:
            _ask_after(templates, template, index)
            return
        if called.container:
            # Move the step into a template where it always runs, because the output of a skipped step cannot be read.
            names = [each.name for each in (step.arguments and step.arguments.parameters) or []]
            inner = WorkflowStep(name=step.name, template=step.template, arguments=_passed(names, "inputs"))
            called = _steps(f"{template.name}-step-{index}", names, inner)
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
    step.arguments = step.arguments or Arguments()
    step.arguments.parameters = [*(step.arguments.parameters or []), Parameter(name=_CAN_ASK, value="true")]
    asks = f"{{{{steps.{step.name}.outputs.parameters.{ASKS}}}}}"
    for later in (each for group in template.steps[index + 1 :] for each in group.root):
        later.when = f"{asks} != true" + (f" && ({later.when})" if later.when else "")
    names = _input_names(template)
    if len(template.steps) > 1 or len(template.steps[0].root) > 1:
        asks = _group_steps(templates, template, asks)
    [work] = template.steps[0].root
    approve = WorkflowStep(name=APPROVAL, template=again, arguments=_passed(names, "inputs"), when=f"{asks} == true")
    template.steps.append(ParallelSteps(root=[approve]))
    request = WorkflowStep(name="request", template=APPROVAL)
    # The repeated work asks again if `argo retry` starts it after the approval has expired.
    renew = approve.model_copy(update={"name": "renew-approval"}, deep=True)
    templates[again] = _steps(again, names, request, work.model_copy(deep=True), renew)
    # On a protected cluster, this node is green although nothing has changed yet.
    rename_step(template, work, f"{MAY_ONLY_PLAN}{work.name}")


def _group_steps(templates: Templates, template: Template, asks: str) -> str:
    """Move the steps of `template` into one of their own, so that they hold the run's mutex without a gap.

    Return the variable that replaces `asks` in `template`.
    """
    group = template.model_copy(update={"name": f"{template.name}-steps"}, deep=True)
    _add_output(group, Parameter(name=ASKS, value_from=ValueFrom(parameter=asks)))
    templates[str(group.name)] = group
    call = WorkflowStep(name="apply", template=group.name, arguments=_passed(_input_names(template), "inputs"))
    template.steps = [ParallelSteps(root=[call])]
    outputs = f"steps.{call.name}.outputs"
    for parameter in (template.outputs and template.outputs.parameters) or []:
        parameter.value_from = ValueFrom(parameter=f"{{{{{outputs}.parameters.{parameter.name}}}}}")
    for artifact in (template.outputs and template.outputs.artifacts) or []:
        artifact.from_ = f"{{{{{outputs}.artifacts.{artifact.name}}}}}"
    return f"{{{{{outputs}.parameters.{ASKS}}}}}"


def _input_names(template: Template) -> list[str]:
    return [each.name for each in (template.inputs and template.inputs.parameters) or [] if not each.value_from]


def _passed(names: Sequence[str], source: str) -> Arguments | None:
    parameters = [Parameter(name=name, value=f"{{{{{source}.parameters.{name}}}}}") for name in names]
    return Arguments(parameters=parameters) if parameters else None


def _steps(name: str, inputs: Sequence[str], *steps: WorkflowStep) -> Template:
    declared = Inputs(parameters=[Parameter(name=each) for each in inputs]) if inputs else None
    return Template(name=name, inputs=declared, steps=[ParallelSteps(root=[step]) for step in steps])

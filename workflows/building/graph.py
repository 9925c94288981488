"""Reads and extends the graph of a spec's templates, whose edges are steps and DAG tasks."""

from collections.abc import Iterator

from hera.workflows import models
from hera.workflows.models import Arguments, Artifact, Inputs, Parameter, Template, WorkflowSpec, WorkflowStep

type Call = WorkflowStep | models.DAGTask
type Templates = dict[str, Template]
type Passed = Inputs | Arguments | None


def templates_of(spec: WorkflowSpec) -> Templates:
    return {str(each.name): each for each in spec.templates or []}


def steps_of(template: Template) -> list[WorkflowStep]:
    return [step for group in template.steps or [] for step in group.root]


def calls_of(template: Template) -> list[Call]:
    return [*steps_of(template), *(template.dag.tasks if template.dag else [])]


def in_call_order(templates: Templates, template: Template) -> Iterator[Template]:
    """Yield a template and then all that it calls, once for each call. A recursion is not followed."""
    yield template
    others = {name: each for name, each in templates.items() if each is not template}
    for call in calls_of(template):
        if call.template in others:
            yield from in_call_order(others, others[call.template])


def reached(templates: Templates, *roots: Template) -> list[Template]:
    """Return the roots and all that they call, each once and in the order of the spec."""
    names = {each.name for root in roots for each in in_call_order(templates, root)}
    return [each for each in templates.values() if each.name in names]


def suspends(templates: Templates, template: Template) -> bool:
    return any(each.suspend for each in in_call_order(templates, template))


def artifact_from(scope: str, name: str) -> Artifact:
    return Artifact.model_validate({"name": name, "from": f"{{{{{scope}.artifacts.{name}}}}}", "optional": True})


def passing_step(name: str | None, template: str | None, passed: Passed, scope: str = "inputs") -> WorkflowStep:
    """Return a step that takes the parameters and artifacts named in `passed` from `scope`, and passes them on."""
    names = [each.name for each in (passed and passed.parameters) or []]
    values = [Parameter(name=each, value=f"{{{{{scope}.parameters.{each}}}}}") for each in names]
    files = [artifact_from(scope, each.name) for each in (passed and passed.artifacts) or []]
    arguments = Arguments(parameters=values or None, artifacts=files or None) if values or files else None
    return WorkflowStep(name=name, template=template, arguments=arguments)


def starting_step(spec: WorkflowSpec, template: Template) -> WorkflowStep:
    """Return a step that passes the workflow's parameters, as Argo does for an entrypoint or an exit handler."""
    known = {each.name for each in (spec.arguments and spec.arguments.parameters) or []}
    parameters = [each for each in (template.inputs and template.inputs.parameters) or [] if each.name in known]
    return passing_step(template.name, template.name, Inputs(parameters=parameters), "workflow")


def steps_template(name: str, *steps: WorkflowStep, passed: Passed = None) -> Template:
    """Return a template that runs the steps one after another, and has an input for each name in `passed`."""
    values = [Parameter(name=each.name) for each in (passed and passed.parameters) or []]
    files = [Artifact(name=each.name, optional=True) for each in (passed and passed.artifacts) or []]
    inputs = Inputs(parameters=values or None, artifacts=files or None) if values or files else None
    return Template(name=name, inputs=inputs, steps=[models.ParallelSteps(root=[step]) for step in steps])

"""Builds a runbook's WorkflowTemplate from its declaration, with its steps' options as the form in the Argo UI."""

import dataclasses
from collections.abc import Iterable

from hera.workflows import WorkflowTemplate
from hera.workflows.models import (
    LabelValueFrom,
    Metadata,
    Parameter,
    Template,
    ValueFrom,
    WorkflowMetadata,
    WorkflowSpec,
)
from hera.workflows.models import Parameter as ParameterModel
from hera.workflows.models import WorkflowTemplate as WorkflowTemplateModel

from steps.clients.kube.failures import NOTIFY
from steps.cluster.model.labels import INTERNAL_LABEL
from steps.core import advice, template_version
from steps.core.declare import ON_STANDBY, StepCommand
from steps.core.outputs import OUTPUTS, SUMMARY
from steps.core.parameters import REQUIRED
from steps.core.parameters import Parameter as StepParameter
from steps.core.runbook import Declaration, Lock, declarations
from steps.core.step_result import RUNBOOK
from steps.orchestration.manifest import CLUSTER_LABEL, PUBLIC_LABEL, TEMPLATE_LABEL
from workflows.building import metrics
from workflows.building.calls import add_call
from workflows.building.containers import PART_OF, POD_NAME, add_output, add_variables, has_target
from workflows.building.graph import steps_of, templates_of
from workflows.building.locks import add_locks, dry_run_expression
from workflows.building.notify import add_notifications
from workflows.building.overrides import IndependentTemplate
from workflows.building.protection import add_protection
from workflows.building.rollback import add_rollback
from workflows.building.security import CONFINED

TITLE, LINE = "workflows.argoproj.io/title", "workflows.argoproj.io/description"
"""Annotations that the Argo UI shows in lists instead of the object's name, truncated to the column width."""

ABOUT = "tiphys.dev/about"
"""Annotation with the full description in Markdown, used by the docs page and the CLI."""

_CLUSTER_AS_LABEL = (
    "workflow.parameters.cluster matches '^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$' ? workflow.parameters.cluster : ''"
)
"""An invalid label would end the run before its first step could explain what is wrong with the name."""
_CLUSTER_MUTEX, _ACCOUNT = "cluster-{{workflow.parameters.cluster}}", Declaration.account


def workflow_parameters(commands: Iterable[StepCommand]) -> list[ParameterModel]:
    """Return the union of the commands' options as workflow parameters.

    Raises:
        ValueError: Two steps declare the same option differently.
    """
    merged: dict[str, StepParameter] = {}
    for command in commands:
        for parameter in command.parameters:
            known = merged.setdefault(parameter.name, parameter)
            if (known.default, known.enum, known.kind) != (parameter.default, parameter.enum, parameter.kind):
                raise ValueError(
                    f"parameter {parameter.name!r}: step {command.name} declares {parameter}, but an earlier step "
                    f"declares {known}; share one declaration, or rename one of the options"
                )
    return [
        ParameterModel(name=p.name, description=p.help, value=p.default, enum=list(p.enum) or None)
        for p in merged.values()
    ]


def _run_title(title: str, rules: Declaration, parameters: list[ParameterModel]) -> str:
    """Return the title of a run in the Argo UI. It marks a dry run, and names the cluster and the fault."""
    names = {each.name for each in parameters}
    if shown := [f"{{{{workflow.parameters.{each}}}}}" for each in ("cluster", "fault") if each in names]:
        title = f"{title}: {', '.join(shown)}"
    is_dry = dry_run_expression(rules, parameters)
    return f"{{{{={is_dry} ? '(Dry run) ' : ''}}}}{title}" if is_dry else title


def _marked_if_required(parameter: ParameterModel) -> ParameterModel:
    if parameter.value is not None or parameter.value_from:
        return parameter
    return parameter.model_copy(update={"description": f"{REQUIRED}{parameter.description or ''}".strip()})


class _NotifyingTemplate(IndependentTemplate):
    """A template with the declared locks and rollback, whose runs notify when they fail or wait for approval."""

    declaration: Declaration | None = None

    def extend(self, spec: WorkflowSpec) -> None:
        assert self.declaration
        add_rollback(self.declaration, spec)
        add_protection(self.declaration, spec)
        add_locks(self.declaration, spec)
        add_notifications(str(self.name), spec)
        add_advice(str(self.name), spec)
        if self._visibility and self.name in declarations():
            _add_summary(spec)
        if self.declaration.on_standby and self.name not in declarations():
            for template in filter(has_target, spec.templates or []):
                add_variables(template, {ON_STANDBY: "true"})
        self._label_runs(spec)
        pods = spec.pod_metadata = spec.pod_metadata or Metadata()
        pods.labels = POD_NAME | (pods.labels or {})
        if self._visibility and self.name in declarations():
            add_call(str(self.name), spec)

    @property
    def _visibility(self) -> dict[str, str]:
        return {} if INTERNAL_LABEL in (self.labels or {}) else {PUBLIC_LABEL: "true"}

    def _label_runs(self, spec: WorkflowSpec) -> None:
        """Argo's controller sets these labels, so runs from every source have them."""
        metadata = spec.workflow_metadata = spec.workflow_metadata or WorkflowMetadata()
        metadata.labels = {**PART_OF, TEMPLATE_LABEL: str(self.name), **self._visibility, **(metadata.labels or {})}
        if _has_cluster(spec):
            cluster = {CLUSTER_LABEL: LabelValueFrom(expression=_CLUSTER_AS_LABEL)}
            metadata.labels_from = cluster | (metadata.labels_from or {})

    def build(self) -> WorkflowTemplateModel:
        model = super().build()
        model.metadata.labels = {**(model.metadata.labels or {}), **self._visibility}
        return model


def _has_cluster(spec: WorkflowSpec) -> bool:
    return any(each.name == "cluster" for each in (spec.arguments and spec.arguments.parameters) or [])


def runbook(
    name: str,
    *,
    title: str,
    summary: str,
    description: str,
    parameters: list[ParameterModel],
    entrypoint: str | None = None,
    on_exit: str | None = None,
    mutex: str | None = _CLUSTER_MUTEX,
    limited: bool = True,
    service_account: str = _ACCOUNT,
    deadline_seconds: int | None = None,
    declaration: Declaration | None = None,
    internal: bool = False,
) -> WorkflowTemplate:
    """Return a WorkflowTemplate. Add its templates in a `with` block.

    It inherits no retries or deadlines from Argo's controller (:mod:`workflows.building.overrides`).

    Args:
        name: Name of the template, which must match its file name.
        title: Short title for the Argo UI.
        summary: One-line summary. The Argo UI's list shows up to 60 characters.
        description: Full description, in Markdown.
        parameters: The result of :func:`workflow_parameters`.
        entrypoint: Name of the first template to run. Defaults to `name`.
        on_exit: Name of the exit handler template.
        mutex: Name of the mutex that serializes runs, or None for no mutex.
        limited: Whether runs count against `max-concurrent-runs`. Set it to False for a run that waits for other runs,
            because waiting runs could otherwise occupy every slot.
        service_account: Service account of the step pods.
        deadline_seconds: Time limit for the run, or None for no limit.
        declaration: The runbook's rules. The default is the built-in declaration with this name, or else the defaults
            of `Declaration`. `mutex`, `limited` and `service_account` override it if they are given.
        internal: Whether only Tiphys starts the template, so that it is not listed and has no webhook.
    """
    rules = declaration or declarations().get(name) or Declaration(name=name)
    rules = dataclasses.replace(
        rules,
        lock=rules.lock if mutex == _CLUSTER_MUTEX else Lock(mutex),
        limited=rules.limited and limited,
        account=rules.account if service_account == _ACCOUNT else service_account,
    )
    template = _NotifyingTemplate(
        name=name,
        entrypoint=entrypoint or name,
        on_exit=on_exit,
        arguments=[_marked_if_required(each) for each in parameters],
        service_account_name=rules.account,
        active_deadline_seconds=deadline_seconds,
        metrics=metrics.of(name) if any(each.name == "cluster" for each in parameters) else None,
        annotations={TITLE: title, LINE: summary, ABOUT: description},
        labels={**PART_OF, INTERNAL_LABEL: "true"} if internal else dict(PART_OF),
        workflow_metadata=WorkflowMetadata(annotations={TITLE: _run_title(title, rules, parameters)}),
        **CONFINED,
    )
    template.declaration = rules
    return template


def add_advice(name: str, spec: WorkflowSpec) -> None:
    """Export `next` from all steps but hooks and cleanups. After a failure, the notification step writes it last."""
    templates = templates_of(spec)
    if any(each.name == advice.NEXT for t in templates.values() if t.outputs for each in t.outputs.parameters or []):
        return  # A custom runbook has its own output of that name.
    hooks = [hook.template for hook in (spec.hooks or {}).values()]
    cleanup = [str(each) for each in (spec.on_exit, *hooks) if each in templates]
    for caller in cleanup:
        called = {str(step.template) for step in steps_of(templates[caller])}
        cleanup += (called & templates.keys()) - {*cleanup, NOTIFY}
    default = advice.dumps([advice.check_cluster("CLUSTER" if _has_cluster(spec) else "")])
    value = ValueFrom(
        path=f"{OUTPUTS}/{advice.NEXT}", default=default.replace("CLUSTER", "{{workflow.parameters.cluster}}")
    )
    output = Parameter(name=advice.NEXT, global_name=advice.NEXT, description=advice.HELP, value_from=value)
    for template in templates.values():
        variables = [each.name for each in (template.container and template.container.env) or []]
        if template_version.VARIABLE in variables and template.name not in cleanup:
            add_output(template, output)
            add_variables(template, {RUNBOOK: name})


def _add_summary(spec: WorkflowSpec) -> None:
    """Export `summary` from every step that can end the run, so that a plan or a failure becomes the run's summary."""
    steps = [each for each in spec.templates or [] if _reports_result(each)]
    declared = {step.name: each for step in steps for each in _outputs(step) if each.name == SUMMARY}
    if not declared:
        return
    *_, summary = declared.values()
    for step in steps:
        if step.name not in declared:
            _outputs(step).append(summary)


def _reports_result(template: Template) -> bool:
    variables = [each.name for each in (template.container and template.container.env) or []]
    return RUNBOOK in variables and template.name != NOTIFY


def _outputs(template: Template) -> list[Parameter]:
    assert template.outputs and template.outputs.parameters  # Each such step has the output `next`.
    return template.outputs.parameters

"""Adds the `notify` step to a WorkflowTemplate, so that a failed run reports itself.

Argo starts an exit handler only after all lifecycle hooks have finished (`operate` in workflow/controller/operator.go).
A hook would therefore delay an exit handler that undoes the run's changes. If a template has an exit handler, the step
is added at the end of that handler. Otherwise the step is added as a hook.
"""

from collections.abc import Callable

from hera.workflows import Container
from hera.workflows.models import (
    ContinueOn,
    EnvVar,
    LifecycleHook,
    ParallelSteps,
    Template,
    WorkflowSpec,
    WorkflowStep,
)

from steps.clients.kube.failures import NOTIFY
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR
from steps.core import template_version
from steps.orchestration.notify.run import INCIDENT_TEMPLATE, INCIDENT_TRIGGERS, TEST_TEMPLATE
from steps.orchestration.notify.step import STATUS_VARIABLE, notify
from workflows.building.containers import container
from workflows.building.graph import starting_step, steps_template
from workflows.building.overrides import AFTER_FAILURE

ACCOUNT = "tiphys-notify"
HOOK = f"{NOTIFY}-hook"

DEADLINE_SECONDS = 120
"""Deadline of the `notify` pod, including the image pull. The run holds its mutex until this pod has finished.

The deadline does not apply to a pod that cannot be scheduled, so `reap` reports such a pod instead. Argo's `timeout`
and `pendingTimeout` would not help. They apply to a pending pod only if its template has no `retryStrategy`
(`executeTemplate` in workflow/controller/operator.go), and this template needs a `retryStrategy` to override the
controller's default.
"""

HAS_FAILED = "workflow.status == 'Failed' || workflow.status == 'Error'"

# This hook expression uses only variables that always exist, because Argo fails the run if it cannot be evaluated.
_IS_AUTOMATIC_REPORT = (
    "workflow.status == 'Succeeded' && "
    f"""workflow.labels.json matches '"{TRIGGER_LABEL}":"({"|".join(INCIDENT_TRIGGERS)})"'"""
)


def add_notifications(name: str, spec: WorkflowSpec, container: Callable[..., Container] = container) -> None:
    """Make the WorkflowTemplate `name` send a notification when a run fails or waits for approval."""
    # Drop any existing `notify` template. Hera automatically adds every template that is built in a `with` block.
    templates = [template for template in spec.templates or [] if template.name != NOTIFY]
    if name == TEST_TEMPLATE or not templates:
        return
    forms = {template.name for template in templates if template.suspend and template.outputs}
    for template in templates:
        for group in template.steps or []:
            # Notify only for unconditional approval steps, because the run may skip a step with a `when` condition.
            if any(step.template in forms and not step.when for step in group.root):
                group.root.append(_step())
    handler = next((template for template in templates if template.name == spec.on_exit), None)
    if handler is not None and handler.steps:
        handler.steps.append(ParallelSteps(root=[_step(AFTER_FAILURE)]))
    elif handler is not None:
        together = ParallelSteps(root=[starting_step(spec, handler), _step(AFTER_FAILURE)])
        templates.append(Template(name=HOOK, steps=[together]))
        spec.on_exit = HOOK
    else:
        # Wrap the container in a steps template, so that an error in the notification does not affect the run.
        # An error in a hook's top-level template affects the run, but an error in a nested step does not.
        templates.append(steps_template(HOOK, _step()))
        success = {INCIDENT_TEMPLATE: _IS_AUTOMATIC_REPORT, AUTO_REPAIR: "workflow.status == 'Succeeded'"}.get(name)
        expression = f"{HAS_FAILED} || ({success})" if success else HAS_FAILED
        spec.hooks = {**(spec.hooks or {}), "notify": LifecycleHook(template=HOOK, expression=expression)}
    spec.templates = [*templates, _container(templates, container)]


def _step(when: str | None = None) -> WorkflowStep:
    return WorkflowStep(name=NOTIFY, template=NOTIFY, when=when, continue_on=ContinueOn(failed=True, error=True))


def _container(templates: list[Template], container: Callable[..., Container]) -> Template:
    """Return the `notify` container template. It uses the runbook's step image, which may be in a private registry."""
    images = [
        template.container.image
        for template in templates
        if template.container and template_version.VARIABLE in [each.name for each in template.container.env or []]
    ]
    step = container(notify, retry_when=None, timeout=f"{DEADLINE_SECONDS}s")
    step.image = next(iter(images), step.image)
    step.name, step.service_account_name = NOTIFY, ACCOUNT
    assert isinstance(step.env, list)
    step.env.append(EnvVar(name=STATUS_VARIABLE, value="{{workflow.status}}"))
    return step._build_template()

"""Settings that templates set explicitly, so that they do not inherit them from Argo's controller.

The controller merges its `workflowDefaults` into every run, and their `templateDefaults` into every template, field by
field (Argo Workflows, workflow/util/merge.go). An inherited field can be overridden but not unset.
"""

from hera.workflows import WorkflowTemplate
from hera.workflows.models import (
    Backoff,
    ContinueOn,
    IntOrString,
    RetryStrategy,
    Template,
    WorkflowLevelArtifactGC,
    WorkflowSpec,
)
from hera.workflows.models import WorkflowTemplate as WorkflowTemplateModel

from workflows.building.graph import steps_of

NO_DEADLINE_SECONDS = 10 * 365 * 86400
"""Ten years, used to mean "no deadline". Zero would expire immediately, and a pod's deadline must fit in 32 bits."""

NO_TIMEOUT = f"{NO_DEADLINE_SECONDS // 3600}h"

AFTER_FAILURE = "{{workflow.status}} != Succeeded"
"""The `when` condition for an exit handler step that runs only after a failure."""

ARTIFACTS_LABEL = "tiphys.dev/artifacts"
"""Label on the templates that need an artifact repository. Installers can select templates by this label."""

_NEVER_RAN = (
    "lastRetry.message startsWith 'Pod was rejected' || "
    "(lastRetry.exitCode == '-1' && lastRetry.message matches '^(The node was low on|Pod was terminated in)')"
)
"""Retry condition for a pod that the kubelet has rejected, or has ended before the step's container started.

Its node is Failed and has the pod's message (`inferFailedReason` in workflow/controller/operator.go). The pod's reason,
such as OutOfcpu, Evicted, NodeShutdown or NodeAffinity, is not available in an expression. A kubelet that restarts can
also reject a running pod. Its step is then repeated, as Argo repeats one whose pod was deleted.
"""


class IndependentTemplate(WorkflowTemplate):
    """A WorkflowTemplate whose retries and deadlines do not depend on the controller's defaults."""

    def extend(self, spec: WorkflowSpec) -> None:
        """Hook for subclasses to add templates to `spec`. `build` calls it before setting retries and deadlines."""

    def build(self) -> WorkflowTemplateModel:
        """Return the Hera model, with explicit values in the fields that must not inherit the controller's defaults."""
        model = super().build()
        assert isinstance(model, WorkflowTemplateModel)
        # Set `kind` explicitly, because Hera would use the name of this subclass.
        model = model.model_copy(update={"kind": "WorkflowTemplate"}, deep=True)
        self.extend(model.spec)
        _override_defaults(model.spec)
        if any(template.outputs and template.outputs.artifacts for template in model.spec.templates or []):
            model.metadata.labels = {**(model.metadata.labels or {}), ARTIFACTS_LABEL: "true"}
        return model


def _override_defaults(spec: WorkflowSpec) -> None:
    spec.active_deadline_seconds = spec.active_deadline_seconds or NO_DEADLINE_SECONDS
    # Disable artifact garbage collection, because reports are artifacts and must outlive their run.
    spec.artifact_gc = spec.artifact_gc or WorkflowLevelArtifactGC(strategy="Never")
    pauses = {each.name for each in spec.templates or [] if each.suspend and not each.outputs}
    for template in spec.templates or []:
        called = {step.template for step in steps_of(template)}
        if template.container:
            template.retry_strategy = _complete(_retrying_unstarted(template.retry_strategy))
            template.timeout = template.timeout or NO_TIMEOUT
            template.active_deadline_seconds = template.active_deadline_seconds or IntOrString(root=NO_DEADLINE_SECONDS)
            template.automount_service_account_token = True
        elif template.name == spec.on_exit:
            _protect_exit_handler(template)
        elif called and called <= pauses:
            continue  # Repeating a pause does no harm, and a strategy would add a node to the graph.
        elif template.steps or template.dag:
            # Override any inherited retry strategy. It would repeat all of the steps, even one that injects a fault.
            template.retry_strategy = _complete(template.retry_strategy)


def _retrying_unstarted(strategy: RetryStrategy | None) -> RetryStrategy:
    """Extend a container's strategy to pods that never ran. These have changed nothing, whatever their step does."""
    if strategy is None:
        return RetryStrategy(limit=IntOrString(root="3"), expression=_NEVER_RAN, backoff=Backoff(duration="2s"))
    if not strategy.expression:
        return strategy
    return strategy.model_copy(update={"expression": f"({strategy.expression}) || {_NEVER_RAN}"})


def _complete(strategy: RetryStrategy | None) -> RetryStrategy:
    """Fill in every field that affects retries. If `strategy` is None, return one that never retries."""
    if strategy is None:
        # With `OnTransientError`, Argo reports the step's error message instead of "No more retries left".
        strategy = RetryStrategy(limit=IntOrString(root="0"), retry_policy="OnTransientError")
    policy = strategy.retry_policy or ("Always" if strategy.expression else "OnFailure")
    backoff = strategy.backoff or Backoff(duration="1s")
    # Override any inherited `maxDuration`. Argo counts it from the first attempt and aborts retries when it expires.
    backoff = backoff.model_copy(update={"max_duration": backoff.max_duration or NO_TIMEOUT})
    return strategy.model_copy(update={"retry_policy": policy, "backoff": backoff})


def _protect_exit_handler(handler: Template) -> None:
    """Ignore failures of the exit handler's `AFTER_FAILURE` steps, so that Argo never retries the handler.

    The handler may inherit retries from the controller. Setting a `retryStrategy` with a limit of 0 is not an option,
    because Argo would rename the handler's node from ``.onExit`` to ``.onExit(0)``. Argo would then no longer recognize
    the handler's steps (`IsPartOfExitHandler`). It would mark them as failed after a Stop, and would not start them
    after a deadline.
    """
    for step in steps_of(handler):
        if (step.when or "").endswith(AFTER_FAILURE):
            step.continue_on = ContinueOn(failed=True, error=True)

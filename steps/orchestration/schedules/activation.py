"""Makes Argo start the CronWorkflows that it saw before their templates.

Argo validates a CronWorkflow against its cache of templates. After a failure, it sets no condition, and tries again
only after a write to the CronWorkflow, or after 20 minutes (workflow/cron/controller.go). No order of creation prevents
this, because each kind has its own watch.
"""

from contextlib import suppress
from datetime import UTC, datetime

from steps.clients.kube.api import KubeApi, Object
from steps.clients.kube.errors import ApiError, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import instance_labels, is_over
from steps.cluster.model import client
from steps.cluster.model.labels import ACTIVATED, CHECK_LABEL
from steps.core import polling
from steps.core.declare import option, step
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME
from steps.core.timestamps import format_time
from steps.orchestration.schedules.status import CHECK, SCHEDULES

WAIT_SECONDS = 60.0
"""How long Argo may take to load the templates."""


@step("activate-schedules")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the installation.")
def activate_schedules(namespace: str) -> None:
    """Make Argo start the schedules of a new installation. The hook of Helm and Argo CD runs this step.

    The step succeeds even if Argo does not respond, because a controller that starts later loads the templates first.
    """
    for name, reason in activate(client.connect(namespace), WAIT_SECONDS).items():
        log("schedule-not-confirmed", schedule=name, why=reason)


def activate(kube: KubeApi, seconds: float) -> dict[str, str]:
    """Write to each CronWorkflow of Tiphys after Argo has loaded its template, or else after `seconds`.

    The written annotation is the template's UID, so a later call skips the CronWorkflow. Without evidence from Argo, it
    is the current time.

    Returns:
        The reason why there was no evidence, by the name of the CronWorkflow.
    """
    deadline = polling.now() + seconds
    unconfirmed: dict[str, str] = {}
    for name, schedules in _schedules_by_template(kube).items():
        template = kube.find("workflowtemplates", name)
        if template is None:
            unconfirmed |= dict.fromkeys(map(name_of, schedules), f"the template {name} does not exist")
            continue
        uid = template["metadata"]["uid"]
        pending = [name_of(each) for each in schedules if Meta(each).annotations.get(ACTIVATED) != uid]
        if not pending:
            continue
        reason = _wait_until_loaded(kube, template, deadline)
        for schedule in pending:
            kube.annotate("cronworkflows", schedule, {ACTIVATED: format_time(datetime.now(UTC)) if reason else uid})
        if reason:
            unconfirmed |= dict.fromkeys(pending, reason)
    return unconfirmed


def _schedules_by_template(kube: KubeApi) -> dict[str, list[Object]]:
    groups: dict[str, list[Object]] = {}
    for name in SCHEDULES:
        schedule = kube.find("cronworkflows", name)
        if schedule and (reference := schedule["spec"]["workflowSpec"].get("workflowTemplateRef")):
            groups.setdefault(reference["name"], []).append(schedule)
    return groups


def _wait_until_loaded(kube: KubeApi, template: Object, deadline: float) -> str:
    """Return an empty string as soon as the template is in Argo's cache, or else the reason why that is not known."""
    reason = "Argo did not process a test run"
    for _ in polling.Poll(deadline, interval=1, max_interval=8):
        if polling.now() >= deadline:
            break
        try:
            status = _run_probe(kube, template, deadline).get("status") or {}
        except ApiError as error:
            reason = str(error)
            continue
        if status.get("storedWorkflowTemplateSpec"):
            return ""
        reason = status.get("message") or reason
    return reason


def _run_probe(kube: KubeApi, template: Object, deadline: float) -> Object:
    """Create a test run, and delete it when it has ended or the deadline has passed. Return its last state."""
    run = kube.create("workflows", _probe(template))
    try:
        for _ in polling.poll_until(deadline, interval=0.2):
            run = kube.get("workflows", name_of(run))
            if is_over(run):
                break
        return run
    finally:
        with suppress(NotFound):
            kube.delete("workflows", name_of(run))


def _probe(template: Object) -> Object:
    """Return a run that Argo rejects after it has copied the template from its cache into the run's status.

    The entrypoint does not exist, so the run has no pods, locks, hooks or metrics (`setExecWorkflow` in
    workflow/controller/operator.go). `templateReferencing: Strict` allows all of its fields.
    """
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {
            "generateName": "tiphys-template-check-",
            "labels": {CHECK_LABEL: CHECK, **instance_labels(template)},
        },
        "spec": {
            "workflowTemplateRef": {"name": name_of(template)},
            "entrypoint": "tiphys-expected-failure",
            # Argo deletes the run if this process is killed first.
            "ttlStrategy": {"secondsAfterCompletion": 60},
        },
    }

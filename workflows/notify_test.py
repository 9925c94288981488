"""Sends a test notification. `tiphys notify test` runs this template."""

from hera.workflows import WorkflowTemplate

from steps.orchestration.notify.run import TEST_TEMPLATE
from steps.runbooks.notify_test.step import notify_test
from workflows.building.containers import container
from workflows.building.notify import DEADLINE_SECONDS
from workflows.building.pack import runbook


def build() -> WorkflowTemplate:
    """Return the `notify-test` template.

    Its pod has the same service account and labels as the pods that send real notifications.
    """
    with runbook(
        TEST_TEMPLATE,
        title="Test notifications",
        summary="Sends a test message to every destination.",
        description="Sends a test message to every destination in the Secret `tiphys-notify`.",
        parameters=[],
        internal=True,
    ) as template:
        container(notify_test, retry_when=None, timeout=f"{DEADLINE_SECONDS}s")
    return template

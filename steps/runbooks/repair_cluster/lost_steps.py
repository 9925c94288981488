"""The `repair-lost-steps` step, which runs beside a repair and takes no lock."""

from __future__ import annotations

from steps.clients.kube.workflows import WHILE_QUEUED, has_not_started
from steps.cluster.model import client
from steps.core.declare import option, step
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
from steps.core.polling import poll
from steps.orchestration.stuck.lost import POLL_SECONDS, remove_lost_steps

_SECONDS = 600.0
"""Time after which the schedules take over. The run cannot end before this step does."""


@step(WHILE_QUEUED)
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the runs.")
@option("--workflow", required=True, type=OBJECT_NAME, help="Name of the repair's run.")
def repair_lost_steps(namespace: str, workflow: str) -> None:
    """Remove the steps on lost nodes while a repair waits for its lock.

    The schedules do that too, but only every five minutes in a namespace without permanent runs.
    """
    kube = client.connect(namespace)
    for _ in poll(_SECONDS, interval=POLL_SECONDS):
        if not has_not_started(kube.get("workflows", workflow)):
            return
        remove_lost_steps(kube)

"""The `notify` step, which sends notifications about its own run."""

import os
from datetime import UTC, datetime

from steps.clients.kube.failures import next_of
from steps.cluster.model import client
from steps.core import advice
from steps.core.declare import option, step
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
from steps.orchestration.notify import delivery
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.settings import read_settings
from steps.orchestration.notify.sweep import contained

STATUS_VARIABLE = "TIPHYS_WORKFLOW_STATUS"
"""Environment variable with the run's result. A hook needs it because the Workflow's phase is still Running."""


@step("notify")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the run.")
@option("--workflow", required=True, type=OBJECT_NAME, help="Name of the run.")
def notify(namespace: str, workflow: str) -> None:
    """Send a notification that a run has failed, is waiting for approval or has written an incident report.

    The destinations come from the Secret tiphys-notify. Without that Secret, the step sends nothing. The step never
    fails, because reap later sends any undelivered messages. It also writes the final value of the output `next`.
    """
    entries = [advice.check_cluster("", "The run could not be read.")]
    with contained():
        kube = client.connect(namespace)
        run = Run(kube.get("workflows", workflow), os.environ.get(STATUS_VARIABLE, ""))
        entries = next_of(run.workflow, run.phase)
        settings = read_settings(kube)
        # Skip the drills of a game day, because the game day's own notification covers them.
        if settings.destinations and not run.game_day:
            delivery.notify(kube, settings, datetime.now(UTC), lambda rules: rules.hook(run), backlog=False)
    advice.offer(*entries)

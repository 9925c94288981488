"""Starts a game day for every cluster that has opted in.

The CronWorkflow `weekly-game-day` and the calendar Sensor run this template.
"""

from hera.workflows import Steps, WorkflowTemplate
from hera.workflows.models import Parameter

from steps.orchestration.schedules.start import GAME_DAY
from steps.runbooks.start_for_clusters.step import start_for_clusters
from workflows.building import metrics
from workflows.building.containers import call, container
from workflows.building.pack import runbook

DESCRIPTION = """\
Starts a `game-day` for every cluster with the label `tiphys.dev/game-day: on`, once for each scheduled time. If you
submit it yourself, it skips the clusters that have had one today. The parameters come from the cluster's annotation
`tiphys.dev/game-day`, such as `drills=switchover,crash min-score=90`. If the cluster is labelled
`tiphys.dev/environment: production`, the game day then waits for an approval.
"""

SKIP = Parameter(
    name="skip",
    description="Start nothing. The CronWorkflow weekly-game-day sets this if the calendar starts the game days.",
    value="false",
    enum=["false", "true"],
)


def build() -> WorkflowTemplate:
    """Return the `start-game-days` template. Webhooks cannot start it, because it has no `cluster` parameter."""
    with runbook(
        "start-game-days",
        title="Start game days",
        summary="Starts a game day for every cluster that has opted in.",
        description=DESCRIPTION,
        parameters=[SKIP],
        internal=True,
    ) as template:
        template.metrics = metrics.of_schedule("start-game-days")
        start = container(start_for_clusters, timeout="10m")
        with Steps(name="start-game-days"):
            values = {"template": GAME_DAY, "max-age-hours": "0"}
            call(start_for_clusters, start, values=values, when="{{workflow.parameters.skip}} != true")
    return template

"""The declaration of `start-for-clusters`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(
    name="start-for-clusters", lock=NO_LOCK, limited=False, account="tiphys-schedules", on_standby=True
)

STEPS = {
    "start-for-clusters": (
        "steps.runbooks.start_for_clusters.step:start_for_clusters",
        "Start a run for each cluster that has opted in.",
    ),
}

"""The declaration of `rolling-restart`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="rolling-restart",
    disruptions={"rolling-restart": Disruption.RESTART},
    cluster_lock=True,
    work_tables=True,
    dry_run=PREFLIGHT,
    webhook=("cluster", "method", "since", "member-timeout-seconds", "measure", "dry-run"),
    on_standby=True,
)

STEPS = {
    "rolling-restart": (
        "steps.runbooks.rolling_restart.step:rolling_restart",
        "Restart the servers one at a time, the primary last.",
    ),
}

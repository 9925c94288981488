"""The declaration of `rolling-restart`."""

from steps.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="rolling-restart",
    disruptions={"rolling-restart": Disruption.RESTART},
    dry_run=PREFLIGHT,
    webhook=("cluster", "method", "since", "member-timeout-seconds", "measure", "dry-run"),
)

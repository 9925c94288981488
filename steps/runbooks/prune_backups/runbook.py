"""The declaration of `prune-backups`."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="prune-backups",
    lock=Lock("prune-backups-{cluster}"),
    dry_run="Lists the backups that would be removed.",
    account="tiphys-backups",
    # A caller can prune with the cluster's retention rules, but cannot override them or adopt data.
    webhook=("cluster", "dry-run"),
    on_standby=True,
)

STEPS = {
    "prune-backups": (
        "steps.runbooks.prune_backups.step:prune_backups",
        "Delete the backups that no retention rule keeps.",
    ),
}

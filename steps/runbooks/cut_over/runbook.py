"""The declaration of `cut-over`."""

from steps.core.runbook import BACKUP, Declaration

RUNBOOK = Declaration(
    name="cut-over",
    lock=BACKUP,  # A comparison can take hours, for which a repair must not wait.
    limited=False,
    changes=("data", "settings"),
    rollback="steps.migration.ending:settle",
    dry_run="Compares all rows with the source, and prints the plan.",
    approval=True,
    cluster_lock=True,
    during_move=True,
)

STEPS = {
    "cut-over-preflight": ("steps.runbooks.cut_over.step:cut_over_preflight", "Compare a cluster with its source."),
    "cut-over": ("steps.runbooks.cut_over.step:cut_over", "Move the writes from a source to its copy."),
}

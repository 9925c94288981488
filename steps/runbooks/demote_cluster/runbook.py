"""The declaration of `demote-cluster`."""

from steps.core.runbook import PREFLIGHT, Declaration

RUNBOOK = Declaration(
    name="demote-cluster",
    limited=False,  # A promotion in the same namespace may be waiting for it.
    changes=("data", "settings"),
    rollback="steps.orchestration.standby.opening:settle",
    dry_run=PREFLIGHT,
    approval=True,
    cluster_lock=True,
    on_standby=True,
)

STEPS = {
    "demote-preflight": ("steps.runbooks.demote_cluster.step:demote_preflight", "Check that a cluster can be fenced."),
    "demote-cluster": ("steps.runbooks.demote_cluster.step:demote_cluster", "Hand a cluster's writes to its standby."),
}

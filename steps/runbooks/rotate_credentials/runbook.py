"""The declaration of `rotate-credentials`. It needs no rollback, because no intermediate state rejects a login."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration

RUNBOOK = Declaration(
    name="rotate-credentials",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("settings",),
    dry_run=PREFLIGHT,
    account="tiphys-credentials",
    cluster_lock=True,
    cures=True,
)

STEPS = {
    "rotate-credentials": (
        "steps.runbooks.rotate_credentials.step:rotate_credentials",
        "Change the passwords of root, the operator and the Routers.",
    ),
}

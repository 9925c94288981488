"""The declaration of `rebuild-member`."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration, Disruption

RUNBOOK = Declaration(
    name="rebuild-member",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    disruptions={"rebuild-member": Disruption.RESTART},
    rollback="steps.runbooks.rebuild_member.volume:report_unfinished",
    dry_run=PREFLIGHT,
    approval=True,
    account="tiphys-rebuilds",
    cluster_lock=True,
    cures=True,
    during_move=True,
    on_standby=True,
)

STEPS = {
    "rebuild-member": (
        "steps.runbooks.rebuild_member.step:rebuild_member",
        "Replace a secondary with a new server.",
    ),
    "rebuild-preflight": (
        "steps.runbooks.rebuild_member.step:rebuild_preflight",
        "Check that a member may be rebuilt.",
    ),
}

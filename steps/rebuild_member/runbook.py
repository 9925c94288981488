"""The declaration of `rebuild-member`."""

from steps.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration, Disruption

RUNBOOK = Declaration(
    name="rebuild-member",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    disruptions={"rebuild-member": Disruption.RESTART},
    rollback="steps.rebuild_member.volume:report_unfinished",
    dry_run=PREFLIGHT,
    approval=True,
    account="tiphys-rebuilds",
)

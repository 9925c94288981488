"""The declaration of `guard-joins`. It has no mutex, because a run overlaps with its replacement."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(
    name="guard-joins", lock=NO_LOCK, limited=False, account="tiphys-guards", never_ends=True, on_standby=True
)

STEPS = {"guard-joins": ("steps.runbooks.guard_joins.step:guard_joins", "Protect members that rejoin a cluster.")}

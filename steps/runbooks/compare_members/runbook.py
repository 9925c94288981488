"""The declaration of `compare-members`."""

from steps.core.runbook import BACKUP, Declaration

RUNBOOK = Declaration(
    name="compare-members",
    lock=BACKUP,
    dry_run="Lists the members and the tables that would be read.",
    account="tiphys-comparisons",
    on_standby=True,
)

STEPS = {
    "compare-members": ("steps.runbooks.compare_members.step:compare_members", "Compare the tables of all members."),
}

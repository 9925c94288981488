"""The declaration of `mirror-backups`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(
    name="mirror-backups",
    # A declared mirror never ends, so a single run must not wait for it. Concurrent runs write the same bytes.
    lock=NO_LOCK,
    limited=False,
    dry_run="Lists the backups that it would copy and prune.",
    account="tiphys-binlogs",
    never_ends=True,
    on_standby=True,
)

STEPS = {
    "mirror-backups": (
        "steps.runbooks.mirror_backups.step:mirror_backups",
        "Copy backups and binlogs to a second bucket.",
    ),
}

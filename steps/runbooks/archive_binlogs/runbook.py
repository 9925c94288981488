"""The declaration of `archive-binlogs`."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="archive-binlogs",
    lock=Lock("binlogs-{cluster}"),
    limited=False,
    account="tiphys-binlogs",
    never_ends=True,
    on_standby=True,
)

STEPS = {
    "archive-binlogs": (
        "steps.runbooks.archive_binlogs.step:archive_binlogs",
        "Copy every transaction of a cluster to S3.",
    ),
}

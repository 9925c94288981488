"""The declaration of `follow-archive`."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="follow-archive",
    lock=Lock("follow-{cluster}"),
    limited=False,
    account="tiphys-standbys",
    never_ends=True,
    on_standby=True,
)

STEPS = {
    "follow-archive": ("steps.runbooks.follow_archive.step:follow_archive", "Apply a source's archive to its standby.")
}

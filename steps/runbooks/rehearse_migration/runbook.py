"""The declaration of `rehearse-migration`. It has no webhook, because its SQL can read the unmasked copy."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="rehearse-migration",
    # A rehearsal changes nothing, but two of one cluster would slow each other down.
    lock=Lock("rehearse-{cluster}"),
    own_slots="max-concurrent-verifications",
    account="tiphys-rehearsals",
    on_standby=True,
)

STEPS = {
    "rehearse-migration": (
        "steps.runbooks.rehearse_migration.step:rehearse_migration",
        "Measure a schema change on a restored copy.",
    ),
}

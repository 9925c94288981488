"""Tests that no module becomes public by accident. A release promises to keep every name in a public module."""

from tests.help import PROJECT
from tests.help.record_api import public_modules

NEW_PUBLIC_MODULES: set[str] = {
    "steps.runbooks.end_sessions",
    "steps.runbooks.end_sessions.runbook",
    "steps.runbooks.mirror_backups",
    "steps.runbooks.mirror_backups.runbook",
    "workflows.end_sessions",
    "workflows.mirror_backups",
    "steps.runbooks.create_standby",
    "steps.runbooks.create_standby.runbook",
    "workflows.create_standby",
    "steps.runbooks.demote_cluster",
    "steps.runbooks.demote_cluster.runbook",
    "workflows.demote_cluster",
    "steps.runbooks.follow_archive",
    "steps.runbooks.follow_archive.runbook",
    "workflows.follow_archive",
    "steps.runbooks.promote_standby",
    "steps.runbooks.promote_standby.runbook",
    "workflows.promote_standby",
}
"""The modules that are public on purpose, and that no release has recorded yet."""


def released_modules():
    records = (PROJECT / "tests/data/api").glob("*.txt")
    return {line.partition(" ")[0] for record in records for line in record.read_text().splitlines()}


def test_every_public_module_is_released_or_listed():
    unreleased = {name for name, _ in public_modules(PROJECT)} - released_modules()
    assert not unreleased - NEW_PUBLIC_MODULES, "Name these _name.py, use a _package, or add to NEW_PUBLIC_MODULES."
    assert not NEW_PUBLIC_MODULES - unreleased, "Remove these from NEW_PUBLIC_MODULES."


def test_private_modules_and_the_contents_of_private_packages_are_not_recorded(tmp_path):
    for name in ("__init__", "__main__", "shown", "_hidden", "_package/__init__", "_package/inner", "compat/old"):
        path = tmp_path / "steps" / f"{name}.py"
        path.parent.mkdir(exist_ok=True)
        path.touch()
    assert [name for name, _ in public_modules(tmp_path)] == ["steps", "steps.__main__", "steps.shown"]

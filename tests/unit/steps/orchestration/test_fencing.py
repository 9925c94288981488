"""Tests of which steps stop without the API server."""

import pytest

from steps.cluster.model.policy.protection import CAN_ASK
from steps.core.fence import LEASE_SECONDS
from steps.core.registry import COMMANDS, find_step
from steps.orchestration.frame.fencing import MARKED_READERS, UNMARKED_CHANGES, changes_cluster
from steps.orchestration.stuck.lost import LOST_SECONDS
from tests.help.workflows.rendered_templates import manifests


@pytest.fixture
def stopping(monkeypatch):
    """A function that returns the steps of a rendered template that have a lease."""

    def steps_of(template, **values):
        for each in manifests("WorkflowTemplate")[template]["spec"]["templates"]:
            if container := each.get("container"):
                monkeypatch.delenv(CAN_ASK, raising=False)
                if any(variable["name"] == CAN_ASK for variable in container["env"]):
                    monkeypatch.setenv(CAN_ASK, "false")
                if changes_cluster(find_step(container["command"][1]), values):
                    yield container["command"][1]

    return lambda template, **values: set(steps_of(template, **values))


@pytest.mark.parametrize(
    ("template", "steps"),
    [
        ("archive-binlogs", set()),
        ("backup", {"release-donor"}),
        ("check-cluster", set()),
        ("game-day", set()),
        ("guard-joins", set()),
        ("mirror-backups", set()),
        ("follow-archive", {"follow-archive"}),
        ("failover-drill", {"drill-measure", "drill-undo"}),
        ("restore", {"clone-backup", "create-copy", "deploy-cluster", "restore"}),
        ("upgrade-cluster", {"upgrade-cluster", "drill-undo", "release-donor"}),
    ],
)
def test_only_steps_that_change_servers_have_a_lease(stopping, template, steps):
    assert stopping(template) == steps
    assert not stopping(template, dry_run=True)


def test_listed_steps_exist():
    assert COMMANDS.keys() >= MARKED_READERS | UNMARKED_CHANGES


def test_lease_is_over_before_a_step_counts_as_lost():
    assert LEASE_SECONDS <= LOST_SECONDS

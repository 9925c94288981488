"""Changes server settings on every member of a cluster, and where they are stored."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.set_config.step import set_config
from steps.undo.step import drill_undo
from workflows.pack import call, container, runbook, workflow_parameters

DESCRIPTION = """\
Sets server variables on every member of a cluster, in its `spec.mycnf`, and in the ConfigMap that new pods read. All
members check the settings first. If one is unknown, read-only, out of range or unsafe for the group, nothing is
changed.

Dynamic variables take effect at once, static ones by a rolling restart. If a member refuses a value or does not start
with it, everything is rolled back. Without `settings`, the run corrects what differs from `spec.mycnf`. `dry-run` shows
the differences and the plan.

In a cluster of one or two servers, a restart needs `allow-outage`.
"""


def build() -> WorkflowTemplate:
    """Return the template; its exit handler rolls back an interrupted change.

    It has an account of its own, because a Role cannot limit ConfigMaps by a pattern of their names.
    """
    with runbook(
        "set-config",
        title="Set config",
        summary="Changes server settings on all members.",
        description=DESCRIPTION,
        parameters=workflow_parameters([set_config]),
        on_exit="afterwards",
        service_account="tiphys-config",
    ) as template:
        container(set_config)
        undo = container(drill_undo, timeout="30m")
        with Steps(name="afterwards"):
            call(drill_undo, undo, values={"keep-ledger": "true"})
    return template

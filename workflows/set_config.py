"""Changes server variables on every member and in the cluster's stored configuration."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.set_config.step import set_config
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Sets server variables on every member of a cluster, in its `spec.mycnf`, and in the ConfigMap that new pods read. The
settings are first validated on all members. If a setting is unknown, read-only, out of range or unsafe for the group,
nothing is changed.

Dynamic variables take effect immediately, and static ones after a rolling restart. If a member rejects a value or does
not start with it, all changes are rolled back. Without `settings`, the run resets any variable that differs from
`spec.mycnf`. `dry-run` shows the differences and the plan.

In a cluster of one or two servers, a restart needs `allow-outage`. Stored settings can be removed with
`name=DEFAULT` even while members are down.
"""


def build() -> WorkflowTemplate:
    """Return the `set-config` template.

    The template must edit the cluster's ConfigMap. A Role cannot match names by pattern, so that permission covers
    every ConfigMap in the namespace. The template therefore has its own service account.
    """
    with runbook(
        "set-config",
        title="Set config",
        summary="Changes server settings on all members.",
        description=DESCRIPTION,
        parameters=workflow_parameters([set_config]),
    ) as template:
        container(set_config)
    return template

"""Hands a cluster's writes to its standby."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.demote_cluster.step import demote_cluster, demote_preflight
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Stops a cluster's events and writes, waits for its binlog archive, and stores a record with which one standby can be
promoted. It is a dry run unless `dry-run` is false. Start `promote-standby` at the other site first.

A failure opens the cluster again, unless the record may have been written. After that, only `reopen` does.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "demote-cluster",
        title="Demote a cluster",
        summary="Hands a cluster's writes to its standby.",
        description=DESCRIPTION,
        parameters=workflow_parameters([demote_preflight, demote_cluster]),
        entrypoint="demote",
    ) as template:
        preflight = container(demote_preflight, s3=True)
        change = container(demote_cluster, s3=True)
        approval = approval_of("Change whether this cluster takes writes, as described below?")
        with Steps(name="demote"):
            call(demote_cluster, change, when=call_preflight(demote_preflight, preflight, approval))
    return template

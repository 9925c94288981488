"""Restores a backup from S3 into an existing cluster or a new one."""

from hera.workflows import Container, Parameter, Step, Steps, WorkflowTemplate
from hera.workflows.models import EnvVar
from hera.workflows.models import Parameter as ParameterModel

from steps.backups.recovery.conflicts import SUMMARIES_OUTPUT, SUMMARIES_VARIABLE
from steps.backups.restoring.stored_request import VARIABLE
from steps.runbooks.deploy_cluster.step import deploy_cluster
from steps.runbooks.restore.clone_backup import clone_backup
from steps.runbooks.restore.create_copy import create_copy
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.step import restore
from workflows.building.containers import call, container, internal_output, internal_value, verbatim
from workflows.building.forms import grouped
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING, READING

DESCRIPTION = """\
Restores a backup from S3 into an empty cluster or a new one (`create`). It can also restore selected schemas and tables
into a cluster that is in use. Restoring a whole backup also recreates missing accounts.

Nothing is overwritten, so the restore is refused if a table already exists. With `replace`, tables are loaded into
staging schemas and then swapped in atomically, and the old tables move to schemas named `SCHEMA__before_ID`. All files
and row counts are checked. If a restore is interrupted, run it again to continue. `replace` keeps the
objects that the backup's filters left out. `dry-run` lists what would be created, replaced and kept.

If the cluster that was backed up is gone, a new cluster is its successor: it gets the source's spec, safeguards,
schedules and events, and with `backup=latest` every archived write. Otherwise it is a copy, whose events do not run.

With `create`, set `like=backup` to give a copy the storage, resources, settings, TLS, placement and service
account of the cluster that was backed up, even if it no longer exists. `like=CLUSTER` copies them from a live cluster.

With `mask`, a dump is masked while it is loaded, so that the copy is safe to hand out. With `ttl`, a new copy expires.

A physical backup is restored only as a whole, with `create`. All servers of the new cluster clone it at the same time.

With `until`, `until-gtid`, `before-gtid` or `skip-gtid`, it replays the cluster's binlog archive on top of the backup.

It can also read dumps from MySQL Shell and from Oracle's operator (MySQLBackup) in a folder under `backups/`.
"""

FIRST = (
    *("cluster", "backup", "from-cluster", "create", "role", "schemas", "tables", "replace"),
    *("invisible-key", "accept-missing", "parallel"),
)
SIZE = ("cpu", "memory", "storage-class", "profile")
LAST = ("abandon", "dry-run", "from-bucket", "from-namespace", *SIZE, "mask", "ttl")
CREATE = "{{workflow.parameters.create}} == true"
EXISTING = "{{workflow.parameters.create}} != true"
PROCEEDS = "{{steps.find-backup.outputs.parameters.goes-on}} == true"
COPY = PROCEEDS + " && '{{steps.find-backup.outputs.parameters.like}}' != ''"
CLONE = PROCEEDS + " && '{{steps.find-backup.outputs.parameters.kind}}' == 'physical'"


def build() -> WorkflowTemplate:
    """Return the `restore` template.

    If `create` is set, a run deploys a cluster with the backup's version and settings before it restores the data.

    The frame adds `queue` and the wait for other changes to both branches. On a protected cluster, a branch ends after
    its first step, and the frame adds `approval`, which repeats it. It sends a notification after a failure.
    """
    parameters = restore_parameters()
    form = grouped(
        [parameters[name] for name in dict.fromkeys([*FIRST, *parameters]) if name not in ("grow-to", "chosen", *LAST)],
        {
            "Point in time": ["until", "until-gtid", "before-gtid", "skip-gtid"],
            "New cluster": [
                "like",
                *(each.name for each in deploy_cluster.parameters if each.name not in ("cluster", "accept", *LAST)),
                "clone",
            ],
        },
    )
    with runbook(
        "restore",
        title="Restore a backup",
        summary="Restores a backup, or selected tables from it.",
        description=DESCRIPTION,
        parameters=[*form, *(parameters[name] for name in LAST)],
    ) as template:
        create, restore_container = creation_template({})

        with Steps(name="restore"):
            Step(name="into-new-cluster", template=create.name, when=CREATE)
            Step(name="into-existing-cluster", template="restore-into-existing", when=EXISTING)

        with Steps(name="restore-into-existing"):
            call(restore, restore_container, values={"grow-to": "1", "chosen": ""})
    return template


def restore_parameters() -> dict[str, ParameterModel]:
    """Return the parameters of a restore by name."""
    own = {each.name: each for each in workflow_parameters([restore, find_backup])}
    return own | {each.name: each for each in workflow_parameters([deploy_cluster]) if each.name not in own}


def creation_template(fixed: dict[str, str]) -> tuple[Steps, Container]:
    """Add the steps that restore into a new cluster, and return them with the last one's container.

    Args:
        fixed: Values to use instead of the workflow's parameters.
    """
    # `find_backup` may need extra memory to analyze the binlog archive.
    find_container = container(find_backup, s3=True, backup_key=True, size=READING)
    clone_container = container(clone_backup, s3=True, backup_key=True, size=MOVING)
    clone_container.service_account_name = "tiphys-clones"
    copy_container = container(create_copy, s3=True, backup_key=True, size=READING)
    deploy_container = container(deploy_cluster)
    restore_container = container(restore, s3=True, backup_key=True, size=MOVING)
    restore_container.name = "restore-backup"

    decided = {name: _found(name) for name in ("role", "like")}
    for_clone = decided | {"backup": _found("found"), "start-with": _found("servers")}
    for_copy = for_clone | {"version": _found("version"), "mycnf": _found("overrides")}
    for_deploy = {name: _found(name) for name in ("version", "servers", "mycnf", "routers", "storage")}
    for_deploy["accept"] = ""  # The restore's own parameter of that name has other values.
    for_restore = decided | {"until": _found("until"), "grow-to": _found("final-servers"), "chosen": _found("found")}

    # find-backup has no condition here, because some Argo versions hang if a step reads a skipped step's output.
    with Steps(name="create-and-restore") as create:
        call(find_backup, find_container, values=fixed)
        cloning = call(clone_backup, clone_container, when=CLONE, values=fixed | for_clone)
        copying = call(create_copy, copy_container, when=COPY, values=fixed | for_copy)
        deploying = call(deploy_cluster, deploy_container, when=PROCEEDS, values=fixed | for_deploy)
        call(restore, restore_container, values=fixed | for_restore)

    for step, creator in ((cloning, clone_container), (copying, copy_container), (deploying, deploy_container)):
        _pass_request(step, creator)
    for analyzing in (find_container, restore_container):
        _share_analysis(analyzing)
    return create, restore_container


def _pass_request(step: Step, creator: Container) -> None:
    """Pass the restore's parameters to a step that may create the cluster, which stores them in an annotation."""
    assert isinstance(step.arguments, list) and isinstance(creator.inputs, list) and isinstance(creator.env, list)
    step.arguments.append(Parameter(name="request", value=_found("request")))
    creator.inputs.append(Parameter(name="request", value=""))
    creator.env.append(EnvVar(name=VARIABLE, value=verbatim("{{inputs.parameters.request}}")))


def _share_analysis(step: Container) -> None:
    """Let a step use the summaries of earlier analyses of the binlog archive, and pass on its own."""
    assert isinstance(step.outputs, list) and isinstance(step.env, list)
    step.outputs.append(internal_output(SUMMARIES_OUTPUT))
    step.env.append(EnvVar(name=SUMMARIES_VARIABLE, value=verbatim(internal_value(SUMMARIES_OUTPUT))))


def _found(output: str) -> str:
    return f"{{{{steps.find-backup.outputs.parameters.{output}}}}}"

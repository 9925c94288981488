"""Creates a read-only cluster that follows another one's binlog archive."""

from hera.workflows import Parameter, Step, Steps, WorkflowTemplate

from steps.runbooks.create_standby.step import create_standby, plan_standby
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import READING
from workflows.restore import SIZE, creation_template, restore_parameters

DESCRIPTION = """\
Restores a new cluster, and keeps it following the binlog archive of `from-cluster` or a mirror of it. Applications can
read it, but cannot write, and its events do not run. Set `like=backup` to give it the source's spec.

On a demoted cluster, it follows the new primary without a new copy. On a standby, it changes the delay or the bucket.
"""

_OF_NEW_CLUSTER = ("servers", "version", "mycnf", "storage", "environment", "drills", "backups", "binlogs", "parallel")


def build() -> WorkflowTemplate:
    of_restore = restore_parameters()
    last = (*_OF_NEW_CLUSTER, *SIZE)
    parameters = [each for each in workflow_parameters([plan_standby]) if each.name not in last]
    parameters += [of_restore[name] for name in last]
    exposed = {each.name for each in parameters}
    fixed = {name: each.value or "" for name, each in of_restore.items() if name not in exposed}
    fixed |= {"backup": "{{inputs.parameters.backup}}", "from-cluster": "", "skip-gtid": ""}
    fixed |= {"create": "true", "routers": "0", "keep-events-disabled": "true"}
    with runbook(
        "create-standby",
        title="Create a standby",
        summary="Creates a read-only cluster that follows another.",
        description=DESCRIPTION,
        parameters=parameters,
        entrypoint="standby",
    ) as template:
        plan = container(plan_standby, s3=True, backup_key=True, size=READING)
        creation, _ = creation_template(fixed)
        creation.inputs = [Parameter(name="backup")]
        start = container(create_standby, s3=True, backup_key=True, size=READING)
        with Steps(name="standby"):
            call(plan_standby, plan)
            backup = Parameter(name="backup", value=output_of(plan_standby, "chosen"))
            restores = f"{output_of(plan_standby, 'restores')} == true"
            Step(name="create-and-restore", template=creation.name, arguments=[backup], when=restores)
            call(create_standby, start, when=f"{output_of(plan_standby, 'go')} == true")
    return template

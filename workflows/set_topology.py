"""Switches a cluster between single-primary and multi-primary mode."""

from hera.workflows import Parameter, Step, Steps, Suspend, WorkflowTemplate

from steps.clients.kube.workflows import MAY_ONLY_PLAN
from steps.runbooks.set_topology.rollback import topology_undo
from steps.runbooks.set_topology.runbook import RUNBOOK
from steps.runbooks.set_topology.step import set_topology
from workflows.building.containers import call, container
from workflows.building.locks import mutex
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MEASURING

DESCRIPTION = """\
Switches a cluster to multi-primary mode, in which every member accepts writes, or back to single-primary mode. Clients
can keep working during the switch.

It first checks for anything that multi-primary mode does not support: tables without a key, non-InnoDB tables,
cascading foreign keys, SERIALIZABLE isolation, members of different versions, and servers that are not ready.

In multi-primary mode, Oracle's operator cannot rejoin failed members, and scale-cluster, rolling-restart,
switch-primary and drills are refused. Set a `lifetime`, after which the cluster switches back even if the run was
stopped. `dry-run` shows the findings.
"""

_SWITCH = f"{MAY_ONLY_PLAN}set-topology"
_SWITCHED = f"steps.{_SWITCH}.outputs.parameters"
MUTEX = str(RUNBOOK.lock.work).format(cluster="{{workflow.parameters.cluster}}")


def build() -> WorkflowTemplate:
    """Return the `set-topology` template. A run holds the cluster's mutex only while it switches the mode.

    The mutex is free while the cluster stays in multi-primary mode. A runbook that does not support that mode
    therefore fails immediately instead of waiting for the mutex.
    """
    parameters = workflow_parameters([set_topology])
    with runbook(
        "set-topology",
        title="Set topology",
        summary="Switches between single-primary and multi-primary mode.",
        description=DESCRIPTION,
        parameters=parameters,
        entrypoint="topology",
        on_exit="afterwards",
    ) as template:
        switch = container(set_topology, size=MEASURING)
        undo = container(topology_undo, timeout=f"{RUNBOOK.rollback_seconds // 60}m")
        # Unlike other exit handlers, this one takes the mutex, because it switches the mode back.
        undo.synchronization = mutex(RUNBOOK, parameters, MUTEX)
        wait = Suspend(name="lifetime", duration="{{inputs.parameters.lifetime}}", inputs=[Parameter(name="lifetime")])
        with Steps(name="afterwards"):
            call(topology_undo, undo)
        with Steps(name="topology"):
            call(set_topology, switch, name=_SWITCH)
            Step(
                name="lifetime",
                template=wait.name,
                arguments=[Parameter(name="lifetime", value=f"{{{{{_SWITCHED}.wait}}}}")],
                when=f"{{{{{_SWITCHED}.goes-back}}}} == true",
            )
    return template

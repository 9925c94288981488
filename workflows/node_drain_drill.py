"""The node drain drill, which measures write downtime while a member's node is drained."""

from hera.workflows import Parameter, Step, Steps, WorkflowTemplate
from hera.workflows.models import Affinity, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm

from steps.drills.report.step import drill_report
from steps.runbooks.node_drain_drill.step import drain_measure, drain_preflight
from workflows.building import drills
from workflows.building.approval import approval_of
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook
from workflows.building.rollback import HANDLER

DESCRIPTION = """\
Drains the node of a cluster member like `kubectl drain`, and measures the effect on clients. It cordons the node,
evicts its pods within their disruption budgets, keeps the node empty for a while, and then uncordons it. The report
shows how long writes stopped, whether any were lost, and how each pod was removed.

**All pods on the node are evicted**, including those of other applications. Only DaemonSet and mirror pods stay.
`dry-run` shows what would be evicted and changes nothing. The cluster needs the label `tiphys.dev/drills: allowed`. If
it is labelled `tiphys.dev/environment: production`, the drill needs manual approval. A node that was already cordoned
stays cordoned.
"""

_NODE = "{{inputs.parameters.node}}"


def build() -> WorkflowTemplate:
    """Return the `node-drain-drill` template. The pod that measures downtime never runs on the drained node.

    The frame adds `queue` and `wait-for-repairs` before the preflight and again before the drill, which also gets
    `wait-for-slot`. It sends a notification after a failure.
    """
    with runbook(
        "node-drain-drill",
        title="Node drain drill",
        summary="Drains a node and measures how long writes stop.",
        description=DESCRIPTION,
        parameters=drills.drill_parameters(drain_preflight, drain_measure),
        on_exit=HANDLER,
    ) as template:
        # Pass the optional S3 settings, so that the preflight can report the age of the newest backup.
        preflight = container(drain_preflight, timeout="5m", s3=True, s3_needed=False)
        approval = approval_of("Approve draining this node?")
        measure = drills.measuring_container(drain_measure)
        measure.affinity = _avoid_node(_NODE)
        report = drills.report_container()
        undo = drills.undo_on_exit()

        with Steps(name="node-drain-drill"):
            call(drain_preflight, preflight)
            Step(
                name="approval", template=approval.name, when=f"{output_of(drain_preflight, 'needs-approval')} == true"
            )
            node = Parameter(name="node", value=output_of(drain_preflight, "node"))
            Step(name="drill", template="drill", arguments=[node], when=f"{output_of(drain_preflight, 'go')} == true")

        with Steps(name="drill", inputs=[Parameter(name="node")]) as drill:
            call(drain_measure, measure, values={"node": _NODE})
            with drill.parallel():
                call(drill_report, report, artifacts=drills.measurement_of(drain_measure))
                drills.release_lock(undo)
    return template


def _avoid_node(node: str) -> Affinity:
    """Return an affinity that excludes a node. It matches the node's name, because the hostname label may differ."""
    requirement = NodeSelectorRequirement(key="metadata.name", operator="NotIn", values=[node])
    terms = [NodeSelectorTerm(match_fields=[requirement])]
    required = NodeSelector(node_selector_terms=terms)
    return Affinity(node_affinity=NodeAffinity(required_during_scheduling_ignored_during_execution=required))

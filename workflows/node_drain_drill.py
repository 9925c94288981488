"""The node drain drill, which measures write downtime while a member's node is drained."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate
from hera.workflows.models import Affinity, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm

from steps.runbooks.node_drain_drill.step import drain_measure, drain_preflight
from workflows.building.drills import drill_template

DESCRIPTION = """\
Drains the node of a cluster member like `kubectl drain`, and measures the effect on clients. It cordons the node,
evicts its pods within their disruption budgets, keeps the node empty for a while, and then uncordons it. The report
shows how long writes stopped, whether any were lost, and how each pod was removed.

**All pods on the node are evicted**, including those of other applications. Only DaemonSet and mirror pods stay.
`dry-run` shows what would be evicted and changes nothing. The cluster needs the label `tiphys.dev/drills: allowed`. If
it is labelled `tiphys.dev/environment: production`, the drill needs manual approval. A node that was already cordoned
stays cordoned.
"""


def build() -> WorkflowTemplate:
    """Return the `node-drain-drill` template. The pod that measures downtime never runs on the drained node."""
    return drill_template(
        "node-drain-drill",
        drain_preflight,
        drain_measure,
        title="Node drain drill",
        summary="Drains a node and measures how long writes stop.",
        description=DESCRIPTION,
        question="Approve draining this node?",
        found=["node"],
        affinity=_avoid_node("{{inputs.parameters.node}}"),
        # Pass the optional S3 settings, so that the preflight can report the age of the newest backup.
        preflight_options={"s3": True, "s3_needed": False},
    )


def _avoid_node(node: str) -> Affinity:
    """Return an affinity that excludes a node. It matches the node's name, because the hostname label may differ."""
    requirement = NodeSelectorRequirement(key="metadata.name", operator="NotIn", values=[node])
    terms = [NodeSelectorTerm(match_fields=[requirement])]
    required = NodeSelector(node_selector_terms=terms)
    return Affinity(node_affinity=NodeAffinity(required_during_scheduling_ignored_during_execution=required))

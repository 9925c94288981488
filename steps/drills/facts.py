"""The facts that a drill needs about a cluster and the kill switch."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from steps.cluster.locks.cluster_lock import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.policy.settings import SETTINGS, kill_switch_in
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.topology import Topology


@dataclass(frozen=True)
class DrillFacts:
    """The inputs of the safety checks.

    Attributes:
        drills: Value of the `drills` key in ConfigMap tiphys-settings, or None if the key is missing.
        routers_wanted: Number of Routers in the cluster's spec.
        lock: The current cluster lock, if any.
        allow_outage: Whether the user allowed faults that stop the whole cluster.
        pending: Descriptions of the operations that the operator has pending on the servers.
        comparison: Result of comparing the members' data.
        declared_refusal: Reason why ConfigMap tiphys-clusters prevents drills, or empty.
    """

    cluster: str
    workflow: str
    labels: dict[str, str]
    drills: str | None
    topology: Topology
    routers_ready: int
    routers_wanted: int
    lock: ClusterLock | None = None
    allow_outage: bool = False
    pending: Sequence[str] = ()
    comparison: MemberComparison = field(default_factory=MemberComparison)
    declared_refusal: str = ""
    cluster_set: ClusterSet = field(default_factory=ClusterSet)
    namespace: str = ""

    @property
    def production(self) -> bool:
        """Whether this is a production cluster, on which drills require approval."""
        return is_production(self.labels)


def kill_switch_message(drills: str | None) -> str:
    """Describe the kill switch's value, noting whether it is invalid."""
    value = (drills or "").strip().lower()
    explanation = "" if value == "off" else f"; {drills!r} is neither on nor off, and is treated as off"
    return f"drills are disabled by the kill switch (ConfigMap {SETTINGS}, drills: {drills!r}{explanation})"


def read_kill_switch(kube: Kube) -> str | None:
    """Return the value of the kill switch, or None if it is not set."""
    return kill_switch_in(kube.find("configmaps", SETTINGS), "drills")

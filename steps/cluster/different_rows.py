"""The members in which compare-members found different rows, stored in an annotation of the InnoDBCluster."""

from __future__ import annotations

import json
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from steps.cluster.resource import Cluster

if TYPE_CHECKING:
    from steps.cluster.topology import Topology

ANNOTATION = "tiphys.dev/different-rows"


@dataclass(frozen=True)
class DifferentRows:
    """The stored result. A rebuilt member has a new UUID, so the result no longer applies to it.

    Attributes:
        servers: Whether each server differed from the primary of that time, by UUID.
        disputed: Whether that primary may be the wrong side.
        since: Unix time at which these differences were first found.
        digest: A checksum of the differences.
        selection: The comparison's `include` and `exclude`.
    """

    servers: dict[str, bool] = field(default_factory=dict)
    disputed: bool = False
    since: float = 0
    digest: int = 0
    selection: str = ""

    @classmethod
    def of(cls, cluster: Cluster) -> DifferentRows:
        try:
            return cls(**json.loads(cluster.annotations.get(ANNOTATION, "{}")))
        except (ValueError, TypeError):
            return cls()

    def mark(self, topology: Topology) -> Topology:
        return replace(topology, different_rows=tuple(self.pods(topology)))

    def includes_primary(self, topology: Topology) -> bool:
        """Return whether a server that differed has since become the primary."""
        return bool(topology.primary and self.servers.get(topology.primary.id))

    def pods(self, topology: Topology) -> list[str]:
        """Return the responding pods whose rows are known to differ from those of the current primary."""
        side = self.includes_primary(topology)
        return sorted(pod for pod, view in topology.views.items() if self.servers.get(view.own_id, side) != side)

"""What deploy-cluster is asked for."""

from __future__ import annotations

from dataclasses import dataclass

from steps.mysql.innodbcluster import BINLOGS_LABEL, KEEP, ClusterRequest


@dataclass(frozen=True)
class DeployRequest(ClusterRequest):
    """A cluster, and whether its binlogs are archived: on, off or keep."""

    binlogs: str = KEEP

    @property
    def labels(self) -> dict[str, str]:
        """The requested labels, without those to keep."""
        return super().labels | ({} if self.binlogs == KEEP else {BINLOGS_LABEL: self.binlogs})

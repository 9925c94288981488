"""Track the pods whose deletion the operator never completes. They remain until a user removes their finalizers.

Oracle's operator diagnoses the cluster when a server pod is deleted. If it finds two primaries, as can happen during a
failover, its deletion handler fails and is never retried (9.1.0-2.2.2, ``on_pod_deleted`` and ``repair_cluster``).
"""

from __future__ import annotations

from collections.abc import Sequence

from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import Member


class AbandonedPods:
    """Tracks the pods that were deleted while the cluster status was SPLIT_BRAIN. The operator ignores these pods."""

    def __init__(self) -> None:
        self._diagnosed: dict[str, str] = {}

    def leave_out(self, members: Sequence[Member], diagnosis: Diagnosis) -> list[Member]:
        """Return `members`, omitting any member whose pod was deleted while the cluster status was SPLIT_BRAIN."""
        deleted = [member.uid for member in members if member.deleting is not None and member.guarded]
        self._diagnosed = {uid: self._diagnosed.get(uid, diagnosis.status) for uid in deleted}
        return [member for member in members if not self._diagnosed.get(member.uid, "").startswith("SPLIT_BRAIN")]

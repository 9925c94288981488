"""Track the deleted pods that the operator abandons, which remain until a user removes their finalizers.

Oracle's operator diagnoses the cluster when a server pod is deleted. If it finds two primaries, as can happen during a
failover, its deletion handler fails and is never retried (9.1.0-2.2.2, ``on_pod_deleted`` and ``repair_cluster``).
"""

from __future__ import annotations

from collections.abc import Sequence

from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import Member


class AbandonedPods:
    """Remembers the cluster status at the time of each pod's deletion. If it was SPLIT_BRAIN, the pod is abandoned."""

    def __init__(self) -> None:
        self._diagnosed: dict[str, str] = {}

    def leave_out(self, members: Sequence[Member], diagnosis: Diagnosis) -> list[Member]:
        """Return the members that the operator has not abandoned."""
        deleted = [member.uid for member in members if member.deleting is not None and member.guarded]
        self._diagnosed = {uid: self._diagnosed.get(uid, diagnosis.status) for uid in deleted}
        return [member for member in members if not self._diagnosed.get(member.uid, "").startswith("SPLIT_BRAIN")]

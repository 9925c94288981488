"""Track the pods whose deletion the operator does not complete. They remain in Terminating.

Oracle's operator diagnoses the cluster when a server pod is deleted (``on_pod_deleted`` and ``repair_cluster``):

- If it finds two primaries, as can happen during a failover, its deletion handler fails and is never retried. A user
  must remove the pod's finalizers. This was observed with 9.1.0-2.2.2.
- If the cluster is down or has no quorum, the handler is retried until the group works again. The operator cannot
  reboot the group without the deleted pod's server, so it may wait forever. This was observed with 9.3.0-2.2.4.
"""

from collections.abc import Sequence

from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import ObservedServer

DOWN = ("OFFLINE", "NO_QUORUM", "UNKNOWN")
"""Prefixes of the statuses of a cluster that has no working group."""


class AbandonedPods:
    """Tracks the pods that were deleted during a split brain or an outage. The operator ignores these pods."""

    def __init__(self) -> None:
        self._diagnosed: dict[str, str] = {}
        self._released: set[str] = set()
        self._was_down = True

    def leave_out(self, members: Sequence[ObservedServer], diagnosis: Diagnosis) -> list[ObservedServer]:
        """Return `members`, omitting any member whose pod must keep its finalizers. Call this on every reconcile."""
        deleted = [member.uid for member in members if member.deleting is not None and member.guarded]
        self._diagnosed = {uid: self._diagnosed.get(uid, diagnosis.status) for uid in deleted}
        omitted = {uid for uid, status in self._diagnosed.items() if status.startswith("SPLIT_BRAIN")}
        omitted |= self._deleted_during_outage(members, diagnosis)
        return [member for member in members if member.uid not in omitted]

    def _deleted_during_outage(self, members: Sequence[ObservedServer], diagnosis: Diagnosis) -> set[str]:
        """Return the UIDs of the deleted pods during whose deletion the group has not worked at any time.

        The previous diagnosis counts too. Locally, a server may shut down before its pod's deletion is noticed.

        Unlike Oracle's operator, this one always releases the pod of a cluster that has only one.
        """
        deleted = {member.uid for member in members if member.deleting is not None}
        is_down = diagnosis.status.startswith(DOWN) and len(members) > 1
        self._released = self._released & deleted if is_down and self._was_down else deleted
        self._was_down = is_down
        return deleted - self._released

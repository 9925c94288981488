"""The advice for a drill that failed because a member had not caught up."""

from __future__ import annotations

from collections.abc import Sequence

from steps.core.text import join_names
from steps.drills.faults.samples import GroupSnapshot
from steps.drills.measurement import Measurement
from steps.drills.report.advice import Advice
from steps.drills.workload.verification import Verification


def catch_up_advice(
    measurement: Measurement, snapshots: Sequence[GroupSnapshot], verification: Verification | None
) -> Advice | None:
    """Return the advice, or None if no member was behind at the timeout or during the verification."""
    pods = {copy.pod for copy in verification.copies if copy.is_behind} if verification else set()
    remedy = "repeat the drill under less load"
    if measurement.end == "timeout" and snapshots:
        pods |= {member.pod for member in snapshots[-1].topology.members if member.state == "RECOVERING"}
        remedy += " or with a higher timeout-seconds"
    if not pods:
        return None
    names = join_names(sorted(pods))
    return Advice(
        title=f"Let {names} catch up",
        finding=f"{names} had not applied all of the primary's transactions when the drill ended.",
        change=f"If the member applies faster than the primary commits, {remedy}. If it is slower, give it more CPU, "
        "faster storage or more replica_parallel_workers. If it applies nothing, look for a lock, a large "
        "transaction or a running clone on it.",
        gain_seconds=None,
        price="Until then, the member cannot take over without delay.",
    )

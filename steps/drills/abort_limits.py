"""The limits of a running drill: its recovery timeout, and the kill switch and other conditions that abort it."""

import math
import threading
from collections.abc import Callable
from dataclasses import dataclass

from steps.cluster.model.client import Kube
from steps.cluster.model.policy.settings import is_switched_off
from steps.core.errors import StepError
from steps.core.log import log
from steps.drills.facts import kill_switch_message, read_kill_switch
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import Fault
from steps.drills.faults.return_time import new_pod_seconds, restarted_server_seconds
from steps.drills.faults.samples import GroupSnapshot
from steps.drills.options import DrillParameters

WRITE_BUDGET_FACTOR, MIN_WRITE_LIMIT_SECONDS = 4.0, 120.0
"""The default abort limit for write downtime is four times the downtime budget, but at least 120 seconds."""
KILL_SWITCH_INTERVAL = 1.0
"""Seconds between reads of the kill switch."""


class KillSwitch(threading.Thread):
    """A thread that polls the kill switch during a drill. `reason` is empty until the switch is triggered."""

    def __init__(self, kube: Kube) -> None:
        super().__init__(name="kill-switch", daemon=True)
        self._kube = kube
        self._stopped = threading.Event()
        self.reason = ""

    def run(self) -> None:
        """Poll the kill switch until stopped. API server errors are ignored, because the fault may cause them."""
        while not self._stopped.wait(KILL_SWITCH_INTERVAL):
            try:
                value = read_kill_switch(self._kube)
            except Exception as error:
                # Catch all exceptions, because the drill would no longer react to the kill switch if this thread died.
                if not isinstance(error, StepError):
                    log("kill-switch-read-failed", error=f"{type(error).__name__}: {error}")
                continue
            if is_switched_off(value):
                self.reason = kill_switch_message(value)
                return

    def stop(self) -> None:
        self._stopped.set()


@dataclass
class AbortLimits:
    """Tracks how long the group has had no quorum, no primary or no acknowledged write.

    Attributes:
        quorum_seconds: Maximum time without quorum.
        primary_seconds: Maximum time without a primary.
        writes_seconds: Maximum time without an acknowledged write.
        outage: Whether the fault is meant to remove quorum. If so, only `writes_seconds` can abort the drill.
        no_quorum_since: Time at which quorum was lost. None while the group has quorum.
        no_primary_since: Time at which the primary was lost. None while the group has a primary.
        last_write_at: Time of the last acknowledged write. None before the fault.
    """

    quorum_seconds: float = 30.0
    primary_seconds: float = 90.0
    writes_seconds: float = 120.0
    outage: bool = False
    no_quorum_since: float | None = None
    no_primary_since: float | None = None
    last_write_at: float | None = None

    @classmethod
    def of(cls, parameters: DrillParameters, *, outage: bool = False) -> AbortLimits:
        """Return the abort limits for a drill. Exceeding the downtime budget fails a drill but does not abort it.

        If the fault is an `outage`, only an explicit `abort-write-downtime-seconds` aborts the drill.
        """
        writes = parameters.abort_write_downtime_seconds
        if not writes:
            budget = parameters.max_write_downtime_seconds
            writes = math.inf if outage else max(WRITE_BUDGET_FACTOR * budget, MIN_WRITE_LIMIT_SECONDS)
        return cls(parameters.abort_no_quorum_seconds, parameters.abort_no_primary_seconds, writes, outage)

    def update_group(self, snapshot: GroupSnapshot) -> None:
        """Update the no-quorum and no-primary timers from a new snapshot."""
        if snapshot.topology.members:
            self.no_quorum_since = None
        elif self.no_quorum_since is None:
            self.no_quorum_since = snapshot.at
        if snapshot.topology.primary is not None:
            self.no_primary_since = None
        elif self.no_primary_since is None:
            self.no_primary_since = snapshot.at

    def update_writes(self, acknowledged_at: float | None, injected_at: float) -> None:
        """Record the time of the last acknowledged write, or the fault injection time if that is later."""
        self.last_write_at = max(acknowledged_at or 0.0, injected_at)

    def exceeded_limit(self, now: float, timeout_at: float) -> str:
        """Describe the limit that is exceeded at `now`, or return an empty string.

        Both times are seconds since the measurement started. `timeout_at` is the deadline for recovery.
        """
        if self.last_write_at is not None and now - self.last_write_at > self.writes_seconds:
            duration = now - self.last_write_at
            return f"no write was acknowledged for {duration:.0f} s (limit {self.writes_seconds:.0f} s)"
        if self.outage:
            return ""
        if self.no_quorum_since is not None and now - self.no_quorum_since > self.quorum_seconds:
            duration = now - self.no_quorum_since
            return f"the group had no quorum for {duration:.0f} s (limit {self.quorum_seconds:.0f} s)"
        if self.no_primary_since is not None:
            duration = now - self.no_primary_since
            if duration > self.primary_seconds:
                return f"the group had no primary for {duration:.0f} s (limit {self.primary_seconds:.0f} s)"
            if now >= timeout_at:
                return f"the group had no primary for {duration:.0f} s when the recovery timeout expired"
        return ""


StopReason = Callable[[], str]
"""A callback that returns the reason to stop a drill, or an empty string to continue."""


def recovery_timeout(fault: Fault, target: FaultTarget, hold_seconds: float) -> float:
    """Return the seconds allowed to restore full redundancy, including the time for the old pod to terminate."""
    termination_seconds = fault.termination_seconds(target)
    if not fault.replaces_pod:
        return termination_seconds + restarted_server_seconds(len(target.all_targets))
    # A pod that can run only on the drained node is pending for as long as the fault lasts.
    pending_seconds = fault.injection_timeout(target) + hold_seconds if fault.has_duration else 0.0
    return termination_seconds + new_pod_seconds(pending_seconds)

"""Injects a fault in a background thread, then stops it, rolls it back and verifies that it has ended."""

import threading

from steps.core.log import log
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.measurement import Measurement
from steps.drills.target import rollback_state
from steps.drills.workload.clock import Clock

INJECTION_END_TIMEOUT = 12.0
"""Time to wait at the end of a drill for a running `inject` or `stop` call.

After SIGTERM, a step has 30 s in total to clean up and write its outputs.
"""
STOP_RETRY_SECONDS = 1.0
"""Delay between attempts to stop a fault."""
TRIES = 3
"""Number of attempts to stop a fault, one second apart, before the drill reports that it may still be active."""


class Injection:
    """Injects and ends a single fault, and records both in the measurement. Not reusable.

    A fault that has a duration stays active for `hold_seconds`.
    """

    def __init__(
        self, fault: Fault, context: FaultContext, measurement: Measurement, clock: Clock, *, hold_seconds: float
    ) -> None:
        self._fault, self._context, self._measurement, self._clock = fault, context, measurement, clock
        self._hold_seconds = hold_seconds
        self._thread: threading.Thread | None = None
        self._release: threading.Thread | None = None
        self._release_began = 0.0

    def begin(self, target: FaultTarget) -> None:
        """Start injecting the fault in a background thread."""
        self._measurement.target = target
        self._measurement.injected_at = self._clock()
        self._thread = threading.Thread(target=self._inject, args=(target,), name="inject", daemon=True)
        self._thread.start()
        log("fault-injected", plan=self._measurement.plan)

    def _inject(self, target: FaultTarget) -> None:
        try:
            self._measurement.injector_evidence = self._fault.inject(self._context, target) or ""
        except Exception as error:
            # Record the injection error but keep measuring, because the fault may have taken effect anyway.
            self._measurement.injection_error = f"{type(error).__name__}: {error}"
        self._measurement.injected_until = self._clock()

    @property
    def under_way(self) -> bool:
        """Whether the fault's `inject` call is still running."""
        return self._thread is not None and self._thread.is_alive()

    def is_active(self, now: float) -> bool:
        """Return whether a timed fault is still active, and begin stopping it once `hold_seconds` has elapsed."""
        if not self._fault.has_duration:
            return False
        injected_until, release = self._measurement.injected_until, self._release
        if (
            self._measurement.released_at is not None
            or injected_until is None
            or now - injected_until < self._hold_seconds
        ):
            return self._measurement.released_at is None
        # Retry stopping the fault, so that one failed API request does not leave it active for the rest of the drill.
        if release is None or (not release.is_alive() and now - self._release_began >= STOP_RETRY_SECONDS):
            self._release, self._release_began = threading.Thread(target=self._stop, name="release", daemon=True), now
            self._release.start()
        return True

    def finish(self, *, undo: bool) -> None:
        """Stop the fault and verify that it has ended. Do nothing if no fault was injected.

        Args:
            undo: Whether to also roll back the fault's changes now. If false, the exit handler rolls them back later.
        """
        measurement, fault = self._measurement, self._fault
        if self._thread is None:
            return
        fault.interrupt()
        deadline = self._clock() + INJECTION_END_TIMEOUT
        # Wait for a running `inject` call first. Otherwise it could reapply the fault after the fault is stopped.
        for thread in (self._thread, self._release):
            if thread is not None:
                thread.join(max(0.0, deadline - self._clock()))
        for attempt in range(1, TRIES + 1):
            self._stop()
            measurement.still_acting = self._verify_stopped(undo=undo)
            if not measurement.still_acting:
                log("fault-verified-stopped", proof=measurement.fault_ended, undone=measurement.undone)
                return
            log("fault-still-active", attempt=attempt, why=measurement.still_acting)
            threading.Event().wait(1.0 if attempt < TRIES else 0.0)

    def _stop(self) -> None:
        """Stop a fault that has a duration. If this fails, the exit handler and the `reap` workflow retry later."""
        measurement = self._measurement
        if not self._fault.has_duration or measurement.released_at is not None:
            return
        try:
            self._fault.stop(self._context, measurement.target)
        except Exception as error:
            if (gap := f"the fault could not be stopped: {error}") not in measurement.gaps:
                measurement.gaps.append(gap)
            return
        measurement.released_at = self._clock()
        log("fault-stopped", after_seconds=round(measurement.released_at - (measurement.injected_at or 0.0), 3))

    def _verify_stopped(self, *, undo: bool) -> str:
        """Verify that the fault has ended, after rolling back its changes if `undo` is true.

        Return why the fault may still be active, or an empty string if it has ended.
        """
        measurement, target = self._measurement, self._measurement.target
        if self.under_way:
            return f"the injection did not finish within {INJECTION_END_TIMEOUT:.0f} s"
        try:
            if undo:
                measurement.undone += self._fault.undo(self._context, rollback_state(target))
            measurement.fault_ended = self._fault.verify_ended(self._context, target)
        except Exception as error:
            return f"{type(error).__name__}: {error}"
        return ""

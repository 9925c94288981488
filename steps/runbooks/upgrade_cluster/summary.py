"""The progress of an upgrade run, and the summary that is built from it."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from steps.cluster.changes.restart import RestartEvent
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement

ROUTERS = "routers"
"""Label of the Router upgrade in the downtime measurements. Server restarts are labelled with the pod name."""
SWITCH = "switch"


@dataclass
class RunSummary:
    """The progress of a run, from which its outputs and summary are built.

    Attributes:
        old: Version before the upgrade.
        resumed: Whether the run continues an interrupted attempt.
        events: The completed actions, in order.
        writes: The test clients, or None if the run does not measure downtime.
        impact: The measurements of the test clients, once they have stopped.
        failure: Reason why the upgrade failed. Empty if it succeeded.
    """

    cluster: str
    old: str
    resumed: bool = False
    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    failure: str = ""

    def record(self, progress: RestartEvent) -> None:
        """Log an event, and record it if it completes an action."""
        phases = {"switching": SWITCH, "restarting": progress.pod, "routers": ROUTERS}
        if self.writes is not None and progress.kind in phases:
            with self.writes.during(phases[progress.kind]):
                pass  # Entering the block starts a measurement phase, which lasts until the next phase starts.
        progress.write_log()
        if progress.kind in ("restarted", "switched", "routers-ready"):
            self.events.append(replace(progress))

    def measure(self) -> None:
        """Stop the test clients and store their measurements."""
        if self.writes is not None and self.impact is None:
            impact = self.writes.finish()
            self.impact = impact.resumed() if self.resumed else impact

    def impact_lines(self) -> list[str]:
        """Return the summary lines about the impact on the test clients."""
        return self.impact.lines() if self.impact else []

    @property
    def upgraded(self) -> list[str]:
        """Pods of the servers that were replaced."""
        return [event.pod for event in self.events if event.kind == "restarted"]

    def summary(self, versions: Sequence[str]) -> str:
        """Format the summary for a terminal."""
        lines = [f"{self.cluster}: {self.old} -> {', '.join(versions) or '?'}"]
        for event in self.events:
            key = {"switched": SWITCH, "routers-ready": ROUTERS}.get(event.kind, event.pod)
            action = {
                "switched": f"primary {event.previous} -> {event.pod}",
                "routers-ready": "Routers replaced",
                "restarted": f"{event.pod} replaced ({event.previous})",
            }[event.kind]
            outage = self.impact.of.get(key) if self.impact else None
            duration = f"{event.seconds:6.1f} s" if event.seconds else f"{'':8}"
            lines.append(f"  {action:<34}{duration}" + (f", {outage.longest:6.3f} s without a write" if outage else ""))
        failure = textwrap.wrap(self.failure, 76, initial_indent="  ", subsequent_indent="  ") if self.failure else []
        return "\n".join([*lines, *failure, *(f"  {line}" for line in self.impact_lines())])

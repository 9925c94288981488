"""The outputs and the progress of a runbook that measures the impact of a planned change with test clients."""

from collections.abc import Sequence
from typing import Any

from steps.cluster.operations.restarts.restart import RestartEvent
from steps.cluster.operations.restarts.restart_plan import RestartPlan
from steps.core.declare import parameter
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement

SWITCH = "switch"
"""Label of the primary switch in the downtime measurements. Restarts are labelled with the pod name."""
ROUTERS = "routers"
"""Label of the Routers' replacement in the downtime measurements."""

_PHASES = {"switching": SWITCH, "switched": SWITCH, "routers": ROUTERS, "routers-ready": ROUTERS}
_OUTPUTS = {
    "write_downtime_seconds": "Longest time without an acknowledged write, in seconds. Empty if it was not measured.",
    "lost_writes": "Number of acknowledged writes that are missing on a member. Empty if it was not measured.",
    "app_downtime_seconds": "Longest time without a successful response from the application, in seconds. Empty if no "
    "application was monitored.",
    "in_doubt_writes": "Number of writes whose outcome is unknown to the client.",
}


def measured_output(name: str) -> Any:
    """Declare one of the standard outputs of a measurement, such as `lost_writes`."""
    return parameter(_OUTPUTS[name], is_global=True)


class MeasuredRun:
    """Base class for a dataclass that follows the progress of a series of restarts.

    Attributes:
        events: The completed actions, in order.
        writes: The test clients, or None if the run does not measure downtime.
        impact: The measurements of the test clients, once they have stopped.
        resumed: Whether the run continues an interrupted attempt, whose measurements are lost.
    """

    events: list[RestartEvent]
    writes: WorkloadMeasurement | None
    impact: MeasuredImpact | None
    resumed: bool

    def record(self, progress: RestartEvent) -> None:
        """Log an event, and record it if it completes an action."""
        if progress.kind in ("restarting", "switching", "routers"):
            self.start_phase(_PHASES.get(progress.kind, progress.pod))
        progress.write_log()
        if progress.kind in ("restarted", "switched", "routers-ready"):
            self.events.append(progress)

    def start_phase(self, name: str) -> None:
        """Start a phase of the measurement, which lasts until the next phase starts."""
        if self.writes is not None:
            with self.writes.during(name):
                pass

    def measure(self) -> MeasuredImpact | None:
        """Stop the test clients, and store and return their measurements."""
        if self.writes is not None and self.impact is None:
            impact = self.writes.finish()
            self.impact = impact.resumed() if self.resumed else impact
        return self.impact

    @property
    def done_now(self) -> list[str]:
        """The pods that the current attempt has restarted."""
        return [event.pod for event in self.events if event.kind == "restarted"]

    def event_lines(self) -> list[str]:
        """Return a summary line for each restart and switch, with its duration and its write downtime."""
        lines = []
        for event in self.events:
            action = f"{event.pod} restarted ({event.previous})"
            if event.kind == "switched":
                action = f"primary {event.previous} -> {event.pod}"
            elif event.kind == "routers-ready":
                action = "Routers replaced"
            lines.append(f"  {action:<40}{event.seconds:6.1f} s{self.downtime_of(event)}")
        return lines

    def restart_summary(self, cluster: str, plan: RestartPlan, earlier: Sequence[str]) -> str:
        """Format the result of a rolling restart. `earlier` has the pods that an interrupted attempt restarted."""
        total = len({*plan.order, *earlier})
        heading = f"{cluster}: {len(earlier) + len(self.done_now)} of {total} restarted (method {plan.method})"
        skipped = [f"  {pod} had already been restarted" for pod in dict.fromkeys([*plan.done, *earlier])]
        return self.summary_after([heading, *skipped])

    def summary_after(self, lines: Sequence[str]) -> str:
        """Return a summary that begins with `lines`, followed by the completed actions and their impact."""
        return "\n".join([*lines, *self.event_lines(), *self.impact_lines()])

    def impact_outputs(self) -> dict[str, Any]:
        """Return the outputs about the test clients' writes, as keyword arguments for a step's outputs."""
        return {
            "write_downtime_seconds": self.impact.write_downtime if self.impact else None,
            "lost_writes": self.impact.lost if self.impact else None,
            "in_doubt_writes": self.impact.in_doubt if self.impact else None,
        }

    def impact_lines(self) -> list[str]:
        """Return the summary lines about the impact on the test clients."""
        return self.impact.lines() if self.impact else []

    def downtime_of(self, event: RestartEvent) -> str:
        """Return the end of an action's summary line, with its write downtime. It is empty if none was measured."""
        outage = self.impact.of.get(_PHASES.get(event.kind, event.pod)) if self.impact else None
        return f", {outage.longest:6.3f} s without a write" if outage else ""

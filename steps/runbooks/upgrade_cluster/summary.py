"""The progress of an upgrade run, and the summary that is built from it."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field

from steps.cluster.restarts.restart import RestartEvent
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement
from steps.orchestration.measured import MeasuredRun


@dataclass
class RunSummary(MeasuredRun):
    """The progress of a run, from which its outputs and summary are built.

    Attributes:
        old: Version before the upgrade.
        failure: Reason why the upgrade failed. Empty if it succeeded.
    """

    cluster: str
    old: str
    resumed: bool = False
    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    failure: str = ""

    @property
    def upgraded(self) -> list[str]:
        """Pods of the servers that were replaced."""
        return [event.pod for event in self.events if event.kind == "restarted"]

    def summary(self, versions: Sequence[str]) -> str:
        """Format the summary for a terminal."""
        lines = [f"{self.cluster}: {self.old} -> {', '.join(versions) or '?'}"]
        for event in self.events:
            action = {
                "switched": f"primary {event.previous} -> {event.pod}",
                "routers-ready": "Routers replaced",
                "restarted": f"{event.pod} replaced ({event.previous})",
            }[event.kind]
            duration = f"{event.seconds:6.1f} s" if event.seconds else f"{'':8}"
            lines.append(f"  {action:<34}{duration}{self.downtime_of(event)}")
        failure = textwrap.wrap(self.failure, 76, initial_indent="  ", subsequent_indent="  ") if self.failure else []
        return "\n".join([*lines, *failure, *(f"  {line}" for line in self.impact_lines())])

"""The progress of the `upgrade-cluster` step of earlier releases, which the frame now follows."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from steps.cluster.operations.restarts.restart import RestartEvent
from steps.core.text import wrapped
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement
from steps.orchestration.measured import MeasuredRun


@dataclass
class RunSummary(MeasuredRun):
    cluster: str
    old: str
    resumed: bool = False
    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    failure: str = ""

    upgraded = MeasuredRun.done_now

    def summary(self, versions: Sequence[str]) -> str:
        heading = f"{self.cluster}: {self.old} -> {', '.join(versions) or '?'}"
        return self.summary_after([heading, *wrapped(self.failure, "  ")])

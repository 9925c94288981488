"""The progress of the `set-resources` step of earlier releases, which the frame now follows."""

from dataclasses import dataclass, field

from steps.cluster.operations.restarts.restart import RestartEvent
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement
from steps.orchestration.measured import MeasuredRun
from steps.runbooks.set_resources.step import SetResourcesOutputs, outputs_of


@dataclass
class Progress(MeasuredRun):
    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    resumed: bool = False
    warnings: list[str] = field(default_factory=list)
    git_change: str = ""

    def outputs(self, lines: list[str]) -> SetResourcesOutputs:
        return outputs_of(self, self.summary_after(lines), self.warnings, self.git_change)

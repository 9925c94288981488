"""Parts of the `rolling-restart` step of earlier releases, whose work the frame now does."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime

from steps.cluster.locks.hold import lock_refusals
from steps.cluster.operations.restarts.restart import RestartEvent, reasons_not_to_restart
from steps.cluster.operations.restarts.restart_plan import Plan
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.text import DRY_RUN, DRY_RUN_REFUSED, numbered
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement
from steps.orchestration.frame.measured import NO_ROUTER
from steps.orchestration.measured import MeasuredRun

NAME = "rolling-restart"


@dataclass
class RunSummary(MeasuredRun):
    cluster: str
    plan: Plan
    started: datetime
    before: tuple[str, ...] = ()
    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    resumed: bool = False

    def complete(self) -> None:
        if self.resumed:
            self.before += tuple(pod for pod in self.plan.order if pod not in self.done_now)

    @property
    def restarted(self) -> list[str]:
        return [*self.before, *self.done_now]

    def summary(self) -> str:
        return self.restart_summary(self.cluster, self.plan, self.before)


def refusals(snapshot: ClusterSnapshot, workflow: str, *, measure: bool, allow_outage: bool = False) -> list[str]:
    reasons = reasons_not_to_restart(snapshot, allow_outage=allow_outage) + lock_refusals(snapshot.cluster, workflow)
    reasons += snapshot.cluster_set.switch_refusals(snapshot.topology.cluster)
    return [*reasons, NO_ROUTER] if measure and not snapshot.ready_routers else reasons


def describe_dry_run(restart_plan: Plan, reasons: Sequence[str], cluster: str) -> str:
    heading = DRY_RUN_REFUSED if reasons else f"{DRY_RUN} On cluster {cluster} this would:"
    return "\n".join([heading, *numbered(reasons or restart_plan.steps() or ["do nothing"])])

"""A change whose impact is measured by test clients that write through the Router."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cached_property

from steps.cluster.model.standby_role import role_of
from steps.cluster.operations.switching.rules import LONG_PAUSE_SECONDS
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import read_topology
from steps.core.declare import TargetOptions
from steps.core.errors import StepError, Temporary, VerdictFail
from steps.core.text import counted
from steps.core.threads import start_daemon
from steps.drills.workload.measure import (
    RESTART_INTERVAL_SECONDS,
    MeasuredImpact,
    WorkloadMeasurement,
    endpoint_to_watch,
)
from steps.drills.workload.verification import clear_unless_diverged
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.measured import ROUTERS, SWITCH, MeasuredRun
lazy from steps.drills.workload.app_endpoint import AppEndpoint

NO_ROUTER = "no Router is ready, so downtime cannot be measured; check the Router pods, or set measure=false"

_SAMPLE_SECONDS = 0.1
_PHASE_NAMES = {SWITCH: "the switch of the primary", ROUTERS: "the replacement of the Routers", "start": "the change"}


class MeasuredChange[Options: TargetOptions, Outputs, Found](Change[Options, Outputs, Found], MeasuredRun):
    """A change with the option `measure`, and optionally `app_url` and `app_verify_tls`.

    The step fails with the verdict FAIL if an acknowledged write is missing on a member.

    Attributes:
        interval: Seconds between the writes of each client.
        completed: The start of a sentence that says that the change itself succeeded.
        measures: Whether the clients run. They do not if the option or the plan says so, nor on a standby.
    """

    interval = RESTART_INTERVAL_SECONDS
    completed = "The change was applied"
    polls_stop_reason = True

    def __init__(self, options: Options) -> None:
        super().__init__(options)
        self.measures = options.measure
        self.events = []
        self.writes = None
        self.impact = None
        self.resumed = False

    @cached_property
    def app_endpoint(self) -> AppEndpoint | None:
        options = self.options
        if options.app_verify_tls is None:  # The runbook does not monitor an application.
            return None
        return endpoint_to_watch(self.handle, options.app_url, options.app_verify_tls, measure=options.measure)

    def note_plan(self, plan: Plan[Found]) -> None:
        self.measures = self.measures and plan.measures and role_of(self.resource).is_primary

    def start_refusals(self, found: Found | None) -> list[str]:
        self.app_endpoint  # noqa: B018 (an invalid URL must also fail a dry run)
        refusals = super().start_refusals(found)
        has_no_router = self.measures and not self.snapshot.ready_routers
        return [*refusals, NO_ROUTER] if has_no_router else refusals

    @contextmanager
    def observe(self) -> Iterator[None]:
        self.resumed = self.interrupted is not None
        if not self.measures:
            yield
            return
        clients = WorkloadMeasurement(
            self.handle,
            self.workflow,
            app_endpoint=self.app_endpoint,
            stop_reason=self.stop_reason,
            interval=self.interval,
        )
        with clients as self.writes, self._saving_downtime(clients):
            try:
                yield
            except StepError as error:
                # Keep the measurements of a failed change, unless the step is being stopped or will be retried.
                if not isinstance(error, Temporary) and not self.stop_reason():
                    with suppress(StepError):
                        self.measure()
                raise

    @contextmanager
    def _saving_downtime(self, clients: WorkloadMeasurement) -> Iterator[None]:
        """Keep the longest outage in the run's history while it grows, because the pod may be killed at any time."""
        has_ended = threading.Event()

        def sample() -> float:
            longest = 0.0
            next_save = 0.0
            while not has_ended.wait(_SAMPLE_SECONDS):
                longest = max(longest, clients.seconds_without_write())
                if longest >= next_save:
                    self._save_downtime(longest)
                    next_save = 1.1 * longest + 0.5  # Each update of the InnoDBCluster also wakes the operator.
            return longest

        sampling = start_daemon(sample)
        try:
            yield
        finally:
            has_ended.set()
            sampled = sampling.result()
            if self.impact:
                self._save_impact(self.impact)
            else:
                self._save_downtime(sampled)

    def _save_downtime(self, seconds: float) -> None:
        with self.history_store.updating() as history:
            history.write_downtime = max(history.write_downtime or 0.0, seconds)

    def _save_impact(self, impact: MeasuredImpact) -> None:
        """Replace the samples of this attempt with its exact result."""
        seconds = impact.write.longest
        with self.history_store.updating() as history:
            history.write_downtime = max(self.earlier.history.write_downtime or 0.0, seconds)
            # A known cause takes less time than the outage, because the Routers must still follow.
            is_explained = history.pause_seconds > seconds / 2
            if seconds > LONG_PAUSE_SECONDS and not is_explained:
                phase = max(impact.of, key=lambda name: impact.of[name].longest, default="start")
                action = _PHASE_NAMES.get(phase, f"the restart of {phase}")
                history.add_pause(seconds, f"no write passed through the Router during {action}")

    def conclude(self, found: Found) -> None:
        impact = self.measure()
        if impact is None:
            if self.resumed:
                self._delete_test_rows()
        elif impact.verification.diverged:
            raise VerdictFail(f"{self.completed}. {impact.verification.divergence_report}")
        elif impact.lost:
            raise VerdictFail(
                f"{self.completed}, but {counted(impact.lost, 'acknowledged write')} could not be found on every "
                f"member: {'; '.join(impact.lines())}. Run check-cluster before any other runbook."
            )

    def current_primary(self) -> str:
        """Return the primary's pod for the outputs, or an empty string if it cannot be determined."""
        try:
            return read_topology(self.handle).primary_pod
        except StepError:
            return ""

    def _delete_test_rows(self) -> None:
        """Delete the rows that the clients of an interrupted attempt have written."""
        with primary_session(self.handle) as connection:
            clear_unless_diverged(self.handle, connection, {self.workflow})

"""Injects a fault and measures its effect in a single process, so that all times come from one clock.

A drill runs the safety checks, acquires the cluster lock, starts the clients and waits for a steady state. It then
injects the fault, waits until the group recovers or a limit is exceeded, and keeps measuring for `settle-seconds`.
Failures after the injection are recorded in the measurement instead of being raised, because they are part of the
result.
"""

import os
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, fields, replace
from typing import Any

from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, require_verified_router
from steps.cluster.locks import cluster_lock, journal, past_runs
from steps.cluster.locks.history import HistoryStore
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.model.client import Kube
from steps.cluster.operations.event_handover import keeping_events
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state import ledger as ledger_table
from steps.cluster.state.topology import RECOVERING
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.outputs import report_unchanged
from steps.drills.abort_limits import AbortLimits, KillSwitch, StopReason, recovery_timeout
from steps.drills.application import application_of
from steps.drills.catch_up import CatchUp
from steps.drills.facts import DrillFacts
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.samples import GroupSnapshot, GroupViewAggregator
from steps.drills.guards import require_safe
from steps.drills.injection import Injection
from steps.drills.measurement import Measurement
from steps.drills.options import DrillParameters, MeasureOptions
from steps.drills.sampler import GroupSampler
from steps.drills.target import (
    as_last_seen,
    choose_target,
    primary_of,
    read_settings,
    read_versions,
    require_preconditions,
    rollback_state,
)
from steps.drills.workload import http_clients
from steps.drills.workload.app_endpoint import AppEndpoint
from steps.drills.workload.attempts import (
    STEADY_LIMIT_SECONDS,
    Attempt,
    Outcome,
    last_acknowledged,
    steady_since,
    unsteady,
)
from steps.drills.workload.backlog import describe_backlog
from steps.drills.workload.clock import Clock, Heartbeat, short_switch_interval
from steps.drills.workload.http_summary import as_attempts
from steps.drills.workload.write_clients import Endpoint, WorkloadClients

TICK_SECONDS = 0.05
PROOF_SECONDS = 0.2
"""Interval at which the samples are checked for proof that the fault took effect."""
WRITES_SECONDS = 0.25
"""Interval at which the drill looks up the time of the last acknowledged write."""

APPLICATION_SECONDS = 30.0
"""Extra time for the application to recover once the group has recovered. A longer outage is reported as ongoing."""


@contextmanager
def reporting_refusal(kube: Kube, workflow: str) -> Iterator[None]:
    """Spare a drill its exit handler if it is refused without the cluster lock, such as after an approval."""
    try:
        yield
    except Refused:
        with suppress(StepError):  # If the journal cannot be read, the exit handler runs.
            if journal.find(kube, workflow) is None:
                report_unchanged()
        raise


def run_drill(
    options: MeasureOptions, facts: DrillFacts, context: FaultContext, fault: Fault, stop_reason: StopReason
) -> Measurement:
    """Run a drill with the options of its step. Parameters that the step lacks keep their defaults."""
    endpoint = application_of(context.cluster.kube, options)
    values: dict[str, Any] = asdict(options) | {"app_url": endpoint.url if endpoint else ""}
    names = values.keys() & {each.name for each in fields(DrillParameters)}
    parameters = DrillParameters(**{name: values[name] for name in names})
    context = replace(context, switch_rules=SwitchRules.of(options))
    by_hand = not os.environ.get("TIPHYS_WORKFLOW")
    drill = Drill(facts, context, fault, parameters, app_endpoint=endpoint, stop_reason=stop_reason, by_hand=by_hand)
    return drill.measure()


class Drill:
    """Runs one drill, from acquiring the cluster lock to returning the measurement. Not reusable.

    Args:
        facts: Inputs of the safety checks. The drill repeats the checks before it starts.
        app_endpoint: Application to monitor, if any.
        stop_reason: Polled throughout the drill. A non-empty result aborts it.
        by_hand: Whether the drill runs outside a workflow, in which case its lock has an expiry time.
    """

    def __init__(
        self,
        facts: DrillFacts,
        context: FaultContext,
        fault: Fault,
        parameters: DrillParameters,
        *,
        app_endpoint: AppEndpoint | None = None,
        stop_reason: StopReason = lambda: "",
        by_hand: bool = False,
    ) -> None:
        self._facts, self._context, self._fault, self._parameters = facts, context, fault, parameters
        self._stop_reason, self._by_hand = stop_reason, by_hand
        self._clock = Clock()
        self._app_endpoint = app_endpoint
        self._http_clients = http_clients.HttpClients(app_endpoint, self._clock) if app_endpoint else None
        self._aggregator = GroupViewAggregator(facts.cluster, facts.topology.expected)
        self._snapshots: list[GroupSnapshot] = []  # One for each member sample that has been processed.
        self._abort_limits = AbortLimits.of(parameters, outage=fault.outage)

    def measure(self) -> Measurement:
        """Run the drill and return its measurement.

        Raises:
            Refused: A safety check failed or the cluster is not steady. No fault was injected.
            StepError: The drill could not start. No fault was injected.
        """
        facts, context, fault, parameters = self._facts, self._context, self._fault, self._parameters
        require_safe(facts, fault)
        primary = primary_of(facts.topology)
        target = choose_target(context, fault, facts.topology)
        require_preconditions(context, fault, target)
        lock = cluster_lock.ClusterLock(
            facts.workflow, fault.name, cluster_lock.now(), rollback_state(target), self._expiry(target)
        )
        # The lock must outlive this step, because `drill-undo` reads it to undo the fault and then releases it.
        acquire_lock(context.cluster, lock)
        log("lock-acquired", run=facts.workflow, fault=fault.name, primary=target.pod)
        with primary.session(context.cluster.credentials) as connection:
            ledger_table.prepare(connection, facts.workflow)
        self._measurement = Measurement(
            run=facts.workflow,
            namespace=context.cluster.namespace,
            cluster=facts.cluster,
            expected=facts.topology.expected,
            fault=fault.name,
            event=fault.event,
            plan=fault.describe(target),
            parameters=asdict(parameters) | {"timeout_seconds": self._recovery_seconds(target)},
            started_at=self._clock.started_at.isoformat(timespec="milliseconds"),
            target=target,
            settings=read_settings(context, primary),
            versions=read_versions(context, primary),
        )
        self._sampler = GroupSampler(context.cluster, self._clock)
        self._ledger = self._make_ledger()
        self._injection = Injection(
            fault, self._injection_context(), self._measurement, self._clock, hold_seconds=parameters.hold_seconds
        )
        self._heartbeat = Heartbeat(self._clock)
        self._switch = KillSwitch(context.cluster.kube)
        with (
            short_switch_interval(),
            guarding_joins(context.cluster),
            keeping_events(context.cluster, seconds=0),
        ):
            self._heartbeat.start()
            self._switch.start()
            try:
                self._sampler.start()
                self._ledger.start()
                if self._http_clients:
                    self._http_clients.start()
                self._wait_until_steady()
                self._inject_and_watch()
            finally:
                self._finish()
        if target.preferred_primary:
            history = HistoryStore(context.cluster, facts.workflow).read()
            self._measurement.ended_sessions = history.ended_sentences()
        if self._measurement.end == "timeout" and self._snapshots:
            self._add_backlogs()
        return self._measurement

    def _injection_context(self) -> FaultContext:
        """Return the context with which a switchover stops waiting when the drill ends."""

        def start_timeline() -> None:
            # The clients keep working during the wait for sessions, so it is not a phase of the failover.
            self._measurement.injected_at = self._clock()

        rules = replace(
            self._context.switch_rules,
            workflow=self._facts.workflow,
            stop_reason=lambda: self._measurement.end_reason,
            on_start=start_timeline,
        )
        return replace(self._context, switch_rules=rules, hold_seconds=self._parameters.hold_seconds)

    def _add_backlogs(self) -> None:
        """Add the backlog of each recovering member to the reason for a timeout."""
        topology = self._snapshots[-1].topology
        if topology.primary is None:
            return
        address_of = self._sampler.pods.address
        primary = replace(topology.primary, address=address_of(topology.primary.pod))
        for member in topology.members:
            if member.state == RECOVERING:
                located = replace(member, address=address_of(member.pod))
                self._measurement.end_reason += (
                    f"; {describe_backlog(located, primary, self._context.cluster.credentials)}"
                )

    def _expiry(self, target: FaultTarget) -> str:
        if not self._by_hand:
            return ""
        p = self._parameters
        seconds = 600 + p.steady_seconds + self._wait_seconds(target) + p.settle_seconds
        seconds += p.max_app_downtime_seconds or 0.0
        return self._clock.wall(self._clock() + seconds).isoformat(timespec="seconds")

    def _wait_seconds(self, target: FaultTarget) -> float:
        """Return the total seconds allowed from the start of the injection until the group has recovered."""
        hold_seconds = self._parameters.hold_seconds if self._fault.has_duration else 0.0
        switch_seconds = self._context.switch_rules.total_seconds if target.preferred_primary else 0.0
        return self._fault.injection_timeout(target) + switch_seconds + hold_seconds + self._recovery_seconds(target)

    def _recovery_seconds(self, target: FaultTarget) -> float:
        """Return the seconds allowed for recovery after the fault ends.

        This is `timeout-seconds` if that is set, and otherwise the fault's default.
        """
        parameters = self._parameters
        return parameters.timeout_seconds or recovery_timeout(self._fault, target, parameters.hold_seconds)

    def _make_ledger(self) -> WorkloadClients:
        address = self._context.cluster.kube.service_address(self._facts.cluster)
        require_verified_router(address, self._context.cluster.credentials)
        parameters = self._parameters
        return WorkloadClients(
            self._facts.workflow,
            Endpoint(address, ROUTER_RW_PORT, self._context.cluster.credentials),
            Endpoint(address, ROUTER_RO_PORT, self._context.cluster.credentials),
            self._clock,
            interval=parameters.write_interval_ms / 1000,
            writers=parameters.writers,
            readers=parameters.readers,
        )

    def _must_stop(self) -> str:
        return self._stop_reason() or self._switch.reason

    def _wait_until_steady(self) -> None:
        required_seconds = self._parameters.steady_seconds
        # This loop does not use `poll`, because its deadline includes a period on the measurement clock.
        deadline = self._clock() + required_seconds + STEADY_LIMIT_SECONDS
        while True:
            threading.Event().wait(TICK_SECONDS)
            self._read_samples()
            if reason := self._must_stop():
                raise Refused(
                    f"The drill was stopped while waiting for a steady state: {reason}. No fault was injected."
                )
            now = self._clock()
            clients = [*self._ledger.attempts("write"), *self._ledger.attempts("read")]
            users = [as_attempts(self._http_clients.requests)] if self._http_clients else []
            steady_from = steady_since([*clients, *users], now)
            if steady_from is not None and now - steady_from >= required_seconds and self._group_is_whole():
                self._require_same_primary()
                self._measurement.steady_from = steady_from
                log("steady-state-reached", seconds=round(now - steady_from, 2))
                return
            if now > deadline:
                self._require_application(clients, required_seconds, now)
                raise Refused(
                    f"The cluster did not reach a steady state within {required_seconds + STEADY_LIMIT_SECONDS:.0f} "
                    f"s, so no fault was injected: {unsteady(clients, required_seconds, now)}. Run check-cluster and "
                    "check the Router's log."
                )

    def _require_same_primary(self) -> None:
        """Refuse if the primary changed after the target was chosen, because the fault would hit the wrong member."""
        target, primary = self._measurement.target, self._snapshots[-1].topology.primary
        if primary is None or primary.id != target.old_primary:
            new_name = primary.pod or primary.id if primary is not None else "none"
            raise Refused(
                f"The primary changed after {target.pod} was chosen as the target (current primary: {new_name}). No "
                "fault was injected. Find out why the primary changed, then run the drill again."
            )

    def _require_application(self, clients: Sequence[Sequence[Attempt]], required_seconds: float, now: float) -> None:
        """Refuse the drill if the cluster is in a steady state but the application is not."""
        steady_from = steady_since(clients, now)
        if (
            self._app_endpoint is None
            or self._http_clients is None
            or steady_from is None
            or now - steady_from < required_seconds
            or not self._group_is_whole()
        ):
            return
        steady_from = steady_since([as_attempts(self._http_clients.requests)], now)
        if steady_from is None or now - steady_from < required_seconds:
            problem = http_clients.unsteady(self._http_clients.requests, required_seconds, now)
            raise Refused(http_clients.refusal(self._app_endpoint, self._http_clients.died or problem))

    def _group_is_whole(self) -> bool:
        return bool(self._snapshots) and self._snapshots[-1].topology.is_whole

    def _read_samples(self) -> None:
        """Process the member samples that have arrived since the last call."""
        samples = self._sampler.samples
        for sample in samples[len(self._snapshots) :]:
            snapshot = self._aggregator.add(sample)
            self._snapshots.append(snapshot)
            self._abort_limits.update_group(snapshot)

    def _record_injection(self, target: FaultTarget) -> None:
        """Record the fault before it is injected, so that a later attempt of this run ends the drill instead."""
        facts = self._facts
        state = {"target": (target.router or target).pod}
        record = past_runs.PastRun(workflow=facts.workflow, operation=self._fault.name, state=state)
        if not past_runs.add(self._context.cluster, record, needs_lock=True):
            raise Temporary("Another attempt of this run has injected the fault. A retry of this step ends the drill.")

    def _inject_and_watch(self) -> None:
        measurement, fault, injection = self._measurement, self._fault, self._injection
        target = as_last_seen(measurement.target, self._sampler)
        self._record_injection(target)
        injection.begin(target)
        injected_at = proof_checked_at = writes_checked_at = measurement.injected_at or 0.0
        proof: Proof | None = None
        recovered_at: float | None = None
        timeout_at = injected_at + self._wait_seconds(target)
        catch_up = CatchUp(
            self._sampler.pods.address, self._context.cluster.credentials, self._recovery_seconds(target)
        )
        # A given timeout is a budget. Outside a workflow, the lock would expire during a longer wait.
        may_extend = not (self._parameters.timeout_seconds or self._by_hand)
        while True:
            threading.Event().wait(TICK_SECONDS)
            self._read_samples()
            now = self._clock()
            if now - writes_checked_at >= WRITES_SECONDS:
                writes_checked_at = now
                self._abort_limits.update_writes(last_acknowledged(self._ledger.attempts("write")), injected_at)
            if reason := self._must_stop() or self._abort_limits.exceeded_limit(now, timeout_at):
                return self._end("aborted", reason)
            if proof is None and now - proof_checked_at >= PROOF_SECONDS:
                proof_checked_at = now
                proof = measurement.proof = fault.proof(target, self._evidence())
                if proof is not None:
                    log("fault-took-effect", after_seconds=round(proof.at - injected_at, 3), proof=proof.text)
            if proof is None and not injection.under_way:
                proof_limit = 5.0 if measurement.injection_error else fault.detection_timeout(target)
                if now - (measurement.injected_until or injected_at) > proof_limit:
                    return self._end("not-landed", f"no proof that the fault took effect within {proof_limit:.0f} s")
            fault_over = not injection.is_active(now) and not injection.under_way
            is_serving = proof is not None and fault_over and self._writes_flow(proof)
            has_recovered = is_serving and self._group_is_whole() and fault.has_recovered(target, self._evidence())
            self._ledger.set_slow(is_serving and not has_recovered)
            recovered_at = (recovered_at if recovered_at is not None else now) if has_recovered else None
            if (
                recovered_at is not None
                and now - recovered_at >= self._parameters.settle_seconds + self._application_grace(now)
            ):
                return self._end("recovered", "the group was fully ONLINE and writes succeeded")
            # Only a cluster that serves writes is read, because a slow reading would delay the abort limits.
            catch_up.observe(self._snapshots[-1].topology if is_serving else None)
            is_extended = may_extend and not catch_up.has_stalled
            if recovered_at is None and now >= timeout_at and not is_extended:
                return self._end("timeout", self._describe_timeout(target, catch_up))

    def _describe_timeout(self, target: FaultTarget, catch_up: CatchUp) -> str:
        summary = "no member sample was received"
        if self._snapshots:
            topology = self._snapshots[-1].topology
            summary = "; ".join(filter(None, [topology.summary(), catch_up.describe(topology)]))
        return f"the group did not recover within {self._recovery_seconds(target):.0f} s: {summary}"

    def _application_grace(self, now: float) -> float:
        """Return the extra seconds to wait for the application, which may reconnect later than the SQL clients."""
        if self._http_clients is None:
            return 0.0
        steady_from = steady_since([as_attempts(self._http_clients.requests)], now)
        is_steady = steady_from is not None and now - steady_from >= self._parameters.settle_seconds
        if is_steady or self._http_clients.died:
            return 0.0
        return max(APPLICATION_SECONDS, self._parameters.max_app_downtime_seconds or 0.0)

    def _end(self, end: str, reason: str) -> None:
        if end == "aborted" and self._measurement.proof is None:
            # Check once more whether the fault took effect, because new samples may have arrived before the abort.
            self._measurement.proof = self._fault.proof(self._measurement.target, self._evidence())
        log("observation-ended", end=end, reason=reason)
        self._measurement.end, self._measurement.end_reason = end, reason

    def _evidence(self) -> Evidence:
        injected_at = self._measurement.injected_at
        assert injected_at is not None
        sampler, m = self._sampler, self._measurement
        evidence_at = m.injected_until or 0.0
        return Evidence(
            injected_at, sampler.pods.samples, sampler.samples, self._snapshots, m.injector_evidence, evidence_at
        )

    def _writes_flow(self, proof: Proof) -> bool:
        """Return whether the current primary has acknowledged a write since the fault took effect."""
        primary = self._snapshots[-1].topology.primary
        return primary is not None and any(
            attempt.outcome is Outcome.ACKNOWLEDGED and attempt.server == primary.id and attempt.start > proof.at
            for attempts in self._ledger.attempts("write")
            for attempt in attempts[-5:]
        )

    def _finish(self) -> None:
        """Stop all threads and the fault, regardless of how the drill ended, and complete the measurement."""
        measurement = self._measurement
        # If the cluster did not recover, undo the fault now instead of leaving that to the exit handler.
        self._injection.finish(undo=measurement.end != "recovered")
        measurement.ended_at = self._clock()
        measurement.evictions = self._fault.eviction_records()
        measurement.clients = self._ledger.stop() if self._ledger.clients[0].ident else []
        if self._http_clients:
            measurement.requests = self._http_clients.stop(measurement.ended_at)
            if self._http_clients.died:
                measurement.gaps.append(f"application monitoring stopped early: {self._http_clients.died}")
        self._sampler.stop()
        self._switch.stop()
        self._heartbeat.stop()
        measurement.members, measurement.pods = self._sampler.samples, self._sampler.pods.samples
        measurement.stalls, measurement.latest_beat = self._heartbeat.stalls, self._heartbeat.latest
        if failures := self._sampler.pods.failures:
            measurement.gaps.append(f"{failures} attempts to read the pods from the API server failed")
        if measurement.injection_error:
            measurement.gaps.append(f"the injection reported an error: {measurement.injection_error}")
        outcomes = Counter(attempt.outcome.value for attempts in measurement.of_kind("write") for attempt in attempts)
        log("writes-measured", **outcomes)

"""Measures downtime and lost writes while a runbook other than a drill changes a cluster.

Example::

    with WorkloadMeasurement(kube, "demo", credentials, workflow) as writes:
        with writes.during("switch"):
            move_primary(...)
        writes.reach(new_primary, limit=30)
        impact = writes.finish()
    impact.write_downtime, impact.of["switch"], impact.lost

The clients, the definition of downtime (:mod:`steps.drills.workload.downtime`) and the check for lost writes
(:mod:`steps.drills.workload.verification`) are the same as in a drill. The test rows are removed at the end, unless the
members disagree about them. An application can be monitored at the same time
(:mod:`steps.drills.workload.http_clients`), but its failures never stop the runbook.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from types import TracebackType

from steps.clients.mysql.connection import ROUTER_RW_PORT, require_verified_router
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state import ledger as ledger_table
from steps.cluster.state.primary import primary_session
from steps.core.errors import BadParameters, Refused, StepError, TimedOut
from steps.core.log import log
from steps.core.polling import poll
from steps.drills.workload.app_endpoint import AppEndpoint, find_app_endpoint
from steps.drills.workload.attempts import STEADY_LIMIT_SECONDS, Outcome, last_acknowledged, steady_since, unsteady
from steps.drills.workload.clock import Clock, Heartbeat, short_switch_interval
from steps.drills.workload.downtime import Downtime, downtime
from steps.drills.workload.http_clients import HttpClients
from steps.drills.workload.http_summary import HttpAvailability, summarize
from steps.drills.workload.verification import Verification, clear_unless_diverged, verify
from steps.drills.workload.write_clients import ClientHistory, ClientRecord, Endpoint, WorkloadClients

INTERVAL_SECONDS = 0.02
RESTART_INTERVAL_SECONDS = 0.1
"""Interval between test writes while servers are restarted.

It is longer than the default, because a member is down for minutes and must then apply every write that it missed.
"""
WRITERS = 4
STEADY_SECONDS = 2.0
"""Seconds of error-free writes required before the first action. The baseline interval is measured in this period."""
SETTLE_SECONDS = 1.0
"""Seconds that clients keep writing after the last action, so that delayed effects are measured."""
TICK_SECONDS = 0.02
EARLIER = "an earlier attempt was interrupted, and its writes are not included"


@dataclass(frozen=True)
class MeasuredImpact:
    """The measured impact of a runbook on clients.

    Attributes:
        write: Write downtime from the start of the first action to the end of the measurement.
        of: Write downtime of each action by name, from its start to the start of the next action.
        gaps: Reasons why the measurement may be incomplete.
        partial: Whether the run was resumed, so that the measurements of an earlier attempt are missing.
        application: Availability of the application. None if no application was monitored.
    """

    write: Downtime
    of: dict[str, Downtime]
    verification: Verification
    gaps: tuple[str, ...] = ()
    partial: bool = False
    application: HttpAvailability | None = None

    def resumed(self) -> MeasuredImpact:
        """Return a copy of this result that is marked as partial. Use it if the run resumed after an interruption."""
        return replace(self, gaps=(*self.gaps, EARLIER), partial=True)

    @property
    def write_downtime(self) -> float | None:
        """Longest write downtime in seconds, rounded to milliseconds. None if the measurement is partial."""
        return None if self.partial else round(self.write.longest, 3)

    @property
    def app_downtime(self) -> float | None:
        """Longest application downtime in seconds. None if the result is partial or no application was monitored."""
        return None if self.partial or self.application is None else round(self.application.downtime.longest, 3)

    @property
    def lost(self) -> int | None:
        """Number of acknowledged writes missing on any member. None if the check was incomplete and found no loss."""
        is_complete = not self.verification.unchecked and not self.partial
        return len(self.verification.lost) if self.verification.lost or is_complete else None

    @property
    def in_doubt(self) -> int:
        """Number of writes whose outcome the client does not know."""
        return self.verification.in_doubt

    def lines(self) -> list[str]:
        """Format the results as lines of at most 56 columns, followed by any gaps in the measurement."""
        verification = self.verification
        lines = [
            f"longest write downtime: {_format_downtime(self.write_downtime)}",
            f"writes: {verification.acknowledged} acknowledged, {'?' if self.lost is None else self.lost} lost, "
            f"{verification.in_doubt} in doubt",
        ]
        if verification.diverged:
            lines.append("the members have diverged: see tiphys.ledger")
        if self.application is not None:
            before = self.application.spans["before"]
            lines += [
                f"longest application downtime: {_format_downtime(self.app_downtime)}",
                f"application: {self.application.failed} of {self.application.requests} requests failed",
            ]
            lines += [f"  before the change: {before.failed} of {before.requests} failed"] if before.failed else []
        return lines + [f"incomplete measurement: {gap}" for gap in self.gaps]


def _format_downtime(seconds: float | None) -> str:
    """Format a downtime. If only part of the run was measured, show it as unknown rather than understate it."""
    return "unknown" if seconds is None else f"{seconds:.3f} s"


def endpoint_to_watch(
    cluster: ClusterHandle, app_url: str | None, verify_tls: bool, *, measure: bool
) -> AppEndpoint | None:
    """Return the application to monitor, or None if none is configured or `measure` is false.

    Raises:
        BadParameters: `app_url` is set although `measure` is false, or the cluster's annotation is not a valid URL.
    """
    if not measure and app_url is not None:
        raise BadParameters("app-url requires measure=true. Set measure=true, or omit app-url.")
    return find_app_endpoint(cluster, app_url, verify_tls=verify_tls) if measure else None


@dataclass
class _Record(ClientHistory):
    run: str
    cluster: str
    clients: list[ClientRecord]


class WorkloadMeasurement:
    """A single-use context manager that runs clients writing through a cluster's Router.

    Args:
        run: Workflow name, which identifies this run's test rows.
        stop_reason: Polled while waiting for a steady state. A non-empty result cancels the wait.
        interval: Seconds between the writes of each client.
    """

    def __init__(
        self,
        cluster: ClusterHandle,
        run: str,
        *,
        app_endpoint: AppEndpoint | None = None,
        stop_reason: Callable[[], str] = lambda: "",
        interval: float = INTERVAL_SECONDS,
    ) -> None:
        self._cluster, self._run = cluster, run
        self._stop_reason, self._app_endpoint = stop_reason, app_endpoint
        self._clock = Clock()
        self._http_clients = HttpClients(app_endpoint, self._clock) if app_endpoint else None
        self._heartbeat = Heartbeat(self._clock)
        self._actions: list[tuple[str, float]] = []
        self._steady_from = 0.0
        self._settings = ExitStack()
        self._running = self._ledger_cleared = False
        endpoint = Endpoint(cluster.kube.service_address(cluster.name), ROUTER_RW_PORT, cluster.credentials)
        require_verified_router(endpoint.host, cluster.credentials)
        self._ledger = WorkloadClients(run, endpoint, None, self._clock, interval=interval, writers=WRITERS, readers=0)

    def __enter__(self) -> WorkloadMeasurement:
        """Start the clients, and wait until they have been writing for `STEADY_SECONDS` without a failure.

        Raises:
            Refused: Writes did not reach a steady state in time. Nothing was changed.
            Temporary: The cluster has no primary.
        """
        self._on_primary(prepare=True)
        self._settings.enter_context(short_switch_interval())
        self._heartbeat.start()
        self._ledger.start()
        if self._http_clients is not None:
            self._http_clients.start()
        self._running = True
        try:
            self._wait_until_steady()
        except BaseException:
            self._stop()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop the clients and remove their rows, unless `finish` has already done so."""
        self._stop()

    @contextmanager
    def during(self, name: str) -> Iterator[None]:
        """Record the start of a named action, so that its downtime is reported separately."""
        self._actions.append((name, self._clock()))
        yield

    def seconds_without_write(self) -> float:
        """Return the time since the last acknowledged write, or 0 if the clients have stopped."""
        now = self._clock()
        last = last_acknowledged(self._ledger.attempts("write"))
        return max(0.0, now - last) if self._running and last is not None else 0.0

    def reach(self, server: str, limit: float) -> float:
        """Wait until the Router sends writes to a server, and return the elapsed seconds.

        Args:
            server: `server_uuid` of the server.
            limit: Timeout in seconds.

        Raises:
            TimedOut: The server acknowledged no write that started after this call.
        """
        started_at = self._clock()
        for _ in poll(limit, interval=TICK_SECONDS):
            for attempts in self._ledger.attempts("write"):
                for attempt in attempts[-5:]:
                    acknowledged = attempt.outcome is Outcome.ACKNOWLEDGED and attempt.end is not None
                    if acknowledged and attempt.server == server and attempt.start > started_at:
                        return self._clock() - started_at
        last_attempts = [attempts[-1] for attempts in self._ledger.attempts("write") if attempts]
        attempts_text = ", ".join(f"{a.outcome} by {a.server or 'no server'} (error {a.code})" for a in last_attempts)
        raise TimedOut(
            f"The Router of {self._cluster} did not send a write to server {server} within {limit:.0f} s. Last "
            f"client attempts: {attempts_text or 'none'}. The Router's metadata may be stale. Check its log and run "
            "check-cluster."
        )

    def finish(self) -> MeasuredImpact:
        """Wait `SETTLE_SECONDS`, stop the clients, verify the writes on every member, and return the impact.

        Raises:
            Temporary: The primary became unavailable during the verification.
        """
        threading.Event().wait(SETTLE_SECONDS)
        until = self._clock()
        record = _Record(self._run, self._cluster.name, self._stop_clients())
        verification = verify(self._cluster.kube, record)
        self._ledger_cleared = True
        self._on_primary(prepare=False)
        acknowledged, started = record.acknowledged("write"), self._steady_from
        starts = [at for _, at in self._actions] or [started]
        ends = [*starts[1:], until]
        downtimes = {
            name: downtime(acknowledged, started, at, end, baseline_end=starts[0])
            for (name, at), end in zip(self._actions, ends, strict=False)
        }
        write = downtime(acknowledged, started, starts[0], until)
        stalled = sum(stall.overlap(starts[0], until) for stall in self._heartbeat.stalls)
        gaps = [f"client {item.client} crashed: {item.died}" for item in record.clients if item.died]
        gaps += [f"the measuring process stalled for {stalled:.1f} s"] if stalled else []
        gaps += [f"not checked for lost writes: {item}" for item in verification.unchecked]
        application = None
        if self._http_clients is not None and self._app_endpoint is not None:
            application = summarize(
                self._app_endpoint.url, self._http_clients.stop(until), starts[0], until - SETTLE_SECONDS, until
            )
            gaps += (
                [f"application monitoring stopped early: {self._http_clients.died}"] if self._http_clients.died else []
            )
        impact = MeasuredImpact(write, downtimes, verification, tuple(gaps), application=application)
        app_fields = {"app_downtime_seconds": impact.app_downtime} if application else {}
        log(
            "writes-measured",
            write_downtime_seconds=impact.write_downtime,
            lost=impact.lost,
            in_doubt=impact.in_doubt,
            **app_fields,
        )
        return impact

    def _wait_until_steady(self) -> None:
        # This loop does not use `poll`, because its deadline includes a period on the measurement clock.
        limit = self._clock() + STEADY_SECONDS + STEADY_LIMIT_SECONDS
        while True:
            threading.Event().wait(TICK_SECONDS)
            if reason := self._stop_reason():
                raise Refused(f"Stopped while waiting for a steady state: {reason}. Nothing was changed.")
            now, clients = self._clock(), self._ledger.attempts("write")
            since = steady_since(clients, now)
            if since is not None and now - since >= STEADY_SECONDS:
                self._steady_from = since
                return
            if now > limit:
                raise Refused(
                    f"Writes through the Router of {self._cluster} did not reach a steady state within "
                    f"{STEADY_SECONDS + STEADY_LIMIT_SECONDS:.0f} s, so nothing was changed: "
                    f"{unsteady(clients, STEADY_SECONDS, now)}. Run check-cluster and check the Router's log, or set "
                    "measure=false to skip the measurement."
                )

    def _stop_clients(self) -> list[ClientRecord]:
        """Stop the clients and the heartbeat, and return the client records. Later calls return an empty list."""
        if not self._running:
            return []
        self._running = False
        records = self._ledger.stop()
        if self._http_clients is not None:
            self._http_clients.stop()
        self._heartbeat.stop()
        self._settings.close()
        return records

    def _stop(self) -> None:
        self._stop_clients()
        if self._ledger_cleared:
            return
        self._ledger_cleared = True
        try:
            self._on_primary(prepare=False)
        except StepError as error:
            # Only log the error, because the exit handler or `reap` removes the test rows once there is a primary.
            log("ledger-not-cleared", cluster=self._cluster.name, why=str(error))

    def _on_primary(self, *, prepare: bool) -> None:
        """If `prepare` is true, set up the table for this run's test writes. Otherwise remove the run's test rows."""
        with primary_session(self._cluster) as connection:
            if prepare:
                ledger_table.prepare(connection, self._run)
            else:
                clear_unless_diverged(self._cluster, connection, {self._run})

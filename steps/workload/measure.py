"""Clients that write while a runbook changes a cluster: measures downtime and lost writes outside of drills.

    with WorkloadMeasurement(kube, "demo", credentials, workflow) as writes:
        with writes.during("switch"):
            move_primary(...)
        writes.reach(new_primary)
        impact = writes.finish()
    impact.write_downtime, impact.of["switch"], impact.lost

The clients are those of a drill's ledger, and so are the definitions (:mod:`steps.workload.downtime`) and the search
for lost writes (:mod:`steps.workload.verification`). Their rows are removed at the end, unless the members disagree
about them. An application (:mod:`steps.workload.http_clients`) may be watched on the same clock; its answers never stop
the runbook.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from types import TracebackType

from steps.errors import BadParameters, Refused, StepError, TimedOut
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.connection import ROUTER_RW_PORT, Credentials
from steps.mysql.primary import primary_session
from steps.workload import ledger_table
from steps.workload.app_endpoint import AppEndpoint, find_app_endpoint
from steps.workload.attempts import Outcome
from steps.workload.clock import Clock, Heartbeat
from steps.workload.downtime import Downtime, downtime
from steps.workload.http_clients import HttpClients
from steps.workload.http_summary import HttpAvailability, summarize
from steps.workload.steady_state import STEADY_LIMIT_SECONDS, steady_since, unsteady
from steps.workload.verification import Verification, clear_unless_diverged, verify
from steps.workload.write_clients import ClientHistory, ClientRecord, Endpoint, WorkloadClients

INTERVAL_SECONDS = 0.02
RESTART_INTERVAL_SECONDS = 0.1
"""A restarted member is away for minutes, and must then apply all that the clients wrote meanwhile."""
WRITERS = 4
STEADY_SECONDS = 2.0
"""How long every write must succeed before anything is done: the normal spacing is measured in it."""
SETTLE_SECONDS = 1.0
"""How long clients go on after the last thing was done, so that what it broke late is seen."""
TICK_SECONDS = 0.02
EARLIER = "an earlier attempt was interrupted, its clients do not count"


@dataclass(frozen=True)
class MeasuredImpact:
    """What clients felt.

    Attributes:
        write: downtime of the writes from the beginning of the first thing done to the end of the measuring.
        of: downtime of each thing done, by its name, from its beginning to that of the next.
        verification: what became of the writes.
        gaps: why this may not be the whole truth, for people; empty where nothing speaks against it.
        partial: whether an earlier try of the run had clients of its own, of which nothing is known.
        application: what the users of an application felt; None where none was watched.
    """

    write: Downtime
    of: dict[str, Downtime]
    verification: Verification
    gaps: tuple[str, ...] = ()
    partial: bool = False
    application: HttpAvailability | None = None

    def resumed(self) -> MeasuredImpact:
        """Return this as what was seen by a run that goes on where an earlier try of it was cut off."""
        return replace(self, gaps=(*self.gaps, EARLIER), partial=True)

    @property
    def write_downtime(self) -> float | None:
        """The longest time without an acknowledged write, seconds, to the millisecond; None where part is not known."""
        return None if self.partial else round(self.write.longest, 3)

    @property
    def app_downtime(self) -> float | None:
        """The longest time without a good answer of the application, seconds; None where not all of it is known."""
        return None if self.partial or self.application is None else round(self.application.downtime.longest, 3)

    @property
    def lost(self) -> int | None:
        """Acknowledged writes that are missing on a member; None where none is known to be, and not all is known."""
        is_complete = not self.verification.unchecked and not self.partial
        return len(self.verification.lost) if self.verification.lost or is_complete else None

    @property
    def in_doubt(self) -> int:
        """Writes whose fate their client does not know."""
        return self.verification.in_doubt

    def lines(self) -> list[str]:
        """Return what was measured in lines of at most 56 columns, and what speaks against it."""
        verification = self.verification
        lines = [
            f"longest time without a write: {_known(self.write_downtime)}",
            f"writes: {verification.acknowledged} acknowledged, {'?' if self.lost is None else self.lost} lost, "
            f"{verification.in_doubt} in doubt",
        ]
        if verification.diverged:
            lines.append("the members have diverged: see tiphys.ledger")
        if self.application is not None:
            before = self.application.spans["before"]
            lines += [
                f"longest time without a good answer: {_known(self.app_downtime)}",
                f"the application: {self.application.failed} of {self.application.requests} requests failed",
            ]
            lines += [f"  before: {before.failed} of {before.requests} failed already"] if before.failed else []
        return lines + [f"not the whole truth: {gap}" for gap in self.gaps]


def _known(seconds: float | None) -> str:
    """Return a downtime for people; that of a part only would pass for the whole."""
    return "not known" if seconds is None else f"{seconds:.3f} s"


def endpoint_to_watch(
    kube: Kube, cluster: str, app_url: str | None, verify_tls: bool, *, measure: bool
) -> AppEndpoint | None:
    """Return the application to watch while clients write; None where there is none, or nobody writes.

    Raises:
        BadParameters: one is given though nothing is to be measured, or the cluster's annotation is no address.
    """
    if not measure and app_url is not None:
        raise BadParameters("app-url: the application is asked while clients write; leave measure at true.")
    return find_app_endpoint(kube, cluster, app_url, verify_tls=verify_tls) if measure else None


@dataclass
class _Record(ClientHistory):
    run: str
    cluster: str
    clients: list[ClientRecord]


class WorkloadMeasurement:
    """Clients that write through a cluster's Router. Use once, as a context manager.

    Args:
        kube: client for the cluster's namespace.
        cluster: name of the InnoDBCluster.
        credentials: its administrator.
        run: names the rows; the workflow's name.
        app_endpoint: the application whose users are watched, or None.
        stop_reason: asked while a steady state is waited for; a text ends that.
        interval: seconds from one write of a client to its next.
    """

    def __init__(
        self,
        kube: Kube,
        cluster: str,
        credentials: Credentials,
        run: str,
        *,
        app_endpoint: AppEndpoint | None = None,
        stop_reason: Callable[[], str] = lambda: "",
        interval: float = INTERVAL_SECONDS,
    ) -> None:
        self._kube, self._cluster, self._credentials, self._run = kube, cluster, credentials, run
        self._stop_reason, self._app_endpoint = stop_reason, app_endpoint
        self._clock = Clock()
        self._http_clients = HttpClients(app_endpoint, self._clock) if app_endpoint else None
        self._heartbeat = Heartbeat(self._clock)
        self._actions: list[tuple[str, float]] = []
        self._steady_from = 0.0
        self._running = self._ledger_cleared = False
        endpoint = Endpoint(kube.service_address(cluster), ROUTER_RW_PORT, credentials)
        self._ledger = WorkloadClients(run, endpoint, None, self._clock, interval=interval, writers=WRITERS, readers=0)

    def __enter__(self) -> WorkloadMeasurement:
        """Start the clients, and return once every write has succeeded for a while.

        Raises:
            Refused: that did not happen in time; nothing was changed.
            Temporary: there is no primary now.
        """
        self._on_primary(prepare=True)
        # Many threads that wait for sockets: a waiting one must not keep the others from running for 5 ms.
        self._switch_interval = sys.getswitchinterval()
        sys.setswitchinterval(0.001)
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
        """Stop the clients and delete what they wrote, where `finish` has not."""
        self._stop()

    @contextmanager
    def during(self, name: str) -> Iterator[None]:
        """Note that something is done now; its name tells it from the other things done."""
        self._actions.append((name, self._clock()))
        yield

    def reach(self, server: str, limit: float) -> float:
        """Wait until the Router sends writes to a server, and return how long that took, in seconds.

        Args:
            server: its `server_uuid`.
            limit: seconds.

        Raises:
            TimedOut: no write that began after now was acknowledged by it.
        """
        started_at = self._clock()
        while self._clock() - started_at < limit:
            for attempts in self._ledger.attempts("write"):
                for attempt in attempts[-5:]:
                    acknowledged = attempt.outcome is Outcome.ACKNOWLEDGED and attempt.end is not None
                    if acknowledged and attempt.server == server and attempt.start > started_at:
                        return self._clock() - started_at
            threading.Event().wait(TICK_SECONDS)
        last_attempts = [attempts[-1] for attempts in self._ledger.attempts("write") if attempts]
        attempts_text = ", ".join(f"{a.outcome} by {a.server or 'nobody'} (error {a.code})" for a in last_attempts)
        raise TimedOut(
            f"The Router of {self._cluster} sent no write to server {server} within {limit:.0f} s. The clients' last "
            f"attempts: {attempts_text or 'none'}. Its metadata may be stale: look at its log, and run check-cluster."
        )

    def finish(self) -> MeasuredImpact:
        """Go on a little, stop the clients, look for every write on every member, and return what was seen.

        Raises:
            Temporary: the primary went away while the writes were looked for.
        """
        threading.Event().wait(SETTLE_SECONDS)
        until = self._clock()
        record = _Record(self._run, self._cluster, self._stop_clients())
        verification = verify(self._kube, record)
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
        gaps = [f"client {item.client} died: {item.died}" for item in record.clients if item.died]
        gaps += [f"this process itself stalled for {stalled:.1f} s"] if stalled else []
        gaps += [f"not checked for lost writes: {item}" for item in verification.unchecked]
        application = None
        if self._http_clients is not None and self._app_endpoint is not None:
            application = summarize(
                self._app_endpoint.url, self._http_clients.stop(until), starts[0], until - SETTLE_SECONDS, until
            )
            gaps += (
                [f"the application was not measured to the end: {self._http_clients.died}"]
                if self._http_clients.died
                else []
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
        limit = self._clock() + STEADY_SECONDS + STEADY_LIMIT_SECONDS
        while True:
            threading.Event().wait(TICK_SECONDS)
            if reason := self._stop_reason():
                raise Refused(f"Stopped before anything was done: {reason}. Nothing was changed.")
            now, clients = self._clock(), self._ledger.attempts("write")
            since = steady_since(clients, now)
            if since is not None and now - since >= STEADY_SECONDS:
                self._steady_from = since
                return
            if now > limit:
                raise Refused(
                    f"Writes through the Router of {self._cluster} were not steady within "
                    f"{STEADY_SECONDS + STEADY_LIMIT_SECONDS:.0f} s, so nothing was changed: "
                    f"{unsteady(clients, STEADY_SECONDS, now)}. Run check-cluster, and look at the Router's log; "
                    "or run without measuring: measure=false."
                )

    def _stop_clients(self) -> list[ClientRecord]:
        """Stop the clients and the heartbeat, and return what the clients did; nothing the second time."""
        if not self._running:
            return []
        self._running = False
        records = self._ledger.stop()
        if self._http_clients is not None:
            self._http_clients.stop()
        self._heartbeat.stop()
        sys.setswitchinterval(self._switch_interval)
        return records

    def _stop(self) -> None:
        self._stop_clients()
        if self._ledger_cleared:
            return
        self._ledger_cleared = True
        try:
            self._on_primary(prepare=False)
        except StepError as error:
            # Harmless rows: the exit handler or reap clears them when there is a primary again.
            log("ledger-not-cleared", cluster=self._cluster, why=str(error))

    def _on_primary(self, *, prepare: bool) -> None:
        """Make the ledger's table without rows of this run, or delete those and the table with the last ones."""
        with primary_session(self._kube, self._cluster, self._credentials) as connection:
            if prepare:
                ledger_table.prepare(connection, self._run)
            else:
                clear_unless_diverged(self._kube, self._cluster, self._credentials, connection, {self._run})

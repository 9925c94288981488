"""Pure functions that compute a drill's result from its measurement and verification."""

import statistics
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.cluster.state.topology import RECOVERING
from steps.core.advice import Advice as NextStep
from steps.core.advice import check_cluster, manual
from steps.core.report.reading import read_report
from steps.core.text import join_names
from steps.drills.faults.evidence import new_primary_writable
from steps.drills.faults.samples import GroupSnapshot
from steps.drills.measurement import Measurement
from steps.drills.report.advice import Advice, advise
from steps.drills.report.slowness import DegradedPeriod, degraded_periods
from steps.drills.report.timeline import Band, Timeline, bands, timeline
from steps.drills.report.verdict import Verdict, judge
from steps.drills.workload import http_summary as application
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.downtime import Downtime, downtime
from steps.drills.workload.pace import Period, merged, slow_spacing
from steps.drills.workload.verification import Verification
from steps.drills.workload.write_clients import ClientRecord

SCHEMA = 1
"""Schema version of report.json. Adding fields does not change it."""


@dataclass(frozen=True)
class Latency:
    """Latencies of acknowledged attempts in milliseconds."""

    median: float
    p99: float
    worst: float


@dataclass(frozen=True)
class Result:
    """The evaluated result of a drill.

    Attributes:
        verification: None if the writes were not verified.
        reads: Read downtime. None if the drill had no readers.
        app: Availability of the application. None if no application was monitored.
        slow_writes: Periods in which writes succeeded but were slow.
        worst_client: Longest time that any single writer had no acknowledgement, in seconds.
        worst_reader: Longest time that any single reader had no response, in seconds. 0 without readers.
        bands: States of each member over time, by server UUID.
        pods: Pod names by server UUID.
        new_primary: Pod name of the new primary. Empty if none was elected.
        write_latency: Write latency before the fault.
        read_latency: Read latency before the fault.
    """

    measurement: Measurement
    verification: Verification | None
    writes: Downtime
    reads: Downtime | None
    app: application.HttpAvailability | None
    slow_writes: tuple[DegradedPeriod, ...]
    worst_client: float
    worst_reader: float
    timeline: Timeline
    bands: dict[str, list[Band]]
    pods: dict[str, str]
    new_primary: str
    verdict: Verdict
    advice: tuple[Advice, ...]
    write_latency: Latency | None
    read_latency: Latency | None

    @property
    def lost(self) -> int:
        return len(self.verification.lost) if self.verification else 0

    @property
    def in_doubt(self) -> int:
        return len(self.measurement.writes(Outcome.IN_DOUBT))

    @property
    def slowed(self) -> list[Period]:
        """The periods in which the test clients ran at a lower rate."""
        return _slowed(self.measurement.clients)

    @property
    def next_steps(self) -> list[NextStep]:
        """A health check if the cluster may not have recovered, then the recommendations."""
        m, v, sentence = self.measurement, self.verification, self.verdict.sentence
        found = [each.next_step(m.cluster) for each in self.advice]
        if self.verdict.warning:
            action = "Check the application and its log. If it does not reconnect to MySQL, restart it."
            found.insert(0, manual(action, "The application has not recovered."))
        if self.verdict.outcome == "PASS":
            return found
        if m.end != "recovered" or m.still_acting or v is None or v.lost or v.diverged or v.unchecked:
            found.insert(0, check_cluster(m.cluster, sentence))
            sentence = "The report has the timeline and the state of each member."
        return [*found, read_report(m.run, m.namespace, sentence)]


def evaluate(measurement: Measurement, verification: Verification | None) -> Result:
    """Evaluate a drill. The result depends only on the two arguments."""
    fault_at = measurement.injected_at if measurement.injected_at is not None else measurement.ended_at
    evidence = measurement.evidence()
    events = timeline(
        measurement.target, evidence, measurement.proof, measurement.of_kind("write"), measurement.released_at
    )
    writers = [client for client in measurement.clients if client.kind == "write"]
    readers = [client for client in measurement.clients if client.kind == "read"]
    writes = _downtime_of(writers, fault_at, measurement)
    reads = _downtime_of(readers, fault_at, measurement) if readers else None
    worst_writer, worst_reader = (
        max((_downtime_of([client], fault_at, measurement).longest for client in clients), default=0.0)
        for clients in (writers, readers)
    )
    elected_pod = next((event.note for event in events.moments if event.key == "elected"), "")
    pods = {sample.view.own_id: sample.pod for sample in measurement.members if sample.view is not None}
    states = bands(evidence.snapshots, _servers(evidence.snapshots, pods), measurement.ended_at)
    recovered_at = max((event.at for event in events.moments if event.at is not None), default=fault_at)
    url = str(measurement.parameters.get("app_url") or "")
    app = (
        application.summarize(url, measurement.requests, fault_at, recovered_at, measurement.ended_at) if url else None
    )
    slow = degraded_periods(measurement.of_kind("write"), fault_at, measurement.ended_at, states, pods)
    verdict = judge(measurement, writes, verification, slow, app)
    advice = advise(
        measurement.fault,
        events,
        measurement.settings,
        writes.longest,
        worst_writer,
        cluster=measurement.cluster,
        writable_at=new_primary_writable(measurement.target, evidence),
        outage=measurement.target.outage,
        namespace=measurement.namespace,
    )
    if verdict.outcome == "FAIL" and (catch_up := catch_up_advice(measurement, evidence.snapshots, verification)):
        # Advice on a faster failover would distract from the cause, unless the failover was too slow as well.
        was_too_slow = writes.longest > measurement.parameters["max_write_downtime_seconds"]
        advice = (catch_up, *advice) if was_too_slow else (catch_up,)
    return Result(
        measurement=measurement,
        verification=verification,
        writes=writes,
        reads=reads,
        app=app,
        slow_writes=slow,
        worst_client=worst_writer,
        worst_reader=worst_reader,
        timeline=events,
        bands=states,
        pods=pods,
        new_primary=elected_pod,
        verdict=verdict,
        advice=advice,
        write_latency=_latency(measurement.of_kind("write"), fault_at),
        read_latency=_latency(measurement.of_kind("read"), fault_at),
    )


def _downtime_of(clients: Sequence[ClientRecord], fault_at: float, measurement: Measurement) -> Downtime:
    ends = [a.end for client in clients for a in client.attempts if a.served and a.end is not None]
    spacing = slow_spacing(len(clients))
    return downtime(ends, 0.0, fault_at, measurement.ended_at, slowed=_slowed(clients), slow_spacing=spacing)


def _slowed(clients: Sequence[ClientRecord]) -> list[Period]:
    return merged([period for client in clients for period in client.slowed])


def _servers(snapshots: Sequence[GroupSnapshot], pods: dict[str, str]) -> list[str]:
    server_ids = {member.id for snapshot in snapshots for member in snapshot.topology.members} | set(pods)
    return sorted(server_ids, key=lambda server: pods.get(server, server))


def _latency(clients: Sequence[Sequence[Attempt]], before: float) -> Latency | None:
    latencies = sorted(
        (a.end - a.start) * 1000
        for attempts in clients
        for a in attempts
        if a.outcome is Outcome.ACKNOWLEDGED and a.end is not None and a.end <= before and a.connected is None
    )
    if not latencies:
        return None
    return Latency(
        statistics.median(latencies), latencies[min(len(latencies) - 1, int(len(latencies) * 0.99))], latencies[-1]
    )


def to_json(result: Result) -> dict[str, Any]:
    """Return the content of report.json, which has a stable schema.

    The top-level keys are:

    - ``schema``, ``verdict``, ``sentence``, ``warning``, ``reasons``, ``advice``, ``next``.
    - ``run``, ``namespace``, ``cluster``, ``fault``, ``plan``, ``started_at``, ``new_primary``.
    - ``numbers``: durations in seconds and counts, or null if not measured.
    - ``timeline`` and ``phases``: times are seconds after the fault, or null if an event was not observed.
    - ``application``: see :func:`steps.drills.workload.http_summary.to_json`. Null if no application was monitored.
    - ``copies``: each member's test rows. ``lost`` and ``diverged``: the missing writes.
    - ``evictions`` and ``placement``: the evicted pods of a node drain, and the members that then shared a node.
    - ``slow_writes``: periods of slow writes.
    - ``parameters``, ``settings``, ``versions``.
    - ``measuring``: scheduling delays, stalls, gaps in the measurement, and evidence that the fault ended.
    """
    m, v = result.measurement, result.verification
    fault_at = m.injected_at or 0.0

    def after(at: float | None) -> float | None:
        return None if at is None else round(at - fault_at, 3)

    counts = {outcome: len(m.writes(outcome)) for outcome in Outcome}
    return {
        "schema": SCHEMA,
        "verdict": result.verdict.outcome,
        "sentence": result.verdict.sentence,
        "warning": result.verdict.warning,
        "reasons": list(result.verdict.reasons),
        "run": m.run,
        "namespace": m.namespace,
        "cluster": m.cluster,
        "fault": m.fault,
        "plan": m.plan,
        "started_at": m.started_at,
        "new_primary": result.new_primary,
        "numbers": {
            "write_downtime_seconds": round(result.writes.longest, 3),
            "total_write_downtime_seconds": round(result.writes.total, 3),
            "write_outages": len(result.writes.outages),
            "slow_write_seconds": round(sum(slow.length for slow in result.slow_writes), 3),
            "worst_client_seconds": round(result.worst_client, 3),
            "worst_reader_seconds": round(result.worst_reader, 3) if result.reads else None,
            "read_downtime_seconds": round(result.reads.longest, 3) if result.reads else None,
            "app_downtime_seconds": round(result.app.downtime.longest, 3) if result.app else None,
            "read_outages": len(result.reads.outages) if result.reads else None,
            "normal_write_spacing_seconds": round(result.writes.baseline_interval, 4),
            "full_redundancy_seconds": after(result.timeline.at("whole")),
            "acknowledged_writes": counts[Outcome.ACKNOWLEDGED],
            "refused_writes": counts[Outcome.REFUSED],
            "in_doubt_writes": counts[Outcome.IN_DOUBT],
            "in_doubt_present": v.in_doubt_present if v else None,
            "in_doubt_absent": v.in_doubt_absent if v else None,
            "refused_present": v.refused_present if v else None,
            "lost_writes": len(v.lost) if v else None,
        },
        "timeline": [
            {"key": event.key, "title": event.title, "seconds": after(event.at), "note": event.note}
            for event in result.timeline.moments
        ],
        "phases": [
            {"key": p.key, "title": p.title, "start": after(p.start), "seconds": round(p.length, 3)}
            for p in result.timeline.phases
        ],
        "application": application.to_json(result.app, fault_at) if result.app else None,
        "copies": [vars(copy) for copy in v.copies] if v else [],
        "evictions": m.evictions,
        "placement": m.placement,
        "lost": [vars(lost) for lost in v.lost] if v else [],
        "diverged": [vars(write) for write in v.diverged] if v else [],
        "slow_writes": [
            {
                "start": after(slow.start),
                "end": after(slow.end),
                "seconds": round(slow.length, 3),
                "median_ms": round(slow.median * 1000, 2),
                "normal_ms": round(slow.normal * 1000, 2),
                "open": slow.open,
                "meanwhile": slow.meanwhile,
            }
            for slow in result.slow_writes
        ],
        "advice": [vars(each) for each in result.advice],
        "next": [each.as_json() for each in result.next_steps],
        "parameters": m.parameters,
        "settings": m.settings,
        "versions": m.versions,
        "measuring": {
            "end": m.end,
            "end_reason": m.end_reason,
            "latest_heartbeat_seconds": round(m.latest_beat, 4),
            "stalls": [{"start": after(stall.start), "end": after(stall.end)} for stall in m.stalls],
            "slowed": [{"start": after(start), "end": after(end)} for start, end in result.slowed],
            "slowed_resolution_seconds": slow_spacing(len(m.of_kind("write"))) if result.slowed else None,
            "holes": m.gaps,
            "fault_ended": m.fault_ended,
            "still_acting": m.still_acting,
            "undone": m.undone,
        },
    }


def catch_up_advice(
    measurement: Measurement, snapshots: Sequence[GroupSnapshot], verification: Verification | None
) -> Advice | None:
    """Return the advice, or None if no member was behind at the timeout or during the verification."""
    pods = {copy.pod for copy in verification.copies if copy.is_behind} if verification else set()
    remedy = "repeat the drill under less load"
    if measurement.end == "timeout" and snapshots:
        pods |= {member.pod for member in snapshots[-1].topology.members if member.state == RECOVERING}
        remedy += " or with a higher timeout-seconds"
    if not pods:
        return None
    names = join_names(sorted(pods))
    return Advice(
        title=f"Let {names} catch up",
        finding=f"{names} had not applied all of the primary's transactions when the drill ended.",
        change=f"If the member applies faster than the primary commits, {remedy}. If it is slower, give it more CPU, "
        "faster storage or more replica_parallel_workers. If it applies nothing, look for a lock, a large "
        "transaction or a running clone on it.",
        gain_seconds=None,
        price="Until then, the member cannot take over without delay.",
    )

"""What the page of a drill's report shows."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from steps.drills.charts import STATES, charts
from steps.drills.result import Result
from steps.drills.sampler import MEMBER_SECONDS, POD_SECONDS
from steps.drills.slowness import milliseconds
from steps.drills.timeline import NEVER_LOST
from steps.report import page
from steps.report.page import Tile
from steps.report.verdict import MARKS, seconds
from steps.workload.clock import STALL_SECONDS
from steps.workload.downtime import OUTAGE_SECONDS
from steps.workload.http_clients import ANSWER_SECONDS as APP_SECONDS
from steps.workload.http_clients import INTERVAL_SECONDS
from steps.workload.write_clients import ANSWER_SECONDS, CONNECT_SECONDS

SPANS = {"before": "before the fault", "during": "from the fault to the end of it", "after": "afterwards"}
"""Key and title of each span of the application's requests."""
WIDE, NARROW = 960.0, 380.0
"""Widths of the drawings: one for desks and paper, one for phones, so that text is legible on both."""


@dataclass(frozen=True)
class Row:
    """One moment in the list of phases, with the bar of the phase that led to it, in per cent of the whole."""

    number: int
    title: str
    at: str
    length: str
    note: str
    offset: float = 0.0
    width: float = 0.0
    key: str = ""


def render(result: Result) -> str:
    """Return the page."""
    return page.render(Path(__file__).with_name("report.html.j2"), context(result))


def context(result: Result) -> dict[str, Any]:
    """Return what the template shows."""
    from markupsafe import Markup

    m, v = result.measurement, result.verification
    states = {band.state for row in result.bands.values() for band in row}
    return {
        "result": result,
        "m": m,
        "v": v,
        "verdict": result.verdict.outcome.value,
        "sentence": result.verdict.sentence,
        "program": m.versions.get("Tiphys", ""),
        "mark": MARKS[result.verdict.outcome],
        "tiles": tiles(result),
        "rows": rows(result),
        "segments": segments(result),
        "unseen": [moment for moment in result.timeline.moments if moment.at is None],
        "advice": result.advice,
        "gain": lambda value: f"about {seconds(value)}" if value else "",
        # Our own drawings, which escape every text in them.
        "wide": Markup(charts(result, WIDE)),
        "narrow": Markup(charts(result, NARROW)),
        "states": [(key, name) for key, name in STATES.items() if key in states],
        "parameters": {key.replace("_", "-"): value for key, value in m.parameters.items()},
        "limits": limits(result),
        "span_names": SPANS,
        "milliseconds": milliseconds,
        "missing": Counter(pod for one in [*v.lost_everywhere, *v.diverged] for pod in one.missing_on) if v else {},
        "seconds": seconds,
    }


def tiles(result: Result) -> list[Tile]:
    """Return the numbers at the top."""
    m, v = result.measurement, result.verification
    budget, allowed = float(m.parameters["max_write_downtime_seconds"]), int(m.parameters["max_lost_writes"])
    over_budget, several_outages = result.writes.longest > budget, result.writes.total - result.writes.longest >= 1.0
    shown = [
        Tile(
            "Write downtime",
            seconds(result.writes.longest) + ("+" if result.writes.open else ""),
            f"budget {seconds(budget)}" + (f"; all outages {seconds(result.writes.total)}" if several_outages else ""),
            "bad" if over_budget else "good",
        ),
        Tile(
            "Lost writes",
            str(len(v.lost)) if v else "?",
            f"of {v.acknowledged:,} acknowledged; {allowed} allowed" if v else "not verified",
            "" if v is None else "bad" if len(v.lost) > allowed else "good",
        ),
    ]
    if v and v.diverged:
        shown[1] = Tile("Diverged rows", str(len(v.diverged)), f"{len(v.lost_everywhere)} lost on all members", "bad")
    if result.reads is not None:
        note_on_client = (
            f"one client {seconds(result.worst_reader)}" if result.worst_reader - result.reads.longest >= 1.0 else ""
        )
        shown.append(
            Tile("Read downtime", seconds(result.reads.longest), note_on_client or "on the Router's read-only port")
        )
    if result.app is not None:
        shown.append(
            Tile(
                "Application downtime",
                seconds(result.app.downtime.longest) + ("+" if result.app.downtime.open else ""),
                f"{result.app.failed} of {result.app.requests} requests failed",
            )
        )
    note = f"{v.in_doubt_present} there, {v.in_doubt_absent} not" if v else "not verified"
    shown.append(
        Tile("Writes in doubt", str(result.in_doubt), note if result.in_doubt else "every client knows its fate")
    )
    shown.append(
        Tile(
            "New primary",
            result.new_primary or "none",
            f"before: {result.pods.get(m.target.old_primary, m.target.pod)}",
        )
    )
    whole = next(moment for moment in result.timeline.moments if moment.key == "whole")
    if whole.at is not None:
        note = f"until {m.expected} of {m.expected} members were ONLINE"
        shown.append(Tile("Full redundancy", seconds(whole.at - (m.injected_at or 0.0)), note))
    else:
        never_lost = whole.note == NEVER_LOST
        shown.append(Tile("Full redundancy", "kept" if never_lost else "not seen", whole.note if never_lost else ""))
    return shown


def rows(result: Result) -> list[Row]:
    """Return the observed moments in order of time, each with the phase before it."""
    fault_at = result.measurement.injected_at or 0.0
    numbered = {moment.key: (index + 1, moment) for index, moment in enumerate(result.timeline.moments)}
    phases = result.timeline.phases
    end = max((phase.end for phase in phases), default=fault_at)
    span = max(end - fault_at, 1e-6)
    _, first = numbered["injected"]
    listed = [Row(1, first.title, "0.00 s", "", first.note, key="injected")]
    for phase in phases:
        index, moment = numbered[phase.key]
        offset, width = (phase.start - fault_at) / span * 100, phase.length / span * 100
        at = f"+{phase.end - fault_at:.2f} s"
        listed.append(Row(index, moment.title, at, seconds(phase.length), moment.note, offset, width, phase.key))
    return listed


def segments(result: Result) -> list[Row]:
    """Return the phases up to the first acknowledged write as parts of one bar, in per cent of it."""
    fault_at = result.measurement.injected_at or 0.0
    until = result.timeline.at("first-write")
    if until is None:
        return []
    span = max(until - fault_at, 1e-6)
    parts = [phase for phase in result.timeline.phases if phase.end <= until]
    return [Row(0, p.title, "", seconds(p.length), "", 0.0, p.length / span * 100, p.key) for p in parts]


def limits(result: Result) -> list[str]:
    """Return the limits of the measurement, with the figures of this one."""
    m = result.measurement
    sentences = [
        f"Each client tries every {m.parameters['write_interval_ms']} ms; together they were acknowledged every "
        f"{result.writes.baseline_interval * 1000:.1f} ms before the fault; that is subtracted from every downtime.",
        f"Members are sampled every {MEMBER_SECONDS * 1000:.0f} ms, pods every {POD_SECONDS * 1000:.0f} ms: what a "
        "sample first shows may have happened that much earlier.",
        f"A client waits {CONNECT_SECONDS} s for a connection and {ANSWER_SECONDS} s for a statement. An application "
        "with longer timeouts may see a longer outage than this report. A later answer still tells whether the write "
        "is lost, but ends no outage.",
        f"Interruptions under {OUTAGE_SECONDS} s are not counted as outages; the longest interruption is reported "
        "however short it is.",
        "The fault hit the cluster once, under the ledger's own load. More load, or another fault, may take longer.",
    ]
    if result.app is not None:
        sentences.append(
            f"The application at {result.app.url} got a request every {INTERVAL_SECONDS * 1000:.0f} ms, each on a new "
            "connection and whether or not it had answered the last. A good answer is a complete one within "
            f"{APP_SECONDS:g} s with a status of 200 to 399; redirects are not followed. Percentiles are of good ones."
        )
    if m.stalls:
        longest = max(stall.end - stall.start for stall in m.stalls)
        sentences.append(
            f"The measuring process stalled {len(m.stalls)} times for more than {STALL_SECONDS} s (longest "
            f"{longest:.2f} s). It measured nothing meanwhile, which can make an outage look longer, never shorter."
        )
    else:
        sentences.append(
            f"The measuring process never stalled for {STALL_SECONDS} s; its heartbeat was late by "
            f"{m.latest_beat * 1000:.0f} ms at most."
        )
    return sentences + [gap[0].upper() + gap[1:] + "." for gap in m.gaps]

"""Builds the HTML report of a drill."""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

lazy from markupsafe import Markup

from steps.core.report import page
from steps.core.report.page import Tile
from steps.core.report.verdict import MARKS, seconds
from steps.drills.report.charts import STATES, charts
from steps.drills.report.result import Result
from steps.drills.report.slowness import milliseconds
from steps.drills.report.timeline import NEVER_LOST
from steps.drills.sampler import MEMBER_SECONDS, POD_SECONDS
from steps.drills.workload.clock import STALL_SECONDS
from steps.drills.workload.downtime import OUTAGE_SECONDS
from steps.drills.workload.http_clients import ANSWER_SECONDS as APP_SECONDS
from steps.drills.workload.http_clients import INTERVAL_SECONDS
from steps.drills.workload.http_summary import HttpAvailability
from steps.drills.workload.pace import SLOW_INTERVAL_SECONDS, slow_spacing
from steps.drills.workload.write_clients import ANSWER_SECONDS, CONNECT_SECONDS

SPANS = {"before": "before the fault", "during": "from the fault until recovery", "after": "after recovery"}
"""Label of each period in the table of application requests."""
WIDE, NARROW = 960.0, 380.0
"""Chart widths for desktop (or print) and mobile layouts. Separate charts keep the text legible in both."""


@dataclass(frozen=True)
class Row:
    """A timeline event with a bar for the preceding phase. `offset` and `width` are percentages of the timeline."""

    number: int
    title: str
    at: str
    length: str
    note: str
    offset: float = 0.0
    width: float = 0.0
    key: str = ""


def render(result: Result) -> str:
    return page.render(Path(__file__).with_name("report.html.j2"), context(result))


def context(result: Result) -> dict[str, Any]:

    m, v = result.measurement, result.verification
    states = {band.state for row in result.bands.values() for band in row}
    return {
        "result": result,
        "m": m,
        "v": v,
        "verdict": result.verdict.outcome.value,
        "sentence": result.verdict.sentence,
        "has_warning": bool(result.verdict.warning),
        "program": m.versions.get("Tiphys", ""),
        "mark": MARKS[result.verdict.outcome],
        "tiles": tiles(result),
        "rows": rows(result),
        "segments": segments(result),
        "unseen": [event for event in result.timeline.moments if event.at is None and event.note != NEVER_LOST],
        "advice": result.advice,
        "gain": lambda value: f"about {seconds(value)}" if value else "",
        # The SVG needs no further escaping, because `Drawing` escapes all text.
        "wide": Markup(charts(result, WIDE)),
        "narrow": Markup(charts(result, NARROW)),
        "states": [(key, name) for key, name in STATES.items() if key in states],
        "parameters": {key.replace("_", "-"): value for key, value in m.parameters.items() if value is not None},
        "limits": limits(result),
        "span_names": SPANS,
        "milliseconds": milliseconds,
        "missing": Counter(pod for row in [*v.lost_everywhere, *v.diverged] for pod in row.missing_on) if v else {},
        "seconds": seconds,
    }


def tiles(result: Result) -> list[Tile]:
    """Return the key figures shown at the top of the report, with the failed ones first."""
    m, v = result.measurement, result.verification
    budget, allowed = float(m.parameters["max_write_downtime_seconds"]), int(m.parameters["max_lost_writes"])
    over_budget, several_outages = result.writes.longest > budget, result.writes.total - result.writes.longest >= 1.0
    figures = [
        Tile(
            "Write downtime",
            seconds(result.writes.longest) + ("+" if result.writes.open else ""),
            f"budget {seconds(budget)}" + (f"; total {seconds(result.writes.total)}" if several_outages else ""),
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
        figures[1] = Tile("Diverged rows", str(len(v.diverged)), f"{len(v.lost_everywhere)} lost on all members", "bad")
    if result.reads is not None:
        client_note = (
            f"worst client {seconds(result.worst_reader)}" if result.worst_reader - result.reads.longest >= 1.0 else ""
        )
        figures.append(
            Tile("Read downtime", seconds(result.reads.longest), client_note or "on the Router's read-only port")
        )
    if result.app is not None:
        figures.append(_application_tile(result, result.app))
    note = f"{v.in_doubt_present} committed, {v.in_doubt_absent} not committed" if v else "not verified"
    figures.append(
        Tile("Writes in doubt", str(result.in_doubt), note if result.in_doubt else "every write has a known outcome")
    )
    figures.append(
        Tile(
            "New primary",
            result.new_primary or "none",
            f"previously {result.pods.get(m.target.old_primary, m.target.pod)}",
        )
    )
    redundancy = next(event for event in result.timeline.moments if event.key == "whole")
    if redundancy.at is not None:
        note = f"until {m.expected} of {m.expected} members were ONLINE"
        figures.append(Tile("Full redundancy", seconds(redundancy.at - (m.injected_at or 0.0)), note))
    elif redundancy.note == NEVER_LOST:
        figures.append(Tile("Full redundancy", "kept", redundancy.note))
    else:
        figures.append(Tile("Full redundancy", "not reached", ""))
    if m.end == "timeout":
        figures[-1] = Tile("Full redundancy", "not reached", m.end_reason.rpartition(": ")[2].partition(";")[0], "bad")
    elif v and v.unchecked:
        figures.append(Tile("Members not checked", str(len(v.unchecked)), "they may lack writes", "bad"))
    return sorted(figures, key=lambda tile: tile.tone != "bad")


def _application_tile(result: Result, app: HttpAvailability) -> Tile:
    note = f"{app.failed} of {app.requests} requests failed"
    tone = ""
    if (budget := result.measurement.parameters.get("max_app_downtime_seconds")) is not None:
        note = f"budget {seconds(budget)}; {note}"
        tone = "good"
    if app.is_down or result.verdict.app_failure:
        tone = "bad"
    return Tile("Application downtime", seconds(app.downtime.longest) + ("+" if app.downtime.open else ""), note, tone)


def rows(result: Result) -> list[Row]:
    """Return the observed failover events in chronological order, each with the phase that led up to it."""
    fault_at = result.measurement.injected_at or 0.0
    numbered = {event.key: (number, event) for number, event in enumerate(result.timeline.observed, 1)}
    phases = result.timeline.phases
    end = max((phase.end for phase in phases), default=fault_at)
    span = max(end - fault_at, 1e-6)
    first = next(event for event in result.timeline.moments if event.key == "injected")
    timeline_rows = [Row(1, first.title, "0.00 s", "", first.note, key="injected")]
    for phase in phases:
        index, event = numbered[phase.key]
        offset, width = (phase.start - fault_at) / span * 100, phase.length / span * 100
        at = f"+{phase.end - fault_at:.2f} s"
        timeline_rows.append(Row(index, event.title, at, seconds(phase.length), event.note, offset, width, phase.key))
    return timeline_rows


def segments(result: Result) -> list[Row]:
    """Return a bar segment for each failover phase up to the first acknowledged write. Widths are in percent."""
    fault_at = result.measurement.injected_at or 0.0
    until = result.timeline.at("first-write")
    if until is None:
        return []
    span = max(until - fault_at, 1e-6)
    parts = [phase for phase in result.timeline.phases if phase.end <= until]
    return [Row(0, p.title, "", seconds(p.length), "", 0.0, p.length / span * 100, p.key) for p in parts]


def limits(result: Result) -> list[str]:
    """Describe the limitations of the measurement, using this drill's figures."""
    m = result.measurement
    sentences = [
        (
            f"Each client makes an attempt every {m.parameters['write_interval_ms']} ms. Before the fault, a write was "
            f"acknowledged every {result.writes.baseline_interval * 1000:.1f} ms across all clients. This baseline "
            "interval is subtracted from every downtime."
        ),
        (
            f"Members are sampled every {MEMBER_SECONDS * 1000:.0f} ms and pods every {POD_SECONDS * 1000:.0f} ms, "
            "so an event may have occurred up to that much earlier than shown."
        ),
        (
            f"Clients time out after {CONNECT_SECONDS} s for a connection and {ANSWER_SECONDS} s for a statement. An "
            "application with longer timeouts may see a longer outage. A response after the timeout is still used to "
            "check for lost writes, but does not end an outage."
        ),
        (
            f"Interruptions shorter than {OUTAGE_SECONDS} s do not count as outages. The longest interruption is "
            "always reported, regardless of its length."
        ),
        (
            "The fault was injected once, under the drill's own test load. Recovery may take longer under more load or "
            "with a different fault."
        ),
    ]
    if result.slowed:
        sentences.append(
            f"For {seconds(sum(end - start for start, end in result.slowed))}, while the drill only waited for "
            f"redundancy, each client made an attempt every {milliseconds(SLOW_INTERVAL_SECONDS)}. The resolution of "
            f"write downtime was then {milliseconds(slow_spacing(len(m.of_kind('write'))))}. The longer interval does "
            "not count as downtime."
        )
    if result.app is not None:
        sentences.append(
            f"Requests were sent to {result.app.url} one at a time, at most every {INTERVAL_SECONDS * 1000:.0f} ms, "
            "each on a new connection. While they got no response, further ones followed at growing intervals. The "
            f"longest interval was {seconds(result.app.resolution)}. "
            "A request is successful if it receives a complete "
            f"response with a status from 200 to 399 within {APP_SECONDS:g} s. Redirects are not followed. "
            "Percentiles include only successful requests."
        )
    if m.stalls:
        longest = max(stall.end - stall.start for stall in m.stalls)
        sentences.append(
            f"The measuring process stalled {len(m.stalls)} times for more than {STALL_SECONDS} s (longest "
            f"{longest:.2f} s). Nothing is measured during a stall, which can make an outage appear longer but never "
            "shorter."
        )
    else:
        sentences.append(
            f"The measuring process had no stall longer than {STALL_SECONDS} s. Its largest scheduling delay was "
            f"{m.latest_beat * 1000:.0f} ms."
        )
    return sentences + [gap[0].upper() + gap[1:] + "." for gap in m.gaps]

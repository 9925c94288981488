"""Renders a verification report as HTML, JSON and JUnit XML."""

import dataclasses
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.scratch.records import ReplayResult, TableResult
from steps.core.report import page
from steps.core.report.junit import Suite
from steps.core.report.page import Tile
from steps.core.report.verdict import MARKS, Outcome
from steps.core.text import counted, format_bytes, format_duration
from steps.orchestration.verification.comparison_report import (
    NOT_COMPARED,
    add_comparison_cases,
    comparison_tiles,
    replay_problems,
)
from steps.orchestration.verification.expectations import format_expectation
from steps.orchestration.verification.verdict import Result, format_count

SCHEMA = 1
"""The schema version of report.json. Adding a field does not change it."""

MAX_TABLES = 200
"""The maximum number of tables on the HTML page. report.json lists all of them."""


@dataclass(frozen=True)
class PhaseBar:
    """One phase in the page's timeline. `offset` and `width` are percentages of the total duration."""

    key: str
    title: str
    note: str
    at: str
    length: str
    offset: float
    width: float


def render(result: Result) -> str:
    """Return the HTML report."""
    return page.render(Path(__file__).with_name("report.html.j2"), context(result))


def context(result: Result) -> dict[str, Any]:
    request, checks = result.order, result.checks
    kinds = checks.kinds if checks else ()
    tables = sorted(checks.tables if checks else (), key=lambda table: (not table.bad, -table.rows, table.name))
    return {
        "verdict": result.outcome.value,
        "mark": MARKS[result.outcome],
        "sentence": result.sentence,
        "program": request.program,
        "tiles": tiles(result),
        "result": result,
        "order": request,
        "rows": rows(result),
        "is_physical": request.is_physical,
        "answers": [
            (answer, format_expectation(answer.written or answer.expect))
            for answer in (checks.answers if checks else ())
        ],
        "tables": tables[:MAX_TABLES],
        "more_tables": max(0, len(tables) - MAX_TABLES),
        "kinds": [kind for kind in kinds if kind.expected or kind.bad],
        "none_of": [kind.kind for kind in kinds if not (kind.expected or kind.bad)],
        "named": format_count,
        "damaged": result.objects.damaged if result.objects else (),
        "equal": equal_chunks,
        "backup": facts(result),
        "parameters": parameters(result),
        "limits": limits(result),
        "length": format_duration,
        "size": format_bytes,
        "comparison": result.comparison,
    }


def tiles(result: Result) -> list[Tile]:
    """Return the summary figures for the top of the page."""
    request, objects, checks = result.order, result.objects, result.checks
    summary = comparison_tiles(result.comparison)
    if request.mode == "full":
        budget = f"budget {format_duration(request.max_rto)}" if request.max_rto is not None else "no budget is set"
        if result.rto_seconds is None:
            reason = "the data never became usable" if result.scratch else "the backup was not restored"
            summary.append(Tile("Time to restore (RTO)", "?", reason))
        else:
            over = request.max_rto is not None and result.rto_seconds > request.max_rto
            tone = "bad" if over else "good" if request.max_rto is not None else ""
            summary.append(Tile("Time to restore (RTO)", format_duration(result.rto_seconds), budget, tone))
    age_title = "Age of the data (RPO)"
    if (replay := result.replay) and replay.problem:
        summary.append(Tile("Binlog archive", "fails", "it cannot recover to the present", "bad"))
    elif replay and replay.incomplete:
        age_title = "Age of the backup"
        summary.append(Tile("Binlog archive", "incomplete", "the recovery lacks some objects", "bad"))
    elif replay and replay.rpo_seconds is not None:
        age_title = "Age of the backup"
        value = format_duration(replay.rpo_seconds) if replay.rpo_seconds else "0 s"
        summary.append(Tile("Writes at risk (RPO)", value, "not yet in the binlog archive"))
    if request.moment:
        budget = f"budget {format_duration(request.max_age)}" if request.max_age is not None else "no budget is set"
        over = request.max_age is not None and request.age_seconds > request.max_age
        tone = "bad" if over else "good" if request.max_age is not None else ""
        summary.append(Tile(age_title, format_duration(request.age_seconds), budget, tone))
    if objects:
        intact = objects.files - len(objects.damaged)
        value = f"{intact:,} of {objects.files:,}" if objects.damaged else f"{objects.files:,}"
        note = f"{format_bytes(objects.bytes)} in {format_duration(objects.seconds)}"
        summary.append(Tile("Intact files", value, note, "bad" if objects.damaged else "good"))
    if checks:
        bad = [table for table in checks.tables if table.bad]
        count = len(checks.tables)
        value = f"{count - len(bad):,} of {count:,}" if bad else f"{count:,}"
        note = f"{sum(table.rows for table in checks.tables):,} rows"
        title = "Intact tables" if request.is_physical else "Matching tables"
        summary.append(Tile(title, value, note, "bad" if bad else "good"))
        chunks = sum(table.chunks for table in checks.tables)
        same = sum(table.same for table in checks.tables)
        uncompared = sum(table.uncompared for table in checks.tables)
        note = "only row counts were compared for the rest" if uncompared else "compared byte by byte"
        value = f"{same:,} of {chunks:,}" if same < chunks else f"{chunks:,}"
        if not request.is_physical:
            tone = "bad" if same + uncompared < chunks else "" if uncompared else "good"
            summary.append(Tile("Matching chunks", value, note, tone))
        wrong = sum(bool(answer.bad) for answer in checks.answers)
        query_count = len(checks.answers)
        value = f"{query_count - wrong} of {query_count}" if wrong else f"{query_count}" if query_count else "none"
        note = "returned the expected result" if query_count else "no ConfigMap with queries"
        summary.append(Tile("Your queries", value, note, "bad" if wrong else "good" if query_count else ""))
    return summary


def rows(result: Result) -> list[PhaseBar]:
    """Return a timeline bar for each phase."""
    notes = {
        "ready": "from the request for a scratch cluster until its servers were ONLINE",
        "loaded": "the regular restore step, until the last privilege was granted",
        "checked": "checks of the usable data, which do not count toward the time to restore",
    }
    if result.order.is_physical:
        notes["loaded"] = "from the request for a scratch cluster until it had cloned the backup and was ONLINE"
    span = max(sum(phase.seconds for phase in result.phases), 1e-6)
    bars, start = [], 0.0
    for phase in result.phases:
        end = start + phase.seconds
        offset, width = start / span * 100, phase.seconds / span * 100
        bars.append(
            PhaseBar(
                phase.key,
                phase.title,
                notes[phase.key],
                f"+{format_duration(end)}",
                format_duration(phase.seconds),
                offset,
                width,
            )
        )
        start = end
    return bars


def equal_chunks(table: TableResult) -> str:
    """Format how many of a table's chunks match the backup, for example as ``3 of 4``."""
    if table.uncompared == table.chunks:
        return "counted only"
    return f"{table.same:,} of {table.chunks:,}" + (f" ({table.uncompared:,} counted only)" if table.uncompared else "")


def facts(result: Result) -> dict[str, str]:
    """Return the backup's properties for the details section."""
    request = result.order
    found = {"name": request.backup, "location": request.place}
    if request.moment:
        found |= {
            "snapshot time": request.moment[:19].replace("T", " ") + " UTC",
            "rows": "not counted" if request.rows is None else f"{request.rows:,}",
            "tables": "not counted" if request.is_physical else f"{request.tables:,}",
            "files": f"{request.files:,}",
            "bytes": format_bytes(request.bytes),
            "server version": request.server_version,
            "made by": request.method,
            "encrypted": "yes" if request.encrypted else "no",
        }
    if result.scratch:
        servers = counted(result.scratch.servers, "server")
        found["restored into"] = f"{result.scratch.name}, {servers}, MySQL {result.scratch.server_version}"
    return found


def parameters(result: Result) -> dict[str, str]:
    """Return the run's parameters, formatted for display."""
    request = result.order
    return {
        "mode": request.mode,
        "servers": str(request.servers),
        "parallel": str(request.parallel),
        "max-rto": "none" if request.max_rto is None else format_duration(request.max_rto),
        "max-age": "none" if request.max_age is None else format_duration(request.max_age),
        "queries": request.queries_from or "none",
        "query-seconds": f"{request.query_seconds:g}",
        "timeout-seconds": f"{request.timeout_seconds:g}",
        "compare": request.compare,
        "compare-server": request.compare_server or "default",
        "rate-limit": f"{request.rate_limit:g} MB/s" if request.rate_limit else "none",
    }


def limits(result: Result) -> list[str]:
    """Return the limitations of this verification, as sentences."""
    request = result.order
    compared = result.comparison
    if compared.ran:
        found = [
            f"Only {compared.found.server} was read, so a change that exists only on another member is not detected."
        ]
        found.append(NOT_COMPARED)
    else:
        found = [compared.detail]
    if request.mode == "full":
        found += [
            (
                f"The time to restore was measured on a scratch cluster of {counted(request.servers, 'server')} "
                "under the load at that time. It covers the period from the API "
                "call to the end of the restore step, including pod startup. A cluster with more servers takes "
                "longer, because each needs a copy of the data."
            ),
            "Each step's times come from the clock of the node that it ran on.",
            (
                "The event scheduler is disabled on the scratch cluster, so that restored events do not change rows "
                "during the comparison."
            ),
        ]
    if result.replay and result.replay.transactions is not None:
        found.append("The RPO is one sample, and the replay is not part of the time to restore.")
        if not compared.ran:
            found.append("Replayed transactions are compared with the live cluster by GTID, not row by row.")
    return found


def to_json(result: Result) -> dict[str, Any]:
    """Return the contents of report.json, which has a stable schema.

    Keys: ``schema``, ``verdict``, ``sentence``, ``problems``, ``notes``, ``sound``; ``run``, ``namespace``,
    ``cluster``, ``backup``, ``started_at``, ``ended_at``; ``rto_seconds`` (null if not reached), ``rpo_seconds``;
    ``phases`` (key, title, seconds, in_rto); ``objects``, ``scratch``, ``restoration``, ``checks``, ``replay`` (null if
    not reached); ``comparison`` (status, ran, detail and the fields of `Comparison`); ``order`` (the parameters and the
    manifest's summary).
    """
    order = dataclasses.asdict(result.order)
    del order["cluster_spec"]
    compared, replay = result.comparison, result.replay and dataclasses.asdict(result.replay)

    def part(record: Any) -> dict[str, Any] | None:
        return None if record is None else dataclasses.asdict(record)

    return {
        "schema": SCHEMA,
        "verdict": result.outcome.value,
        "sentence": result.sentence,
        "problems": list(result.problems),
        "notes": list(result.notes),
        "sound": result.sound,
        "run": result.order.run,
        "namespace": result.order.namespace,
        "cluster": result.order.cluster,
        "backup": result.order.backup,
        "started_at": result.order.started_at,
        "ended_at": result.ended_at,
        "rto_seconds": result.rto_seconds,
        "rpo_seconds": result.rpo_seconds,
        "phases": [dataclasses.asdict(phase) for phase in result.phases],
        "objects": part(result.objects),
        "scratch": part(result.scratch),
        "restoration": part(result.restoration),
        "checks": part(result.checks),
        "replay": {key: value for key, value in replay.items() if key != "comparison"} if replay else None,
        "comparison": {
            "status": compared.status,
            "ran": compared.ran,
            "detail": compared.detail,
            **dataclasses.asdict(compared.found),
        },
        "order": order,
    }


def to_xml(result: Result) -> bytes:  # noqa: C901
    """Return report.xml, with one JUnit test case per check. Checks that did not run are marked as skipped."""
    request, objects, checks, restoration = result.order, result.objects, result.checks, result.restoration
    total = sum(phase.seconds for phase in result.phases) + (objects.seconds if objects else 0.0)
    suite = Suite(f"verify-backup.{request.cluster}", request.started_at, total)
    unreached = "" if result.outcome is Outcome.PASS else result.sentence

    def case(title: str, seconds: float, bad: str, skipped: bool = False) -> None:
        suite.case(title, seconds, bad, type=result.outcome.value, skipped=unreached if skipped else "")

    damaged = "; ".join(map(str, objects.damaged)) if objects else request.problem
    case(f"every file of {MANIFEST} is as written", objects.seconds if objects else 0.0, damaged, objects is None)
    if request.mode == "full":
        loaded = next((phase.seconds for phase in result.phases if phase.key == "loaded"), 0.0)
        case("the backup restores", loaded, restoration.error if restoration else "", restoration is None)
        for table in checks.tables if checks else ():
            case(f"table {table.name} is as it was", table.seconds, "; ".join(table.bad))
        for kind in checks.kinds if checks else ():
            case(f"the same {kind.kind} are there", 0.0, "; ".join(kind.bad))
        for answer in checks.answers if checks else ():
            case(
                f"query {answer.name}",
                answer.seconds,
                f"{answer.bad}; expected {format_expectation(answer.written or answer.expect)}" if answer.bad else "",
            )
        if checks is None:
            case("the restored data is the backup's", 0.0, "", True)
        if request.binlogs:
            replay = result.replay or ReplayResult()
            tried = replay.problem or replay.transactions is not None
            skipped = "" if tried else " ".join(replay.notes) or unreached
            problem = " ".join(replay_problems(replay))
            suite.case("the binlog archive replays", replay.seconds, problem, type="FAIL", skipped=skipped)
        add_comparison_cases(suite, result.comparison)
        if request.max_rto is not None:
            rto = result.rto_seconds
            over = (
                f"{rto:.3f} s, the budget is {request.max_rto:g} s" if rto is not None and rto > request.max_rto else ""
            )
            case(f"the data is usable within {request.max_rto:g} s", rto or 0.0, over, rto is None)
    if request.max_age is not None:
        too_old = f"{request.age_seconds:.0f} s, the budget is {request.max_age:g} s"
        too_old = too_old if request.age_seconds > request.max_age else ""
        case(f"what the backup holds is at most {request.max_age:g} s old", 0.0, too_old, not request.moment)
    if result.outcome in (Outcome.INVALID, Outcome.ABORTED):
        suite.case("the verification came to its end", 0.0, result.sentence, type=result.outcome.value, kind="error")
    return suite.to_xml()

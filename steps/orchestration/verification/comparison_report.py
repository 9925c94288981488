"""Formats the results of the binlog replay and the source comparison for the verdict, reports and outputs."""

from dataclasses import dataclass
from typing import Literal

from steps.backups.scratch.records import Comparison, ReplayResult, VerificationRequest
from steps.core.report.junit import Suite
from steps.core.report.page import Tile
from steps.core.text import counted, join_names

Status = Literal["equal", "different", "partial", "not-run", "not-requested"]

NOT_COMPARED = (
    "The comparison with the source leaves out root, the accounts of the server, the operator and the Routers, and "
    "the system schemas, including the operator's metadata and the schema tiphys. It does not compare AUTO_INCREMENT "
    "counters, histograms, or whether events are enabled. The types of JSON values are compared only if the backup "
    "has kept them. Characters beyond U+FFFF in ENUM or SET labels, and parentheses in views, are not compared."
)


@dataclass(frozen=True)
class ComparisonSummary:
    """Whether the comparison ran, and its result.

    Attributes:
        status: `partial` means that no difference was found, but some tables could not be compared.
        detail: The result, or the reason why there is none, in full sentences.
        found: The comparison's record. Empty if it did not start.
    """

    status: Status
    detail: str
    found: Comparison

    @property
    def ran(self) -> bool:
        """Whether the restored data was compared with at least one snapshot of the source cluster."""
        return bool(self.found.snapshots)


def summarize(request: VerificationRequest, replay: ReplayResult | None) -> ComparisonSummary:
    """Return the status of the comparison between the restored data and the source cluster."""
    found = (replay.comparison if replay else None) or Comparison()
    if request.compare != "source":
        detail = "The data was not compared with the source, because compare=source was not set."
        return ComparisonSummary("not-requested", detail, found)
    if not found.snapshots:
        detail = f"The comparison with the source did not run. {_obstacle(request, replay).rstrip('.')}."
        return ComparisonSummary("not-run", detail, found)
    uncompared = ""
    if found.uncompared:
        uncompared = f"The rows of {join_names(found.uncompared)} were not compared with the source"
        uncompared += f" ({found.reason.rstrip('.')})." if found.reason else "."
    if found.differences:
        names = list(dict.fromkeys(f"{difference.kind} {difference.name}" for difference in found.differences))
        detail = f"The recovered copy differs from {found.server} in {join_names(names, 5)}. {uncompared}"
        return ComparisonSummary("different", detail.rstrip(), found)
    if uncompared:
        return ComparisonSummary("partial", uncompared, found)
    counts = f"{counted(found.tables, 'table')} with {counted(found.rows, 'row')}"
    counts += f", {counted(found.definitions, 'definition')} and {counted(found.accounts, 'account')}"
    return ComparisonSummary("equal", f"The recovered copy equals {found.server}: {counts}.", found)


def _obstacle(request: VerificationRequest, replay: ReplayResult | None) -> str:
    if not request.binlogs:
        return 'The cluster has no binlog archive. Label it tiphys.dev/binlogs: "on", and verify a later backup'
    if replay is None:
        return "The verification ended before the replay was finished"
    if replay.problem:
        return "The binlog archive cannot be replayed"
    return (replay.comparison.reason if replay.comparison else "") or " ".join(replay.notes)


def replay_problems(replay: ReplayResult | None) -> list[str]:
    """Return sentences that explain why a binlog replay stopped or was incomplete."""
    found = [replay.problem] if replay and replay.problem else []
    if replay and replay.incomplete:
        found.append(f"The recovery from the binlog archive is incomplete: {replay.incomplete}.")
    return found


def describe_recovery(replay: ReplayResult | None, summary: ComparisonSummary) -> str:
    """Describe the outcome of the binlog replay and the source comparison, or return "" if there is none.

    The result is a clause that follows "the backup restores" in the report's summary sentence.
    """
    if replay and replay.problem:
        return "but its binlog archive cannot recover it to the present"
    if replay and replay.incomplete and summary.status != "different":
        return "but the recovery from its binlog archive is incomplete"
    return {
        "equal": "and its recovery from the binlog archive equals the source",
        "different": "but its recovery from the binlog archive differs from the source",
        "partial": "but some tables could not be compared with the source",
        "not-run": "but it could not be compared with the source",
    }.get(summary.status, "")


def comparison_tiles(summary: ComparisonSummary) -> list[Tile]:
    """Return the comparison's summary tile for the HTML report, if the comparison was requested."""
    found, title = summary.found, "Compared with the source"
    return {
        "equal": [Tile(title, "equal", f"{counted(found.rows, 'row')} on {found.server}", "good")],
        "different": [Tile(title, "differs", f"{counted(len(found.differences), 'difference')}", "bad")],
        "partial": [Tile(title, "partly", f"{counted(len(found.uncompared), 'table')} not compared")],
        "not-run": [Tile(title, "no", "the comparison did not run")],
    }.get(summary.status, [])


def add_comparison_cases(suite: Suite, summary: ComparisonSummary) -> None:
    """Add a JUnit test case for the source comparison, and a failed test case for each object that differs."""
    problem = summary.detail if summary.status == "different" else ""
    skipped = "" if summary.status == "equal" else summary.detail
    suite.case("the recovered copy equals the source", summary.found.seconds, problem, type="FAIL", skipped=skipped)
    details: dict[str, list[str]] = {}
    for difference in summary.found.differences:
        details.setdefault(f"{difference.kind} {difference.name}", []).append(difference.detail)
    for name, texts in details.items():
        suite.case(f"{name} equals the source", 0.0, f"{name} {'; '.join(texts)}", type="FAIL")

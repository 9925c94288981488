"""The verdict of a rehearsal, and its report as HTML, JSON and JUnit XML."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from importlib.metadata import version
from pathlib import Path

from steps.backups.loading.row_values import without_row_values
from steps.core.report import page
from steps.core.report.junit import Suite
from steps.core.report.verdict import MARKS, Outcome, seconds
from steps.core.text import counted, format_bytes, sentence
from steps.drills.schema_change.statements import Executed
from steps.drills.schema_change.writers import Wait

HTML, JSON, XML = "report.html", "report.json", "report.xml"


@dataclass(frozen=True)
class StatementResult:
    sql: str
    algorithm: str
    seconds: float
    longest_wait_seconds: float
    blocked_table: str
    extra_bytes: int
    rows: int
    error: str
    error_number: int

    @classmethod
    def of(cls, executed: Executed, waits: Sequence[Wait]) -> StatementResult:
        """A wait can span several statements, as in a transaction. Each statement gets the part during which it ran."""
        during = [
            Wait(each.table, max(each.started, executed.started), min(each.ended, executed.ended))
            for each in waits
            if each.started < executed.ended and each.ended > executed.started
        ]
        worst = max(during, key=lambda each: each.seconds, default=None)
        return cls(
            sql=executed.sql,
            algorithm=executed.algorithm,
            seconds=round(executed.seconds, 3),
            longest_wait_seconds=round(worst.seconds, 3) if worst else 0.0,
            blocked_table=str(worst.table) if worst else "",
            extra_bytes=executed.extra_bytes,
            rows=executed.rows,
            error=sentence(without_row_values(executed.error)) if executed.error else "",
            error_number=executed.error_number,
        )

    def __str__(self) -> str:
        parts = [self.algorithm, seconds(self.seconds), f"writers waited {seconds(self.longest_wait_seconds)}"]
        return self.error or ", ".join([*filter(None, parts), f"{format_bytes(self.extra_bytes)} more disk space"])


@dataclass(frozen=True, kw_only=True)
class Rehearsal:
    """`failure` says why the migration has failed, or is empty. `statement_count` includes unlisted statements."""

    run: str
    cluster: str
    backup: str
    started_at: str
    failure: str
    statements: Sequence[StatementResult]
    statement_count: int
    write_downtime_seconds: float
    max_write_downtime_seconds: float
    differences: Sequence[str]

    @property
    def excess(self) -> str:
        if self.write_downtime_seconds <= self.max_write_downtime_seconds:
            return ""
        waited, limit = seconds(self.write_downtime_seconds), seconds(self.max_write_downtime_seconds)
        return f"A writer waited {waited}, but max-write-downtime-seconds allows {limit}."

    @property
    def verdict(self) -> Outcome:
        if self.failure or self.excess:
            return Outcome.FAIL
        return Outcome.PASS if self.statements else Outcome.INVALID

    @property
    def sentence(self) -> str:
        if self.verdict is Outcome.INVALID:
            return "The scratch server recorded no statement. The migration must log in with the Secret that it gets."
        errors = [each.error for each in self.statements if each.error and self.failure]
        passed = f"{counted(self.statement_count, 'statement')} ran on a copy of {self.cluster}"
        passed += f", and no writer waited longer than {seconds(self.write_downtime_seconds)}."
        return " ".join(filter(None, [self.failure, *errors[-1:], self.excess])) or passed


def write_report(rehearsal: Rehearsal, folder: Path) -> None:
    verdict = rehearsal.verdict
    duration = sum(each.seconds for each in rehearsal.statements)
    limit = f"The limit is {seconds(rehearsal.max_write_downtime_seconds)}"
    extra = max((each.extra_bytes for each in rehearsal.statements), default=0)
    tone = "bad" if rehearsal.excess else "good"
    tiles = [
        page.Tile("Longest wait of a writer", seconds(rehearsal.write_downtime_seconds), limit, tone),
        page.Tile("Duration", seconds(duration), counted(rehearsal.statement_count, "statement")),
        page.Tile(
            "Extra disk space", format_bytes(extra), "The most for one statement, without sort files and binlogs"
        ),
    ]
    result = {"verdict": verdict, "sentence": rehearsal.sentence, "program": version("tiphys")}
    helpers = {"seconds": seconds, "format_bytes": format_bytes}
    context = {**result, **helpers, "mark": MARKS[verdict], "tiles": tiles, "rehearsal": rehearsal}
    (folder / HTML).write_text(page.render(Path(__file__).with_name("report.html.j2"), context))
    (folder / JSON).write_text(json.dumps(result | asdict(rehearsal), indent=1) + "\n")
    suite = Suite(f"rehearse-migration {rehearsal.cluster}", rehearsal.started_at, duration)
    for number, each in enumerate(rehearsal.statements, 1):
        suite.case(f"{number}. {each.sql}", each.seconds, each.error if rehearsal.failure else "", type=verdict)
    invalid = rehearsal.sentence if verdict is Outcome.INVALID else ""
    suite.case("The migration succeeds", duration, rehearsal.failure or invalid, type=verdict)
    suite.case("Writers wait within the limit", rehearsal.write_downtime_seconds, rehearsal.excess, type=verdict)
    (folder / XML).write_bytes(suite.to_xml())

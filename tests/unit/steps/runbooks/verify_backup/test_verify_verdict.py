"""Tests of the verification verdict and its HTML, JSON and JUnit reports, computed from synthetic results."""

import dataclasses
import json
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from steps.backups.scratch.records import (
    Damage,
    DataResult,
    ObjectCounts,
    QueryResult,
    ReplayResult,
    TableResult,
    dump_record,
    load_record,
)
from steps.core.errors import BadParameters
from steps.core.text import format_bytes, format_duration
from steps.orchestration.verification import page as verify_page
from steps.orchestration.verification.verdict import judge
from steps.runbooks.verify_backup.report import summary
from tests.help.runbooks.verify_results import ALL, CHECKS, OBJECTS, ORDER, RESTORATION, SCRATCH, TABLES, judged


def with_table(**changed: Any) -> DataResult:
    return dataclasses.replace(CHECKS, tables=(dataclasses.replace(TABLES[0], **changed), TABLES[1]))


def test_successful_verification_passes_and_reports_its_times() -> None:
    result = judged()
    assert (result.outcome, result.sound, result.problems) == ("PASS", True, ())
    assert result.rto_seconds == 40.5
    assert [(p.key, p.seconds, p.in_rto) for p in result.phases] == [
        ("ready", 10.0, True),
        ("loaded", 30.5, True),
        ("checked", 10.0, False),
    ]
    assert result.sentence == "demo-20261121-030000 restores: 300 rows were usable after 40 s"
    assert any("4 of 4 chunks were read back and match" in note for note in result.notes)
    assert any("2 tables, 1 view" in note for note in result.notes)


def test_physical_backup_has_no_ready_phase_on_the_page_or_in_the_json_report() -> None:
    result = judged(dataclasses.replace(ORDER, method="physical"))
    phases = [(phase["key"], phase["seconds"]) for phase in verify_page.to_json(result)["phases"]]
    assert phases == [("loaded", result.rto_seconds), ("checked", 10.0)]
    assert [bar.key for bar in verify_page.rows(result)] == ["loaded", "checked"]
    assert "had cloned the backup" in verify_page.render(result)


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        (
            {"objects": dataclasses.replace(OBJECTS, damaged=(Damage("s@one@0.tsv.zst", "is missing"),))},
            "s@one@0.tsv.zst is missing.",
        ),
        (
            {"restoration": dataclasses.replace(RESTORATION, error="no"), "checks": None},
            "The backup could not be restored",
        ),
        ({"checks": with_table(bad=("199 rows were restored",))}, "s.one: 199 rows were restored."),
        (
            {
                "checks": dataclasses.replace(
                    CHECKS, kinds=(ObjectCounts("views", 1, 0, ("views that were not restored: v",)),)
                )
            },
            "views that were not restored: v.",
        ),
    ],
)
def test_damage_fails_and_marks_the_backup_unsound(changed: dict[str, Any], message: str) -> None:
    result = judged(**changed)
    assert (result.outcome, result.sound) == ("FAIL", False)
    assert any(message in problem for problem in result.problems)
    assert message.rstrip(".") in result.sentence


def test_exceeded_budgets_and_wrong_results_fail_a_sound_backup() -> None:
    wrong = dataclasses.replace(CHECKS, answers=(QueryResult("n", "SELECT 1", ">= 2", "1", "the value is 1", 0.1),))
    result = judged(dataclasses.replace(ORDER, max_rto=40.0, max_age=3599.0), checks=wrong)
    assert (result.outcome, result.sound) == ("FAIL", True)
    assert result.problems == (
        "Query “n”: the value is 1; expected: >= 2.",
        "The data was usable after 40 s, but the budget is 40 s (max-rto).",
        "The data in the backup was 60 min old, but the budget is 59 min 59 s (max-age). A newer backup is needed.",
    )
    assert "1 of 1 queries did not return the expected result (n)" in result.sentence


def test_budget_that_is_met_exactly_passes() -> None:
    assert judged(dataclasses.replace(ORDER, max_rto=40.5, max_age=3600.0)).outcome == "PASS"


@pytest.mark.parametrize(
    ("reached", "message"),
    [
        ([], "not all files of the backup were read"),
        (["objects"], "the scratch cluster verify-demo-123456 did not become ready"),
        (["objects", "scratch"], "the restore did not finish"),
        (["objects", "scratch", "restoration"], "the restored data was not checked"),
    ],
)
def test_unfinished_run_is_invalid_or_aborted(reached: list[str], message: str) -> None:
    missing = {key: None for key in ALL if key not in reached}
    result, stopped = judged(**missing), judged(**missing, stopped=True)
    assert (result.outcome, stopped.outcome, result.sound) == ("INVALID", "ABORTED", None)
    assert message in result.sentence and stopped.problems == (f"The run was stopped: {message}.",)


def test_refused_restore_is_invalid() -> None:
    result = judged(restoration=dataclasses.replace(RESTORATION, error="it is newer.", refused=True), checks=None)
    assert (result.outcome, result.sound) == ("INVALID", None)
    assert result.problems == ("The run did not finish: the restore was refused: it is newer.",)


def test_damage_that_was_found_before_a_stop_is_still_a_fail() -> None:
    damaged = dataclasses.replace(OBJECTS, damaged=(Damage("@.sql", "is missing"),))
    missing = {"scratch": None, "restoration": None, "checks": None}
    result = judged(objects=damaged, **missing, stopped=True)
    assert (result.outcome, result.problems) == ("FAIL", ("@.sql is missing.",))


def test_file_name_is_not_repeated_in_a_problem() -> None:
    reason = "tiphys.json is not valid JSON: line 2. Restore from a different backup."
    damaged = dataclasses.replace(OBJECTS, damaged=(Damage("tiphys.json", reason),))
    order = dataclasses.replace(ORDER, problem=reason, moment="")
    missing = {"scratch": None, "restoration": None, "checks": None}
    for objects in (damaged, None):
        result = judged(order, objects=objects, **missing)
        assert result.problems == (reason,)
        assert summary(result, "r")["rpoSeconds"] is None, "the age of the backup is unknown"


def test_mode_objects_verifies_only_the_files() -> None:
    order = dataclasses.replace(ORDER, mode="objects", questions=(), max_rto=None)
    result = judged(order, scratch=None, restoration=None, checks=None)
    assert (result.outcome, result.rto_seconds) == ("PASS", None)
    assert any("does not show whether it can be restored" in note for note in result.notes)
    assert (
        judge(dataclasses.replace(order, problem="is not valid JSON"), None, None, None, None, ended_at="").outcome
        == "FAIL"
    )


def test_chunks_that_could_only_be_counted_are_named() -> None:
    order = dataclasses.replace(ORDER, keyless=("s.one",))
    result = judged(order, checks=with_table(same=0, uncompared=3))
    assert result.outcome == "PASS"
    assert any(
        note.startswith("For these tables, only row counts were compared") and "s.one" in note for note in result.notes
    )
    assert any("invisible-key=true" in note for note in result.notes)


def test_stored_summary_has_verdict_times_and_report() -> None:
    stored = summary(judged(), "runs/x/report.html")
    assert {key: stored[key] for key in ("backup", "verdict", "at", "rtoSeconds", "rpoSeconds", "run", "report")} == {
        "backup": "demo-20261121-030000",
        "verdict": "PASS",
        "at": "2026-11-21T04:01:02.000+00:00",
        "rtoSeconds": 40.5,
        "rpoSeconds": 3600.0,
        "run": "verify-1",
        "report": "runs/x/report.html",
    }


def test_html_report_escapes_values_and_loads_no_external_resources() -> None:
    evil = "<script>alert(1)</script>"
    answers = (QueryResult(evil, f"SELECT '{evil}'", evil, evil, evil, 0.0),)
    checks = dataclasses.replace(
        CHECKS, answers=answers, tables=(TableResult(f"s.{evil}", 1, 2, 1, 0, 0, "OK", (evil,)),)
    )
    damaged = dataclasses.replace(OBJECTS, damaged=(Damage(evil, evil),))
    page = verify_page.render(judged(objects=damaged, checks=checks))
    assert "<script" not in page and page.count("&lt;script&gt;") > 6
    assert "http" not in page.replace("http-equiv", "") and 'src="' not in page


@pytest.mark.parametrize("missing", [[], ["checks"], ["checks", "restoration", "scratch"], list(ALL)])
def test_all_reports_can_be_written_for_an_unfinished_run(missing: list[str]) -> None:
    result = judged(**dict.fromkeys(missing))
    page = verify_page.render(result)
    assert result.sentence in page and ORDER.backup in page
    document = json.loads(json.dumps(verify_page.to_json(result), default=str))
    assert document["verdict"] == result.outcome and document["schema"] == 1
    suite = ElementTree.fromstring(verify_page.to_xml(result)).find("testsuite")
    assert suite is not None and (suite.get("errors") == "0") == (result.outcome == "PASS")


def test_junit_has_a_case_for_each_table_and_query_and_budget() -> None:
    result = judged(dataclasses.replace(ORDER, max_rto=10.0), checks=with_table(bad=("differs \x01 here",)))
    suite = ElementTree.fromstring(verify_page.to_xml(result)).find("testsuite")
    assert suite is not None
    cases = {case.get("name"): case.find("failure") for case in suite.iter("testcase")}
    assert {name for name, failure in cases.items() if failure is not None} == {
        "table s.one is as it was",
        "the data is usable within 10 s",
    }
    assert {"every file of tiphys.json is as written", "query day", "what the backup holds is at most 7200 s old"} <= {
        *cases
    }
    assert (suite.get("failures"), suite.get("tests")) == ("2", str(len(cases)))


@pytest.mark.parametrize("record", [ORDER, OBJECTS, SCRATCH, RESTORATION, CHECKS])
def test_records_round_trip_through_files(record: Any, tmp_path: Path) -> None:
    (tmp_path / "x.json").write_bytes(dump_record(record))
    found = load_record(type(record), tmp_path / "x.json")
    if record is ORDER:
        assert found.questions[0].expect == "2026-11-21"
        found = dataclasses.replace(found, questions=ORDER.questions)
    assert found == record
    (tmp_path / "x.json").write_text('{"schema": 2}')
    with pytest.raises(BadParameters, match="schema 2"):
        load_record(type(record), tmp_path / "x.json")


def test_durations_and_sizes_are_formatted_with_units() -> None:
    assert [format_duration(value) for value in (0.004, 4.25, 59.6, 200, 5 * 3600 + 720, 7200, 200_000)] == [
        "4 ms",
        "4.2 s",
        "60 s",
        "3 min 20 s",
        "5 h 12 min",
        "2 h",
        "2 d 7 h",
    ]
    assert [format_bytes(value) for value in (999, 1500, 2_500_000)] == ["999 bytes", "1.5 kB", "2.5 MB"]


@pytest.mark.parametrize(
    ("replay", "verdict", "rpo", "message"),
    [
        (ReplayResult(transactions=2, rpo_seconds=0.0), "PASS", 0.0, "contained every transaction"),
        (ReplayResult(transactions=2, rpo_seconds=2.5, missing="a:7"), "PASS", 2.5, "last 2.5 s of writes: a:7"),
        (ReplayResult(notes=("No archive.",)), "PASS", 3600.0, "No archive."),
        (ReplayResult(problem="A gap."), "FAIL", 3600.0, "A gap."),
        (None, "INVALID", 3600.0, "archive was not replayed"),
    ],
)
def test_replay_determines_the_rpo_and_never_makes_backup_unsound(replay, verdict, rpo, message):
    result = judged(dataclasses.replace(ORDER, binlogs=True), replay=replay)
    stored = summary(result, "r")
    assert (stored["verdict"], stored["rpoSeconds"], stored["sound"]) == (verdict, rpo, True)
    assert verify_page.to_json(result)["rpo_seconds"] == rpo and message in verify_page.render(result)
    assert (b"<failure" in verify_page.to_xml(result)) == (verdict == "FAIL")

"""Tests of the verdict, advice and reports derived from a measurement and its verification."""

import json
import re
from dataclasses import replace
from html.parser import HTMLParser
from pathlib import Path
from xml.etree import ElementTree

import pytest

from steps.core.report.svg import Scale, highest, rows_without_overlap, ticks
from steps.drills import measurement as files
from steps.drills.measurement import Measurement
from steps.drills.report.advice import advise
from steps.drills.report.junit import to_xml
from steps.drills.report.page import render, tiles
from steps.drills.report.result import Result, evaluate, to_json
from steps.drills.report.slowness import DegradedPeriod
from steps.drills.report.step import write
from steps.drills.report.timeline import Moment, Timeline, phases
from steps.drills.report.verdict import judge
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.clock import Stall
from steps.drills.workload.verification import LedgerCopy, Verification, compare, load, save
from steps.drills.workload.write_clients import ClientRecord
from steps.runbooks.set_config.settings import forbidden, parse
from tests.help.advice import parse_command
from tests.help.drills import story
from tests.help.drills.story import measurement, verified


def result(measured: Measurement | None = None, **losing: object) -> Result:
    measured = measured or measurement()
    return evaluate(measured, verified(measured, **losing))  # type: ignore[arg-type]


def budget(seconds: float, lost: int = 0) -> dict[str, object]:
    return {**measurement().parameters, "max_write_downtime_seconds": seconds, "max_lost_writes": lost}


def test_failover_within_its_budgets_passes() -> None:
    found = result()
    assert found.verdict.outcome == "PASS"
    assert found.writes.longest == pytest.approx(story.BACK_AT - story.FAULT_AT, abs=0.05)
    assert found.lost == 0 and found.in_doubt == 2 and found.new_primary == "demo-1"
    assert found.reads is not None and found.reads.longest < 0.05
    assert "no acknowledged write was lost" in found.verdict.sentence


def test_response_after_the_client_timeout_does_not_end_an_outage(tmp_path: Path) -> None:
    """In a real quorum loss, hung writes were acknowledged after 8, 11 and 40 s. No other write succeeded for 70 s."""
    m = measurement()
    writes = next(client for client in m.clients if client.kind == "write").attempts
    hung = next(n for n, each in enumerate(writes) if each.end and story.FAULT_AT < each.end < story.BACK_AT)
    for late, downtime in ((False, 6.0), (True, story.BACK_AT - story.FAULT_AT)):
        answered = (story.FAULT_AT + story.BACK_AT) / 2
        writes[hung] = writes[hung]._replace(end=answered, outcome=Outcome.ACKNOWLEDGED, late=late)
        files.save(m, tmp_path / "m.gz")
        found = evaluate(files.load(tmp_path / "m.gz"), verified(m))
        assert found.writes.longest == pytest.approx(downtime, abs=0.6)
        assert found.measurement.writes(Outcome.ACKNOWLEDGED) == m.writes(Outcome.ACKNOWLEDGED)


def test_exceeded_downtime_budget_fails() -> None:
    found = result(measurement(parameters=budget(5.0)))
    assert found.verdict.outcome == "FAIL"
    assert any("the budget is 5.00 s" in reason for reason in found.verdict.reasons)


def test_lost_write_fails_even_an_aborted_or_unproven_drill() -> None:
    for changes in ({}, {"end": "aborted", "end_reason": "x"}, {"proof": None, "end": "not-landed"}):
        m = measurement(**changes)
        found = evaluate(m, verified(m, lose={(0, 3)}))
        assert (found.verdict.outcome, found.lost) == ("FAIL", 1), changes
        assert any("1 acknowledged write lost" in reason for reason in found.verdict.reasons)


def test_write_missing_on_one_secondary_is_lost() -> None:
    found = result(lose={(1, 7)}, on="demo-2")
    assert found.verification is not None
    assert [(lost.client, lost.sequence, lost.missing_on) for lost in found.verification.lost] == [(1, 7, ["demo-2"])]
    assert found.verdict.outcome == "FAIL"


def test_diverged_members_fail_within_the_budget_without_blaming_the_fault(tmp_path: Path) -> None:
    m = measurement(parameters=budget(30, lost=5))
    save(verified(m, lose={(1, 7)}, on="demo-2"), tmp_path / "v.json")
    found = evaluate(m, load(tmp_path / "v.json"))
    assert found.verdict.outcome == "FAIL"
    assert found.verdict.sentence.startswith("The members have diverged") and m.event not in found.verdict.sentence
    assert to_json(found)["diverged"] == [{"client": 1, "sequence": 7, "missing_on": ["demo-2"]}]
    assert "<b>Diverged:</b>" in render(found) and "<b>Lost:</b>" not in render(found)
    failed = [case.get("name") for case in ElementTree.fromstring(to_xml(found)).iterfind(".//testcase[failure]")]
    assert failed == ["the members agree"]


def test_verification_of_an_earlier_release_loads(tmp_path: Path) -> None:
    (tmp_path / "v.json").write_text('{"copies": [], "lost": []}')
    assert load(tmp_path / "v.json") == Verification()


def test_losses_within_the_budget_pass() -> None:
    m = measurement(parameters=budget(30, lost=1))
    assert evaluate(m, verified(m, lose={(0, 3)})).verdict.outcome == "PASS"


def test_missing_proof_is_invalid_and_an_abort_is_aborted() -> None:
    assert result(measurement(proof=None, end="not-landed")).verdict.outcome == "INVALID"
    aborted = result(measurement(end="aborted", end_reason="the kill switch was thrown"))
    assert aborted.verdict.outcome == "ABORTED"
    assert any("kill switch" in reason for reason in aborted.verdict.reasons)


def test_recovery_timeout_fails() -> None:
    assert result(measurement(end="timeout", end_reason="2/3 ONLINE")).verdict.outcome == "FAIL"


def test_unverified_member_fails() -> None:
    m = measurement()
    written = m.writes(Outcome.ACKNOWLEDGED)
    copies = [
        LedgerCopy("demo-1", "uuid-b", "PRIMARY", "ONLINE", True, 0.1, len(written)),
        LedgerCopy("demo-0", "uuid-a", "SECONDARY", "ONLINE", False, 0.0, 0, "it did not catch up"),
    ]
    verification = compare(m, copies, {"demo-1": written}, 3)
    assert len(verification.unchecked) == 2
    found = evaluate(m, verification)
    assert found.verdict.outcome == "FAIL"
    assert any("did not catch up" in reason for reason in found.verdict.reasons)


def test_missing_data_never_passes() -> None:
    assert evaluate(measurement(), None).verdict.outcome == "INVALID"
    m = measurement()
    m.clients[0].died = "TypeError: x"
    assert result(m).verdict.outcome == "INVALID"
    assert result(measurement(clients=[])).verdict.outcome in ("INVALID", "FAIL")


def test_stall_matters_only_if_it_could_explain_the_exceeded_budget() -> None:
    stall = [Stall(6.0, 10.0)]
    within = result(measurement(stalls=stall))
    assert within.verdict.outcome == "PASS", "a stall makes an outage look longer, never shorter"
    assert "stalled 1 times" in render(within)
    assert result(measurement(stalls=stall, parameters=budget(10.0))).verdict.outcome == "INVALID"
    assert result(measurement(stalls=stall, parameters=budget(5.0))).verdict.outcome == "FAIL"


def test_in_doubt_writes_are_counted_separately_and_never_lost() -> None:
    m = measurement()
    doubtful = m.writes(Outcome.IN_DOUBT)
    present = next(iter(sorted(doubtful)))
    everything = m.writes(Outcome.ACKNOWLEDGED) | {present}
    copies = [LedgerCopy("demo-1", "uuid-b", "PRIMARY", "ONLINE", True, 0.1, len(everything))]
    found = compare(m, copies, {"demo-1": everything}, 1)
    assert (found.in_doubt, found.in_doubt_present, found.in_doubt_absent, len(found.lost)) == (2, 1, 1, 0)
    refused = next(iter(m.writes(Outcome.REFUSED)))
    assert compare(m, copies, {"demo-1": everything | {refused}}, 1).refused_present == 1


def test_verdict_describes_an_open_outage() -> None:
    m = measurement()
    for client in m.clients:
        client.attempts = [a for a in client.attempts if a.end is not None and a.end < 6.0]
    found = evaluate(m, verified(m))
    assert found.writes.open
    assert found.writes.longest == pytest.approx(story.END - story.FAULT_AT, abs=0.05)
    assert found.verdict.sentence == (
        "When the primary's mysqld was killed, writes stopped and had not resumed 22.0 s later, when the measurement "
        "ended; no acknowledged write was lost."
    )


def test_verdict_describes_an_aborted_drill() -> None:
    m = measurement(end="aborted", end_reason="the kill switch was thrown", ended_at=9.5, proof=None)
    for client in m.clients:
        client.attempts = [a for a in client.attempts if a.end is not None and a.end < 9.5]
    found = evaluate(m, verified(m))
    assert found.verdict.sentence == (
        "The drill was stopped early: writes stopped and had not resumed 5.50 s later, when the measurement "
        "ended; no acknowledged write was lost."
    )
    assert "The drill was stopped before there was proof that the fault took effect." in found.verdict.reasons
    assert evaluate(m, None).verdict.sentence.endswith("the acknowledged writes were not verified.")
    closed = result(measurement(end="aborted", end_reason="x")).verdict.sentence
    assert closed.startswith("The drill was stopped early; up to that point, writes stopped for 11.0 s and no")


def test_verdict_distinguishes_an_open_outage_from_an_earlier_longer_one() -> None:
    m = measurement()
    for client in m.clients:
        client.attempts = [a for a in client.attempts if a.end is not None and a.end < 23.0]
    assert "writes stopped for up to 11.0 s and were failing again when" in result(m).verdict.sentence


def test_advice_names_the_setting_its_gain_and_its_cost() -> None:
    advice = result().advice
    expel = advice[0]
    assert expel.change == (
        "tiphys submit set-config -n tiphys -p cluster=demo -p settings=group_replication_member_expel_timeout=0 --wait"
    )
    assert "expelled at the group's first check" in expel.finding and "15 s" not in expel.finding
    assert expel.gain_seconds == pytest.approx(4.0, abs=0.2) and expel.price
    assert any("unreachable_majority_timeout" in item.change for item in advice)
    gains = [item.gain_seconds or 0.0 for item in advice]
    assert gains == sorted(gains, reverse=True)
    settings = {**measurement().settings, "group_replication_member_expel_timeout": "0"}
    tuned = result(measurement(settings=settings)).advice
    assert not any("expel" in item.change for item in tuned), "a setting that is already applied is not suggested"


def test_advice_explains_the_delay_beyond_the_expel_timeout() -> None:
    moments = tuple(
        Moment(key, "", at) for key, at in (("injected", 0.0), ("landed", 0.1), ("unreachable", 5.1), ("left", 21.1))
    )
    story = Timeline(moments, phases(moments))
    (found,) = advise("crash", story, {"group_replication_member_expel_timeout": "5"}, 21.5, 21.5, cluster="demo")
    for fragment in (
        "waited 16.0 s",
        "accounts for 5 s. The other 11.0 s",
        "every 15 s",
        "expelled at the first check",
    ):
        assert fragment in found.finding, found.finding
    assert found.gain_seconds == pytest.approx(15.0)
    assert advise("crash", story, {"group_replication_member_expel_timeout": "0"}, 21.5, 21.5, cluster="demo") == ()


def test_advice_blames_the_backlog_while_the_new_primary_is_read_only() -> None:
    """The new primary is elected as soon as the old one is expelled, but clients wait 3 s until it is writable."""
    writes_at = story.EXPELLED_AT + 3
    settings = {"group_replication_consistency": "BEFORE_ON_PRIMARY_FAILOVER", "replica_parallel_workers": "4"}
    m = measurement(settings=settings)
    m.members = [
        sample._replace(view=replace(sample.view, writable=False))
        if sample.view is not None and sample.pod == "demo-1" and sample.end < writes_at
        else sample
        for sample in m.members
    ]
    for client in m.clients:
        client.attempts = [a for a in client.attempts if not (a.served and story.FAULT_AT < a.start < writes_at)]
        again = next((n for n, a in enumerate(client.attempts) if a.start >= writes_at), None)
        if again is not None:
            # The Router connected the client before the primary became writable.
            client.attempts[again] = client.attempts[again]._replace(connected=story.EXPELLED_AT + 0.2)
    (found,) = result(m).advice
    assert found.title == "Reduce the applier backlog on the secondaries" and found.gain_seconds == pytest.approx(
        3.0, abs=0.2
    )
    assert "stayed read-only for 3.0 s" in found.finding and "replica_parallel_workers is 4" in found.finding
    assert "settings=replica_parallel_workers=8" in found.change
    assert forbidden(parse("replica_parallel_workers=8")) == []
    quick = [item.title for item in result(measurement(settings=settings)).advice]
    assert found.title not in quick, "the new primary was writable immediately"


def test_set_config_accepts_the_suggested_settings() -> None:
    known = {**measurement().settings, "group_replication_unreachable_majority_timeout": "0"}
    changes = [item.change for item in result(measurement(settings=known)).advice]
    settings = [found[1] for change in changes if (found := re.search(r"set-config .*-p settings=(\S+)", change))]
    assert len(settings) == 2 and not any("SET PERSIST" in change for change in changes)
    assert forbidden(parse(";".join(settings))) == []


def test_router_advice_depends_on_its_ttl() -> None:
    m = measurement()
    late = story.BACK_AT + 3
    for client in m.clients:
        client.attempts = [
            a for a in client.attempts if a.outcome is not Outcome.ACKNOWLEDGED or not story.FAULT_AT < a.start < late
        ]
        first = next((n for n, a in enumerate(client.attempts) if a.start >= late), None)
        if first is not None:
            client.attempts[first] = client.attempts[first]._replace(connected=client.attempts[first].start)
    quick = [item.title for item in evaluate(m, verified(m)).advice]
    assert "Enable Group Replication notifications in the Router" in quick
    m.settings = {**m.settings, "router_ttl": "5"}
    assert "Refresh the Router's metadata more often" in [item.title for item in evaluate(m, verified(m)).advice]


class Checker(HTMLParser):
    """Collects external references in an HTML page and checks that all elements are closed."""

    VOID = {"meta", "rect", "line", "circle", "path", "br"}

    def __init__(self) -> None:
        super().__init__()
        self.open: list[str] = []
        self.fetches: list[str] = []
        self.scripts = 0

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        self.scripts += tag == "script"
        self.fetches += [str(value) for key, value in attributes if key in ("src", "href")]
        if tag not in self.VOID:
            self.open.append(tag)

    def handle_startendtag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        self.fetches += [str(value) for key, value in attributes if key in ("src", "href")]

    def handle_endtag(self, tag: str) -> None:
        if tag not in self.VOID and tag != "li":
            while self.open and self.open[-1] == "li":
                self.open.pop()
            assert self.open and self.open.pop() == tag, f"</{tag}> closes nothing"


def test_page_is_well_formed_self_contained_and_escaped() -> None:
    m = measurement(cluster='<img src=x onerror="x">', plan="<script>alert(1)</script>")
    m.end_reason = "<b>x</b>"
    m.members = [s._replace(pod=s.pod.replace("demo-0", "<i>")) for s in m.members]
    page = render(evaluate(m, verified(m, lose={(0, 3)})))
    checker = Checker()
    checker.feed(page)
    assert not checker.fetches and checker.scripts == 0
    assert checker.open == []
    assert "url(" not in page and "@import" not in page
    assert "&lt;script&gt;" in page and "<i>" not in re.sub(r'<i (class|style)="[^>]*>', "", page)
    assert page.count("<svg") == 2 and "prefers-color-scheme: dark" in page


def test_charts_stay_within_their_view_boxes() -> None:
    page = render(result())
    for width, drawing in zip((960.0, 380.0), re.findall(r"<svg.*?</svg>", page, re.DOTALL), strict=True):
        ElementTree.fromstring(drawing)
        _, _, w, h = map(float, re.search(r'viewBox="([^"]+)"', drawing)[1].split())  # type: ignore[index]
        assert w == width
        for x in re.findall(r' (?:x|x1|x2|cx)="([-\d.]+)"', drawing):
            assert 0 <= float(x) <= w
        for y in re.findall(r' (?:y|y1|y2|cy)="([-\d.]+)"', drawing):
            assert 0 <= float(y) <= h


@pytest.mark.parametrize("changes", [{"proof": None, "end": "not-landed"}, {"clients": []}, {"members": []}])
def test_incomplete_measurement_still_renders(changes: dict[str, object]) -> None:
    m = measurement(**changes)
    assert "</html>" in render(evaluate(m, None))
    assert "</html>" in render(evaluate(m, verified(m)))


def test_junit_has_a_case_for_each_budget() -> None:
    suite = ElementTree.fromstring(to_xml(result()))[0]
    assert suite.get("failures") == suite.get("errors") == "0"
    assert int(suite.get("tests", 0)) == len(suite) == 6
    failed = ElementTree.fromstring(to_xml(result(measurement(parameters=budget(5.0)), lose={(0, 1)})))[0]
    assert failed.get("failures") == "2"
    assert [c.get("name") for c in failed if c.find("failure") is not None] == [
        "writes stop for at most 5 s",
        "at most 0 acknowledged writes are lost",
    ]
    invalid = ElementTree.fromstring(to_xml(result(measurement(proof=None, end="not-landed"))))[0]
    assert invalid.get("errors") == "1" and invalid.get("failures") == "0"
    assert int(invalid.get("skipped", 0)) == 2


def test_numbers_agree_in_all_report_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TIPHYS_ARTIFACT_FOLDER", "runs/x")
    found = result(lose={(0, 3)})
    outputs = write(found, tmp_path)
    assert outputs.report == "runs/x/report.html" and outputs.verdict == "FAIL" and outputs.lost_writes == 1
    machine = json.loads(outputs.json.read_text())
    assert machine == json.loads(json.dumps(to_json(found)))
    assert machine["verdict"] == "FAIL" and machine["numbers"]["lost_writes"] == 1
    assert machine["numbers"]["write_downtime_seconds"] == outputs.write_downtime_seconds
    assert [event["key"] for event in machine["timeline"]][0] == "injected"


def test_without_readers_there_is_no_read_downtime() -> None:
    m = measurement(clients=[ClientRecord(0, "write", story.attempts(0))])
    found = evaluate(m, verified(m))
    assert found.reads is None and to_json(found)["numbers"]["read_downtime_seconds"] is None
    assert "Read downtime" not in render(found)


def test_verification_round_trips_through_its_file(tmp_path: Path) -> None:
    verification = verified(measurement(), lose={(0, 3)})
    path = tmp_path / "v.json"
    save(verification, path)
    assert load(path) == verification
    assert isinstance(load(path), Verification)


def test_chart_helpers_compute_scales_ticks_and_bins() -> None:
    scale = Scale(1, 100, 0, 200, log=True)
    assert (scale(1), scale(10), scale(100), scale(1000)) == (0, 100, 200, 200)
    assert ticks(-3, 12, 5) == [0, 5, 10]
    assert ticks(0, 1, 5) == [0, 0.2, 0.4, 0.6, 0.8, 1.0]
    assert highest([(0.001, 5), (0.015, 9), (0.021, 1)], 0.02) == [(0.015, 9), (0.021, 1)]
    assert rows_without_overlap([0, 5, 30, 31, 32], 18, 2) == [0, 1, 0, 1, 1]


def test_worst_client_is_reported_separately() -> None:
    m = measurement()
    slow: list[Attempt] = [a for a in m.clients[0].attempts if not story.BACK_AT - 1 < a.start < story.BACK_AT + 4]
    m.clients[0].attempts = slow
    found = evaluate(m, verified(m))
    assert found.worst_client > found.writes.longest + 3
    assert any(item.title == "Set short client timeouts" for item in found.advice)


def test_failed_drill_leads_with_its_reason():
    found = result(measurement(end="timeout", end_reason="the group did not recover within 300 s: 2/3 ONLINE"))
    assert found.verdict.sentence == found.verdict.reasons[0] and "not restored in time" in found.verdict.sentence
    first = tiles(found)[0]
    assert (first.label, first.note, first.tone) == ("Full redundancy", "2/3 ONLINE", "bad")
    assert [each.runbook for each in found.next_steps][:2] == ["check-cluster", "set-config"]
    assert "budget is" in result(measurement(parameters=budget(5.0))).verdict.sentence
    assert "check-cluster" not in [each.runbook for each in result().next_steps]


def test_slow_periods_take_one_line():
    found, slow = result(), [DegradedPeriod(at, at + 2, 0.2, 0.005) for at in range(20, 75, 5)]
    reasons = judge(found.measurement, found.writes, found.verification, slow).reasons
    [line] = [reason for reason in reasons if "slow" in reason]
    assert "11 slow periods lasted 22.0 s" in line


def test_runbooks_accept_the_recommended_commands():
    found = result()
    settings = {**found.measurement.settings, "replica_parallel_workers": "4"}
    items = advise("delete-pod", found.timeline, settings, 9, 9, cluster="demo", namespace="n", writable_at=99)
    commands = [command for item in items for command in re.findall("tiphys submit .*", item.change)]
    assert {parse_command(each)[1].runbook for each in commands} == {"set-config", "switch-primary", "rolling-restart"}

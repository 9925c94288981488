"""Tests of a drill's result on a busy cluster: the application's budget, slowed clients and members that lag."""

from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from steps.core.errors import BadParameters
from steps.drills.application import application_of
from steps.drills.measurement import from_json, to_json
from steps.drills.report.junit import to_xml
from steps.drills.report.page import limits
from steps.drills.report.result import evaluate
from steps.drills.report.step import write
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.http_clients import Request
from steps.drills.workload.write_clients import ClientRecord
from steps.orchestration.notify.message import ATTENTION, PROBLEM
from steps.orchestration.notify.rules import Rules
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.settings import Settings
from steps.orchestration.notify.state import State
from steps.runbooks.game_day import plan
from tests.help.drills import story
from tests.help.orchestration.notify import START, workflow
from tiphys.runs import results

WARNING = "Warning: the application was still unavailable"


def result_of(parameters=None, **changes):
    measured = story.measurement(**changes)
    measured.parameters |= parameters or {}
    return evaluate(from_json(to_json(measured)), story.verified(measured))


def with_application(back_at, budget=None):
    starts = [number / 10 for number in range(260)]
    requests = [Request(at, at + 0.01, 500 if story.FAULT_AT < at < back_at else 200) for at in starts]
    return result_of({"app_url": "http://shop/", "max_app_downtime_seconds": budget}, requests=requests)


def writer(times, slowed=()):
    attempts = [Attempt(number, at - 0.001, at, Outcome.ACKNOWLEDGED) for number, at in enumerate(times)]
    return ClientRecord(0, "write", attempts, slowed=list(slowed))


@pytest.mark.parametrize(
    ("back_at", "budget", "verdict"),
    [(16, None, "PASS"), (16, 13, "PASS"), (16, 11, "FAIL"), (16, 0, "FAIL"), (99, None, "PASS"), (99, 60, "FAIL")],
)
def test_application_affects_the_verdict_only_with_a_budget(back_at, budget, verdict):
    result = with_application(back_at, budget)
    assert result.verdict.outcome == verdict
    assert result.verdict.sentence.startswith(WARNING) == (back_at > story.END)
    assert (b"<failure" in to_xml(result)) == (verdict == "FAIL")


def test_one_slow_response_at_the_end_is_no_reason_for_a_warning():
    requests = [*(Request(n / 10, n / 10 + 0.01, 200) for n in range(250)), Request(25.0, None)]
    assert not result_of({"app_url": "http://shop/"}, requests=requests).verdict.warning


def test_budget_without_an_application_is_rejected():
    options = SimpleNamespace(cluster="demo", app_url="none", app_verify_tls=True, max_app_downtime_seconds=5)
    with pytest.raises(BadParameters, match="Set app-url"):
        application_of(None, options)


@pytest.mark.parametrize("fault", ["crash", "drain-node"])
def test_game_day_passes_the_budget_on_and_keeps_its_history(fault):
    plain, limited = plan.read(f"{fault}, {fault}:max-app-downtime-seconds=45")
    assert limited.given["max-app-downtime-seconds"] == "45"
    assert limited.like == plain.like


@pytest.mark.parametrize(("phase", "level"), [("Succeeded", ATTENTION), ("Failed", PROBLEM)])
def test_report_terminal_and_notification_start_with_the_warning(tmp_path, phase, level):
    outputs = write(with_application(back_at=99), tmp_path)
    assert f"<h1>{WARNING}" in outputs.html.read_text()
    run = workflow("drill", phase, 0, template="failover-drill", outputs={"warning": outputs.warning})
    assert results.result(run)[1].plain.startswith(WARNING)
    rules = Rules(State(), Settings(), "tiphys", START + timedelta(minutes=1))
    rules.sweep([Run(run)])
    [message] = rules.messages
    assert message.level == level and message.what.startswith(WARNING)


def test_headline_names_repeated_stops():
    times = [n / 50 for n in range(1300) if n // 50 not in (5, 6, 10, 15)]
    assert "writes stopped 2 more times" in result_of(clients=[writer(times)]).verdict.sentence


@pytest.mark.parametrize("outage", [0, 2])
def test_lower_rate_is_not_downtime_and_hides_none(outage):
    times = [n / 50 for n in range(500)] + [n / 4 for n in range(40, 105) if not 20 < n / 4 <= 20 + outage]
    result = result_of(clients=[writer(times, slowed=[(10, 26)])])
    assert result.writes.longest == result.worst_client == pytest.approx(outage, abs=0.001)
    assert "resolution of write downtime was then 250 ms" in " ".join(limits(result))


def test_recovering_member_gets_only_advice_for_that():
    timed_out = {"end": "timeout", "members": story.member_samples(story.WHOLE_AT - 1)}
    assert [each.title for each in result_of(**timed_out).advice] == ["Let demo-0 catch up"]
    assert len(result_of({"max_write_downtime_seconds": 1}, **timed_out).advice) > 1


@pytest.mark.parametrize("waited", [60, 0])
def test_unreadable_member_is_not_taken_for_a_lagging_one(waited):
    measured = story.measurement()
    verified = replace(story.verified(measured), unchecked=["demo-2"])
    verified.copies[2] = replace(verified.copies[2], caught_up=False, seconds=waited)
    assert (evaluate(measured, verified).advice[0].title == "Let demo-2 catch up") == bool(waited)

"""Tests of notifications about runs that no person has started. A manual run never hides their failures."""

import json
from datetime import timedelta
from typing import Any

from steps.core.timestamps import format_time
from steps.orchestration.notify.message import PROBLEM, RECOVERY
from steps.orchestration.notify.rules import Rules
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.settings import Settings
from steps.orchestration.notify.state import State, load
from tests.help.orchestration.notify import START, workflow

SCHEDULED = {"tiphys.dev/trigger": "schedule"}
MANUAL_KEY, SCHEDULED_KEY = "failed/demo/backup", "failed/demo/backup/scheduled"


def sweep(state: State, minute: int, *workflows: dict[str, Any]) -> list[tuple[str, str, bool]]:
    rules = Rules(state, Settings(), "tiphys", START + timedelta(minutes=minute + 1))
    rules.sweep([Run(each) for each in workflows])
    return [(message.level, message.key, message.silent) for message in rules.messages]


def test_manual_failure_does_not_hide_a_scheduled_one() -> None:
    state = State()
    assert sweep(state, 0, workflow("manual", "Failed", 0)) == [(PROBLEM, MANUAL_KEY, False)]
    assert sweep(state, 5, workflow("nightly", "Failed", 5, labels=SCHEDULED)) == [(PROBLEM, SCHEDULED_KEY, False)]
    assert sweep(state, 9, workflow("next", "Succeeded", 9, labels=SCHEDULED)) == [
        (RECOVERY, SCHEDULED_KEY, False),
        (RECOVERY, MANUAL_KEY, True),
    ]


def test_manual_success_does_not_resolve_a_scheduled_failure() -> None:
    state = State()
    sweep(state, 0, workflow("nightly", "Failed", 0, labels=SCHEDULED))
    assert sweep(state, 60, workflow("manual", "Succeeded", 60)) == []
    assert list(state.conditions) == [SCHEDULED_KEY]


def test_later_manual_failure_does_not_delay_a_scheduled_recovery() -> None:
    state = State()
    sweep(state, 0, workflow("nightly", "Failed", 0, labels=SCHEDULED))
    later = [workflow("next", "Succeeded", 5, labels=SCHEDULED), workflow("manual", "Failed", 8)]
    assert sweep(state, 10, *later) == [(RECOVERY, SCHEDULED_KEY, False), (PROBLEM, MANUAL_KEY, False)]


def test_scheduled_success_resolves_a_failure_that_an_older_release_stored() -> None:
    at = format_time(START)
    condition = {"cluster": "demo", "since": at, "last": at, "told": at, "count": 1, "causes": ["0"]}
    state = load(json.dumps({"since": at, "seen": {}, "conditions": {MANUAL_KEY: condition}, "queue": []}))
    assert sweep(state, 9, workflow("next", "Succeeded", 9, labels=SCHEDULED)) == [(RECOVERY, MANUAL_KEY, False)]


def test_auto_repair_reports_each_cure_and_each_new_reason_to_stop() -> None:
    state, hours = State(), iter(range(9))

    def levels(outcome, summary="", reasons=""):
        minute, outputs = 60 * next(hours), {"outcome": outcome, "summary": summary, "reasons": reasons}
        run = workflow(f"run-{minute}", "Succeeded", minute, template="auto-repair", outputs=outputs)
        return [level for level, _, _ in sweep(state, minute, run)]

    assert levels("unneeded") == []
    assert levels("healed", reasons="The group is down.") == [RECOVERY]
    assert levels("stopped", "The run failed. It did not help.", "The group is down.") == [PROBLEM]
    assert levels("stopped", "It did not help.") == []
    assert levels("stopped", "The kill switch is off.") == [PROBLEM]
    assert levels("unneeded") == [RECOVERY]

"""Tests of building and rendering advice, and of a step's output `next`."""

import json
import shlex
from dataclasses import dataclass

import pytest
from click.testing import CliRunner

from steps.core import advice
from steps.core.advice import Risk, manual
from steps.core.declare import parameter, step, target_options
from steps.core.errors import BadParameters, Refused, TimedOut
from steps.core.submission import submit

BACKUP = submit("backup", "Save it.", cluster="db", server="db-1", allow_diverged=True)
REBUILD = submit("rebuild-member", "Its rows are lost.", Risk.DATA_LOSS, cluster="db", member="db-1", accept=None)


@pytest.mark.parametrize(
    ("runbook", "parameters", "error"),
    [
        ("repair", {"cluster": "db"}, "no runbook repair"),
        ("rebuild-member", {"cluster": "db"}, "lacks member"),
        ("repair-cluster", {"cluster": "db"}, "lacks dry-run"),
        ("repair-cluster", {"cluster": "db", "dry_run": False, "fenced": "db-1"}, "cannot set fenced"),
        ("backup", {"cluster": "db", "member": "db-1"}, "cannot set member"),
        ("backup", {"cluster": "CLUSTER"}, "is invalid"),
        ("scale-cluster", {"cluster": "db", "servers": 10}, "is invalid"),
    ],
)
def test_advice_that_the_runbook_would_reject_cannot_be_built(runbook, parameters, error):
    with pytest.raises(ValueError, match=error):
        submit(runbook, "Reason.", **parameters)


def test_loss_comes_last_and_nothing_is_repeated():
    wait = manual("Wait.", "It restarts.")
    assert advice.loads(advice.dumps([REBUILD, BACKUP, wait, BACKUP])) == [BACKUP, wait, REBUILD]
    assert json.loads(advice.dumps([wait])) == [{"reason": "It restarts.", "risk": "none", "manual": "Wait."}]


def test_output_is_bounded_and_has_no_variable_for_argo():
    entries = [manual(f"Drop {{{{workflow.name}}}} {number}.", "x" * 900) for number in range(100)]
    text = advice.dumps(entries)
    assert "{{" not in text and len(text) < 17_000 and advice.loads(text)[:10] == entries[:10]


def test_printed_command_fits_a_terminal_and_keeps_its_values():
    entry = submit("set-config", "Reason. " * 20, cluster="orders-production", settings="sql_mode='A B';x=$(id)")
    lines = advice.lines([entry], "team-orders")
    assert max(map(len, lines)) <= 80
    words = shlex.split("\n".join(lines).partition("tiphys ")[2].replace("\\\n", ""))
    assert words[2:4] == ["-n", "team-orders"] and words[-2] == "settings=sql_mode='A B';x=$(id)"


@pytest.mark.parametrize(
    ("error", "action"),
    [
        (None, None),
        (Refused("No.", advice=[BACKUP]), "tiphys submit backup -n shop"),
        (Refused("No."), "Correct"),
        (BadParameters("No."), "Correct"),
        (TimedOut("Slow."), "tiphys submit check-cluster -n shop -p cluster=db"),
    ],
)
def test_only_a_success_has_no_advice(tmp_path, error, action):
    @step("example")
    @target_options
    def example(namespace: str, cluster: str) -> None:
        if error:
            raise error

    CliRunner().invoke(example, ["--namespace=shop", "--cluster=db"], env={"STEP_OUTPUTS": str(tmp_path)})
    entries = advice.loads((tmp_path / "next").read_text())
    assert [each.action("shop")[: len(action)] for each in entries] == ([action] if action else [])


@dataclass
class Page:
    next: str = parameter("The next page.")


def test_custom_output_of_the_same_name_is_kept(tmp_path):
    @step("page")
    def page() -> Page:
        return Page("2")

    CliRunner().invoke(page, env={"STEP_OUTPUTS": str(tmp_path)})
    assert (tmp_path / "next").read_text() == "2"


@pytest.mark.parametrize("action", ["Wait for nobody.", "Give it a minute."])
@pytest.mark.parametrize("waits", [False, True])
def test_waiting_round_trips_with_any_wording(action, waits):
    [read] = advice.loads(advice.dumps([advice.Advice(reason="It is down.", manual=action, waits=waits)]))
    assert read.is_wait is waits


@pytest.mark.parametrize(("keys", "waits"), [({}, True), ({"cluster": "db"}, False)], ids=["0.4.0", "0.5.0"])
def test_released_entry_without_waits_keeps_its_meaning(keys, waits):
    [read] = advice.loads(json.dumps([{"reason": "It is down.", "risk": "none", "manual": "Wait for it.", **keys}]))
    assert read.is_wait is waits

"""The output `summary` of a step that fails, only plans or gets an invalid number."""

from dataclasses import dataclass

import click
import pytest
from click.testing import CliRunner

from steps.core.declare import option, parameter, step
from steps.core.errors import Refused
from steps.core.step_result import RUNBOOK
from steps.drills.approval import drill_approval


@dataclass(frozen=True)
class Outputs:
    plan: str = parameter("The plan.")
    summary: str = parameter("The result.")


@step("paint")
@option("--rows", type=click.IntRange(1, 200_000), default=1, help="Number of rows.")
@option("--ending", default="done", help="How the step ends.")
def paint(rows: int, ending: str) -> Outputs:
    if ending == "refused":
        raise Refused.because(["it rains"], Outputs("Paint it.", ""))
    if ending == "crashed":
        raise KeyError("brush")
    return Outputs("Paint it.", "It is blue." if ending == "done" else "")


@pytest.fixture
def summary_of(tmp_path):
    def run(command, *arguments):
        CliRunner().invoke(command, arguments, env={"STEP_OUTPUTS": str(tmp_path), RUNBOOK: "paint"})
        return (tmp_path / "summary").read_text()

    return run


@pytest.mark.parametrize(
    ("argument", "expected"),
    [
        ("--ending=done", "It is blue."),
        ("--ending=planned", "Paint it."),
        ("--ending=refused", "Refused, nothing was changed: it rains."),
        ("--ending=crashed", "KeyError: 'brush'"),
        ("--rows=abc", "'abc' is not a valid integer: write a whole number from 1 to 200000."),
        ("--rows=100,000", "write a whole number from 1 to 200000, without a comma."),
    ],
)
def test_summary_states_the_result(summary_of, argument, expected):
    assert summary_of(paint, argument).endswith(expected)


def test_declined_approval_names_the_top_bar_and_how_to_ask_again(summary_of):
    summary = summary_of(drill_approval, "--approve=NO")
    assert "top bar" in summary and "resubmit the run" in summary

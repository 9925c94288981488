"""Messages that suggest `step drill-undo` include all of its required options."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import steps
from steps.orchestration.rollback.step import roll_back_run

ROOT = Path(steps.__file__).parent
HINT = re.compile(r"step drill-undo\b.{0,250}", re.DOTALL)


def hints() -> list[str]:
    """Return each mention of `step drill-undo` in the source of the steps, with the 250 characters that follow it."""
    return [hint for path in sorted(ROOT.rglob("*.py")) for hint in HINT.findall(path.read_text("utf-8"))]


@pytest.mark.parametrize("hint", hints())
def test_suggested_command_has_all_required_options(hint: str) -> None:
    assert roll_back_run.params, "the step has options"
    for option in roll_back_run.params:
        if option.required:
            assert option.opts[0] in hint

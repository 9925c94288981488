"""Tests which modules the `step` program loads before a step begins."""

import subprocess
import sys

import pytest

from steps.core.registry import COMMANDS, is_timed

PROGRAM = """
import atexit, sys
from steps.cli import main
atexit.register(lambda: print(*sys.modules))
main()
"""


@pytest.mark.parametrize(("step", "is_loaded"), [("drill-preflight", False), ("drill-measure", True)])
def test_only_a_timed_step_loads_its_modules_beforehand(step, is_loaded):
    done = subprocess.run([sys.executable, "-c", PROGRAM, step, "--help"], capture_output=True, text=True, check=True)
    assert ("steps.cluster.operations.join_guard" in done.stdout.split()) is is_loaded


def test_steps_that_pause_writes_are_timed():
    timed = set(filter(is_timed, COMMANDS))
    assert {"drain-measure", "switch-primary", "cut-over", "demote-cluster", "rehearse-migration"} <= timed
    assert timed.isdisjoint({"backup", "deploy-cluster", "check-cluster", "cut-over-preflight"})

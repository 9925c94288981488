"""Tests of the parallel pytest worker behaviour that `make ci` depends on."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.help import PROJECT

pytestmark = pytest.mark.variation

TESTS_FOLDER = PROJECT / "tests"
TESTS = """
import subprocess
import pytest
from tests.help.suite.leftovers import PLATFORM_VARIABLE, marked, new_platform_folder

def test_is_skipped():
    pytest.skip("no reason")

def test_leaves_a_process():
    subprocess.Popen(["sleep", "300"])
    subprocess.Popen(["sleep", "301"], env={PLATFORM_VARIABLE: str(new_platform_folder() / "home")})
    subprocess.Popen(["sleep", "302"], env=marked({}))
"""


def test_outcomes_are_recorded_and_leftover_process_fails_the_run(tmp_path: Path) -> None:
    shutil.copy(TESTS_FOLDER / "conftest.py", tmp_path)
    (tmp_path / "test_it.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-n1", "--basetemp=tmp", "--results=results"]
    environment = {**os.environ, "PYTHONPATH": str(PROJECT), "TMPDIR": str(tmp_path)}
    done = subprocess.run(command, capture_output=True, text=True, timeout=240, cwd=tmp_path, env=environment)
    assert "1 passed" in done.stdout and "(sleep 300 )" in done.stdout, done.stdout + done.stderr
    assert "(sleep 301 )" in done.stdout, "the container of a platform was not found"
    assert "(sleep 302 )" in done.stdout, "the server with its own environment was not found"
    assert done.returncode == 1
    results = [json.loads(line) for line in (tmp_path / "results").read_text().splitlines()]
    assert [result["outcome"] for result in results] == ["selected", "skipped", "passed"]
    assert results[1]["reason"] == "no reason"

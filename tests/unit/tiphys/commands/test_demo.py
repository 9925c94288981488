"""Tests of the demo's output, failures and cleanup. These tests do not start a platform."""

import json
import os
import signal
import subprocess
from pathlib import Path
from unittest.mock import Mock, create_autospec

import pytest
from click.testing import CliRunner

from steps.clients.loopback import is_loopback
from tests.help import PROJECT
from tiphys.commands import demo
from tiphys.local.platform.record import hold

LOST_WRITE = json.loads((PROJECT / "tests/data/drill-0.1.0/report.json").read_text())


@pytest.fixture
def runs(monkeypatch: pytest.MonkeyPatch) -> Mock:
    runs = create_autospec(demo.Runs, instance=True)
    runs.submit.return_value = {"members-online": "3", "primary": "demo-0"}
    runs.drill.return_value = ({**LOST_WRITE, "verdict": "PASS"}, Path("report.html"))
    monkeypatch.setattr(demo, "Runs", lambda _: runs)
    return runs


@pytest.fixture
def commands(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, runs: Mock) -> list[str]:
    """Record the commands that the demo runs, and check that none inherits KUBECONFIG."""
    seen: list[str] = []

    def run(command: list[str], *, env: dict[str, str], **_: bool) -> subprocess.CompletedProcess[str]:
        assert "KUBECONFIG" not in env and env["TIPHYS_HOME"] == str(tmp_path)
        seen.append(command[4])
        return subprocess.CompletedProcess(command, 0)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TIPHYS_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", "/production")
    monkeypatch.setattr(subprocess, "run", run)
    monkeypatch.setattr(demo, "find", lambda: None)
    monkeypatch.setattr(demo, "mysql_port_conflict", lambda _: "")
    monkeypatch.setattr(demo, "free_webhook_port", lambda _: 12000)
    return seen


def test_the_demo_stops_what_it_started(commands: list[str]) -> None:
    result = CliRunner().invoke(demo.demo)
    assert result.exit_code == 0 and commands == ["up", "down"]
    assert "unset KUBECONFIG" in result.output, "otherwise the suggested drill would run against that cluster"


def test_demo_does_not_stop_a_platform_that_was_already_running(commands: list[str], tmp_path: Path) -> None:
    handle = hold(tmp_path)
    assert handle is not None
    try:
        assert CliRunner().invoke(demo.demo).exit_code == 0
    finally:
        os.close(handle)
    assert commands == ["up"]


def test_demo_stops_its_platform_on_sigterm(commands: list[str], runs: Mock) -> None:
    before = signal.getsignal(signal.SIGTERM)
    runs.drill.side_effect = lambda *_: signal.raise_signal(signal.SIGTERM)
    assert CliRunner().invoke(demo.demo).exit_code == 143
    assert commands == ["up", "down"] and signal.getsignal(signal.SIGTERM) is before


def test_a_failed_drill_shows_its_numbers_and_ends_with_the_cause(commands: list[str], runs: Mock) -> None:
    runs.drill.return_value = (LOST_WRITE, Path("report.html"))
    result = CliRunner().invoke(demo.demo)
    assert result.exit_code == 1 and commands == ["up", "down"]
    assert "11.1 s (limit: 30 s)" in result.output and "1 of 280 acknowledged" in result.output
    assert result.output.endswith("did not pass: 1 acknowledged write lost, 0 allowed; missing on demo-2.\n")


@pytest.mark.parametrize("stderr", ["0.2 s  s3 ready\nError: disk\nfull\n", "Traceback\n  line 1\ndisk full\n"])
def test_a_failed_start_ends_with_the_cause(commands: list[str], monkeypatch: pytest.MonkeyPatch, stderr: str) -> None:
    monkeypatch.setattr(subprocess, "run", lambda command, **_: subprocess.CompletedProcess(command, 1, "", stderr))
    assert CliRunner().invoke(demo.demo).output.endswith("\nError: `tiphys up` failed: disk full\n")


def test_nothing_starts_if_the_report_cannot_be_written(commands: list[str]) -> None:
    Path("out").touch()
    assert "cannot write the report" in CliRunner().invoke(demo.demo).output and not commands


def test_nothing_starts_if_mysql_cannot_listen(commands: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo, "mysql_port_conflict", lambda _: "3306 is in use")
    assert CliRunner().invoke(demo.demo).output == "Error: 3306 is in use\n" and not commands


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("http://127.71.0.1:6443", True),
        ("https://[::1]:6444", True),
        ("http://localhost:12000/x", True),
        ("https://10.0.0.1", False),
        ("https://127.0.0.1.example.org", False),
        ("", False),
    ],
)
def test_only_loopback_urls_are_local(url: str, expected: bool) -> None:
    assert is_loopback(url) is expected

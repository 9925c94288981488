"""Tests of the chaos benchmark's planning and summaries. A scenario test runs the benchmark itself."""

import sys
from collections import Counter
from pathlib import Path

import pytest

from tests.help import PROJECT

BENCH = PROJECT / "bench"


@pytest.fixture(autouse=True)
def bench(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(str(BENCH))


def test_plan_spreads_kinds_and_drills_evenly() -> None:
    from chaos import plan

    rounds = plan({"kill": 50, "stop": 20, "terminate": 20}, [("crash", 10)], ["a", "b", "c"])
    assert Counter(kind for kind, _, _ in rounds) == {"kill": 50, "stop": 20, "terminate": 20, "repeat": 10}
    drills = Counter(name for kind, _, name in rounds if kind == "kill")
    assert max(drills.values()) - min(drills.values()) <= 1
    half = Counter(kind for kind, _, _ in rounds[: len(rounds) // 2])
    assert half == {"kill": 25, "stop": 10, "terminate": 10, "repeat": 5}


def test_summary_counts_lost_writes_and_unknown_results() -> None:
    from chaos import Round, summary

    rounds = [
        Round(
            "repeat", 1, "crash", 1, outputs={"lost-writes": "2", "write-downtime-seconds": "3.5", "verdict": "FAIL"}
        ),
        Round(
            "repeat", 2, "crash", 1, outputs={"lost-writes": "0", "write-downtime-seconds": "1.5", "verdict": "PASS"}
        ),
        Round("repeat", 3, "crash", 1, failures=["verdict none"]),
        Round("kill", 1, "crash", 1, hit="drill-measure: injected", left=["x"], clean_after=4.0),
        Round("stop", 1, "crash", 1, hit="between two steps", clean_after=2.0),
    ]
    totals = summary(rounds, 1)
    crash = totals["undisturbed"]["crash"]
    assert (crash["drills"], crash["lost_writes"], crash["lost_writes_unknown"]) == (3, 2, 1)
    assert crash["write_downtime_seconds"] == {"median": 2.5, "worst": 3.5}
    assert totals["left_to_the_reaper"] == 1 and totals["seconds_until_clean"] == {"median": 3.0, "worst": 4.0}
    assert [failure["number"] for failure in totals["failures"]] == [3]
    assert totals["hit"] == {"kill drill-measure": 1, "stop between two steps": 1}


def test_kill_requires_matching_platform_and_start_time(tmp_path: Path) -> None:
    import os
    import subprocess

    from chaos_parts.platform import Platform
    from chaos_parts.processes import Victim, kill

    from tiphys.local.process.processes import read_stat
    from tiphys.local.process.settings import PLATFORM_VARIABLE

    platform = Platform.__new__(Platform)
    platform.home = tmp_path.resolve()
    command = [sys.executable, "-c", "import sys; print(flush=True); sys.stdin.read()"]
    marks = {"ours": {PLATFORM_VARIABLE: str(platform.home)}, "another's": {PLATFORM_VARIABLE: "/another"}}
    running = {
        owner: subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, **mark}, start_new_session=True
        )
        for owner, mark in marks.items()
    }
    try:
        for process in running.values():
            assert process.stdout is not None and process.stdout.readline()
        ours, another = running["ours"], running["another's"]
        started = {owner: stat.started for owner, one in running.items() if (stat := read_stat(one.pid)) is not None}
        assert not kill(platform, Victim(another.pid, started["another's"], "", ""))
        assert not kill(platform, Victim(ours.pid, started["ours"] - 1, "", "")), "the PID was reused"
        assert ours.poll() is None and another.poll() is None
        assert kill(platform, Victim(ours.pid, started["ours"], "", "")) and ours.wait(20) == -9
        assert not kill(platform, Victim(ours.pid, started["ours"], "", "")), "the process has already exited"
    finally:
        for process in running.values():
            process.communicate(timeout=20)

"""Tests of when the local operator notices group changes, and of its timing settings."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.help.local.operator import inside, member, outside, peers
from tiphys.local.operator.diagnose import diagnose
from tiphys.local.operator.group_monitor import GroupMonitor
from tiphys.local.operator.member import ObservedServer
from tiphys.local.platform.startup import UpError, decide
from tiphys.local.process.pace import PACES
from tiphys.local.process.settings import Settings


class ManualMonitor(GroupMonitor):
    """A `GroupMonitor` with a clock that the test controls."""

    def __init__(self) -> None:
        self.time = 0.0
        super().__init__(1000.0, lambda: self.time)

    def notices(self, *members: ObservedServer) -> bool:
        return self.has_news(members, diagnose(members, created=True, deleting=False))


def group(primary: int = 0, **states: str) -> list[ObservedServer]:
    view = peers(primary, **(states or dict.fromkeys(("m0", "m1", "m2"), "ONLINE")))
    return [member(int(name[1:]), inside(int(name[1:]), view)) for name in states or ("m0", "m1", "m2")]


def test_each_new_view_and_switchover_is_noticed_once() -> None:
    monitor = ManualMonitor()
    assert monitor.notices(*group()) and not monitor.notices(*group())
    assert monitor.notices(*group(primary=1)) and not monitor.notices(*group(primary=1))


def test_changes_are_not_noticed_for_a_while_after_the_primary_exits() -> None:
    monitor = ManualMonitor()
    assert monitor.notices(*group())
    left = group(1, m1="ONLINE", m2="ONLINE")
    assert not monitor.notices(replace(member(0), running=False), *left)
    again = member(0, outside(0), restarts=1)
    monitor.time = 999.0
    assert not monitor.notices(again, *left)
    monitor.time = 1000.0
    assert monitor.notices(again, *left)


def test_secondary_exit_is_noticed_only_after_its_expulsion() -> None:
    monitor = ManualMonitor()
    assert monitor.notices(*group())
    ended = replace(member(2), running=False)
    waiting = peers(0, m0="ONLINE", m1="ONLINE", m2="UNREACHABLE")
    assert not monitor.notices(member(0, inside(0, waiting)), member(1, inside(1, waiting)), ended)
    assert monitor.notices(*group(0, m0="ONLINE", m1="ONLINE"), ended)


def test_reset_resumes_monitoring_at_once() -> None:
    monitor = ManualMonitor()
    assert monitor.notices(*group())
    assert not monitor.notices(replace(member(0), running=False), *group(1, m1="ONLINE", m2="ONLINE"))
    monitor.reset()
    assert monitor.notices(*group(primary=1))


def test_pace_is_saved_and_sets_the_default_pre_stop_time(tmp_path: Path) -> None:
    saved = Settings(tmp_path)
    assert saved.waits == PACES["quick"]
    real = decide(saved, up=False, pace="real", pre_stop_seconds=None)
    assert real.waits == PACES["real"] and real.pre_stop_seconds == 60
    real.save()
    assert Settings.load(tmp_path).waits == PACES["real"]
    assert decide(saved, up=False, pace="real", pre_stop_seconds=7).waits.pre_stop_seconds == 7
    assert decide(real, up=False, pace="quick").waits == PACES["quick"]
    with pytest.raises(UpError, match="running with --pace quick, .*run `tiphys down` first"):
        decide(saved, up=True, pace="real")

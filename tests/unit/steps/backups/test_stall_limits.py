"""The time for which the monitor of a physical backup tolerates a stalled upload."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from steps.backups.physical import monitor
from steps.core.errors import Temporary


@pytest.mark.parametrize(
    ("seconds", "blocked", "altering", "is_aborted"),
    [(19, 7, None, False), (21, 7, None, True), (21, None, 7, True), (49, None, None, False), (51, None, None, True)],
)
def test_stall_may_last_longer_only_without_ddl(monkeypatch, seconds, blocked, altering, is_aborted):
    monkeypatch.setattr(monitor, "query", lambda *_: [(0, 0, blocked, altering)])
    monkeypatch.setattr(monitor, "is_switching_over", lambda _: False)
    monkeypatch.setattr(monitor, "is_primary_lost", lambda _: False)
    recorder = SimpleNamespace(stages={}, stalled_seconds=lambda: seconds)
    with pytest.raises(Temporary, match="S3 has not accepted") if is_aborted else nullcontext():
        monitor.Monitor(None, recorder, "demo-0").check(0)

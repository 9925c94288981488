"""Tests of the container records that a kubelet loads at startup."""

import time
from pathlib import Path

from tiphys.local.kubelet.lifecycle import FIRST_BACK_OFF
from tiphys.local.kubelet.records import ContainerRecord
from tiphys.local.kubelet.runtime import Exit


def test_record_keeps_its_runs_and_resets_the_backoff(tmp_path: Path) -> None:
    record = ContainerRecord.load(tmp_path / "mysql")
    for number in range(3):
        record.begin(f"run-{number}", time.time())
        record.end(Exit(137, time.time()))
    assert record.resume_at > time.time() + FIRST_BACK_OFF

    found = ContainerRecord.load(tmp_path / "mysql")

    assert (found.container_id, found.restarts) == ("run-2", 2)
    assert found.terminated == record.terminated and found.last == record.last
    assert found.next_pause == found.resume_at == 0.0


def test_record_of_an_earlier_version_loads_without_its_backoff(tmp_path: Path) -> None:
    (tmp_path / "mysql.run.json").write_text('{"container_id": "a", "restarts": 4, "next_pause": 300}')
    found = ContainerRecord.load(tmp_path / "mysql")
    assert (found.container_id, found.restarts, found.next_pause, found.resume_at) == ("a", 4, 0.0, 0.0)

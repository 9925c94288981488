"""Tests of how the checks of a physical backup share out its tables."""

import json
import threading
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from steps.backups.scratch.records import VerificationRequest, now
from steps.core.errors import Temporary
from steps.runbooks.verify_backup import physical


class Scratch:
    """A scratch server with tables of the given sizes. It calls `during_check` in each CHECK TABLE."""

    host = "scratch"

    def __init__(self, monkeypatch, sizes, during_check=lambda: None):
        self.sizes = sizes
        self.during_check = during_check
        self.checked = []
        self.timeouts = []
        self.is_up = True
        plans = [SimpleNamespace(name=name, meta=SimpleNamespace(schema="shop", table=name)) for name in sizes]
        monkeypatch.setattr(physical, "read_baseline", lambda _: SimpleNamespace(tables=plans))
        monkeypatch.setattr(physical, "query", self.query)
        monkeypatch.setattr(physical, "run_queries", lambda *_: [])

    @contextmanager
    def session(self, patience=900):
        if not self.is_up:
            raise Temporary("The server is down.")
        self.timeouts.append(patience)
        yield None

    def query(self, _, statement):
        if "innodb_tablespaces" in statement:
            return [(f"shop/{name}", size) for name, size in self.sizes.items()]
        if statement.startswith("CHECK TABLE"):
            self.during_check()
            self.checked.append(statement.split("`")[3])
            return [("", "check", "status", "OK")]
        return [(1,)]

    def check(self, parallel):
        request = VerificationRequest("run", "ns", "shop", "b", "", "full", now(), moment=now(), parallel=parallel)
        return [table.name for table in physical.check_clone(request, self).tables]


def test_largest_table_is_checked_first_and_progress_counts_bytes(monkeypatch, capsys):
    scratch = Scratch(monkeypatch, {"small": 10, "large": 3000, "medium": 200})
    assert scratch.check(parallel=1) == ["small", "large", "medium"]
    assert scratch.checked == ["large", "medium", "small"]
    events = map(json.loads, capsys.readouterr().err.splitlines())
    last = [each for each in events if each["event"] == "progress-reported"][-1]
    assert (last["done"], last["total"], last["unit"]) == (3210, 3210, "bytes")


def test_few_tables_are_checked_at_the_same_time(monkeypatch):
    together = threading.Barrier(3, timeout=60)
    scratch = Scratch(monkeypatch, {"a": 1, "b": 1, "c": 1}, together.wait)
    assert scratch.check(parallel=32) == ["a", "b", "c"]


def test_many_tables_share_sessions_that_have_no_time_limit(monkeypatch):
    scratch = Scratch(monkeypatch, {f"t{number}": number for number in range(500)})
    assert sorted(scratch.check(parallel=4)) == sorted(scratch.checked) == sorted(scratch.sizes)
    assert scratch.timeouts[1:] == [None] * 4


def test_lost_server_ends_the_checks(monkeypatch, fast_clock):
    def go_down():
        scratch.is_up = False
        raise Temporary("The connection was lost.")

    scratch = Scratch(monkeypatch, {"a": 2, "b": 1}, go_down)
    with pytest.raises(Temporary, match="went down while it checked a, and did not start again"):
        scratch.check(parallel=1)

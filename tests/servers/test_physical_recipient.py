"""Tests of real servers that have received a physical backup, or are about to."""

import threading
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from mysql_group import ROOT
from physical_help import CLONING, COPY, clone_server, fill

from steps.restore.physical import recipient
from steps.restore.rows import Target
from steps.verify_backup import physical, record

pytestmark = pytest.mark.soak


@contextmanager
def supervised(server):
    """Start a server again whenever it exits, as the kubelet does."""
    stop = threading.Event()

    def supervise():
        while not stop.wait(0.5):
            if server.process.poll() is not None:
                server.start()

    thread = threading.Thread(target=supervise)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_only_a_table_that_crashes_the_server_twice_is_reported_as_corrupt(tmp_path, monkeypatch):
    names = ["good", "bad", "later"]
    plans = [SimpleNamespace(name=f"shop.{name}", meta=SimpleNamespace(schema="shop", table=name)) for name in names]
    monkeypatch.setattr(physical, "read_baseline", lambda _: SimpleNamespace(tables=plans))
    order = record.VerificationRequest("run", "ns", "shop", "b", "", "full", record.now(), moment=record.now())
    with clone_server(tmp_path / "copy", COPY, settings=CLONING + "innodb_buffer_pool_load_at_startup=OFF\n") as server:
        for name in names:
            fill(COPY, f"shop.{name}", 1)
        query, kills = physical.query, [server.kill]

        def kill_once(connection, statement):
            if kills:
                kills.pop()()
            return query(connection, statement)

        monkeypatch.setattr(physical, "query", kill_once)
        with supervised(server):
            tables = physical.check_clone(order, Target(COPY, ROOT)).tables
        assert [(table.rows, table.bad) for table in tables] == [(300, ())] * 3

        server.stop()
        with (server.folder / "data" / "shop" / "bad.ibd").open("r+b") as file:
            file.seek(20 * 16384 + 5000)
            file.write(b"damage")
        server.start()
        server.wait()
        with supervised(server):
            result = physical.check_clone(order, Target(COPY, ROOT))
    assert [(table.name, table.bad) for table in result.tables] == [
        ("shop.good", ()),
        ("shop.bad", (physical.CRASHED,)),
    ]
    assert "after 2 of 3 tables" in result.notes[-1]


def test_events_get_the_status_that_they_had_on_the_primary(tmp_path):
    statuses = {"on_ran": "ENABLE", "on_idle": "ENABLE", "off_idle": "DISABLE"}
    statuses |= dict.fromkeys(["replica_ran", "replica_idle"], "DISABLE ON REPLICA")
    manifest = SimpleNamespace(physical={"enabledEvents": [["shop", "on_ran"], ["shop", "replica_ran"]]})
    with clone_server(tmp_path / "copy", COPY):
        sql(COPY, f"CREATE SCHEMA {recipient.METADATA}", "CREATE SCHEMA shop")
        sql(COPY, f"CREATE TABLE {recipient.METADATA}.instances (id INT PRIMARY KEY, attributes JSON)")
        for name, status in statuses.items():
            sql(COPY, f"CREATE EVENT shop.{name} ON SCHEDULE EVERY 1 DAY {status} DO DO 1")
        recipient.remove_source_state(Target(COPY, ROOT), manifest)
        found = dict(sql(COPY, "SELECT event_name, status FROM information_schema.events"))
    assert found == {name: "ENABLED" if name.endswith("_ran") else "DISABLED" for name in statuses}

"""Tests of real servers that have received a physical backup, or are about to."""

import json
import os
import subprocess
import sys
import threading
from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from steps.backups.loading.rows import Target
from steps.backups.physical.seeding import recipient
from steps.backups.physical.unpack import unpack
from steps.backups.scratch import records as record
from steps.clients.mysql.connection import session
from steps.core.errors import Refused, StepError, VerdictInvalid
from steps.orchestration.verification import server_failure
from steps.runbooks.verify_backup import physical
from tests.help.backups.physical import (
    CLONING,
    COPY,
    DONOR,
    KEY,
    SOURCE,
    clone_server,
    contents,
    fill,
    opened,
    s3_environment,
    sql,
    take,
)
from tests.help.mysql.group import ROOT
from tests.help.mysql.keyring import with_keyring
from tests.help.waiting import eventually
from tiphys.local.mysql import packages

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
        sql(COPY, "FLUSH ENGINE LOGS")
        query, kills = physical.query, [server.kill]

        def kill_once(connection, statement):
            if kills and statement.startswith("CHECK TABLE"):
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
            result = physical.check_clone(replace(order, parallel=1), Target(COPY, ROOT))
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


def test_server_with_its_own_keyring_clones_an_encrypted_table_from_serve_backup(bucket, tmp_path, monkeypatch):
    installed, folder, log = packages.find(), tmp_path / "second", tmp_path / "log"

    def use_new_keyring(place):
        place.mkdir()
        mysql = with_keyring(installed, place)
        monkeypatch.setattr(packages, "find", lambda: mysql)

    def clone():
        sql(COPY, f"SET GLOBAL clone_valid_donor_list = '{DONOR}:3307'")
        sql(COPY, f"CLONE INSTANCE FROM root@'{DONOR}':3307 IDENTIFIED BY 'for-one-clone'")

    monkeypatch.setenv(*next(iter(KEY.items())))
    use_new_keyring(tmp_path / "first")
    with clone_server(tmp_path / "source", SOURCE):
        fill(SOURCE, "shop.cards", 1)
        sql(SOURCE, "ALTER TABLE shop.cards ENCRYPTION = 'Y'")
        expected, name = contents(SOURCE), take(bucket).name
    with pytest.raises(Refused, match="step serve-backup"):
        unpack(opened(bucket, name), tmp_path / "unpacked", 1, lambda size: None)

    use_new_keyring(folder)
    command = [sys.executable, "-m", "steps.cli", "serve-backup", f"--backup={name}", f"--host={DONOR}"]
    environment = {**os.environ, **s3_environment(bucket), "STEP_OUTPUTS": str(tmp_path / "outputs")}
    refused = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert refused.returncode == 2 and "TIPHYS_DONOR_PASSWORD is not set" in refused.stderr
    with clone_server(tmp_path / "copy", COPY) as server, log.open("w") as output:
        step = subprocess.Popen(command, env=environment | {"TIPHYS_DONOR_PASSWORD": "for-one-clone"}, stderr=output)
        try:
            eventually(lambda: "clone-offered" in log.read_text(), "the donor")
            (folder / "keys.backup").mkdir()  # Make keyring writes fail by blocking the keyring's backup file.
            with pytest.raises(StepError, match="1815"):
                clone()
            errors = []
            with session(COPY, 3306, ROOT) as connection:
                assert not recipient.watch_clone(connection, f"{DONOR}:3307", errors.append)
            assert errors[0].endswith("(error 1815)")
            (folder / "keys.backup").rmdir()
            # Cloning adds a master key even to a `read_only` keyring, so a restore must not use the source's keyring.
            settings = {"path": str(folder / "keys"), "read_only": True}
            (folder / "plugins" / "component_keyring_file.cnf").write_text(json.dumps(settings))
            sql(COPY, "ALTER INSTANCE RELOAD KEYRING")
            before = (folder / "keys").read_text()
            with pytest.raises(StepError, match="3707"):
                clone()
            assert (folder / "keys").read_text() != before
            assert step.wait(60) == 0 and "for-one-clone" not in log.read_text()
        finally:
            step.kill()
            step.wait()
        server.process.wait(120)
        server.start()
        server.wait()
        assert contents(COPY) == expected != {}
        assert sql(COPY, "SELECT encryption FROM information_schema.innodb_tablespaces WHERE name = 'shop/cards'") == [
            ("Y",)
        ]


def test_absolute_path_in_the_data_directory_is_unpacked(bucket, tmp_path, monkeypatch):
    monkeypatch.setenv(*next(iter(KEY.items())))
    with clone_server(tmp_path / "source", SOURCE):
        ((directory,),) = sql(SOURCE, "SELECT @@datadir")
        sql(SOURCE, "CREATE SCHEMA ab", f"CREATE TABLESPACE absp ADD DATAFILE '{directory}absp.ibd'")
        sql(SOURCE, "CREATE TABLE ab.t (id INT PRIMARY KEY) TABLESPACE absp", "INSERT INTO ab.t VALUES (1)")
        name = take(bucket).name
    unpack(opened(bucket, name), tmp_path / "unpacked", 1, lambda size: None)
    assert (tmp_path / "unpacked" / "absp.ibd").is_file()
    with clone_server(tmp_path / "copy", COPY, tmp_path / "unpacked"):
        assert sql(COPY, "INSERT INTO ab.t VALUES (2)", "TABLE ab.t") == [(1,), (2,)]


def test_error_counters_explain_a_finding_that_has_no_error_number(tmp_path, monkeypatch):
    monkeypatch.setattr(server_failure, "root_credentials", lambda *_: ROOT)
    kube = Mock(servers=lambda _: [{"metadata": {"name": "copy-0"}, "status": {"podIP": COPY}}])
    order = record.VerificationRequest("run", "ns", "shop", "b", "", "full", record.now())
    with clone_server(tmp_path / "copy", COPY), server_failure.watching_server(kube, order, order.started_at) as check:
        fill(COPY, "shop.t", 1)
        check(StepError("an index is missing"))
        with pytest.raises(StepError, match="1038"):
            sql(COPY, "SET sort_buffer_size = 32768, max_sort_length = 1000000", "TABLE shop.t ORDER BY REPEAT(v, 50)")
        with pytest.raises(VerdictInvalid, match="ran out of memory"):
            check(StepError("an index is missing"))

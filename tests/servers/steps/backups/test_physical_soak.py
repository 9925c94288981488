"""Physical backups under writes, DDL and failures. TIPHYS_PHYSICAL_BACKUPS sets the number of backups under load."""

import os
import random
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from itertools import count

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.retention import RetentionRules
from steps.backups.physical import playback, recorder
from steps.backups.physical.donor import serve
from steps.backups.physical.protocol import Stage
from steps.backups.physical.unpack import unpack
from steps.backups.pruning.removal import apply
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3 import retry
from steps.core.errors import Temporary
from steps.runbooks.backup.release import release
from steps.runbooks.prune_backups.step import make_plan
from tests.help import PROJECT
from tests.help.backups.physical import (
    COPY,
    DONOR,
    KEY,
    REPLICA,
    SOURCE,
    at_stage,
    clone_from,
    clone_server,
    contents,
    donor_is_free,
    fill,
    gtids,
    leftovers,
    opened,
    s3_environment,
    sql,
    take,
)
from tests.help.mysql.group import ROOT
from tests.help.s3.faults import ALWAYS, Fault, bucket_of
from tests.help.waiting import eventually

pytestmark = pytest.mark.soak
STAGES = pytest.mark.parametrize("stage", [Stage.FILE_COPY, Stage.PAGE_COPY, Stage.REDO_COPY], ids=lambda s: s.name)
KILLED_STEP = """
import os, sys, pytest
from tests.help.backups import physical as physical_help
from steps.clients.s3.bucket import Bucket
physical_help.at_stage(pytest.MonkeyPatch(), int(sys.argv[1]), lambda: os.kill(os.getpid(), 9))
physical_help.take(Bucket.from_environment(), sys.argv[2], "killed")
"""
RELEASED_CODE = """
import os, sys
from steps.errors import StepError
if os.path.isdir("steps/dumps"):
    from steps.dumps.catalog import find_backup, read_catalog
    from steps.dumps.manifest import Manifest
    from steps.dumps.source import read_all
    from steps.prune_backups.step import Bucket, apply, make_plan, read_rules
else:
    from steps.backup.catalogue import find as find_backup, read_catalogue as read_catalog
    from steps.backup.prune import Bucket, Manifest, carry_out as apply, make_plan, rules_of as read_rules
    from steps.backup.source import read_all
assert all(module.__file__.startswith(os.getcwd()) for name, module in sys.modules.items() if name[:6] == "steps.")
bucket, cluster = Bucket.from_environment(), "released"
catalog = read_catalog(bucket)
apply(bucket, make_plan(bucket, catalog, cluster, "tiphys", read_rules(None, {"keep_last": 1, "max_count": 1})))
for name in ["latest", *(name for name in bucket.folders("backups/") if name.startswith(cluster))]:
    try:
        Manifest.parse(read_all(find_backup(bucket, name, cluster, "tiphys"), "tiphys.json"))
    except StepError as error:
        print(error)
    else:
        sys.exit(f"{name} was accepted")
"""
_numbers = count(3)


@pytest.fixture(autouse=True)
def key(monkeypatch):
    monkeypatch.setenv(*next(iter(KEY.items())))


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    with clone_server(tmp_path_factory.mktemp("physical") / "source", SOURCE) as server:
        for table in ("shop.orders", "shop.items"):
            fill(SOURCE, table, 6)
        yield server


def write(connection):
    table = random.choice(("shop.orders", "shop.items"))
    query(connection, f"UPDATE {table} SET k = k DIV 2 + 1, v = RANDOM_BYTES(900) WHERE id = {random.randrange(1800)}")
    query(connection, f"INSERT INTO {table} (k, v) VALUES (1, RANDOM_BYTES(100))")


def change_schema(connection):
    number = next(_numbers)
    layout = ("", "ROW_FORMAT=COMPRESSED", "PARTITION BY HASH (id) PARTITIONS 2")[number % 3]
    for statement in (
        f"CREATE TABLE shop.new (id INT PRIMARY KEY, k INT) {layout}",
        "INSERT INTO shop.new SELECT id, k FROM shop.orders LIMIT 200",
        ("ALTER TABLE shop.new ADD INDEX (k)", "TRUNCATE shop.new", "ALTER TABLE shop.new FORCE", "DO 0")[number % 4],
        f"RENAME TABLE shop.new TO shop.t{number}",
        f"CREATE SCHEMA aside{number}",
        *([f"RENAME TABLE shop.t{number - 2} TO aside{number}.t"] if number > 4 else []),
        f"DROP SCHEMA IF EXISTS aside{number - 3}",
    ):
        query(connection, statement)


@contextmanager
def load(*jobs):
    stop = threading.Event()

    def repeat(job):
        with session(SOURCE, 3306, ROOT, timeout=60, read_timeout=600) as connection:
            while not stop.wait(0.005):
                job(connection)

    with ThreadPoolExecutor(len(jobs)) as pool:
        running = [pool.submit(repeat, job) for job in jobs]
        try:
            yield
        finally:
            stop.set()
    for future in running:
        future.result()


def take_under_load(bucket, *jobs, **options):
    """Take a backup under write load, making sure that every clone stage transfers data."""
    with load(*jobs), pytest.MonkeyPatch.context() as patch:
        patch.setattr(recorder, "OBJECT_BYTES", 1 << 20)
        at_stage(patch, Stage.FILE_COPY, lambda: sql(SOURCE, "UPDATE shop.items SET k = k DIV 2", "DO SLEEP(1)"))
        at_stage(patch, Stage.PAGE_COPY, lambda: time.sleep(0.5))
        sql(SOURCE, "SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0, GLOBAL innodb_max_dirty_pages_pct = 0")
        return opened(bucket, take(bucket, **options).name)


def test_backups_under_writes_and_ddl_equal_a_replica_at_the_same_gtid_set(original, bucket, tmp_path):
    with clone_server(tmp_path / "replica", REPLICA):
        sql(REPLICA, f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{SOURCE}', SOURCE_AUTO_POSITION=1, SOURCE_SSL=1")
        for number in range(int(os.environ.get("TIPHYS_PHYSICAL_BACKUPS", "10"))):
            stored = take_under_load(bucket, write, change_schema, parallel=(4, 1, 2)[number % 3])
            assert any(".ddl." in name for name in stored.manifest.files)
            with serve(stored, DONOR) as donor:
                sql(REPLICA, f"SET GLOBAL clone_autotune_concurrency = {number % 2}, GLOBAL clone_max_concurrency = 4")
                cloned = clone_from(donor, tmp_path / "cloned", REPLICA)
            unpack(stored, tmp_path / "unpacked", 3, lambda size: None)
            copies = []
            for data in (cloned, tmp_path / "unpacked"):
                with clone_server(tmp_path / f"{data.name}-{number}", COPY, data):
                    copies.append((gtids(COPY), contents(COPY)))
            executed = copies[0][0]
            assert GtidSet.parse(executed).contains(GtidSet.parse(stored.manifest.gtid_executed))
            assert GtidSet.parse(stored.manifest.gtid_after).contains(GtidSet.parse(executed))
            sql(REPLICA, f"START REPLICA UNTIL SQL_AFTER_GTIDS='{executed}' USER='root' PASSWORD='{ROOT.password}'")
            assert sql(REPLICA, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 300)") == [(0,)]
            sql(REPLICA, "STOP REPLICA")
            assert copies == [(gtids(REPLICA), contents(REPLICA))] * 2


def test_clone_resumes_in_each_stage_and_survives_a_slow_s3(original, bucket, tmp_path, monkeypatch, capsys):
    stored = take_under_load(bucket, write)
    unpack(stored, tmp_path / "unpacked", 3, lambda size: None)
    frames, last = stored.frames, {item.stage: item.name for item in stored.recording.objects}
    cuts = set(last.values())

    def interrupted(name, *skip):
        if name in cuts:
            cuts.remove(name)
            time.sleep(0.3)  # During this delay, the donor has to send keepalives.
            raise Temporary("S3 is unavailable")
        yield from frames(name, *skip)

    monkeypatch.setattr(playback, "KEEPALIVE_SECONDS", 0.05)
    monkeypatch.setattr(stored, "frames", interrupted)
    with serve(stored, DONOR) as donor:
        cloned = clone_from(donor, tmp_path / "cloned")
    assert (cuts, len(last), donor.failure, donor.sent) == (set(), 3, None, donor.total)
    assert capsys.readouterr().err.count("clone-resumed") >= 3
    copies = []
    for data in (cloned, tmp_path / "unpacked"):
        with clone_server(tmp_path / f"{data.name}-server", COPY, data):
            copies.append((gtids(COPY), contents(COPY)))
    assert copies[0] == copies[1]


def prune_a_day_later(bucket, cluster):
    catalog = read_catalog(bucket)
    later = replace(catalog, at=catalog.at + timedelta(days=2))
    apply(bucket, make_plan(bucket, later, cluster, "tiphys", RetentionRules()))


@STAGES
def test_killed_step_leaves_nothing_after_the_exit_handler_and_pruning(original, bucket, stage):
    environment = {**os.environ, **s3_environment(bucket), "PYTHONPATH": str(PROJECT)}
    with load(write):
        command = [sys.executable, "-c", KILLED_STEP, str(stage.value), SOURCE]
        assert subprocess.run(command, env=environment, check=False).returncode == -9
        if stage == Stage.PAGE_COPY:
            assert list((original.folder / "data" / "#ib_archive").rglob("ib_log_*")), "no redo was archived"
        assert release(SOURCE, ROOT, "demo-0") or stage != Stage.PAGE_COPY
        eventually(lambda: donor_is_free(original), "the archived redo to be freed", 30)
    assert read_catalog(bucket).of("killed", "tiphys") == [] and leftovers(bucket, "killed")
    prune_a_day_later(bucket, "killed")
    assert not leftovers(bucket, "killed")


@STAGES
def test_killed_donor_leaves_only_archived_redo_that_the_log_says_how_to_delete(
    original, bucket, monkeypatch, capsys, stage
):
    change_stage = recorder.Recorder._change_stage

    def write_and_kill():
        sql(SOURCE, "UPDATE shop.items SET k = k DIV 2 + 1", "DO SLEEP(1)")
        original.kill()

    at_stage(monkeypatch, stage, write_and_kill)
    try:
        with pytest.raises(Temporary):
            take(bucket, cluster="lost")
    finally:
        original.kill()
        original.start()
        original.wait()
    assert not leftovers(bucket, "lost")
    monkeypatch.setattr(recorder.Recorder, "_change_stage", change_stage)
    take(bucket)
    archived = list((original.folder / "data").glob("#ib_archive/log_group_*"))
    for folder in archived:
        shutil.rmtree(folder)
    assert bool(archived) == ("#ib_archive/log_group_*" in capsys.readouterr().err) == (stage != Stage.FILE_COPY)
    take(bucket)
    eventually(lambda: donor_is_free(original), "the archived redo to be freed", 30)


@STAGES
def test_s3_outage_releases_the_donor_and_leaves_nothing_after_pruning(original, faulty, monkeypatch, stage):
    server, proxy = faulty
    bucket = bucket_of(server.environment(S3_ENDPOINT=proxy.url))
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0.01,))
    at_stage(monkeypatch, stage, lambda: proxy.meet(Fault(times=ALWAYS, answer=(503, "ServiceUnavailable"))))
    try:
        with load(write), pytest.raises(Temporary, match="S3 bucket"):
            take(bucket, cluster="outage")
        eventually(lambda: donor_is_free(original), "the archived redo to be freed", 30)
        proxy.meet()
        assert read_catalog(bucket).backups == []
        prune_a_day_later(bucket, "outage")
        assert not leftovers(bucket, "outage")
    finally:
        proxy.meet()
        bucket.close()


def test_exit_handler_and_second_backup_do_not_end_a_running_backup(original, bucket, monkeypatch):
    def interfere():
        with pytest.raises(Temporary, match="Another physical backup"):
            take(bucket)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("steps.runbooks.backup.release.MONITOR_TIMEOUT_SECONDS", -10)
            assert not release(SOURCE, ROOT, "demo-0")

    at_stage(monkeypatch, Stage.PAGE_COPY, interfere)
    assert take(bucket).physical


@pytest.fixture
def releases(tmp_path):
    """Checkouts of the `steps` package at the two commits that were released as 0.1.0."""
    folders = [tmp_path / commit for commit in ("777ac35", "533b8b3")]
    for folder in folders:
        command = ["git", "archive", folder.name, "steps"]
        archive = subprocess.run(command, cwd=PROJECT, capture_output=True, check=False)
        if archive.returncode:
            pytest.skip(f"this checkout does not have the commit {folder.name}")
        folder.mkdir()
        subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return [str(folder) for folder in folders]


def test_earlier_releases_neither_choose_nor_prune_finished_or_running_backups(original, bucket, releases, monkeypatch):
    def run_releases():
        before = bucket.keys("backups/released-")
        for checkout in releases:
            environment = {**os.environ, **s3_environment(bucket), "PYTHONPATH": checkout}
            command = [sys.executable, "-B", "-c", RELEASED_CODE]
            result = subprocess.run(command, env=environment, cwd=checkout, capture_output=True, text=True, check=False)
            assert result.returncode == 0 and "format 3" in result.stdout, result.stderr + result.stdout
            # Expect one line each for `latest`, the two finished backups and the running backup.
            assert len(result.stdout.splitlines()) == 4
        assert set(before) <= set(bucket.keys("backups/released-"))

    for _ in range(2):
        take(bucket, cluster="released")
        time.sleep(1)
    at_stage(monkeypatch, Stage.PAGE_COPY, run_releases)
    assert take(bucket, cluster="released").physical

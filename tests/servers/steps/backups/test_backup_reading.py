"""Tests of reading a real server for a backup: key types, memory limits, and failures during the dump."""

import hashlib
import io
import json
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import mysql.connector
import pytest
import zstandard
from blake3 import blake3

from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format import layout
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.reread import reread_chunk
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping import dump, watchdog
from steps.backups.dumping import snapshot as dump_snapshot
from steps.backups.dumping.memory import FIXED_MIB
from steps.backups.dumping.snapshot import take_snapshot
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.state.restores.scope import read_existing_objects
from steps.core.errors import BadParameters, StepError, Temporary
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help import PROJECT
from tests.help.backups.server import STANDALONE, alone, unique_cluster
from tests.help.backups.server import standalone_connection as standalone_connection  # Imported as a pytest fixture.
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT, Server
from tests.help.waiting import eventually


def backed_up(bucket: Bucket, *include: str, **options: Any) -> Manifest:
    selection = Selection(include, exclude_users=("*",))
    topology = alone(STANDALONE, unique_cluster())
    return back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection, **({"parallel": 3} | options)))[0]


def lines(bucket: Bucket, manifest: Manifest, base: str) -> list[list[bytes]]:
    """Return the lines of each chunk of a table, in order."""
    found = []
    for name in manifest.chunks(base):
        with zstandard.ZstdDecompressor().stream_reader(
            io.BytesIO(bucket.get(backup_prefix(manifest.name) + name)), read_across_frames=True
        ) as reader:
            found.append(reader.read().splitlines(keepends=True))
    return found


TEXT = "CONCAT(ELT(1 + n MOD 6, 'a', 'B', 'é', 'Ωx', '漢', ''), LPAD(n, 5, '0'), ELT(1 + n MOD 3, '', '  .', '''\\\\'))"
DAY = "TIMESTAMPADD(MICROSECOND, n * 777777777777, '0001-01-01')"
KEYS = {
    "words": ("k VARCHAR(60) COLLATE utf8mb4_0900_ai_ci", "k", TEXT),
    "latin": ("k CHAR(40) CHARACTER SET latin1", "k", "CONCAT(ELT(1 + n MOD 3, 'é', 'E', 'ÿ'), n)"),
    "uuids": ("k BINARY(16)", "k", "UNHEX(LEFT(SHA2(n, 256), 32))"),
    "bytes": ("k VARBINARY(9)", "k", "UNHEX(LEFT(SHA2(n, 256), 2 + 2 * (n MOD 5) + 8))"),
    "money": ("k DECIMAL(40,10)", "k", "(n - 3000) * 1234567890123456789.0000000001"),
    "days": ("k DATETIME(6)", "k", DAY),
    "times": ("k TIME(3)", "k", "SEC_TO_TIME(n * 7.25 - 20000)"),
    "stamps": ("k TIMESTAMP(3)", "k", "FROM_UNIXTIME(1 + n * 123456.789)"),
    "few": ("k INT, l VARCHAR(30), m DATE", "k, l, m", f"n MOD 2, {TEXT}, DATE '2020-01-01'"),
    "many": ("k BIGINT UNSIGNED, l INT", "k, l", "18446744073709551615 - n DIV 3, n MOD 3"),
    "padded": ("k VARCHAR(9) COLLATE utf8mb4_bin", "k", "CONCAT(n DIV 3, ELT(1 + n MOD 3, '\t', ' ', ' x'))"),
    "zeros": ("k DATE, l INT", "k, l", "IF(n MOD 3, '0000-00-00', '2020-01-01'), n"),
    "down": ("k VARCHAR(60)", "k DESC", TEXT),
}
"""Tables that are chunked by key. Each value is (column definitions, key columns, SQL expressions for row `n`)."""
UNSPLIT = {
    "labels": ("k ENUM('a','b'), l INT", "PRIMARY KEY (k, l)", "1 + n MOD 2, n"),
    "starts": ("k VARCHAR(60)", "PRIMARY KEY (k(10))", f"CONCAT(LPAD(n, 5, '0'), {TEXT})"),
    "mixed": ("k INT, l INT", "PRIMARY KEY (k, l DESC)", "n MOD 7, n"),
    "keyless": ("k INT", "KEY (k)", "n MOD 7"),
}
ROWS = 6000


@pytest.fixture(scope="module")
def keyed(server: Server, bucket: Bucket) -> Manifest:
    with session(STANDALONE, 3306, ROOT, read_timeout=120) as connection:
        query(connection, "CREATE SCHEMA keyed")
        query(connection, "USE keyed")
        query(connection, f"SET SESSION cte_max_recursion_depth = {ROWS}, time_zone = '+00:00'")
        query(connection, "CREATE TABLE numbers (n INT PRIMARY KEY)")
        query(
            connection,
            "INSERT INTO numbers WITH RECURSIVE r (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM r"
            f" WHERE n < {ROWS - 1}) SELECT n FROM r",
        )
        tables = {name: (columns, f"PRIMARY KEY ({key})", values) for name, (columns, key, values) in KEYS.items()}
        for name, (columns, key, values) in {**tables, **UNSPLIT}.items():
            query(connection, f"CREATE TABLE {name} ({columns}, v VARCHAR(40), {key})")
            query(connection, f"INSERT IGNORE INTO {name} SELECT {values}, REPEAT('v', 30) FROM numbers")
        query(connection, f"ANALYZE TABLE {', '.join([*KEYS, *UNSPLIT, 'numbers'])}")
    return backed_up(bucket, "keyed", bytes_per_chunk=60_000)


@pytest.mark.quick_cases("keyless", "mixed")
@pytest.mark.parametrize("table", [*KEYS, *UNSPLIT])
def test_every_row_is_in_one_chunk(keyed: Manifest, bucket: Bucket, connection: Any, table: str) -> None:
    chunks = lines(bucket, keyed, f"keyed@{table}")
    rows = [line for chunk in chunks for line in chunk]
    count = query(connection, f"SELECT COUNT(*) FROM keyed.{table}")[0][0]
    assert len(rows) == count == keyed.tables["keyed"][table] > ROWS / 100
    if table in UNSPLIT and "KEY (k)" not in UNSPLIT[table][1]:
        assert len(set(rows)) == count
    if table in KEYS:
        assert len(set(rows)) == count
        # Allow a wide range of chunk sizes, because the table statistics give only an approximate row size.
        assert len(chunks) >= min(3, count // 1000 + 1) and max(map(len, chunks)) < ROWS / 2
        first = "k" if len(chunks) == 1 else KEYS[table][1].split(",")[0].split()[0]
        assert first == "k"


@pytest.mark.variation
@pytest.mark.parametrize("table", [*KEYS, "labels"])
def test_rereading_each_chunk_by_key_range_gives_the_same_hash(keyed: Manifest, connection: Any, table: str) -> None:
    chunks = keyed.chunks(f"keyed@{table}")
    digests = [
        blake3(b"".join(reread_chunk(connection, "keyed", table, keyed.files[name]))).hexdigest() for name in chunks
    ]
    assert digests == [keyed.files[name].data_blake3 for name in chunks]


@pytest.mark.parametrize("table", ["starts", "mixed", "keyless"])
def test_chunk_without_a_key_range_cannot_be_reread(keyed: Manifest, connection: Any, table: str) -> None:
    names = keyed.chunks(f"keyed@{table}")
    assert all(keyed.files[name].keys is None for name in names)
    with pytest.raises(StepError, match="no key range"):
        list(reread_chunk(connection, "keyed", table, keyed.files[names[0]]))


@pytest.fixture
def slow(connection: Any) -> Iterator[Any]:
    """A schema with one table that needs many chunks."""
    query(connection, "CREATE SCHEMA slow")
    query(connection, "CREATE TABLE slow.slow (id INT PRIMARY KEY AUTO_INCREMENT, b LONGTEXT)")
    for _ in range(20):
        query(connection, "INSERT INTO slow.slow (b) VALUES (REPEAT('x', 1000000))")
    query(connection, "ANALYZE TABLE slow.slow")
    yield connection
    query(connection, "DROP SCHEMA slow")


class PausingBucket(Bucket):
    """A bucket that blocks writes after the first two chunks, until `resume` is set."""

    def __init__(self, bucket: Bucket) -> None:
        super().__init__(bucket.client, bucket.name)
        self.middle, self.resume = threading.Event(), threading.Event()
        self._chunks = 0

    def put(self, key: str, content: bytes) -> None:
        if key.endswith(".zst"):
            self._chunks += 1
            if self._chunks > 2:
                self.middle.set()
                assert self.resume.wait(120)
        super().put(key, content)


def start_paused_backup(bucket: Bucket) -> tuple[PausingBucket, threading.Thread, list[Any]]:
    """Start a backup in a thread and wait until it pauses.

    When the backup ends, its manifest or its error is appended to the returned list.
    """
    pausing, result = PausingBucket(bucket), list[Any]()

    def run() -> None:
        try:
            result.append(backed_up(pausing, "slow", bytes_per_chunk=2_000_000))
        except StepError as error:
            result.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    assert pausing.middle.wait(60)
    return pausing, thread, result


def new_chunks(bucket: Bucket, before: set[str]) -> list[str]:
    return [key for key in bucket.keys("backups/") if key not in before and key.endswith(".zst")]


@pytest.mark.variation
def test_ddl_is_blocked_during_a_backup_but_writes_are_not(slow: Any, bucket: Bucket) -> None:
    pausing, thread, result = start_paused_backup(bucket)
    query(slow, "SET SESSION lock_wait_timeout = 1")
    try:
        with pytest.raises(mysql.connector.Error, match="Lock wait timeout"):
            query(slow, "ALTER TABLE slow.slow ADD COLUMN c INT")
        query(slow, "INSERT INTO slow.slow (b) VALUES ('written meanwhile')")
    finally:
        pausing.resume.set()
        thread.join()
    assert isinstance(result[0], Manifest) and result[0].rows == 20
    query(slow, "ALTER TABLE slow.slow ADD COLUMN c INT")


def test_backup_fails_if_the_instance_lock_is_lost_and_a_table_changes(
    slow: Any, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watchdog, "BLOCKED_SECONDS", 0.5)
    before = set(bucket.keys("backups/"))
    pausing, thread, result = start_paused_backup(bucket)
    try:
        holders = (
            "SELECT t.processlist_id FROM performance_schema.metadata_locks l JOIN performance_schema.threads t"
            " ON t.thread_id = l.owner_thread_id WHERE l.object_type = 'BACKUP LOCK' AND l.lock_type = 'SHARED'"
        )
        eventually(lambda: len(query(slow, holders)) == 1, "the definitions to be written")
        query(slow, f"KILL {query(slow, holders)[0][0]}")
        query(slow, "SET SESSION lock_wait_timeout = 60")
        query(slow, "TRUNCATE slow.slow")
    finally:
        pausing.resume.set()
        thread.join()
    assert isinstance(result[0], Temporary), result
    assert set(bucket.keys("backups/")) == before


def test_server_releases_the_instance_lock_of_an_idle_client(connection: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """A node that loses power does not close its connections, so they stay open on the server."""
    monkeypatch.setattr(dump_snapshot, "IDLE_TIMEOUT_SECONDS", 2)
    query(connection, "SET SESSION lock_wait_timeout = 30")
    with take_snapshot(STANDALONE, 3306, ROOT, 1, what="demo-0") as snapshot:
        query(connection, "CREATE SCHEMA after_the_crash")
        with pytest.raises(Temporary, match="instance lock was lost"):
            snapshot.check()


@pytest.mark.variation
def test_slow_backup_keeps_the_instance_lock(slow: Any, bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dump_snapshot, "IDLE_TIMEOUT_SECONDS", 2)
    monkeypatch.setattr(dump, "LOCK_CHECK_SECONDS", 0.5)
    manifest = backed_up(bucket, "slow", rate_limit=4)
    assert manifest.rows == 20


@pytest.mark.soak
def test_killed_step_leaves_no_finished_backup(slow: Any, bucket: Bucket) -> None:
    before, known = set(bucket.keys("backups/")), finished_backups(bucket)
    process = start(bucket, "slow", "--rate", "1")
    try:
        eventually(lambda: process.poll() is not None or new_chunks(bucket, before))
        assert process.poll() is None, "the backup exited before it was killed"
    finally:
        process.kill()
        process.communicate()
    left = set(bucket.keys("backups/")) - before
    assert left and not [key for key in left if key.endswith(MANIFEST)]
    assert finished_backups(bucket) == known


CHILD = """
import json, re, sys
from pathlib import Path
sys.path.insert(0, {folder!r})
from steps.runbooks.backup.job import BackupJob, back_up
from steps.backups.dump_format.server_schema import Selection
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
import kubernetes.client, kubernetes.dynamic
from tests.help.backups.server import alone
from tests.help.mysql.group import ROOT
address, schema, rate, memory, parallel = sys.argv[1:6]
job = BackupJob(alone(address), ROOT, Bucket.from_environment(connections=40), "tiphys",
    Selection((schema,), exclude_users=("*",)), parallel=int(parallel), rate_limit=float(rate), memory=int(memory))
made, _ = back_up(job)
# ru_maxrss is not used because a child inherits it from its parent, which here is the whole test run.
peak = int(re.search(r"VmHWM:\\s+(\\d+) kB", Path("/proc/self/status").read_text())[1]) / 1024
print(json.dumps([made.name, made.rows, peak]))
"""


def start(bucket: Bucket, schema: str, *options: str) -> subprocess.Popen[bytes]:
    given = dict(zip(options[::2], options[1::2], strict=True))
    environment = {
        **os.environ,
        "S3_ENDPOINT": bucket.client.meta.endpoint_url,
        "S3_BUCKET": bucket.name,
        "S3_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "key",
        "AWS_SECRET_ACCESS_KEY": "secret-of-tests",
    }
    code = CHILD.format(folder=str(PROJECT))
    values = [given.get("--rate", "0"), given.get("--memory", "256"), given.get("--parallel", "4")]
    return subprocess.Popen(
        [sys.executable, "-c", code, STANDALONE, schema, *values], env=environment, stdout=subprocess.PIPE
    )


@pytest.mark.variation
@pytest.mark.parametrize(("memory", "parallel"), [pytest.param(256, 4, marks=pytest.mark.soak), (160, 16)])
def test_peak_memory_stays_within_the_limit_with_large_rows(
    server: Server, bucket: Bucket, connection: Any, memory: int, parallel: int
) -> None:
    query(connection, "DROP SCHEMA IF EXISTS large")
    query(connection, "CREATE SCHEMA large")
    for table, kind, megabytes, rows in (
        ("ones", "LONGBLOB", 1, 60),
        ("texts", "LONGTEXT CHARACTER SET latin1", 1, 60),
        ("fives", "LONGBLOB", 5, 8),
        ("sixties", "LONGTEXT", 60, 2),
    ):
        query(connection, f"CREATE TABLE large.{table} (id INT PRIMARY KEY AUTO_INCREMENT, b {kind})")
        # Use random content, which compresses poorly.
        piece = f"REPEAT(TO_BASE64(RANDOM_BYTES(1000)), {megabytes * 740})"
        for _ in range(rows):
            query(connection, f"INSERT INTO large.{table} (b) VALUES ({piece})")
    process = start(bucket, "large", "--memory", str(memory), "--parallel", str(parallel))
    out, _ = process.communicate()
    assert process.returncode == 0
    _, rows, peak = json.loads(out)
    query(connection, "DROP SCHEMA large")
    assert rows == 130
    assert FIXED_MIB / 2 < peak < memory


def test_server_crash_leaves_no_backup(slow: Any, server: Server, bucket: Bucket) -> None:
    before = set(bucket.keys("backups/"))
    # Flush before the kill, because the test server is not crash-safe and later tests need its data.
    query(slow, "FLUSH LOGS")
    pausing, thread, result = start_paused_backup(bucket)
    server.kill()
    pausing.resume.set()
    thread.join()
    server.start()
    server.wait()
    slow.reconnect()
    assert isinstance(result[0], Temporary), result
    assert set(bucket.keys("backups/")) == before


def test_row_longer_than_a_block_stays_in_one_chunk(server: Server, bucket: Bucket, connection: Any) -> None:
    query(connection, "CREATE SCHEMA uncut")
    query(connection, "CREATE TABLE uncut.texts (k DOUBLE PRIMARY KEY, v LONGTEXT)")
    for number in range(60):
        size = 1_300_000 if number % 20 == 5 else 70_000
        query(connection, "INSERT INTO uncut.texts VALUES (%s, REPEAT(%s, %s))", [number / 3, "v", size])
    manifest = backed_up(bucket, "uncut", bytes_per_chunk=600_000)
    chunks = lines(bucket, manifest, "uncut@texts")
    rows = [line for chunk in chunks for line in chunk]
    assert len(chunks) > 5 and len(rows) == 60
    assert all(line.endswith(b"v\n") and line.count(b"\t") == 1 for line in rows)
    names = manifest.chunks("uncut@texts")
    assert [manifest.files[name].rows for name in names] == [len(chunk) for chunk in chunks]
    for name in names:
        again = b"".join(reread_chunk(connection, "uncut", "texts", manifest.files[name]))
        assert blake3(again).hexdigest() == manifest.files[name].data_blake3


def test_restrictive_global_settings_do_not_truncate_the_backup(
    server: Server, bucket: Bucket, connection: Any
) -> None:
    query(connection, "CREATE SCHEMA bounded")
    query(connection, "SET SESSION sql_generate_invisible_primary_key = ON")
    query(connection, "CREATE TABLE bounded.hidden (v INT)")
    query(connection, "CREATE TABLE bounded.`order by` (k INT PRIMARY KEY, l INT, m INT)")
    for number in range(9):
        query(connection, "INSERT INTO bounded.hidden VALUES (%s)", [number])
        query(connection, "INSERT INTO bounded.`order by` (k) VALUES (%s)", [number])
        query(connection, f"CREATE EVENT bounded.e{number} ON SCHEDULE EVERY 1 YEAR DO SELECT 1")
    changed = (
        "sql_select_limit = 2",
        "max_join_size = 1",
        "sql_quote_show_create = OFF",
        "show_gipk_in_create_table_and_information_schema = OFF",
    )
    for each in changed:
        query(connection, f"SET GLOBAL {each}")
    try:
        manifest = backed_up(bucket, "bounded")
    finally:
        for each in changed:
            query(connection, f"SET GLOBAL {each.split()[0]} = DEFAULT")
    assert manifest.tables == {"bounded": {"hidden": 9, "order by": 9}}
    text = {
        name: bucket.get(backup_prefix(manifest.name) + name).decode()
        for name in manifest.files
        if name.endswith(".sql")
    }
    assert "`order by`" in text["bounded@order%20by.sql"] and "`m`" in text["bounded@order%20by.sql"]
    assert "my_row_id" in text["bounded@hidden.sql"] and not manifest.keyless
    assert text["bounded.sql"].count(" ENABLE ") == 9


def test_restore_finds_existing_objects_despite_restrictive_global_settings(server: Server, connection: Any) -> None:
    """If limits such as `sql_select_limit` hid an existing object, the restore could overwrite it."""
    query(connection, "CREATE SCHEMA zzz")
    query(connection, "CREATE TABLE zzz.here (k INT PRIMARY KEY)")
    query(connection, "SET GLOBAL sql_select_limit = 2")
    query(connection, "SET GLOBAL max_join_size = 1")
    try:
        with Target(STANDALONE, ROOT).session() as restoring:
            existing = read_existing_objects(restoring)
    finally:
        query(connection, "SET GLOBAL sql_select_limit = DEFAULT")
        query(connection, "SET GLOBAL max_join_size = DEFAULT")
    assert "zzz" in existing.schemas and ("zzz", "here") in existing.tables


@pytest.mark.variation
@pytest.mark.parametrize(
    ("include", "unmatched"),
    [
        (("keyed", "kyed.words"), "kyed.words"),
        (("keyed.wrods",), "keyed.wrods"),
        (("kyed.*", "other*"), "kyed.*, other*"),
    ],
)
def test_include_that_matches_nothing_is_rejected(
    keyed: Manifest, bucket: Bucket, include: tuple[str, ...], unmatched: str
) -> None:
    before = set(bucket.keys(""))
    with pytest.raises(BadParameters, match=re.escape(f"include lists {unmatched},") + ".*Did you mean keyed"):
        backed_up(bucket, *include, parallel=1)
    assert set(bucket.keys("")) == before


@pytest.mark.variation
@pytest.mark.parametrize("include", ["db.dot", "`db.dot`", "db.dot.t", "`db.dot`.t", "`db.dot`.`t`", "db.*.t"])
def test_include_accepts_a_schema_name_with_a_dot(bucket: Bucket, connection: Any, include: str) -> None:
    query(connection, "CREATE SCHEMA IF NOT EXISTS `db.dot`")
    query(connection, "CREATE TABLE IF NOT EXISTS `db.dot`.t (k INT PRIMARY KEY)")
    query(connection, "CREATE SCHEMA IF NOT EXISTS db")
    assert backed_up(bucket, include, parallel=1).tables == {"db.dot": {"t": 0}}, "the schema db must not be included"


def test_broken_views_are_omitted_and_reported(
    bucket: Bucket, connection: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    query(connection, "CREATE SCHEMA views")
    query(connection, "CREATE TABLE views.kept (k INT PRIMARY KEY)")
    query(connection, "CREATE TABLE views.gone (k INT PRIMARY KEY)")
    query(connection, "CREATE VIEW views.good AS SELECT * FROM views.kept")
    query(connection, "CREATE VIEW views.bad AS SELECT * FROM views.gone")
    query(connection, "CREATE VIEW views.worse AS SELECT * FROM views.bad")
    query(connection, "DROP TABLE views.gone")
    manifest = backed_up(bucket, "views")
    assert manifest.omitted == ("views.bad", "views.worse")
    assert "views@good.sql" in manifest.files and "views@bad.sql" not in manifest.files
    assert [backup.omitted for backup in finished_backups(bucket) if backup.name == manifest.name] == [manifest.omitted]
    assert "views-omitted" in capsys.readouterr().err


def test_unmatched_pattern_is_allowed_if_another_entry_matches(keyed: Manifest, bucket: Bucket) -> None:
    manifest = backed_up(bucket, "keyed.few", "tenant_*", parallel=1)
    assert list(manifest.tables["keyed"]) == ["few"]


class RacingBucket(Bucket):
    """A bucket whose first listing waits at a barrier, so that two concurrent backups both find their folder empty."""

    def __init__(self, bucket: Bucket, both: threading.Barrier) -> None:
        super().__init__(bucket.client, bucket.name)
        self.both, self.met = both, False

    def keys(self, prefix: str) -> dict[str, int]:
        found = super().keys(prefix)
        if not self.met:
            self.met = True
            self.both.wait(60)
        return found


def test_concurrent_backups_with_the_same_name_never_share_a_folder(
    keyed: Manifest, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    both = threading.Barrier(2)
    started = datetime.now(UTC)
    monkeypatch.setattr("steps.runbooks.backup.job.datetime", SimpleNamespace(now=lambda zone: started))
    results: dict[str, Any] = {}

    def back_up_in(namespace: str) -> None:
        selection = Selection(("keyed",), exclude_users=("*",))
        try:
            results[namespace], _ = back_up(
                BackupJob(alone(STANDALONE), ROOT, RacingBucket(bucket, both), namespace, selection, parallel=1)
            )
        except StepError as error:
            results[namespace] = error

    threads = [threading.Thread(target=back_up_in, args=(name,)) for name in ("red", "blue")]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    (manifest,) = (each for each in results.values() if isinstance(each, Manifest))
    (refused,) = (each for each in results.values() if isinstance(each, StepError))
    assert isinstance(refused, Temporary) and manifest.name in str(refused)
    existing = bucket.keys(backup_prefix(manifest.name))
    assert {
        backup_prefix(manifest.name) + name: file.size for name, file in manifest.files.items()
    }.items() <= existing.items()
    for name, file in manifest.files.items():
        assert hashlib.sha256(bucket.get(backup_prefix(manifest.name) + name)).hexdigest() == file.sha256


def test_no_table_has_missing_chunks(keyed: Manifest) -> None:
    bases = {chunk.base for name in keyed.files if (chunk := layout.parse_chunk_name(name))}
    for base in bases:
        keyed.chunks(base)
    assert len(bases) == len(KEYS) + len(UNSPLIT) + 1

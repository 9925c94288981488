"""Tests of verification against a real MySQL server and a real S3 server.

The backup is compared with its own source, which is equivalent to comparing it with a restored copy. Tests then modify
the server or the backup to create differences.
"""

import base64
import dataclasses
import os
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.row_hash import RowHash
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.backups.mirror.location import Location
from steps.backups.scratch.records import (
    ORDER,
    DataResult,
    TableResult,
    UserQuery,
    VerificationRequest,
    dump_record,
)
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.state.topology import majority_topology, read_views
from steps.core.errors import BadParameters, StepError, VerdictInvalid
from steps.orchestration.verification import server_failure
from steps.orchestration.verification.queries import run_queries
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.verify_backup import checks
from steps.runbooks.verify_backup.checks import check_data
from steps.runbooks.verify_backup.objects import check_objects
from steps.runbooks.verify_backup.report import late_report, read_result
from steps.runbooks.verify_backup.step import moment_of, read_manifest, with_manifest
from tests.help.backups.server import alone
from tests.help.mysql.features import has_feature, if_feature
from tests.help.mysql.group import MEMBER, ROOT, Server

ADDRESS = MEMBER
SCHEMA = "shop @1"
STATEMENTS = (
    f"CREATE SCHEMA `{SCHEMA}`",
    f"USE `{SCHEMA}`",
    "CREATE TABLE orders (id INT PRIMARY KEY, what VARCHAR(60), at DATETIME)",
    "SET SESSION cte_max_recursion_depth=10000",
    "INSERT INTO orders SELECT n, CONCAT('order ', LPAD(n, 50, 'x')), '2026-11-20' + INTERVAL n SECOND FROM (WITH"
    " RECURSIVE r AS (SELECT 1 n UNION ALL SELECT n + 1 FROM r WHERE n < 3000) SELECT n FROM r) made",
    "CREATE TABLE parts (a VARCHAR(10), b INT, v VARBINARY(20), PRIMARY KEY (a, b)) PARTITION BY KEY (a) PARTITIONS 3",
    "INSERT INTO parts SELECT CHAR(65 + id % 26), id, UNHEX(LEFT(SHA2(id, 256), 20)) FROM orders",
    "CREATE TABLE vacant (id INT PRIMARY KEY)",
    "CREATE VIEW late AS SELECT * FROM orders WHERE id > 2990",
    "CREATE FUNCTION plus(x INT) RETURNS INT DETERMINISTIC RETURN x + 1",
    "CREATE PROCEDURE nothing() SELECT 1",
    "CREATE TRIGGER loud BEFORE INSERT ON vacant FOR EACH ROW SET NEW.id = NEW.id + 1",
    "CREATE EVENT never ON SCHEDULE EVERY 1 YEAR STARTS '2099-01-01' DO SELECT 1",
    "CREATE USER 'o''dd'@'10.%' IDENTIFIED BY 'secret'",
    *if_feature(
        "libraries", "CREATE LIBRARY sums LANGUAGE JAVASCRIPT AS $$ export function add(a, b) { return a + b } $$"
    ),
    "SET SESSION time_zone = '+02:00'",
    "CREATE TABLE sale (id INT PRIMARY KEY, at TIMESTAMP, day DATE AS (DATE(at)) STORED)",
    "INSERT INTO sale (id, at) VALUES (1, '2026-03-02 00:30:00')",
    "ANALYZE TABLE sale UPDATE HISTOGRAM ON day WITH 9 BUCKETS",
    "ANALYZE TABLE orders",  # Update the row estimates, which determine the backup's chunk boundaries.
)

THREE = f"`{SCHEMA}`.orders a, `{SCHEMA}`.orders b, `{SCHEMA}`.orders c"


@dataclass
class BackedUpServer:
    """A backup of the shared server, with its bucket and a verification request."""

    bucket: Bucket
    manifest: Manifest
    order: VerificationRequest
    folder: str

    def objects(self) -> dict[str, str]:
        found = check_objects(self.bucket, self.folder, self.manifest, 3)
        return {damage.what: damage.why for damage in found.damaged}

    def checks(self) -> DataResult:
        return check_data(self.order, S3Source(self.bucket, self.folder), Target(ADDRESS, ROOT))

    def bad_tables(self) -> dict[str, tuple[str, ...]]:
        return {table.name.rpartition(".")[2]: table.bad for table in self.checks().tables if table.bad}


@pytest.fixture(scope="module")
def world(server: Server, bucket: Bucket) -> Iterator[BackedUpServer]:
    with session(ADDRESS, 3306, ROOT) as connection:
        for statement in STATEMENTS:
            query(connection, statement)
        topology = majority_topology("demo", 1, *read_views({"demo-0": ADDRESS}, ROOT))
        selection = Selection((), (), ("root",))
        created, _ = back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection, 2, 40_000))
        questions = (
            UserQuery("orders", f"SELECT COUNT(*) FROM `{SCHEMA}`.orders", ">= 3000"),
            UserQuery("zone", "SELECT @@time_zone, @@transaction_read_only", [["+00:00", 1]]),
        )
        order = VerificationRequest(
            "run-1", "tiphys", "demo", created.name, "s3://x", "full", created.end, questions=questions
        )
        order = with_manifest(dataclasses.replace(order, parallel=3, query_seconds=120.0), created)
        yield BackedUpServer(bucket, created, order, backup_prefix(created.name))


@pytest.fixture
def modify(world: BackedUpServer) -> Iterator[Callable[..., None]]:
    """A function that runs a statement.

    Any further arguments are undo statements, which run in reverse order after the test.
    """
    undo: list[str] = []
    with session(ADDRESS, 3306, ROOT, database=SCHEMA) as connection:

        def run(statement: str, *back: str) -> None:
            query(connection, statement)
            undo.extend(back)

        yield run
        for statement in reversed(undo):
            query(connection, statement)
    assert world.bad_tables() == {}, "the test must undo all of its changes"


@pytest.fixture
def change(world: BackedUpServer) -> Iterator[Callable[[str, bytes | None], None]]:
    """A function that replaces an object, or deletes it if the content is None. Objects are restored after the test."""
    before: dict[str, bytes] = {}

    def replace(name: str, content: bytes | None) -> None:
        before.setdefault(name, world.bucket.get(world.folder + name))
        if content is None:
            world.bucket.delete(world.folder + name)
        else:
            world.bucket.put(world.folder + name, content)

    yield replace
    for name, content in before.items():
        world.bucket.put(world.folder + name, content)


def chunk(world: BackedUpServer, table: str = "orders") -> str:
    """Return the file of a table's largest chunk."""
    files = {name: file for name, file in world.manifest.files.items() if f"@{table}@" in name and file.rows}
    return max(files, key=lambda name: files[name].size)


def test_intact_backup_matches_the_server(world: BackedUpServer) -> None:
    assert world.objects() == {}
    found = world.checks()
    tables = {table.name: table for table in found.tables}
    assert {name: (table.rows, table.expected) for name, table in tables.items()} == {
        f"{SCHEMA}.orders": (3000, 3000),
        f"{SCHEMA}.parts": (3000, 3000),
        f"{SCHEMA}.sale": (1, 1),
        f"{SCHEMA}.vacant": (0, 0),
    }
    assert all(not table.bad and table.same == table.chunks and table.check == "OK" for table in found.tables)
    assert tables[f"{SCHEMA}.orders"].chunks > 2 and tables[f"{SCHEMA}.parts"].chunks >= 3
    kinds = {kind.kind: (kind.expected, kind.found, kind.bad) for kind in found.kinds}
    assert kinds["tables"] == (4, 4, ()) and kinds["routines"] == (2, 2, ()), kinds
    single = ("schemas", "views", "triggers", "events", "histograms", *if_feature("libraries", "libraries"))
    assert all(kinds[kind] == (1, 1, ()) for kind in single), kinds
    assert kinds["accounts"][0] == kinds["accounts"][1] >= 1 and not kinds["accounts"][2]
    assert [(answer.name, answer.bad) for answer in found.answers] == [("orders", ""), ("zone", "")]


def test_corrupt_file_is_reported(world: BackedUpServer, change: Any) -> None:
    name = chunk(world)
    content = world.bucket.get(world.folder + name)
    at = len(content) // 2  # Damage the middle byte, because the chunk's size varies with the machine's speed.
    change(name, content[:at] + bytes([content[at] ^ 4]) + content[at + 1 :])
    assert list(world.objects()) == [name]
    assert "is damaged: its SHA-256 is" in world.objects()[name]


def test_missing_and_truncated_files_are_reported(world: BackedUpServer, change: Any) -> None:
    first = chunk(world)
    content = world.bucket.get(world.folder + first)
    change(first, content[:-1])
    change("@.users.sql", None)
    found = world.objects()
    assert found.pop(first) == f"has {len(content) - 1} bytes, but tiphys.json lists {len(content)}"
    ((_, reason),) = found.items()
    assert reason.startswith("is missing from the bucket")


def test_unlisted_files_are_reported_but_are_not_damage(world: BackedUpServer) -> None:
    world.bucket.put(world.folder + "stranger", b"?")
    try:
        found = check_objects(world.bucket, world.folder, world.manifest, 2)
        assert (found.strangers, found.damaged) == (("stranger",), ())
    finally:
        world.bucket.delete(world.folder + "stranger")


def test_a_changed_value_of_the_same_length_is_found(world: BackedUpServer, modify: Any) -> None:
    modify(
        "UPDATE orders SET what = REPLACE(what, 'order', 'ordes') WHERE id = 1500",
        "UPDATE orders SET what = REPLACE(what, 'ordes', 'order') WHERE id = 1500",
    )
    bad = world.bad_tables()
    assert list(bad) == ["orders"] and len(bad["orders"]) == 1
    assert "have the expected size but different content" in bad["orders"][0]


def test_changed_key_is_detected_despite_equal_row_count(world: BackedUpServer, modify: Any) -> None:
    modify("UPDATE parts SET b = b + 100000 WHERE b = 77", "UPDATE parts SET b = 77 WHERE b = 100077")
    bad = world.bad_tables()
    assert list(bad) == ["parts"] and not any("rows were restored" in reason for reason in bad["parts"])


def test_missing_and_extra_rows_are_detected(world: BackedUpServer, modify: Any) -> None:
    modify(
        "DELETE FROM orders WHERE id = 3000",
        "INSERT INTO orders SELECT 3000, CONCAT('order ', LPAD(3000, 50, 'x')), '2026-11-20' + INTERVAL 3000 SECOND",
    )
    modify("INSERT INTO vacant VALUES (8)", "DELETE FROM vacant")
    bad = world.bad_tables()
    assert bad["orders"][0] == "2,999 rows were restored, but the backup has 3,000"
    assert bad["vacant"][0] == "1 rows were restored, but the backup has 0"


def test_missing_table_is_detected(world: BackedUpServer, modify: Any) -> None:
    modify("RENAME TABLE parts TO elsewhere", "RENAME TABLE elsewhere TO parts")
    found = world.checks()
    (table,) = [table for table in found.tables if table.bad]
    assert table.name == f"{SCHEMA}.parts"
    kinds = {kind.kind: kind.bad for kind in found.kinds if kind.bad}
    assert kinds == {
        "tables": (
            f"tables in the backup that were not restored: {SCHEMA}: parts",
            f"tables that are not in the backup: {SCHEMA}: elsewhere",
        )
    }


def test_missing_object_of_each_kind_is_reported_by_name(world: BackedUpServer, modify: Any) -> None:
    modify("DROP VIEW late", STATEMENTS[8])
    modify("DROP PROCEDURE nothing", STATEMENTS[10])
    modify("DROP TRIGGER loud", STATEMENTS[11])
    modify("DROP EVENT never", STATEMENTS[12])
    modify("RENAME USER 'o''dd'@'10.%' TO gone", "RENAME USER gone TO 'o''dd'@'10.%'")
    if has_feature("libraries"):
        modify("DROP LIBRARY sums", STATEMENTS[14])
    lost = {kind.kind: kind.bad[0].rpartition(": ")[2] for kind in world.checks().kinds if kind.bad}
    assert lost == {
        "views": "late",
        "routines": "procedure nothing",
        "triggers": "loud",
        "events": "never",
        "accounts": r"'o\'dd'@'10.%'",
        **dict(if_feature("libraries", ("libraries", "sums"))),
    }


def test_changed_definitions_are_reported_with_both_versions(world: BackedUpServer, modify: Any) -> None:
    modify("ALTER TABLE vacant COMMENT 'what a find'", "ALTER TABLE vacant COMMENT ''")
    modify("ALTER VIEW late AS SELECT * FROM orders WHERE id > 7", STATEMENTS[8], "DROP VIEW late")
    modify("DROP FUNCTION plus", STATEMENTS[9])
    modify("CREATE FUNCTION plus(x INT) RETURNS INT DETERMINISTIC RETURN x + 2", "DROP FUNCTION plus")
    modify("DROP TRIGGER loud", STATEMENTS[11])
    modify("CREATE TRIGGER loud BEFORE INSERT ON vacant FOR EACH ROW SET NEW.id = 5", "DROP TRIGGER loud")
    modify("ALTER EVENT never DO SELECT 2", "ALTER EVENT never DO SELECT 1")
    modify("GRANT SELECT ON sys.* TO 'o''dd'@'10.%'", "REVOKE SELECT ON sys.* FROM 'o''dd'@'10.%'")
    modify("ANALYZE TABLE sale DROP HISTOGRAM ON day", "ANALYZE TABLE sale UPDATE HISTOGRAM ON day WITH 9 BUCKETS")
    found = {kind.kind: kind.bad for kind in world.checks().kinds if kind.bad}
    assert all(len(bad) == 1 for bad in found.values()), found
    message = {
        "tables": ("table", "COMMENT='what a find'”", "_ai_ci”"),
        "views": ("view", "> 7", "> 2990"),
        "routines": ("function", "x + 2", "x + 1"),
        "triggers": ("trigger", "NEW.id = 5", "NEW.id = NEW.id + 1"),
        "events": ("event", "SELECT 2", "SELECT 1"),
        "accounts": ("account", "GRANT SELECT ON `sys`.*", "which is not in the backup"),
        "histograms": ("sale.day (9 buckets)", "were not restored", ""),
    }
    assert found.keys() == message.keys()
    for kind, parts in message.items():
        assert all(part in found[kind][0] for part in parts), found[kind]


def test_stored_column_computed_in_another_time_zone_is_reported(world: BackedUpServer, modify: Any) -> None:
    modify("SET time_zone = '+00:00'")
    right = "REPLACE INTO sale (id, at) VALUES (1, '2026-03-02 00:30:00')"
    modify("REPLACE INTO sale (id, at) VALUES (1, '2026-03-01 22:30:00')", right, "SET time_zone = '+02:00'")
    assert world.bad_tables() == {"sale": ("column day differs from its values in the backup, computed in +02:00",)}


@pytest.mark.variation
def test_rows_of_an_earlier_release_are_compared_by_their_sha256(
    world: BackedUpServer, modify: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("steps.backups.dumping.writer.RowHash", lambda **_: RowHash(uses_blake3=False))
    earlier, _ = back_up(BackupJob(alone(ADDRESS, "earlier"), ROOT, world.bucket, "tiphys", Selection((SCHEMA,)), 1))
    assert b"dataSha256" in earlier.dump() and b"dataSha256" not in world.manifest.dump()
    world = dataclasses.replace(world, folder=backup_prefix(earlier.name))
    modify("UPDATE orders SET what = UPPER(what) WHERE id = 7", "UPDATE orders SET what = LOWER(what) WHERE id = 7")
    assert list(world.bad_tables()) == ["orders"]


def test_chunks_without_key_ranges_are_only_counted(world: BackedUpServer, modify: Any) -> None:
    files = {
        name: dataclasses.replace(file, data_blake3=None, keys=None) if "@orders@" in name else file
        for name, file in world.manifest.files.items()
    }
    content = dataclasses.replace(world.manifest, files=files).dump()
    kept = world.bucket.get(world.folder + MANIFEST)
    world.bucket.put(world.folder + MANIFEST, content)
    try:
        found: dict[str, TableResult] = {table.name: table for table in world.checks().tables}
        orders = found[f"{SCHEMA}.orders"]
        assert (orders.same, orders.uncompared, orders.bad) == (0, orders.chunks, ())
        modify(
            "DELETE FROM orders WHERE id = 3000",
            "INSERT INTO orders SELECT 3000, CONCAT('order ', LPAD(3000, 50,"
            " 'x')), '2026-11-20' + INTERVAL 3000 SECOND",
        )
        assert "2,999 rows" in world.bad_tables()["orders"][0]
    finally:
        world.bucket.put(world.folder + MANIFEST, kept)


@pytest.mark.variation
@pytest.mark.parametrize(
    ("sql", "expect", "message"),
    [
        ("SELECT 1", 1, ""),
        ("SELECT COUNT(*) FROM nowhere.x", 0, "the query failed: 1049"),
        ("SELEKT 1", 0, "the query failed: 1064"),
        (f"DELETE FROM `{SCHEMA}`.orders", 0, "READ ONLY transaction"),
        (f"DROP TABLE `{SCHEMA}`.orders", 0, "READ ONLY transaction"),
        (f"SELECT 1; DELETE FROM `{SCHEMA}`.orders", 0, "READ ONLY transaction"),
        ("SELECT 1; SELECT 1", 1, "more than one statement"),
        ("DO 1", 1, "not a query, so it has no rows"),
        ("SHOW SCHEMAS LIKE 'no such'", [], ""),
        ("SELECT SLEEP(30)", 0, "timed out after 0.2 s"),
        (f"SELECT MAX(a.what) FROM {THREE} WHERE a.what < b.what AND c.what <> a.what", 0, "timed out after 0.2 s"),
        (f"SELECT a.id FROM {THREE} LIMIT 100000000", [], "more than 10000 rows"),
        (f"SELECT MAX(at) FROM `{SCHEMA}`.orders", "older than 1s", ""),
    ],
)
def test_user_query_is_read_only_and_limited_in_time_and_rows(
    world: BackedUpServer, sql: str, expect: Any, message: str
) -> None:
    timeout = 0.2 if "timed out" in message else 120.0
    (answer,) = run_queries(Target(ADDRESS, ROOT), [UserQuery("q", sql, expect)], moment_of(world.order), timeout)
    assert (message in answer.bad) if message else not answer.bad, answer


def test_damaged_manifest_is_a_finding_and_newer_format_is_an_error(world: BackedUpServer) -> None:
    key, kept = world.folder + MANIFEST, world.bucket.get(world.folder + MANIFEST)
    try:
        world.bucket.put(key, kept[:-100])
        damaged = read_manifest(world.bucket, key, "b")
        assert isinstance(damaged, str) and "is not valid JSON" in damaged
        assert with_manifest(world.order, damaged).problem == damaged
        world.bucket.put(key, re.sub(rb'"format": [12]', b'"format": 3', kept))
        with pytest.raises(
            BadParameters, match="has format 3, but this version of Tiphys reads only dumps of the formats"
        ):
            read_manifest(world.bucket, key, "b")
        world.bucket.delete(key)
        with pytest.raises(BadParameters, match="b has no tiphys.json"):
            read_manifest(world.bucket, key, "b")
    finally:
        world.bucket.put(key, kept)


def test_interrupted_run_is_reported_from_its_stored_records(world: BackedUpServer, tmp_path: Path) -> None:
    bucket = world.bucket
    assert late_report(bucket, "runs/none", tmp_path, stopped=True).html is None
    bucket.put(f"runs/x/{ORDER}", dump_record(world.order))
    created = late_report(bucket, "runs/x", tmp_path, stopped=True)
    assert (created.verdict, created.report) == ("ABORTED", "runs/x/report.html")
    assert created.html is not None and "was not verified" in created.html.read_text()
    assert not bucket.keys("verifications/"), "an aborted run must not hide an earlier verdict"
    bucket.put("runs/x/report.json", created.json.read_bytes() if created.json else b"")
    again = late_report(bucket, "runs/x", tmp_path, stopped=True)
    assert (again.verdict, again.html) == ("ABORTED", None)
    bucket.put("runs/y/order.json", dump_record(dataclasses.replace(world.order, problem="is not valid JSON")))
    late_report(bucket, "runs/y", tmp_path, stopped=False)
    assert list(bucket.keys("verifications/")) == [f"verifications/{world.order.backup}/run-1.json"]
    assert read_result(bucket, "runs/none", stopped=False) is None


def test_encrypted_backup_needs_its_key_for_rows_but_not_for_files(
    world: BackedUpServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = [base64.b64encode(bytes([number]) * 32).decode() for number in (1, 2)]
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", keys[0])
    topology = majority_topology("demo", 1, *read_views({"demo-0": ADDRESS}, ROOT))
    keyring = Keyring.read(os.environ)
    chosen = Selection((), (), ("root",))
    created, _ = back_up(BackupJob(topology, ROOT, world.bucket, "tiphys", chosen, parallel=2, keyring=keyring))
    folder = backup_prefix(created.name)
    found = read_manifest(world.bucket, folder + MANIFEST, created.name)
    assert isinstance(found, Manifest) and found.encryption
    order = with_manifest(dataclasses.replace(world.order, backup=created.name), found)
    assert order.encrypted
    checks = check_data(order, S3Source(world.bucket, folder), Target(ADDRESS, ROOT))
    assert all(not table.bad and table.same == table.chunks for table in checks.tables), checks.tables
    assert not any(kind.bad for kind in checks.kinds)
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", keys[1])
    with pytest.raises(StepError, match="is encrypted with the key with fingerprint"):
        read_manifest(world.bucket, folder + MANIFEST, created.name)
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    locked = read_manifest(world.bucket, folder + MANIFEST, created.name, locked=True)
    assert isinstance(locked, Manifest)
    assert check_objects(world.bucket, folder, locked, 2).damaged == ()
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", keys[0])
    content = world.bucket.get(folder + MANIFEST)
    world.bucket.put(folder + MANIFEST, content.replace(b'"pod": "demo-0"', b'"pod": "demo-1"'))
    changed = read_manifest(world.bucket, folder + MANIFEST, created.name)
    assert isinstance(changed, str) and "was modified after it was written" in changed


@pytest.mark.variation
def test_finding_is_discarded_only_if_the_server_lacked_memory(world: BackedUpServer, monkeypatch, tmp_path) -> None:
    pod = {"metadata": {"name": "scratch-0"}, "status": {"podIP": ADDRESS}}
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    kube = Mock(servers=lambda _: [pod])
    monkeypatch.setattr(checks, "wait_for_primary", lambda *_: ADDRESS)
    monkeypatch.setattr(Location, "open", lambda *_: world.bucket)
    monkeypatch.setattr(Bucket, "close", lambda _: None)
    for module in (checks, server_failure):
        monkeypatch.setattr(module, "root_credentials", lambda *_: ROOT)

    def run(sql: str) -> DataResult:
        request = dataclasses.replace(world.order, run="memory", questions=(UserQuery("q", sql, 0),))
        return checks.verify_checks(kube, request)

    assert run("SELECT * FROM nowhere.t").answers[0].bad
    hints = "/*+ SET_VAR(sort_buffer_size = 32768) SET_VAR(max_sort_length = 1000000) */"
    with pytest.raises(VerdictInvalid, match="ran out of memory"):
        run(f"SELECT {hints} id FROM `{SCHEMA}`.orders ORDER BY REPEAT(what, 2000)")

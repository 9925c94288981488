"""Tests of restoring a sample dump written by MySQL Shell into a real single-member group."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import zstandard

from steps.backups.dump_format.manifest import Manifest
from steps.backups.loading import rows as load_rows
from steps.backups.loading.chunk_stream import DamagedChunk
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query, session
from steps.cluster.state.restores.state import DAMAGED
from steps.core.errors import Refused, StepError
from steps.runbooks.restore.step import restore_from
from tests.help.backups.sample_dump import (
    SAMPLE_DUMP,
    SAMPLE_VERSION,
    SUMS,
    BreakingSource,
    edit,
    flip,
    restore,
    sums,
    with_library,
    with_manifest,
)
from tests.help.backups.sample_dump import dump as dump  # Imported as a pytest fixture.
from tests.help.killing import Killed
from tests.help.mysql.features import require_feature
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.waiting import eventually


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(MEMBER, 3306, ROOT) as opened:
        for schema in ("shop", "tiphys"):
            query(opened, f"DROP SCHEMA IF EXISTS {schema}")
        query(opened, "DROP USER IF EXISTS shopper")
        query(opened, "SET GLOBAL local_infile = OFF")
        yield opened


def schemas(connection: Any) -> set[str]:
    return {str(row[0]) for row in query(connection, "SELECT schema_name FROM information_schema.schemata")}


def test_mysql_shell_dump_is_restored_exactly(connection: Any) -> None:
    done = restore(SAMPLE_DUMP)
    assert sums(connection) == SUMS
    assert (done.rows, done.gtid) == (9100, "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1-90")
    assert query(connection, "SELECT COUNT(*) > 0 FROM shop.rich") == [(1,)]
    assert query(connection, "SELECT shop.twice(4)") == [(8,)]
    names = "SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema='shop'"
    assert query(connection, names) == [("code_bi",)]
    assert query(connection, "SELECT event_name FROM information_schema.events") == [("yearly",)]
    assert "GRANT SELECT, INSERT ON `shop`.* TO `shopper`@`%`" in [
        row[0] for row in query(connection, "SHOW GRANTS FOR shopper")
    ]
    assert query(connection, "SELECT @@global.local_infile") == [(0,)], (
        "local_infile must be enabled only during the load"
    )


@pytest.mark.variation
def test_libraries_and_their_callers_are_restored(connection: Any, dump: Path) -> None:
    require_feature("libraries")
    restore(with_library(dump))
    assert sums(connection) == SUMS
    programs = "SELECT routine_name FROM information_schema.routines WHERE routine_schema='shop' ORDER BY 1"
    assert query(connection, programs) == [("greet",), ("twice",)]
    assert "USING (`shop`.`sums`)" in query(connection, "SHOW CREATE FUNCTION shop.twice")[0][2]
    assert "it doesn't matter" in query(connection, "SHOW CREATE LIBRARY shop.sums")[0][2]
    assert query(connection, "SELECT event_name FROM information_schema.events") == [("yearly",)]


def test_dump_with_unknown_capability_is_refused(connection: Any, dump: Path) -> None:
    instance = json.loads((dump / "@.json").read_text())
    needed = {"id": "innodb_vector_store", "description": "InnoDB vector store - ...", "versionRequired": "9.4.1"}
    instance["capabilities"].append(needed)
    (dump / "@.json").write_text(json.dumps(instance))
    with pytest.raises(StepError, match=r"innodb_vector_store.*Nothing was changed.*MySQL Shell 9.4.1"):
        restore(dump)
    assert not {"shop", "tiphys"} & schemas(connection)


GLOBAL_LIMITS = {
    "sql_safe_updates": 1,
    "max_execution_time": 1,
    "sql_select_limit": 2,
    "max_error_count": 0,
    "lock_wait_timeout": 1,
    "wait_timeout": 1,
}
"""Very strict global limits that apply to all client sessions."""


@pytest.mark.variation
def test_global_client_limits_do_not_stop_a_restore(connection: Any) -> None:
    for name, value in GLOBAL_LIMITS.items():
        query(connection, f"SET GLOBAL {name} = {value}")
    try:
        assert restore(SAMPLE_DUMP).rows == 9100
    finally:
        for name in GLOBAL_LIMITS:
            query(connection, f"SET GLOBAL {name} = DEFAULT")
    assert sums(connection) == SUMS


def test_existing_schema_is_not_overwritten(connection: Any) -> None:
    query(connection, "CREATE SCHEMA shop")
    with pytest.raises(Refused, match="already has shop. Nothing was changed"):
        restore(SAMPLE_DUMP)
    assert "tiphys" not in schemas(connection)
    assert not query(connection, "SELECT 1 FROM mysql.user WHERE user='shopper'")


@pytest.mark.variation
def test_finished_run_is_idempotent_and_another_run_is_refused(connection: Any) -> None:
    first = restore(SAMPLE_DUMP, workflow="restore-1")
    assert restore(SAMPLE_DUMP, workflow="restore-1") == first
    with pytest.raises(Refused, match="already"):
        restore(SAMPLE_DUMP, workflow="restore-2")
    # A later run can have the same name, if its `Idempotency-Key` is reused after the first Workflow is deleted.
    query(connection, "DROP TABLE shop.vacant")
    with pytest.raises(Refused, match="already"):
        restore(SAMPLE_DUMP, workflow="restore-1")
    query(connection, "DROP SCHEMA shop")
    assert restore(SAMPLE_DUMP, workflow="restore-1").rows == first.rows
    assert query(connection, "SELECT COUNT(*) > 0 FROM shop.orders") == [(1,)]


@pytest.mark.variation
def test_local_infile_left_by_killed_restore_is_reset_by_a_new_one(connection: Any) -> None:
    restore(SAMPLE_DUMP)
    query(connection, "SET GLOBAL local_infile = ON")
    query(connection, "UPDATE tiphys.restores SET phase = 'rows', local_infile = @@server_uuid")
    query(connection, "DROP SCHEMA shop")
    restore(SAMPLE_DUMP)
    assert query(connection, "SELECT @@global.local_infile") == [(0,)]


def test_keyless_tables_are_refused_before_any_change(connection: Any, dump: Path) -> None:
    file = dump / "shop@log_unique.sql"
    file.write_text(file.read_text().replace("`line` varchar(100) NOT NULL", "`line` varchar(100) DEFAULT NULL"))
    with pytest.raises(Refused, match=r"error 3098\): shop.log_unique. Nothing was changed") as caught:
        restore(dump)
    assert "invisible-key=true" in str(caught.value) and "shop" not in schemas(connection)
    restore(dump, invisible_key=True)
    hidden = "SELECT extra FROM information_schema.columns WHERE table_name='log_unique' AND column_key='PRI'"
    assert "INVISIBLE" in query(connection, hidden)[0][0]
    assert query(connection, "SELECT COUNT(*) FROM shop.log_unique") == [(100,)]
    gipk = "SELECT COUNT(*) FROM information_schema.columns WHERE column_name='my_row_id' AND table_schema='shop'"
    assert query(connection, gipk) == [(1,)], "tables with a key must not get an invisible one"


@pytest.mark.parametrize("name", ["shop@orders@@0.tsv.zst", "shop@customer@1.tsv.zst", "shop.json", "@.json"])
@pytest.mark.parametrize("ours", [True, False])
def test_missing_file_is_reported_before_any_change(connection: Any, dump: Path, name: str, ours: bool) -> None:
    if ours:
        with_manifest(dump)
    (dump / name).unlink()
    with pytest.raises(StepError, match=r"(missing|has no)"):
        restore(dump)
    assert not {"shop", "tiphys"} & schemas(connection)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda dump: (dump / "@.done.json").unlink(), "never finished"),
        (
            lambda dump: with_manifest(dump, format=b'"format": 3'),
            "has format 3, but this version of Tiphys reads only dumps of the formats",
        ),
        (lambda dump: edit(dump / "@.json", '"version": "2.0.1"', '"version": "2.1.0"'), "dump format 2.1.0"),
        (lambda dump: edit(dump / "@.json", f'"{SAMPLE_VERSION}"', '"99.0.1"'), "MySQL 99.0.1"),
        (
            lambda dump: (with_manifest(dump), edit(dump / "shop.sql", "twice", "thrice")),
            "bytes, but tiphys.json lists",
        ),
        (lambda dump: (with_manifest(dump), flip(dump / "shop.sql", 500)), "SHA-256 of .* does not match"),
        (lambda dump: (with_manifest(dump), (dump / "@.sql").rename(dump / "x.sql")), "has no @.sql"),
        (lambda dump: edit(dump / "shop@customer.json", '"FROM_BASE64"', '"SLEEP"'), "unsupported decoder SLEEP"),
    ],
)
def test_invalid_dump_is_refused_before_any_change(connection: Any, dump: Path, change: Any, message: str) -> None:
    change(dump)
    with pytest.raises(StepError, match=message):
        restore(dump)
    assert not {"shop", "tiphys"} & schemas(connection)


def phase(connection: Any) -> str:
    return str(query(connection, "SELECT phase FROM tiphys.restores")[0][0])


def test_corrupt_chunk_is_detected_and_its_rows_are_rolled_back(connection: Any, dump: Path) -> None:
    with_manifest(dump)
    intact = (dump / "shop@customer@1.tsv.zst").read_bytes()
    flip(dump / "shop@customer@1.tsv.zst", 40_000)
    with pytest.raises(DamagedChunk, match="shop@customer@1.tsv.zst"):
        restore(dump)
    assert phase(connection) == "rows"
    state = "SELECT loaded_rows, done FROM tiphys.restore_chunks WHERE file='shop@customer@1.tsv.zst'"
    assert query(connection, state) == [(0, 0)]
    (dump / "shop@customer@1.tsv.zst").write_bytes(intact)
    restore(dump)
    assert sums(connection) == SUMS and phase(connection) == "done"


def test_corruption_that_zstd_misses_is_detected_by_checksum(connection: Any, dump: Path) -> None:
    with_manifest(dump)
    plain = zstandard.ZstdDecompressor().decompressobj().decompress((dump / "shop@orders@@0.tsv.zst").read_bytes())
    other = plain.replace(b"\t1\t", b"\t2\t", 1) if b"\t1\t" in plain else plain[:-2] + b"9\n"
    packed = zstandard.ZstdCompressor().compress(other)
    manifest = Manifest.parse((dump / "tiphys.json").read_bytes())
    size = manifest.files["shop@orders@@0.tsv.zst"].size
    # Pad the file to its original size with a skippable frame, so that only the checksum reveals the change.
    for level in range(1, 20):
        packed = zstandard.ZstdCompressor(level=level).compress(other)
        if len(packed) + 8 <= size:
            break
    packed += b"\x50\x2a\x4d\x18" + (size - len(packed) - 8).to_bytes(4, "little") + bytes(size - len(packed) - 8)
    assert len(packed) == size and len(other) == len(plain)
    (dump / "shop@orders@@0.tsv.zst").write_bytes(packed)
    with pytest.raises(DamagedChunk, match="SHA-256 differs"):
        restore(dump)
    assert query(connection, "SELECT COUNT(*) FROM shop.orders") == [(0,)]


def test_truncated_mysql_shell_chunk_is_detected(connection: Any, dump: Path) -> None:
    file = dump / "shop@orders@@0.tsv.zst"
    file.write_bytes(file.read_bytes()[:5000])
    with pytest.raises(DamagedChunk, match="truncated or replaced"):
        restore(dump)
    assert query(connection, "SELECT COUNT(*) FROM shop.orders") == [(0,)] and phase(connection) == "rows"


def test_killed_restore_resumes_without_loading_rows_twice(connection: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load_rows, "TRANSACTION_BYTES", 50_000)
    monkeypatch.setattr("steps.backups.loading.chunk_stream.READ_BYTES", 8192)
    deaths, loaded = 0, [0]
    for attempt in range(30):
        source = BreakingSource(SAMPLE_DUMP, 60_000 * (1 + attempt))
        try:
            restore_from(source, Target(MEMBER, ROOT), name="vector", only=[], parallel=1)
            break
        except Killed:
            deaths += 1
            loaded.append(int(query(connection, "SELECT SUM(loaded_rows) FROM tiphys.restore_chunks")[0][0]))
            assert phase(connection) == "rows"
    assert deaths >= 3 and loaded == sorted(loaded) and 0 < loaded[-1] < 9100
    assert sums(connection) == SUMS
    assert query(connection, "SELECT SUM(loaded_rows), SUM(done) = COUNT(*) FROM tiphys.restore_chunks") == [(9100, 1)]
    assert query(connection, "SELECT @@global.local_infile") == [(0,)]


def test_corruption_after_committed_rows_marks_restore_as_damaged(
    connection: Any, dump: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with_manifest(dump)
    monkeypatch.setattr(load_rows, "TRANSACTION_BYTES", 20_000)
    monkeypatch.setattr("steps.backups.loading.chunk_stream.READ_BYTES", 8192)
    flip(dump / "shop@customer@1.tsv.zst", -3000)
    with pytest.raises(DamagedChunk):
        restore(dump)
    assert phase(connection) == DAMAGED
    with pytest.raises(
        Refused, match="loaded damaged rows into this cluster. To recover, drop shop and run the restore again"
    ):
        restore(SAMPLE_DUMP)
    query(connection, "DROP SCHEMA shop")
    restore(SAMPLE_DUMP)
    assert sums(connection) == SUMS and phase(connection) == "done"


@pytest.mark.variation
def test_unfinished_restore_blocks_restore_of_a_different_dump(connection: Any, dump: Path) -> None:
    with pytest.raises(Killed):
        restore_from(BreakingSource(SAMPLE_DUMP, 1), Target(MEMBER, ROOT), name="vector", only=[])
    edit(dump / "@.json", '"hostname": "vm"', '"hostname": "other"')
    with pytest.raises(Refused, match="with different parameters is not finished"):
        restore(dump)
    restore(SAMPLE_DUMP)
    assert sums(connection) == SUMS


@pytest.mark.variation
def test_transactions_above_the_group_limit_are_split(
    connection: Any, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    before = query(connection, "SELECT @@global.group_replication_transaction_size_limit")[0][0]
    query(connection, "SET GLOBAL group_replication_transaction_size_limit = 150000")
    load_chunk = load_rows.load_chunk

    def load_in_large_transactions(*arguments: Any) -> None:
        load_chunk(*arguments[:5], 1 << 20, *arguments[6:])

    monkeypatch.setattr(load_rows, "load_chunk", load_in_large_transactions)
    try:
        restore(SAMPLE_DUMP)
    finally:
        query(connection, f"SET GLOBAL group_replication_transaction_size_limit = {before}")
    assert sums(connection) == SUMS
    assert "transaction-size-reduced" in capfd.readouterr().err


def test_oversized_values_are_reported_instead_of_truncated(connection: Any, dump: Path) -> None:
    edit(dump / "shop@log_unique.sql", "`line` varchar(100)", "`line` varchar(3)")
    assert restore(dump).missing_objects == "rows shop.log_unique"
    assert query(connection, "SELECT COUNT(*) FROM shop.log_unique") == [(0,)]


def with_rows(dump: Path, columns: str, names: list[str], rows: bytes) -> None:
    """Add columns and rows to the table `vacant` in a dump."""
    edit(dump / "shop@vacant.sql", "`id` int NOT NULL,", f"`id` int NOT NULL,\n  {columns},")
    about = json.loads((dump / "shop@vacant.json").read_text())
    about["options"]["columns"] = ["id", *names]
    (dump / "shop@vacant.json").write_text(json.dumps(about))
    file = "shop@vacant@@0.tsv.zst"
    (dump / file).write_bytes(zstandard.ZstdCompressor().compress(rows))
    done = json.loads((dump / "@.done.json").read_text())
    done["chunkFileBytes"][file] = len(rows)
    done["tableDataBytes"]["shop"]["vacant"] = len(rows)
    (dump / "@.done.json").write_text(json.dumps(done))
    with_manifest(dump)
    manifest = json.loads((dump / "tiphys.json").read_text())
    manifest["tables"]["shop"]["vacant"] = rows.count(b"\n")
    manifest["rows"] = sum(manifest["tables"]["shop"].values())
    (dump / "tiphys.json").write_text(json.dumps(manifest))


ENUMS = (
    "`e` enum('a','0','d''e') DEFAULT NULL,\n  `f` enum('x','') CHARACTER SET utf16 NOT NULL,\n"
    "  `g` enum('€','b') CHARACTER SET latin1 DEFAULT NULL"
)


@pytest.mark.variation
def test_enum_error_value_is_restored(connection: Any, dump: Path) -> None:
    rows = "".join(
        f"{n}\t{('', '0', chr(92) + 'N')[n % 3]}\t{'x' * (n % 2)}\t{('€', '')[n % 2]}\n" for n in range(3000)
    )
    with_rows(dump, ENUMS, ["e", "f", "g"], rows.encode())
    restore(dump)
    found = "SELECT e + 0, f + 0, g + 0, COUNT(*) FROM shop.vacant GROUP BY 1, 2, 3 ORDER BY 1, 2, 3"
    expected = [(e, f, g) for e in (None, 0, 2) for f, g in ((1, 0), (2, 1))]
    assert query(connection, found) == [(e, f, g, 500) for e, f, g in expected]


@pytest.mark.quick_cases("2\\tb\\tx\\t\\n")
@pytest.mark.parametrize("wrong", ["2\tb\tx\t\n", "2\t\tx\tB!\n", "2\t\ty\t\n", "x\t\tx\t\n"])
def test_invalid_value_is_detected_among_enum_error_values(connection: Any, dump: Path, wrong: str) -> None:
    rows = "".join(f"{n}\t\tx\t\n" for n in range(3, 2003)) + wrong
    with_rows(dump, ENUMS, ["e", "f", "g"], rows.encode())
    assert restore(dump).missing_objects == "rows shop.vacant"
    assert query(connection, "SELECT COUNT(*) FROM shop.vacant") == [(0,)]


def test_existing_accounts_keep_their_grants(connection: Any) -> None:
    query(connection, "CREATE USER shopper IDENTIFIED BY 'their own'")
    restore(SAMPLE_DUMP)
    assert query(connection, "SHOW GRANTS FOR shopper") == [("GRANT USAGE ON *.* TO `shopper`@`%`",)]


def test_accounts_are_not_restored_into_cluster_with_other_schemas(connection: Any) -> None:
    query(connection, "CREATE SCHEMA theirs")
    try:
        restore(SAMPLE_DUMP)
        assert sums(connection) == SUMS
        assert not query(connection, "SELECT 1 FROM mysql.user WHERE user='shopper'")
    finally:
        query(connection, "DROP SCHEMA theirs")


def test_selected_schemas_are_restored_without_accounts(connection: Any) -> None:
    restore(SAMPLE_DUMP, only=["shop"])
    assert sums(connection) == SUMS
    assert not query(connection, "SELECT 1 FROM mysql.user WHERE user='shopper'")
    with pytest.raises(StepError, match="no schema shoes to restore. Available schemas: shop"):
        restore(SAMPLE_DUMP, only=["shoes"])


SLOW = """
import sys, time
from pathlib import Path
from steps.backups.loading import rows as load_rows
from steps.backups.loading.chunk_stream import RowBatches
from steps.backups.restoring.load import restore_from
from steps.backups.dump_format.source import FolderSource
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import AnyCertificate

address, user, password, folder = sys.argv[1:]
load_rows.TRANSACTION_BYTES = 30_000
read = RowBatches.read

def slowly(self, size=-1, /):
    time.sleep(0.02)
    return read(self, min(size, 4096))

RowBatches.read = slowly
login = Credentials(user, password, AnyCertificate())
restore_from(FolderSource(Path(folder)), load_rows.Target(address, login), name="v", only=[])
"""


@pytest.mark.variation
def test_killed_process_leaves_only_complete_batches(connection: Any) -> None:
    command = [sys.executable, "-c", SLOW, MEMBER, ROOT.user, ROOT.password, str(SAMPLE_DUMP)]
    done = "SELECT COALESCE(SUM(loaded_rows), 0) FROM tiphys.restore_chunks"
    counted = 0
    clients = "SELECT id FROM information_schema.processlist WHERE user = 'root'"
    other_clients = set(query(connection, clients))
    for _ in range(2):
        process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        try:
            while process.poll() is None:
                started = "tiphys" in schemas(connection) and "shop" in schemas(connection)
                if started and phase(connection) == "rows" and query(connection, done)[0][0] > counted:
                    break
                time.sleep(0.05)
            assert process.poll() is None, "the restore exited before it could be killed"
        finally:
            process.kill()
            process.wait()
        eventually(lambda: set(query(connection, clients)) <= other_clients, "the sessions of the restore to end")
        counted = int(query(connection, done)[0][0])
        assert 0 < counted < 9100 and phase(connection) == "rows"
        tables = " + ".join(f"(SELECT COUNT(*) FROM {name})" for name in SUMS)
        assert query(connection, f"SELECT {tables}") == [(counted,)], "the recorded row count must match the tables"
    restore(SAMPLE_DUMP)
    assert sums(connection) == SUMS
    assert query(connection, done) == [(9100,)]
    assert query(connection, "SELECT @@global.local_infile") == [(0,)], (
        "local_infile must be reset although its process was killed"
    )

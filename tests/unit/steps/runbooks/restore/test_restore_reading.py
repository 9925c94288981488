"""Tests of restore logic without a server: splitting SQL files, detecting keys, batching rows and reading a plan."""

import io
import json
import random
from types import SimpleNamespace
from typing import Any

import pytest
import zstandard

from steps.backups.documents import InvalidDump
from steps.backups.dump_format import layout
from steps.backups.dump_format.ddl_reader import create_table, statements, table_shape
from steps.backups.dump_format.metadata import ChunkFile, read_plan
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading.chunk_stream import ChunkRows, DamagedChunk, RowBatches
from steps.backups.loading.objects import _parse_account
from steps.backups.loading.statements import load_statement
from steps.backups.restoring.primary import wait_for_primary
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Member, Topology, View
from steps.core.errors import Temporary
from steps.core.log import Progress
from tests.help.backups.sample_dump import SAMPLE_DUMP


def texts(sql: str) -> list[str]:
    return [statement.sql for statement in statements(sql)]


def test_delimiter_command_changes_the_statement_terminator() -> None:
    sql = "SELECT 1;\nDELIMITER ;;\nCREATE PROCEDURE p() BEGIN SELECT 1; SELECT 2; END ;;\nDELIMITER ;\nSELECT 3"
    assert texts(sql) == ["SELECT 1", "CREATE PROCEDURE p() BEGIN SELECT 1; SELECT 2; END", "SELECT 3"]


@pytest.mark.parametrize(
    ("sql", "seen"),
    [
        ("SELECT ';', \";\", `;`; X", ["SELECT ';', \";\", `;`", "X"]),
        ("SELECT 'it''s;', 'a\\';b'; X", ["SELECT 'it''s;', 'a\\';b'", "X"]),
        ("-- a comment's end;\n# another's;\n/* third's; */ X;", ["X"]),
        ("BEGIN -- don't;\n Y; Z", ["BEGIN -- don't;\n Y", "Z"]),
        ("/*!50003 SET @a = ';' */; X", ["/*!50003 SET @a = ';' */", "X"]),
        ("SELECT 5-3, 6--2, 8/2; X", ["SELECT 5-3, 6--2, 8/2", "X"]),
        ("SELECT 'DELIMITER ;;\n'; X", ["SELECT 'DELIMITER ;;\n'", "X"]),
        (";;  ;\n", []),
        ("", []),
        ("SELECT 1 --", ["SELECT 1 --"]),
        ("DELIMITER ;;\nRETURN 1 -- don't ;;\nDELIMITER ;\nX;", ["RETURN 1 -- don't", "X"]),
    ],
)
def test_statements_are_split_as_mysql_splits_them(sql: str, seen: list[str]) -> None:
    assert texts(sql) == seen


def test_end_of_string_literal_depends_on_current_sql_mode() -> None:
    plain, usual = "/*!50003 SET sql_mode = 'PIPES_AS_CONCAT,NO_BACKSLASH_ESCAPES' */", "SET sql_mode = @saved"
    assert texts(f"{plain}; RETURN 'back\\'; X; {usual}; SELECT 'a\\'; X'") == [
        plain,
        "RETURN 'back\\'",
        "X",
        usual,
        "SELECT 'a\\'; X'",
    ]
    ansi = "SET SESSION sql_mode = 'ANSI_QUOTES'"
    assert texts(f"""{ansi}; SELECT "a\\"; SELECT 'b\\'; c'""") == [ansi, 'SELECT "a\\"', "SELECT 'b\\'; c'"]


def test_statements_have_the_kind_and_name_of_their_section() -> None:
    schema = list(statements((SAMPLE_DUMP / "shop.sql").read_text()))
    created = {(s.kind, s.name) for s in schema if "DEFINER" in s.sql}
    assert created == {
        ("event", "`shop`.`yearly`"),
        ("function", "`shop`.`twice`"),
        ("procedure", "`shop`.`greet`"),
    }
    assert next(s.kind for s in schema if s.sql.startswith("CREATE DATABASE")) == ""
    users = [(s.kind, s.name, s.sql.split()[0]) for s in statements((SAMPLE_DUMP / "@.users.sql").read_text())]
    name = "'shopper'@'%'"
    assert users == [("user", name, "CREATE"), ("grants", name, "GRANT"), ("grants", name, "GRANT")]


@pytest.mark.parametrize(
    ("lines", "has_key"),
    [
        (["`a` int NOT NULL", "PRIMARY KEY (`a`)"], True),
        (["`a` int NOT NULL", "`b` int", "UNIQUE KEY `u` (`a`)"], True),
        (["`a` int NOT NULL", "`b` int NOT NULL", "UNIQUE KEY `u` (`a`,`b` DESC)"], True),
        (["`a` int NOT NULL", "`b` int DEFAULT NULL", "UNIQUE KEY `u` (`a`,`b`)"], False),
        (["`a` text NOT NULL", "UNIQUE KEY `u` (`a`(10))"], False),
        (["`a` int NOT NULL", "UNIQUE KEY `u` ((`a` + 1))"], False),
        (["`a` int NOT NULL", "KEY `PRIMARY KEY` (`a`)"], False),
        (["`a` int DEFAULT NULL COMMENT 'NOT NULL'", "UNIQUE KEY `u` (`a`)"], False),
        (["`a` int DEFAULT NULL COMMENT 'PRIMARY KEY'"], False),
        (["`NOT NULL` int DEFAULT NULL", "UNIQUE KEY `u` (`NOT NULL`)"], False),
        (["`a` int GENERATED ALWAYS AS (1) VIRTUAL NOT NULL", "UNIQUE KEY `u` (`a`)"], False),
        (["`a``,` int NOT NULL", "UNIQUE KEY `u` (`a``,`)"], True),
        (["`a` int NOT NULL"], False),
    ],
)
def test_key_detection_matches_group_replication(lines: list[str], has_key: bool) -> None:
    sql = "CREATE TABLE `t` (\n  " + ",\n  ".join(lines) + "\n) ENGINE=InnoDB COMMENT='ENGINE=MyISAM'"
    assert table_shape(sql).has_key is has_key
    assert table_shape(sql).engine == "InnoDB"


def test_all_tables_of_the_sample_dump_have_keys() -> None:
    for table in ("code", "customer", "log_unique", "orders", "vacant"):
        sql = create_table((SAMPLE_DUMP / f"shop@{table}.sql").read_text())
        assert sql is not None and table_shape(sql).has_key, table
    assert table_shape("CREATE TABLE `t` (\n  `a` int\n) ENGINE=MyISAM").engine == "MyISAM"


def test_accounts_are_read_as_mysql_writes_them() -> None:
    assert _parse_account("'shopper'@'%'") == ("shopper", "%")
    assert _parse_account(r"'o''ne\'s'@'Host.EXAMPLE'") == ("o'ne's", "host.example")


def batches_of(data: bytes, limit: int, block: int, read_size: int = 131056) -> list[bytes]:
    class Small(io.BytesIO):
        def read(self, size: int | None = -1, /) -> bytes:
            return super().read(min(size if size and size > 0 else block, block))

    batches, found = RowBatches(Small(data)), []
    while batches.next_batch(limit):
        parts = []
        while part := batches.read(read_size):
            parts.append(part)
        assert batches.size == len(b"".join(parts)) > 0
        found.append(b"".join(parts))
    return found


def test_batches_end_at_row_boundaries_for_any_block_size() -> None:
    choose = random.Random(98)
    values = [b"a", b"\\\n", b"\\\\", b"\\n", b"\\\\\\\n", b"xyz", b"\t", b"\\N"]
    for _ in range(400):
        rows = [b"".join(choose.choices(values, k=choose.randint(0, 9))) + b"\n" for _ in range(choose.randint(0, 30))]
        ends = {sum(map(len, rows[:n])) for n in range(len(rows) + 1)}
        limit, block = choose.randint(1, 60), choose.randint(1, 50)
        found = batches_of(b"".join(rows), limit, block, choose.randint(1, 70))
        assert b"".join(found) == b"".join(rows)
        reached = 0
        for batch in found:
            reached += len(batch)
            assert reached in ends, (rows, found)
            longest = max(map(len, rows))
            assert len(batch) <= limit + longest
            assert len(batch) >= limit or batch is found[-1]


def test_row_larger_than_a_batch_is_streamed() -> None:
    class Endless:
        def __init__(self) -> None:
            self.left = 400

        def read(self, size: int = -1, /) -> bytes:
            self.left -= 1
            return b"x" * 1000 if self.left > 0 else b"" if self.left else b"x\n"

    rows = Endless()
    batches = RowBatches(rows)
    assert batches.next_batch(5000)
    for blocks in range(399, -1, -1):
        assert len(batches.read()) in (1000, 2)
        assert rows.left >= blocks, "the reader must not read ahead"
    assert batches.read() == b"" and not batches.next_batch(5000) and batches.size == 0


def rows_of(packed: bytes, length: int) -> ChunkRows:
    return ChunkRows(ChunkFile("c", "s", "t", length, None, None), io.BytesIO(packed))


def drain(rows: ChunkRows) -> bytes:
    return b"".join(iter(rows.read, b""))


def test_a_chunk_of_several_frames_is_read_to_its_end() -> None:
    data = [b"a" * 200_000, b"b" * 10]
    packed = b"".join(zstandard.ZstdCompressor().compress(part) for part in data)
    assert drain(rows_of(packed, 200_010)) == b"".join(data)


@pytest.mark.parametrize("cut", [1, 10, 30, 2000, 5000])
def test_truncated_chunk_is_damaged(cut: int) -> None:
    data = random.Random(1).randbytes(6000)
    packed = zstandard.ZstdCompressor().compress(data)
    with pytest.raises(DamagedChunk):
        drain(rows_of(packed[:-cut], 6000))


def test_chunk_with_wrong_length_or_format_is_damaged() -> None:
    packed = zstandard.ZstdCompressor().compress(b"x" * 100)
    for length in (99, 101):
        with pytest.raises(DamagedChunk, match="truncated or replaced"):
            drain(rows_of(packed, length))
    with pytest.raises(DamagedChunk, match="cannot be decompressed"):
        drain(rows_of(b"no zstd at all", 10))


def test_unsupported_row_format_is_refused() -> None:
    table = layout.Table("s", "t", ["a", "b"], decode={"b": "UNHEX"})
    assert "(`a`, @v1) SET `b` = UNHEX(@v1)" in load_statement(table)
    with pytest.raises(InvalidDump, match="SLEEP"):
        load_statement(layout.Table("s", "t", ["a"], decode={"a": "SLEEP"}))
    with pytest.raises(InvalidDump, match="only"):
        load_statement(layout.Table("s", "t", ["a"], dialect={**table.dialect, "fieldsEscapedBy": ""}))
    with pytest.raises(InvalidDump, match="character set"):
        load_statement(layout.Table("s", "t", ["a"], charset="utf8mb4 x"))


def test_plan_lists_every_chunk_file() -> None:
    plan = read_plan(FolderSource(SAMPLE_DUMP))
    assert [schema.name for schema in plan.schemas] == ["shop"]
    assert {chunk.file for chunk in plan.chunks} == {file.name for file in SAMPLE_DUMP.glob("*.zst")}
    assert {chunk.table for chunk in plan.chunks if "@p" in chunk.file} == {"code"}
    assert read_plan(FolderSource(SAMPLE_DUMP), ["shop"]).users == ""


def test_a_plan_that_takes_long_to_read_reports_its_progress(monkeypatch, capsys) -> None:
    monkeypatch.setattr(Progress, "pause", lambda *_: 0)
    plan = read_plan(FolderSource(SAMPLE_DUMP))
    reports = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert [(each["what"], each["done"]) for each in reports] == [("backup metadata", n) for n in range(1, 6)]
    assert len(plan.tables) == 5 <= reports[-1]["total"]


@pytest.mark.usefixtures("fast_clock")
def test_wait_for_primary_skips_unreachable_and_read_only_primaries(monkeypatch: pytest.MonkeyPatch) -> None:
    primary = Member("a", "h", 3306, "ONLINE", "PRIMARY", "9.7.4", "demo-0", "127.98.0.9")
    seen = iter(
        [
            Topology("demo", 3),
            Topology("demo", 3, (primary,), primary, True, {}, {"demo-0": "refused"}),
            Topology("demo", 3, (primary,), primary, True, {"demo-0": View("a", (primary,), False)}),
            Topology("demo", 3, (primary,), primary, True, {"demo-0": View("a", (primary,), True)}),
            Topology("demo", 3),
        ]
    )
    monkeypatch.setattr("steps.backups.restoring.primary.read_topology", lambda *_, **__: next(seen))
    monkeypatch.setattr("steps.backups.restoring.primary.require_writable", lambda *_: None)
    kube: Any = SimpleNamespace(servers=lambda _: [])
    assert wait_for_primary(ClusterHandle(kube, "demo", Credentials("root", "x"))) == "127.98.0.9"
    with pytest.raises(Temporary, match="no primary that accepts writes"):
        wait_for_primary(ClusterHandle(kube, "demo", Credentials("root", "x")), seconds=-1)

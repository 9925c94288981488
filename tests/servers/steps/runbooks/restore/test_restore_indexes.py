"""Tests of which indexes a restore defers, and that the final table definition is unchanged."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.backups.dump_format.source import FolderSource
from steps.backups.loading import indexes as load_indexes
from steps.backups.loading.indexes import SplitDefinition, split_definition
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from tests.help.backups.sample_dump import SAMPLE_DUMP, SUMS, edit
from tests.help.killing import Killed
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.runbooks.replace import die_at

TABLES = {
    "plain": (
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, b TEXT, c VARCHAR(9) COMMENT 'KEY `x` (`a`),\\n  KEY `y` (`a`)',"
        " KEY a (a), KEY `o``dd, (` (a DESC, c(3)), KEY ((a + 1)), KEY c (c) COMMENT 'x), (' INVISIBLE,"
        " UNIQUE KEY u (c, a),"
        " FULLTEXT KEY f (b) WITH PARSER ngram, FULLTEXT KEY g (b, c))",
        {"a", "o`dd, (", "functional_index", "c"},
    ),
    "auto increment": ("CREATE TABLE t (x INT PRIMARY KEY, id INT AUTO_INCREMENT, KEY i (id), KEY x (x))", {"x"}),
    "auto increment with its own key": ("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, KEY i (id))", {"i"}),
    "foreign keys": (
        "CREATE TABLE t (id INT PRIMARY KEY, m INT, o INT, KEY o (o), KEY m_o (m, o),"
        " FOREIGN KEY (m) REFERENCES t (id))",
        {"o", "m_o", "t_ibfk_1"},
    ),
    "indexes before a required index": (
        "CREATE TABLE t (k INT PRIMARY KEY, id INT AUTO_INCREMENT, a INT, KEY a (a), KEY id (id), KEY b (a, k))",
        {"b"},
    ),
    "multi-valued, partitions": (
        "CREATE TABLE t (id INT PRIMARY KEY, j JSON, a INT, KEY tags ((CAST(j->'$.a' AS UNSIGNED ARRAY))), KEY a (a))"
        " PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (9), PARTITION p1 VALUES LESS THAN MAXVALUE)",
        {"tags", "a"},
    ),
    "spatial": ("CREATE TABLE t (id INT PRIMARY KEY, p POINT NOT NULL SRID 4326, SPATIAL KEY p (p))", {"p"}),
    "nothing deferred": ("CREATE TABLE t (id INT PRIMARY KEY, u INT, UNIQUE KEY u (u))", set()),
}


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(MEMBER, 3306, ROOT) as opened:
        for schema in ("shop", "tiphys", "x"):
            query(opened, f"DROP SCHEMA IF EXISTS {schema}")
        query(opened, "DROP USER IF EXISTS shopper")
        yield opened


@pytest.mark.variation
@pytest.mark.parametrize("case", TABLES)
def test_adding_deferred_indexes_restores_the_original_definition(connection: Any, case: str) -> None:
    sql, expected = TABLES[case]
    query(connection, "CREATE SCHEMA x")
    query(connection, "USE x")
    query(connection, sql)
    shown = query(connection, "SHOW CREATE TABLE t")[0][1]
    parts = split_definition(shown)
    assert {name[1:-1].replace("``", "`") for name in parts.keys | parts.foreign} == expected
    assert (parts.create == shown) == (not expected)
    query(connection, "DROP TABLE t")
    query(connection, parts.create)
    query(connection, "SET foreign_key_checks=0")
    for definition in (*parts.keys.values(), *parts.foreign.values()):
        query(connection, f"ALTER TABLE t ADD {definition}")
    assert query(connection, "SHOW CREATE TABLE t")[0][1] == shown


def test_index_on_referenced_column_is_not_deferred() -> None:
    sql = (
        "CREATE TABLE `p` (\n  `id` int NOT NULL,\n  `k` int,\n  PRIMARY KEY (`id`),\n  KEY `k` (`k`)\n) ENGINE=InnoDB"
    )
    assert set(split_definition(sql).keys) == {"`k`"}
    assert split_definition(sql, ["`k`"]) == SplitDefinition(sql)


@pytest.fixture
def dump(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A dump whose indexes are deferred although its tables are small."""
    monkeypatch.setitem(load_indexes.DeferredIndexes.__init__.__kwdefaults__, "smallest", 0)
    folder = Path(shutil.copytree(SAMPLE_DUMP, tmp_path / "dump"))
    edit(folder / "shop@code.sql", "PRIMARY KEY (`k`)", "PRIMARY KEY (`k`),\n  KEY `v` (`v`)")
    return folder


def restore(folder: Path) -> None:
    restore_from(FolderSource(folder), Target(MEMBER, ROOT), name="vector", only=[], parallel=2)


def indexes(connection: Any) -> set[tuple[str, str]]:
    rows = query(
        connection, "SELECT table_name, index_name FROM information_schema.statistics WHERE table_schema='shop'"
    )
    return {(str(table), str(name)) for table, name in rows} - {("rich", "")}


DEFERRED = {("customer", "name"), ("code", "v")}


@pytest.mark.variation
@pytest.mark.parametrize("after", [1, 2])
def test_restore_killed_between_indexes_records_its_phase_and_resumes(
    connection: Any, dump: Path, monkeypatch: pytest.MonkeyPatch, after: int
) -> None:
    with monkeypatch.context() as patch:
        die_at(patch, load_indexes, after)
        with pytest.raises(Killed):
            restore(dump)
    assert query(connection, "SELECT phase FROM tiphys.restores") == [("indexes",)]
    assert not indexes(connection) >= DEFERRED, "the indexes must be deferred"
    restore(dump)
    assert indexes(connection) >= DEFERRED
    assert query(connection, "SELECT phase FROM tiphys.restores") == [("done",)]
    found = {str(name): value for name, value in query(connection, f"CHECKSUM TABLE {', '.join(SUMS)}")}
    assert found == SUMS


@pytest.mark.variation
def test_indexes_of_a_very_large_table_are_not_sorted_afterwards(connection, dump, monkeypatch, capsys):
    monkeypatch.setattr(load_indexes, "MAX_BYTES", 0)
    restore(dump)
    (added,) = (line for line in "".join(capsys.readouterr()).splitlines() if "indexes-added" in line)
    assert '"indexes": 0' in added and indexes(connection) >= DEFERRED


@pytest.mark.variation
def test_indexes_of_a_very_large_table_are_deferred_if_the_members_have_room(connection, dump, monkeypatch, capsys):
    monkeypatch.setattr(load_indexes, "MAX_BYTES", 0)
    restore_from(FolderSource(dump), Target(MEMBER, ROOT, sort_room=lambda: 10**9), name="b", only=[])
    (added,) = (line for line in "".join(capsys.readouterr()).splitlines() if "indexes-added" in line)
    assert f'"indexes": {len(DEFERRED)}' in added and indexes(connection) >= DEFERRED

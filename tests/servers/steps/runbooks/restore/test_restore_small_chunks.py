"""Small chunks share a transaction. A chunk that fails must cost only itself, and no row may be loaded twice."""

from unittest.mock import Mock

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading import rows
from steps.backups.loading.chunk_stream import DamagedChunk
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import STANDALONE, alone, unique_cluster
from tests.help.backups.server import standalone_connection as standalone_connection  # Imported as a pytest fixture.
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.killing import Killed
from tests.help.mysql.group import ROOT

TABLES = [f"many.t{number}" for number in range(40)]


def checksums(connection):
    return dict(query(connection, f"CHECKSUM TABLE {', '.join(TABLES)}"))


def commits(connection):
    return int(query(connection, "SHOW GLOBAL STATUS LIKE 'Com_commit'")[0][1])


@pytest.fixture
def back_up_after(connection, bucket):
    """A function that runs statements, backs the tables up and drops them. It returns the prefix and the checksums."""
    query(connection, "CREATE SCHEMA many")
    for number, table in enumerate(TABLES):
        query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY, kind ENUM('a'), note VARCHAR(9))")
        query(connection, f"INSERT INTO {table} VALUES (1, 'a', 'row {number}'), (2, NULL, 'last')")

    def run(*statements):
        for statement in statements:
            query(connection, statement)
        job = BackupJob(alone(STANDALONE, unique_cluster()), ROOT, bucket, "tiphys", Selection(("many",)), parallel=2)
        saved = backup_prefix(back_up(job)[0].name), checksums(connection)
        query(connection, "DROP SCHEMA many")
        return saved

    yield run
    for schema in ("many", "tiphys"):
        query(connection, f"DROP SCHEMA IF EXISTS {schema}")


def restore(bucket, prefix):
    return restore_from(S3Source(bucket, prefix), Target(STANDALONE, ROOT), name="b", only=["many"], parallel=1)


@pytest.mark.both_versions
def test_killed_restore_continues_with_the_next_group(back_up_after, bucket, connection, monkeypatch):
    prefix, expected = back_up_after("DELETE FROM many.t3")
    commit = rows._commit

    def commit_and_die(*arguments):
        commit(*arguments)
        raise Killed

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(rows, "_commit", commit_and_die)
        restore(bucket, prefix)
    assert query(connection, "SELECT SUM(done), SUM(loaded_rows) FROM tiphys.restore_chunks") == [(10, 20)]
    before = commits(connection)
    assert (restore(bucket, prefix).rows, checksums(connection)) == (78, expected)
    assert commits(connection) - before < 10


@pytest.mark.variation
def test_chunk_that_needs_another_statement_is_loaded_alone(back_up_after, bucket, connection):
    prefix, expected = back_up_after("UPDATE IGNORE many.t7 SET kind = 'invalid'")
    assert (restore(bucket, prefix).verdict, checksums(connection)) == ("complete", expected)


@pytest.mark.variation
def test_rejected_rows_cost_only_their_table(back_up_after, bucket, connection, monkeypatch):
    prefix, expected = back_up_after()
    load_rows = rows.load_rows

    def narrow_a_column_first(*arguments, **options):
        query(connection, "ALTER TABLE many.t7 MODIFY note VARCHAR(1)")
        load_rows(*arguments, **options)

    monkeypatch.setattr("steps.backups.loading.tables.load_rows", narrow_a_column_first)
    result = restore(bucket, prefix)
    assert (result.verdict, result.rows) == ("incomplete", 78) and "many.t7" in result.missing_objects
    assert checksums(connection) == expected | {"many.t7": 0}


def test_damaged_chunk_is_not_committed(back_up_after, bucket, connection):
    prefix, _ = back_up_after()
    key = f"{prefix}many@t7@@0.tsv.zst"
    bucket.put(key, bucket.get(key).replace(b"row 7", b"row 8"))
    with pytest.raises(DamagedChunk, match="many@t7"):
        restore(bucket, prefix)
    assert query(connection, "TABLE many.t7") == []


@pytest.mark.variation
def test_chunks_that_another_process_has_committed_are_not_loaded_again(back_up_after, bucket, connection, monkeypatch):
    prefix, expected = back_up_after()
    grouped = rows._Loader.grouped
    monkeypatch.setattr(rows._Loader, "grouped", lambda *arguments: 2 * grouped(*arguments))
    monkeypatch.setattr(rows, "load_batch", counted := Mock(wraps=rows.load_batch))
    restore(bucket, prefix)
    assert (counted.call_count, checksums(connection)) == (len(TABLES), expected)

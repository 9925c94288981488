"""Compares the scanner with the reader on the logs of a real server, and the analysis and the feed that use it."""

from dataclasses import replace
from random import Random

import pytest

from steps.backups.binlogs.archive.piece_file import open_file
from steps.backups.binlogs.impact import analysis
from steps.backups.binlogs.impact.analysis import Copy, analyze
from steps.clients.mysql.binlog.events import CHUNK_BYTES, MAGIC
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from tests.help.backups.binlogs import Archived
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.random_histories import EXCLUDES, RandomHistory
from tests.help.mysql.scanning import assert_scans_alike, damaged, fed, without_batches

ODD_TRANSACTIONS = (
    "CREATE SCHEMA odd",
    "CREATE TABLE odd.t (id INT PRIMARY KEY, v LONGBLOB)",
    "INSERT INTO odd.t VALUES (1, 'a')",
    "SET binlog_rows_query_log_events = ON",
    "INSERT INTO odd.t VALUES (2, 'b')",
    f"INSERT INTO odd.t VALUES (3, REPEAT('c', {3 * CHUNK_BYTES}))",
    "SET binlog_transaction_compression = ON",
    "INSERT INTO odd.t VALUES (4, REPEAT('d', 70000))",
    f"INSERT INTO odd.t VALUES (5, REPEAT('e', {20 * CHUNK_BYTES}))",
    "SET binlog_transaction_compression = OFF, gtid_next = 'AUTOMATIC:tag'",
    "DELETE FROM odd.t WHERE id = 1",
    "SET gtid_next = 'AUTOMATIC'",
    "DELETE FROM odd.t WHERE id = 2",
)


def assert_replays_alike(plan):
    script = analyze(plan, None, Copy())
    events = fed(plan, script)
    with without_batches():
        expected = analyze(plan, None, Copy())
        assert (script.rules, script.edits, script.conflicts) == (expected.rules, expected.edits, expected.conflicts)
        assert (script.lacking, script.stored_values) == (expected.lacking, expected.stored_values)
        assert events == fed(plan, script)
    return script


def compare(server, bucket, seed, variants):
    random = Random(seed)
    as_new(server)
    cluster = Archived([server], bucket)
    with session(server.address, 3306, ROOT, read_timeout=200) as connection:
        history = RandomHistory(connection, random)
        history.begin()
        cluster.back_up(exclude=tuple(random.sample(EXCLUDES, random.choice([0, 1, 2]))))
        in_backup = len(history.committed)
        for _ in range(6):
            history.extend(3)
            for _ in range(15):
                random.choice([history.insert, history.update, history.delete, history.transaction])()
    cluster.commit(*ODD_TRANSACTIONS)
    cluster.catch_up()
    plan = cluster.plan()
    tables = sorted(assert_replays_alike(plan).definitions)
    assert_replays_alike(replace(plan, only=frozenset(random.sample(tables, 1))))
    skipped = random.choice([entry for entry in history.committed[in_backup:] if entry.skippable])
    assert_replays_alike(cluster.plan(skip=skipped.gtids))
    batched = []
    for piece in filter(lambda piece: piece.file, map(cluster.archive.piece, plan.numbers)):
        with open_file(bucket, piece, None, content=None) as file:
            log = file.read().removeprefix(MAGIC)
        batched += assert_scans_alike(log, CHUNK_BYTES)
        for _ in range(variants):
            assert_scans_alike(damaged(log, random, True), random.choice([4096, CHUNK_BYTES]))
    assert GtidSet.of(batched) & plan.gtids


@pytest.mark.slow
def test_scanner_equals_the_reader_on_a_random_history(server, archive_bucket):
    compare(server, archive_bucket, 0, 5)


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(1, 41))
def test_scanner_equals_the_reader_on_many_histories(server, archive_bucket, seed):
    compare(server, archive_bucket, seed, 20)


@pytest.mark.variation
def test_analysis_sees_only_the_first_of_many_ordinary_transactions(source, monkeypatch):
    source.commit("CREATE TABLE app.a (id INT PRIMARY KEY)", "CREATE TABLE app.b (id INT PRIMARY KEY)")
    source.back_up()
    with session(source.primary.address, 3306, ROOT) as connection:
        for number in range(100):
            query(connection, f"INSERT INTO app.{'ab'[number % 2]} VALUES ({number})")
    source.catch_up()
    seen, original = [], analysis._Pass._transaction
    monkeypatch.setattr(analysis._Pass, "_transaction", lambda *arguments: seen.append(original(*arguments)))
    for only in (frozenset(), frozenset([Name("app", "a")])):
        seen.clear()
        analyze(replace(source.plan(), only=only), None, Copy())
        assert 2 <= len(seen) <= 4

"""Tests that an analysis that uses a summary gives the same script as one that reads every transaction."""

from dataclasses import replace
from random import Random

import pytest

from steps.backups.binlogs.impact.analysis import Copy, analyze, analyze_definitions
from steps.backups.binlogs.summaries import Summaries
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from tests.help.backups.binlogs import Archived
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.random_histories import EXCLUDES, RandomHistory


def full_pass(plan, dump=None):
    return analyze(replace(plan, summaries=Summaries()), None, Copy(), dump)


def check_later_step(earlier, plan, dump=None):
    """Analyze `plan` with the encoded summaries of `earlier`, and return the transactions that they called harmless."""
    first = replace(earlier, summaries=Summaries())
    analyze(first, None, Copy(), dump)
    later = replace(plan, summaries=Summaries())
    later.summaries.load(first.summaries.encode())
    assert later.summaries == first.summaries
    assert analyze(later, None, Copy(), dump) == full_pass(plan, dump)
    summary = list(first.summaries.values())[-1]
    return summary.analyzed - summary.decisive


def extend(history, random):
    """Add statements with runs of row changes between them, of which some are compressed."""
    for _ in range(4):
        history.extend(5)
        query(history.connection, f"SET binlog_transaction_compression = {random.random() < 0.3}")
        for action in random.choices([history.insert, history.update, history.delete, history.transaction], k=25):
            action()


def check_history(seed, server, bucket):
    random = Random(seed)
    as_new(server)
    cluster = Archived([server], bucket)
    with session(server.address, 3306, ROOT, read_timeout=200) as connection:
        history = RandomHistory(connection, random)
        history.begin()
        backup = cluster.back_up(exclude=tuple(random.sample(EXCLUDES, seed % 2)))
        in_backup = len(history.committed)
        extend(history, random)
        skippable = [entry for entry in history.committed[in_backup:] if entry.skippable]
        cluster.catch_up()
        shorter = cluster.plan()
        extend(history, random)
    cluster.catch_up()
    whole = cluster.plan()
    dump = read_plan(S3Source(bucket, backup_prefix(backup)))
    expected = full_pass(whole, dump)
    tables = sorted({*expected.definitions, *(Name(each.meta.schema, each.meta.table) for each in dump.tables)})
    harmless = GtidSet()
    for skips, selected in ((0, 0), (0, 1), (0, 2), (1, 0), (1, 2), (3, 0), (3, 1)):
        skip = GtidSet.of(gtid for entry in random.sample(skippable, skips) for gtid in entry.gtids)
        only = frozenset(random.sample(tables, min(selected, len(tables))))
        plan = replace(whole, gtids=whole.gtids - skip, skipped=skip, only=only)
        harmless |= check_later_step(plan, plan, dump)
        check_later_step(replace(shorter, gtids=shorter.gtids - skip, skipped=skip, only=only), plan, dump)
        check_later_step(whole, plan, dump)
    assert harmless
    found = analyze_definitions(whole, None, Copy(), dump, tables[-1:] or [Name("a", "b")])
    assert (found.definitions, found.triggers) == (expected.definitions, expected.triggers)
    assert found.tables.keys() == expected.tables.keys()


@pytest.mark.variation
@pytest.mark.parametrize("seed", range(2))
def test_summary_does_not_change_the_script_of_a_random_history(seed, server, archive_bucket):
    check_history(seed, server, archive_bucket)


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(2, 40))
def test_summary_does_not_change_the_script_of_many_random_histories(seed, server, archive_bucket):
    check_history(seed, server, archive_bucket)


@pytest.mark.slow
def test_cascades_that_only_single_events_show_are_decisive(source):
    """The delete is a conflict only if the server does not log cascades, as MySQL 8.4."""
    source.commit(
        "CREATE TABLE app.parent (id INT PRIMARY KEY, n INT UNIQUE)",
        "CREATE TABLE app.child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
        "CREATE TABLE app.other (id INT PRIMARY KEY)",
        "INSERT INTO app.parent VALUES (1, 1), (2, 2)",
        "INSERT INTO app.child VALUES (1, 1), (2, 2)",
    )
    source.back_up()
    source.commit(*(f"INSERT INTO app.{table} (id) VALUES ({id})" for id in (3, 4, 5) for table in ("parent", "other")))
    compressed = source.commit("SET binlog_transaction_compression = ON", "INSERT INTO app.parent VALUES (6, 6)")
    source.commit("DELETE FROM app.other", "DELETE FROM app.parent WHERE id = 1", "REPLACE app.parent VALUES (2, 7)")
    source.catch_up()
    plan = replace(source.plan(), only=frozenset({Name("app", "child")}))

    assert check_later_step(plan, plan).contains(compressed)

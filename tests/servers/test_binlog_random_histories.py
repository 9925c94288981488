"""Tests that recover random SQL workloads while excluding random objects and skipping random transactions.

The result is compared with an oracle: a server that ran the same SQL without the skipped statements. Set
`TIPHYS_SEEDS=FIRST-LAST` to choose the seeds of the long test, which prints the count of each verdict.
"""

import os
from collections import Counter
from contextlib import suppress
from random import Random, randrange

import mysql.connector
import pytest
from binlog_help import Archived
from mysql_group import ROOT, as_new
from random_histories import EXCLUDES, RandomHistory
from recovery_help import empty, recover_into
from server_state import GRANT_TABLES, differences, read_state

from steps.dumps.server_schema import Selection
from steps.mysql.connection import query, session
from steps.mysql.gtid import GtidSet


def check_history(seed, source, copy, bucket):
    """Recover a random SQL workload, and compare the result with a server that ran the same SQL directly.

    Return a label that describes the case and its verdict.
    """
    random = Random(seed)
    as_new(source)
    cluster = Archived([source], bucket)
    exclude = tuple(random.sample(EXCLUDES, random.choice([0, 0, 1, 2])))
    with session(source.address, 3306, ROOT, read_timeout=200) as connection:
        history = RandomHistory(connection, random)
        history.begin()
        cluster.back_up(exclude=exclude)
        in_backup = len(history.committed)
        history.extend(60)
    skippable = [entry for entry in history.committed[in_backup:] if entry.skippable]
    skipped = random.sample(skippable, min(len(skippable), random.choice([0, 1, 1, 2, 3])))

    empty(copy)
    with session(copy.address, 3306, ROOT, read_timeout=200) as connection:
        for statement in (sql for entry in history.committed if entry not in skipped for sql in entry.statements):
            with suppress(mysql.connector.Error):  # A statement can fail if it depends on one that was skipped.
                query(connection, statement)
    oracle = read_state(copy.address, ROOT.user, ROOT.password)

    empty(copy)
    script = "\n".join(
        f"{'SKIPPED' if entry in skipped else 'BACKUP' if number < in_backup else ''} "
        f"{str(entry.gtids).rpartition(':')[2]} {'; '.join(entry.statements)}"
        for number, entry in enumerate(history.committed)
    )
    skip = GtidSet.of(gtid for entry in skipped for gtid in entry.gtids)
    try:
        done = recover_into(copy, cluster, skip=skip, accept_missing=True)
        named = {tuple(entry.split()[1].split(".")) for entry in done.missing_objects.split(", ") if entry}
        recovered = read_state(copy.address, ROOT.user, ROOT.password)
        wanted = Selection(exclude=exclude)
        assert [key for key in recovered if key[0] == "tables" and not wanted.table(*key[1:])] == []
        exempt = named | (parents_of_excluded(oracle, wanted) if skipped else set())
        assert differences(comparable(oracle, wanted, exempt), comparable(recovered, wanted, exempt)) == []
        assert (done.verdict == "complete") == (not named)
        assert done.verdict == "complete" or skipped or exclude
    except Exception as error:
        error.add_note(f"seed {seed}, exclude {exclude}\n{script}")
        raise
    return " and ".join(filter(None, [skipped and "skips", exclude and "excludes"])) or "plain", done.verdict


def parents_of_excluded(oracle, wanted):
    """Return the tables that are referenced by the foreign keys of excluded tables.

    The reference server (`oracle`) still has the excluded child rows, so it may reject changes to these parents.
    """
    return {
        (key["unique_constraint_schema"], key["referenced_table_name"])
        for (kind, *name), key in oracle.items()
        if kind == "referential_constraints" and not wanted.table(*name[:2])
    }


def comparable(state, wanted, named):
    """Return the database objects to compare. Objects that are excluded or reported as missing are left out."""
    kept = {}
    for (kind, *name), attributes in state.items():
        if kind in GRANT_TABLES:
            relevant = not any((part,) in named for part in name[::2] if kind == "role_edges" or part == name[0])
        elif kind == "schemata":
            relevant = wanted.schema(name[0])
        else:  # Ignore the columns of views, because MySQL lists no columns for a view on an excluded table.
            of_view = kind == "columns" and ("views", *name[:2]) in state
            relevant = wanted.table(*name[:2]) and tuple(name[:2]) not in named and not of_view
        if relevant:
            kept[kind, *name] = {key: value for key, value in attributes.items() if key not in DEPEND_ON_OTHERS}
    return kept


DEPEND_ON_OTHERS = ("unique_constraint_name", "table_comment", "is_updatable", "checksum")
"""Object attributes that are ignored when the recovered server is compared with the reference server.

The checksum depends on the row format. The other attributes change if a referenced table is missing.
"""


@pytest.mark.parametrize("seed", range(4))
def test_random_history_matches_oracle_except_reported_tables(seed, server, copy, archive_bucket):
    check_history(seed, server, copy, archive_bucket)


@pytest.mark.soak
@pytest.mark.timeout(4 * 3600)
def test_many_random_histories_match_oracle_except_reported_tables(server, copy, archive_bucket, capsys):
    start = randrange(10**6)
    first, last = map(int, os.environ.get("TIPHYS_SEEDS", f"{start}-{start + 199}").split("-"))
    verdicts = Counter(check_history(seed, server, copy, archive_bucket) for seed in range(first, last + 1))
    with capsys.disabled():
        print(f"\nseeds {first}-{last}: {sorted(verdicts.items())}")
    assert verdicts.total() == last - first + 1

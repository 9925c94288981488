"""Tests that recover random SQL workloads while excluding random objects and skipping random transactions.

The result is compared with an oracle: a server that ran the same SQL without the skipped statements. Set
`TIPHYS_SEEDS` to a seed or to `FIRST-LAST` to choose the seeds of the soak. With `-s`, it prints the count of each
verdict.
"""

import os
import re
from collections import Counter
from contextlib import suppress
from random import Random

import mysql.connector
import pytest
from mysql.connector.errorcode import ER_NO_REFERENCED_ROW_2

from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import empty, recover_into
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.random_histories import EXCLUDES, RandomHistory
from tests.help.mysql.server_state import GRANT_TABLES, differences, quote, read_state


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
    skipped = [entry for entry in skipped if not drops_excluded_table(entry.statements[0], Selection(exclude=exclude))]
    kept = [statement for entry in history.committed if entry not in skipped for statement in entry.statements]
    oracle = run_directly(copy, kept)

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
        actual = comparable(recovered, wanted, exempt)
        if comparable(oracle, wanted, exempt) != actual and (keys := intact_keys_to(copy, recovered, named)):
            oracle = run_directly(copy, kept, unchecked=keys)
        assert differences(comparable(oracle, wanted, exempt), actual) == []
        assert (done.verdict == "complete") == (not named)
        assert done.verdict == "complete" or skipped or exclude
    except Exception as error:
        error.add_note(f"seed {seed}, exclude {exclude}\n{script}")
        raise
    return " and ".join(filter(None, [skipped and "skips", exclude and "excludes"])) or "plain", done.verdict


def drops_excluded_table(statement, wanted):
    """Return whether a statement drops only excluded tables.

    If it were skipped, a later RENAME to such a name would fail on the oracle, but not in the copy, which lacks it.
    """
    names = re.findall(r"(\w+)\.(\w+)", statement)
    return statement.startswith("DROP TABLE") and not any(wanted.table(*name) for name in names)


def run_directly(server, statements, unchecked=()):
    """Run statements on an emptied server, and return its state.

    The foreign keys named in `unchecked` accept child rows that have no parent row.
    """
    empty(server)
    with session(server.address, 3306, ROOT, read_timeout=200) as connection:
        for statement in statements:
            try:
                query(connection, statement)
            except mysql.connector.Error as error:  # A statement can fail if it depends on one that was skipped.
                if error.errno == ER_NO_REFERENCED_ROW_2 and set(re.findall(r"\w+", error.msg)) & set(unchecked):
                    query(connection, "SET foreign_key_checks = OFF")
                    with suppress(mysql.connector.Error):
                        query(connection, statement)
                    query(connection, "SET foreign_key_checks = ON")
    return read_state(server.address, ROOT.user, ROOT.password)


def intact_keys_to(server, state, parents):
    """Return the names of the foreign keys that reference one of `parents` and have no orphaned rows on a server.

    A reported table can have rows in the recovered server that it lacks in the oracle. The oracle then rejects children
    of these rows, although the recovery is right to apply them.
    """
    intact = set()
    for (kind, *name), key in state.items():
        parent = key.get("referenced_table_schema"), name[-1]
        if kind == "key_column_usage" and parent in parents and ("rows", *parent) in state:
            schema, table, constraint, column, _ = name
            values = f"SELECT {quote(key['referenced_column_name'])} FROM {quote(*parent)}"
            orphan = f"{quote(column)} IS NOT NULL AND {quote(column)} NOT IN ({values})"
            if not sql(server, f"SELECT 1 FROM {quote(schema, table)} WHERE {orphan}"):
                intact.add(constraint)
    return intact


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
def test_child_of_a_row_that_only_the_oracle_lacks_is_recovered_as_at_the_source(source, server, copy):
    before = [
        "CREATE TABLE app.users (id INT PRIMARY KEY)",
        "CREATE TABLE app.orders (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES app.users (id))",
        "CREATE TABLE app.log (id INT PRIMARY KEY, parent INT,"
        " CONSTRAINT fk_log FOREIGN KEY (parent) REFERENCES app.orders (id))",
        "INSERT INTO app.users VALUES (7)",
    ]
    # In the oracle, the whole RENAME fails, so the DELETE removes the original user and both inserts fail.
    after = [
        "INSERT INTO app.swap VALUES (7)",
        "RENAME TABLE app.users TO app.old, app.swap TO app.users",
        "DELETE FROM app.users WHERE id = 7",
        "INSERT INTO app.orders VALUES (15, 7)",
        "INSERT INTO app.log VALUES (1, 15)",
    ]
    source.commit(*before)
    source.back_up(exclude=("app.users",))
    skip = source.commit("CREATE TABLE app.swap LIKE app.users")
    source.commit(*after)

    done = recover_into(copy, source, skip=skip, accept_missing=True)

    assert "app.orders" in done.missing_objects
    assert "app.log" not in done.missing_objects
    assert sql(copy, "TABLE app.log") == sql(server, "TABLE app.log") == [(1, 15)]
    recovered, reported = read_state(copy.address, ROOT.user, ROOT.password), {("app", "orders")}
    assert intact_keys_to(copy, recovered, reported) == {"fk_log"}
    assert intact_keys_to(copy, recovered, set()) == set()
    sql(copy, "SET foreign_key_checks = OFF", "DELETE FROM app.orders")
    assert intact_keys_to(copy, recovered, reported) == set()
    kept = ["CREATE SCHEMA app", *before, *after]
    assert run_directly(copy, kept)["rows", "app", "log"]["count"] == 0
    assert run_directly(copy, kept, unchecked={"fk_log"})["rows", "app", "log"] == recovered["rows", "app", "log"]


def soak_seeds():
    """Return the seeds in `TIPHYS_SEEDS`, or 200 new ones, which are the same in all xdist workers of a run."""
    start = Random(os.environ.get("PYTEST_XDIST_TESTRUNUID")).randrange(10**6)
    first, _, last = os.environ.get("TIPHYS_SEEDS", f"{start}-{start + 199}").partition("-")
    return range(int(first), int(last or first) + 1)


@pytest.fixture(scope="module")
def verdicts():
    counts = Counter()
    yield counts
    print(f"\nverdicts: {sorted(counts.items())}")


@pytest.mark.soak
@pytest.mark.parametrize("seed", soak_seeds())
def test_many_random_histories_match_oracle_except_reported_tables(seed, server, copy, archive_bucket, verdicts):
    verdicts[check_history(seed, server, copy, archive_bucket)] += 1

"""Tests that recover random SQL workloads while excluding random objects and skipping random transactions.

The result is compared with an oracle: a server that ran the same SQL without the skipped statements. Set
`TIPHYS_SEEDS` to a seed or to `FIRST-LAST` to choose the seeds of the soak. With `-s`, it prints the count of each
verdict.
"""

import os
import re
from collections import Counter
from contextlib import suppress
from itertools import product
from random import Random

import mysql.connector
import pytest
from mysql.connector.errorcode import ER_FK_CANNOT_DROP_PARENT, ER_NO_REFERENCED_ROW_2, ER_TABLE_EXISTS_ERROR

from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import empty, recover_into
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.random_histories import EXCLUDES, RandomHistory
from tests.help.mysql.server_state import GRANT_TABLES, differences, quote, read_state

CHILD = "CREATE TABLE app.{} (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES app.{} (id) ON DELETE CASCADE)"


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
    kept = [statement for entry in history.committed if entry not in skipped for statement in entry.statements]
    script = "\n".join(
        f"{'SKIPPED' if entry in skipped else 'BACKUP' if number < in_backup else ''} "
        f"{str(entry.gtids).rpartition(':')[2]} {'; '.join(entry.statements)}"
        for number, entry in enumerate(history.committed)
    )
    skip = GtidSet.of(gtid for entry in skipped for gtid in entry.gtids)
    try:
        done, _ = check_recovery(copy, cluster, kept, skip, exclude)
    except Exception as error:
        error.add_note(f"seed {seed}, exclude {exclude}\n{script}")
        raise
    return " and ".join(filter(None, [skipped and "skips", exclude and "excludes"])) or "plain", done.verdict


def check_recovery(copy, cluster, kept, skip, exclude):
    """Recover a cluster, and compare the result with the statements `kept`. Return the outputs and the state."""
    oracle = run_directly(copy, kept)
    empty(copy)
    done = recover_into(copy, cluster, skip=skip, accept_missing=True)
    named = {tuple(entry.split()[1].split(".")) for entry in done.missing_objects.split(", ") if entry}
    recovered = read_state(copy.address, ROOT.user, ROOT.password)
    wanted = Selection(exclude=exclude)
    assert [key for key in recovered if key[0] == "tables" and not wanted.table(*key[1:])] == []
    exempt = named | (parents_of_excluded(oracle, wanted) if skip else set())
    actual = comparable(recovered, wanted, exempt)
    intact, droppable = intact_keys_to(copy, recovered, named), keys_from(recovered, named)
    reported = tuple(".".join(name) for name in named if len(name) == 2)
    # The report does not show which obstacles the recovered server had at which time, so try each combination.
    for absent, split_renames in product((exclude, exclude + reported), (False, True)) if named else [(exclude, False)]:
        if comparable(oracle, wanted, exempt) != actual:
            oracle = run_directly(copy, kept, intact, droppable, absent, split_renames)
    assert differences(comparable(oracle, wanted, exempt), actual) == []
    assert (done.verdict == "complete") == (not named)
    assert done.verdict == "complete" or skip or exclude
    return done, recovered


def run_directly(server, statements, unchecked=(), droppable=(), absent=(), split_renames=False):
    """Run statements on an emptied server, and return its state.

    Every statement succeeded at the source, but it can fail here if it depends on one that was skipped. It is repeated
    if the obstacle is one that the recovered server does not have.

    Args:
        unchecked: Foreign keys that accept child rows without a parent row.
        droppable: Foreign keys that do not prevent their parent table from being dropped.
        absent: Patterns of the tables that are dropped if another table needs their name.
        split_renames: Whether the possible parts of a failed RENAME TABLE are applied, as in a recovery with conflicts.
    """
    ignored_keys = {ER_NO_REFERENCED_ROW_2: unchecked, ER_FK_CANNOT_DROP_PARENT: droppable}
    empty(server)
    with session(server.address, 3306, ROOT, read_timeout=200) as connection:
        for statement in statements:
            try:
                query(connection, statement)
            except mysql.connector.Error as error:
                if set(re.findall(r"\w+", error.msg)) & set(ignored_keys.get(error.errno, ())):
                    run_unchecked(connection, statement)
                elif taken := name_in_use(statement, error, absent):
                    run_unchecked(connection, f"DROP TABLE {quote(*taken)}")
                    attempt(connection, statement)
                elif split_renames and statement.startswith("RENAME TABLE"):
                    for pair in statement.removeprefix("RENAME TABLE ").split(", "):
                        attempt(connection, f"RENAME TABLE {pair}")
    return read_state(server.address, ROOT.user, ROOT.password)


def attempt(connection, statement):
    with suppress(mysql.connector.Error):
        query(connection, statement)


def run_unchecked(connection, statement):
    query(connection, "SET foreign_key_checks = OFF")
    attempt(connection, statement)
    query(connection, "SET foreign_key_checks = ON")


def name_in_use(statement, error, absent):
    """Return the table matching `absent` whose name a failed statement tried to give to another table, or None.

    If a DROP or RENAME is skipped, the oracle keeps the table. The recovery lacks it if it is excluded, and may lack it
    if it is reported.
    """
    for name in re.findall(r"(?:TO|RENAME|CREATE TABLE) (\w+)\.(\w+)", statement):
        in_use = error.errno == ER_TABLE_EXISTS_ERROR and f"'{name[1]}'" in error.msg
        if in_use and not Selection(exclude=absent).table(*name):
            return name
    return None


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


def keys_from(state, children):
    """Return the names of the foreign keys of the tables `children`.

    In the oracle, the key of a reported table can follow a rename that the recovery left out. It then prevents a DROP
    TABLE that succeeded at the source.
    """
    return {name[2] for kind, *name in state if kind == "referential_constraints" and tuple(name[:2]) in children}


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


@pytest.mark.variation
@pytest.mark.parametrize("seed", range(4))
def test_random_history_matches_oracle_except_reported_tables(seed, server, copy, archive_bucket):
    check_history(seed, server, copy, archive_bucket)


def check_case(source, copy, before, mistake, after, exclude=()):
    """Check a recovery that skips `mistake`. Return the reported objects, and the states of the copy and the source."""
    source.commit(*before)
    source.back_up(exclude=exclude)
    skip = source.commit(mistake)
    source.commit(*after)
    done, recovered = check_recovery(copy, source, ["CREATE SCHEMA app", *before, *after], skip, exclude)
    reported = set(filter(None, done.missing_objects.split(", ")))
    return reported, recovered, read_state(source.primary.address, ROOT.user, ROOT.password)


@pytest.mark.variation
def test_table_that_only_the_oracle_cannot_drop_is_absent_as_at_the_source(source, copy):
    before = [
        "CREATE TABLE app.users (id INT PRIMARY KEY)",
        "CREATE TABLE app.orders (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES app.users (id))",
        "CREATE TABLE app.first (id INT PRIMARY KEY)",
        "CREATE TABLE app.second (id INT PRIMARY KEY)",
        "INSERT INTO app.users VALUES (7)",
    ]
    mistake = "RENAME TABLE app.users TO app.kept, app.first TO app.users"
    # In the oracle, this renames the parent table, whose child then prevents the DROP.
    after = [
        "RENAME TABLE app.users TO app.old, app.second TO app.users",
        "DROP TABLE app.old",
        "INSERT INTO app.orders VALUES (1, 7)",
    ]

    reported, recovered, at_source = check_case(source, copy, before, mistake, after)

    assert ("tables", "app", "old") not in recovered.keys() | at_source.keys()
    assert {"table app.users", "table app.orders"} <= reported
    assert recovered["rows", "app", "users"] == at_source["rows", "app", "kept"]


@pytest.mark.variation
@pytest.mark.parametrize(
    "mistake", ["DROP TABLE IF EXISTS app.web_log, app.x", "RENAME TABLE app.web_log TO app.x_log"]
)
def test_table_takes_an_excluded_name_that_only_the_oracle_still_uses(source, copy, mistake):
    before = ["CREATE TABLE app.users (id INT PRIMARY KEY)", "CREATE TABLE app.web_log (id INT PRIMARY KEY)"]
    after = ["ALTER TABLE app.users RENAME app.web_log"]

    reported, recovered, at_source = check_case(source, copy, before, mistake, after, exclude=("*_log",))

    assert not reported
    assert ("tables", "app", "users") not in recovered.keys() | at_source.keys()


@pytest.mark.variation
def test_table_takes_the_name_of_a_reported_table_that_only_the_oracle_has(source, copy):
    before = ["CREATE TABLE app.users (id INT PRIMARY KEY)", "CREATE TABLE app.web_log (id INT PRIMARY KEY)"]
    source.commit(*before)
    source.back_up(exclude=("*_log",))
    source.commit(not_in_copy := "CREATE TABLE app.old LIKE app.web_log")
    skip = source.commit("DROP TABLE app.old")
    after = ["RENAME TABLE app.users TO app.old", "DROP TABLE app.old"]
    source.commit(*after)

    kept = ["CREATE SCHEMA app", *before, not_in_copy, *after]
    done, recovered = check_recovery(copy, source, kept, skip, ("*_log",))

    assert done.missing_objects == "table app.old"
    assert ("tables", "app", "users") not in recovered
    assert sql(source.primary, "SHOW TABLES IN app") == [("web_log",)]


@pytest.mark.variation
def test_child_follows_its_parent_through_a_rename_that_is_only_partly_possible(source, copy):
    before = [
        "CREATE TABLE app.users (id INT PRIMARY KEY)",
        "CREATE TABLE app.orders (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES app.users (id))",
    ]
    after = ["RENAME TABLE app.users TO app.old, app.swap TO app.users", "DROP TABLE app.users"]

    reported, recovered, at_source = check_case(source, copy, before, "CREATE TABLE app.swap LIKE app.users", after)

    assert reported == {"table app.old"}
    assert differences(at_source, recovered) == []


@pytest.mark.quick_cases("users_log")
@pytest.mark.parametrize("target", ["people", "users_log"])
@pytest.mark.slow
def test_table_is_reported_if_the_source_renames_another_table_of_its_name(source, copy, target):
    before = ["CREATE TABLE app.users (id INT PRIMARY KEY)", "CREATE TABLE app.swap (id INT PRIMARY KEY)"]
    mistake = "RENAME TABLE app.users TO app.old, app.swap TO app.users"
    after = [f"ALTER TABLE app.users RENAME app.{target}"]

    reported, recovered, at_source = check_case(source, copy, before, mistake, after, exclude=("*_log",))

    assert ("tables", "app", "users") in recovered.keys() - at_source.keys()
    assert "table app.users" in reported


@pytest.mark.quick_cases("MINIMAL")
@pytest.mark.parametrize("image", ["FULL", "MINIMAL"])
@pytest.mark.slow
def test_cascade_from_a_parent_that_a_skipped_update_assigned_loses_no_row_silently(source, copy, image):
    before = [
        "CREATE TABLE app.users (id INT PRIMARY KEY)",
        CHILD.format("orders", "users"),
        CHILD.format("items", "orders"),
        "INSERT INTO app.users VALUES (1), (2)",
        "INSERT INTO app.orders VALUES (10, 1), (20, 2)",
        "INSERT INTO app.items VALUES (100, 10), (200, 20)",
    ]
    after = [f"SET binlog_row_image = {image}", "DELETE FROM app.users WHERE id = 2"]

    reported, recovered, _ = check_case(source, copy, before, "UPDATE app.orders SET p = 2", after)

    assert "table app.users" not in reported
    assert recovered["rows", "app", "orders"]["count"] == 1


@pytest.mark.variation
def test_direct_delete_of_a_row_whose_parent_a_skipped_update_changed_is_no_conflict(source, copy):
    before = [
        "CREATE TABLE app.users (id INT PRIMARY KEY)",
        CHILD.format("orders", "users"),
        "INSERT INTO app.users VALUES (1), (2), (3)",
        "INSERT INTO app.orders VALUES (10, 1), (30, 3)",
    ]
    after = ["BEGIN", "DELETE FROM app.users WHERE id = 3", "DELETE FROM app.orders WHERE id = 10", "COMMIT"]

    reported, recovered, at_source = check_case(
        source, copy, before, "UPDATE app.orders SET p = 2 WHERE id = 10", after
    )

    assert not reported
    assert recovered["rows", "app", "orders"] == at_source["rows", "app", "orders"]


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

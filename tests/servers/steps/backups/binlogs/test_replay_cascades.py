"""Tests that a replay applies the same foreign key actions as the source did."""

import pytest

from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import recover_into
from tests.help.mysql.group import group_as_new

CHANGES = (
    "REPLACE INTO {p} VALUES (1, 1, 9)",
    "REPLACE INTO {p} VALUES (2, 20, 9), (3, 3, 9), (30, 30, 9)",
    "REPLACE INTO {p} VALUES (40, 4, 9)",
    "REPLACE INTO {p} VALUES (5, 6, 9)",
    "REPLACE INTO {p} SELECT 7, 7, 9",
    "INSERT INTO {p} VALUES (8, 8, 9) ON DUPLICATE KEY UPDATE id = 80, code = 80",
    "UPDATE IGNORE {p} SET id = 90, code = 90 WHERE id = 9",
    "DELETE IGNORE FROM {p} WHERE id = 10",
    "REPLACE INTO {c} VALUES (11, 11)",
    "REPLACE INTO {t} VALUES (2, 1)",
    "DELETE FROM {t} WHERE id = 4",
)


def family(name, key, action):
    """Return the names of a parent, child, grandchild and self-referencing table, and the SQL that creates them."""
    p, c, g, t = (f"app.{name}_{part}" for part in "pcgt")
    actions = f"ON DELETE {action} ON UPDATE {action}"
    return {"p": p, "c": c, "g": g, "t": t}, [
        f"CREATE TABLE {p} (id INT PRIMARY KEY, code INT UNIQUE, v INT)",
        f"CREATE TABLE {c} (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES {p} ({key}) {actions})",
        f"CREATE TABLE {g} (id INT PRIMARY KEY, c INT, FOREIGN KEY (c) REFERENCES {c} (id) {actions})",
        f"CREATE TABLE {t} (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES {t} (id) {actions})",
        f"INSERT INTO {p} VALUES {', '.join(f'({n}, {n}, 0)' for n in range(1, 12))}",
        f"INSERT INTO {c} SELECT id, id FROM {p}",
        f"INSERT INTO {g} SELECT id, id FROM {p}",
        f"INSERT INTO {t} VALUES (1, NULL), (2, 1), (3, 2), (4, 1), (5, 4)",
    ]


def rows(server, tables):
    return {table: sql(server, f"TABLE {table} ORDER BY id") for table in tables}


@pytest.mark.parametrize(
    ("session", "exclude"),
    [
        ("DO 0", ()),
        pytest.param("SET binlog_transaction_compression = ON", (), marks=pytest.mark.soak),
        pytest.param("SET binlog_row_image = MINIMAL", ("app.other",), marks=pytest.mark.soak),
    ],
)
@pytest.mark.slow
def test_replay_gives_the_sources_rows_after_changes_to_parents(source, copy, session, exclude):
    families = [family("a", "id", "CASCADE"), family("b", "code", "CASCADE"), family("c", "id", "SET NULL")]
    source.commit("CREATE TABLE app.other (id INT PRIMARY KEY)", *(text for _, setup in families for text in setup))
    source.back_up(exclude=exclude)
    changes = [change.format(**names) for names, _ in families for change in CHANGES]
    source.commit(session, "INSERT INTO app.other VALUES (1)", *changes)
    assert recover_into(copy, source).verdict == "complete"
    tables = [table for names, _ in families for table in names.values()]
    assert rows(copy, tables) == rows(source.primary, tables)


def test_replace_is_a_conflict_if_it_cascades_only_in_the_copy(source, copy):
    names, setup = family("a", "id", "CASCADE")
    source.commit(*setup)
    source.back_up()
    mistake = source.commit("INSERT INTO app.a_c VALUES (50, 2)")
    source.commit("REPLACE INTO app.a_p VALUES (1, 1, 9)")
    done = recover_into(copy, source, skip=mistake, accept_missing=True)
    source.commit("DELETE FROM app.a_c WHERE id = 50")
    expected, found = rows(source.primary, names.values()), rows(copy, names.values())
    differing = {f"table {table}" for table in expected if expected[table] != found[table]}
    assert set(filter(None, done.missing_objects.split(", "))) == differing


@pytest.mark.soak
@pytest.mark.parametrize("action", ["CASCADE", "SET NULL"])
def test_cascade_that_only_the_archived_secondary_ran_is_a_conflict(group, archive_bucket, copy, action):
    group_as_new(group)
    cluster = Archived(group, archive_bucket)
    (names, setup), (others, other_setup) = family("a", "id", action), family("b", "id", action)
    cluster.commit("CREATE SCHEMA app", *setup, *other_setup, "INSERT INTO app.b_p VALUES (50, 50, 0)")
    cluster.back_up()
    cluster.commit("REPLACE INTO app.a_p VALUES (1, 1, 9)", "REPLACE INTO app.b_p VALUES (50, 50, 9), (40, 4, 9)")
    done = recover_into(copy, cluster, accept_missing=True)
    tables = [*names.values(), *others.values()]
    expected, found = rows(group[0], tables), rows(copy, tables)
    differs = any(expected[table] != found[table] for table in tables)
    assert done.missing_objects == ("table app.a_c, table app.a_g" if differs else "")

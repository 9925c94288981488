"""Property tests of undo-transaction, with random tables, a random mistake and later writes.

After the undo, the tables must equal those on a second server on which the mistake never ran.
"""

import random
import re
from contextlib import suppress
from dataclasses import replace

import mysql.connector
import pytest
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st

from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from tests.help.mysql.group import ROOT
from tests.help.mysql.random_tables import Column, Kind, Table, numbered, quoted, table
from tests.help.runbooks.undo import run_undo

pytestmark = pytest.mark.slow

SESSION = "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00', timestamp = 1700000000"
COLLATIONS = "SELECT character_set_name, collation_name FROM information_schema.collations WHERE id <> 63 ORDER BY id"


def random_tables(number, count, collations):
    found = []

    @seed(number)
    @settings(max_examples=count, phases=[Phase.generate], suppress_health_check=list(HealthCheck))
    @given(table(collations).filter(lambda each: each.rows))
    def collect(each):
        found.append(replace(each, name=numbered(each.name, len(found) + 1)))

    collect()
    return found


class Subject:
    """A random table with two more columns: `rid` identifies a row across key changes, and `note` is never a key."""

    def __init__(self, definition):
        self.table, self.name = definition, quoted(definition.name)
        self.written = [column for column in definition.columns if not column.generated]
        self.has_own_key = any(key.startswith(("PRIMARY", "UNIQUE")) for key in definition.keys)
        if any(key.startswith("UNIQUE") and "(9)" in key for key in definition.keys) or not self.has_own_key:
            self.table = replace(definition, keys=["PRIMARY KEY (rid)", *definition.keys])
        self.table = replace(self.table, keys=["rid INT NOT NULL", "note INT", *self.table.keys])

    @property
    def has_timestamp_in_key(self):
        """Whether every update changes a unique key, so that updates conflict with each other."""
        return self._uses_timestamp(key for key in self.table.keys if key.startswith(("PRIMARY", "UNIQUE")))

    @property
    def has_timestamp_in_expression(self):
        return self._uses_timestamp(column.sql for column in self.table.columns if column.generated)

    def _uses_timestamp(self, clauses):
        text = " ".join(clauses)
        return any("ON UPDATE" in column.attributes and quoted(column.name) in text for column in self.written)

    def insert(self, rid, values):
        names = ", ".join(quoted(column.name) for column in self.written)
        return f"INSERT IGNORE INTO {self.name} (rid, {names}) VALUES ({rid}, {', '.join(values)})"

    def mixed_row(self, rng):
        return [rng.choice(self.table.rows)[at] for at in range(len(self.written))]

    def mistake(self, rng, rid):
        where, at = f"WHERE rid % {rng.randint(1, 3)} = 0 ORDER BY rid", rng.randrange(len(self.written))
        return rng.choice(
            [
                f"DELETE FROM {self.name} {where}",
                f"UPDATE IGNORE {self.name} SET {quoted(self.written[at].name)} = {self.mixed_row(rng)[at]} {where}",
                f"UPDATE {self.name} SET note = {rid} {where}",
                self.insert(rid, self.mixed_row(rng)),
            ]
        )

    def read(self, connection):
        # Also read DECIMAL columns directly, because HEX() rounds their values to 64-bit integers.
        decimals = [quoted(column.name) for column in self.written if column.kind.sql.startswith("DECIMAL")]
        select = self.table.select.replace("SELECT", f"SELECT {', '.join(['rid', 'note', *decimals])},", 1)
        return {row[0]: row for row in query(connection, select)}


def attempt(connection, statement):
    """Run a statement whose random values the server may reject."""
    with suppress(mysql.connector.DatabaseError, mysql.connector.DataError):
        query(connection, statement)


@pytest.mark.parametrize(
    "number, count", [(0, 8), *(pytest.param(number, 25, marks=pytest.mark.soak) for number in range(1, 21))]
)
def test_rows_without_conflicts_equal_a_server_without_the_mistake(source, copy, number, count):  # noqa: C901
    rng = random.Random(number)
    with session(source.primary.address, 3306, ROOT) as live, session(copy.address, 3306, ROOT) as spared:
        query(spared, "CREATE SCHEMA app")
        for connection in (live, spared):
            query(connection, SESSION)
            query(connection, "USE app")
        subjects = []
        for subject in map(Subject, random_tables(number, count, tuple(query(live, COLLATIONS)))):
            if subject.has_timestamp_in_key:
                continue
            # Skip tables that the server rejects, such as those whose key is too long.
            with suppress(mysql.connector.Error):
                for connection in (live, spared):
                    query(connection, subject.table.create)
                    for rid, row in enumerate(subject.table.rows):
                        attempt(connection, subject.insert(rid, row))
                subjects.append(subject)
        assert len(subjects) >= count / 3, "the server has rejected most of the tables"
        before = [subject.read(live) for subject in subjects]

        start = source.executed()
        query(live, f"SET timestamp = 1700000100, binlog_transaction_compression = {number % 2}")
        for rid in (100, 101, 102):
            query(live, "BEGIN")
            for subject in subjects:
                attempt(live, subject.mistake(rng, rid))
            query(live, "COMMIT")
        gtids = source.executed() - start
        after = [subject.read(live) for subject in subjects]

        for connection in (live, spared):
            query(connection, "SET timestamp = 1700000200")
        touched = [set() for _ in subjects]
        for subject, rows, rids in zip(subjects, after, touched, strict=True):
            for rid in rng.sample(sorted(rows), min(len(rows), rng.randint(0, 2))):
                write = rng.choice([f"UPDATE {subject.name} SET note = -1", f"DELETE FROM {subject.name}"])
                rids.add(rid)
                for connection in (live, spared):
                    query(connection, f"{write} WHERE rid = {rid}")
        latest = [subject.read(live) for subject in subjects]

        result = run_undo(source, gtids, skip_conflicts=True, batch_rows=rng.choice([10, 1000]))

        assert result.rows and not result.problem
        assert result.verdict == ("incomplete" if result.conflicts else "undone")
        for subject, old, new, rids, kept in zip(subjects, before, after, touched, latest, strict=True):
            final, expected = subject.read(live), subject.read(spared)
            changed = {rid for rid in old.keys() | new.keys() if old.get(rid) != new.get(rid)}
            left = {rid for rid in final.keys() | expected.keys() if final.get(rid) != expected.get(rid)}
            left |= changed & rids
            name = str(Name("app", subject.table.name))
            listed = sum(each.conflicts for each in result.tables if each.name == name)
            reasons = {key: reason for (table, key), reason in result.listed.items() if table == name}
            context = f"{subject.table.create}\nconflicts: {reasons}"
            assert left <= changed and all(final.get(rid) == kept.get(rid) for rid in left), context
            assert bool(listed) == bool(changed & rids) == bool(reasons), context
            # One conflict can block the undo of two rows: the conflicting row, and a row that needs its key back.
            if subject.has_own_key:
                assert listed <= len(left) <= 2 * listed, context
            else:
                assert set(reasons) == {f"rid={rid}" for rid in left}, context
                assert left == changed & rids, context
            assert query(live, f"CHECK TABLE {subject.name}")[-1][3] == "OK", context


@pytest.mark.parametrize(
    "right, wrong",
    [("-0.000000000000000000000031442023", "-0.000000000000000004624164163692"), ("1" + "0" * 30, "2" + "0" * 30)],
    ids=["fraction", "above-64-bits"],
)
def test_change_between_decimals_that_round_to_the_same_bigint_is_undone_or_a_conflict(source, right, wrong):
    subject = Subject(Table("t", [Column("d", Kind("DECIMAL(65,30)", st.nothing()), "NOT NULL", False)], [], ""))
    source.commit("USE app", subject.table.create, subject.insert(1, [right]), subject.insert(2, [right]))
    with session(source.primary.address, 3306, ROOT) as live:
        query(live, "USE app")
        before = subject.read(live)
        gtids = source.commit(f"UPDATE app.t SET d = {wrong}")
        assert subject.read(live)[2] != before[2]
        source.commit("DELETE FROM app.t WHERE rid = 2")

        result = run_undo(source, gtids, skip_conflicts=True)

        assert (result.verdict, list(result.listed)) == ("incomplete", [("app.t", "rid=2")])
        assert subject.read(live) == {1: before[1]}


def harmless_ddl(rng, subject, step):
    place = rng.choice(["FIRST", "AFTER rid", "AFTER note", ""])
    kind = rng.choice(["INT", "BIGINT NOT NULL", "VARCHAR(9) DEFAULT 'x'", "DECIMAL(7, 3) DEFAULT 1.5", "JSON", "BLOB"])
    clauses = [f"ADD added{step} {kind} {place}", "ADD KEY (note)", "ADD KEY ((note + rid))", "DROP KEY note"]
    return f"ALTER TABLE {subject.name} {rng.choice([clauses[0], *clauses])}"


def added_values(connection, subject):
    columns = [row[0] for row in query(connection, f"SHOW COLUMNS FROM {subject.name} LIKE 'added%'")]
    return sorted(query(connection, f"SELECT {', '.join(['rid', 'seen', *columns])} FROM {subject.name}"))


@pytest.mark.parametrize(
    "number, count", [(0, 3), *(pytest.param(number, 12, marks=pytest.mark.soak) for number in range(1, 21))]
)
def test_bad_deploy_among_other_writes_and_ddl_equals_a_server_without_it(source, copy, number, count):  # noqa: C901
    rng = random.Random(number)
    with session(source.primary.address, 3306, ROOT) as live, session(copy.address, 3306, ROOT) as spared:

        def on_both(statement):
            for connection in (live, spared):
                attempt(connection, statement)

        query(spared, "CREATE SCHEMA app")
        on_both(SESSION)
        on_both("USE app")
        subjects = []
        for subject in map(Subject, random_tables(number, count, tuple(query(live, COLLATIONS)))):
            if subject.has_timestamp_in_key or subject.has_timestamp_in_expression:
                continue
            with suppress(mysql.connector.Error):
                for connection in (live, spared):
                    query(connection, subject.table.create)
                    query(connection, f"ALTER TABLE {subject.name} ADD seen INT DEFAULT 0")
                for rid, row in enumerate(subject.table.rows):
                    on_both(subject.insert(rid, row))
                subjects.append(subject)
        assert len(subjects) >= count / 3, "the server has rejected most of the tables"
        original = {subject: set(subject.read(live)) for subject in subjects}

        def write_counter(subject):
            # The application writes only to rows that exist on both servers, and that the mistake has not inserted.
            if rids := sorted(original[subject]):
                on_both(f"UPDATE {subject.name} SET seen = seen + 1 WHERE rid = {rng.choice(rids)}")

        gtids = GtidSet()
        for step in range(15 * len(subjects)):
            subject, start = rng.choice(subjects), source.executed()
            on_both(f"SET timestamp = {1700000100 + step // 3}")
            rid = rng.randrange(len(subject.table.rows))
            attempt(
                live,
                re.sub(r"WHERE rid % \d = 0 ORDER BY rid$", f"WHERE rid = {rid}", subject.mistake(rng, 100 + step)),
            )
            gtids |= source.executed() - start
            original[subject] &= set(subject.read(live))
            write_counter(subject)
        for step in range(5 * len(subjects)):
            subject = rng.choice(subjects)
            on_both(harmless_ddl(rng, subject, step))
            write_counter(subject)

        result = run_undo(source, gtids, by_column=True, batch_rows=rng.choice([10, 1000]))

        assert (result.verdict, result.problem) == ("undone", ""), result.listed
        for subject in subjects:
            assert subject.read(live) == subject.read(spared), subject.table.create
            assert added_values(live, subject) == added_values(spared, subject), subject.table.create
            assert query(live, f"CHECK TABLE {subject.name}")[-1][3] == "OK", subject.table.create


ORPHANS = (
    "SELECT id FROM app.a WHERE up NOT IN (SELECT id FROM app.a) OR b NOT IN (SELECT id FROM app.b)"
    " UNION ALL SELECT id FROM app.b WHERE a NOT IN (SELECT u FROM app.a WHERE u IS NOT NULL)"
)


def write_randomly(connection, rng, count):
    for _ in range(count):
        one, two, three = (rng.randint(1, 14) for _ in range(3))
        name, column = rng.choice([("a", "id"), ("a", "u"), ("a", "up"), ("a", "b"), ("b", "id"), ("b", "a")])
        statements = [
            f"INSERT INTO a (id, u) VALUES ({one}, {two})",
            f"INSERT INTO b (id, a) VALUES ({one}, {rng.choice([two, 'NULL'])})",
            f"DELETE FROM {name} WHERE id = {one}",
            *[f"UPDATE {name} SET {column} = {three} WHERE id = {one}"] * 3,
        ]
        with suppress(mysql.connector.Error):
            query(connection, rng.choice(statements))


@pytest.mark.soak
@pytest.mark.parametrize("number", range(20))
def test_foreign_keys_hold_after_every_batch_of_a_random_undo(source, number):
    rng = random.Random(number)
    with session(source.primary.address, 3306, ROOT) as live:
        logged = query(live, "SHOW VARIABLES LIKE 'innodb_native_foreign_keys'")
        action = "ON DELETE CASCADE ON UPDATE CASCADE" if logged and number % 4 < 2 else ""
        source.commit(
            "USE app",
            "CREATE TABLE a (id INT PRIMARY KEY, u INT UNIQUE, up INT, b INT, FOREIGN KEY (up) REFERENCES a (id))",
            f"CREATE TABLE b (id INT PRIMARY KEY, a INT, FOREIGN KEY (a) REFERENCES a (u) {action})",
            "ALTER TABLE a ADD FOREIGN KEY (b) REFERENCES b (id)",
        )
        query(live, "USE app")

        def rows():
            return {*query(live, "TABLE a"), *query(live, "TABLE b")}

        def check_batch():
            assert not query(live, ORPHANS)
            return ""

        write_randomly(live, rng, 100)
        before, start = rows(), source.executed()
        write_randomly(live, rng, 120)
        after, gtids = rows(), source.executed() - start
        write_randomly(live, rng, 12 * (number % 2))
        newer = rows() - after
        options = {"skip_conflicts": True, "rows_per_second": 6, "should_stop": check_batch}
        options["by_column"] = number >= 12
        result = run_undo(source, gtids, **options)
        assert not result.problem and not query(live, ORPHANS)
        assert options["by_column"] or newer <= rows() <= before | after | newer
        if not number % 2:
            assert (result.verdict, rows()) == ("undone", before)
        assert run_undo(source, gtids, **options).rows == 0

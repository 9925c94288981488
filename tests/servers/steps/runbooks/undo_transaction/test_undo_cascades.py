"""Tests of the undo of cascades that the server did not log. A second server is the scratch server.

On MySQL 9.6 and later, the source runs with `innodb_native_foreign_keys`, so that it logs as MySQL 8.4 does.
"""

import itertools
import random
import re
from collections import Counter
from functools import partial

import mysql.connector
import pytest

from steps.backups.binlogs import member_pieces
from steps.clients.mysql.connection import query
from tests.help.backups.binlogs import Archived, plain_session, purge, sql
from tests.help.backups.server import test_address
from tests.help.mysql import group
from tests.help.mysql.group import as_new
from tests.help.mysql.random_families import random_family
from tests.help.runbooks.undo import commit, run_undo, state
from tests.help.runbooks.undo_cases import family
from tests.help.server_fixtures import new_bucket

SHOP = (
    "CREATE TABLE regions (id INT PRIMARY KEY)",
    "CREATE TABLE customers (id INT PRIMARY KEY, region INT, FOREIGN KEY (region) REFERENCES regions (id))",
    "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, customer INT, note TEXT,"
    " FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE items (parent INT, line INT, price DECIMAL(6, 2), PRIMARY KEY (parent, line),"
    " FOREIGN KEY (parent) REFERENCES orders (id) ON DELETE CASCADE ON UPDATE CASCADE)",
    "CREATE TABLE reviews (id INT PRIMARY KEY, author INT,"
    " FOREIGN KEY (author) REFERENCES customers (id) ON DELETE SET NULL ON UPDATE SET NULL)",
    "CREATE TABLE unrelated (id INT PRIMARY KEY)",
    "INSERT INTO regions VALUES (1)",
    "INSERT INTO customers VALUES (1, 1), (2, 1), (3, 1)",
    "INSERT INTO orders VALUES (1, 1, 'a'), (2, 1, 'b'), (3, 2, 'c')",
    "INSERT INTO items VALUES (1, 1, 1.5), (1, 2, 2.5), (3, 1, 3.5)",
    "INSERT INTO reviews VALUES (1, 1), (2, 2)",
)
NEWER = ("INSERT INTO orders VALUES (4, 1, 'newer')", "INSERT INTO items VALUES (4, 1, 9), (2, 1, 8)")
DELETE = "DELETE FROM customers WHERE id = 1"


@pytest.fixture(scope="module")
def native_server(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(group, "SETTINGS", f"{group.SETTINGS}loose_innodb_native_foreign_keys=ON\n")
        with group.mysql_group(tmp_path_factory.mktemp("native"), [test_address(96, 87)]) as servers:
            patch.undo()
            yield servers[0]


def new_source(server, bucket):
    as_new(server)
    source = Archived([server], bucket)
    source.commit("CREATE SCHEMA app")
    return source


@pytest.fixture
def source(native_server, archive_bucket):
    return new_source(native_server, archive_bucket)


@pytest.fixture
def shop(source):
    commit(source, *SHOP)
    source.backup = source.back_up()
    commit(source, *NEWER)
    return source


@pytest.fixture
def undo(source, second_server):
    return partial(run_undo, source, scratch=second_server)


def assert_undone(source, undo, *mistake):
    before = state(source)
    gtids = commit(source, *mistake)
    after = state(source)
    result = undo(gtids)
    assert (result.verdict, result.problem, result.listed) == ("undone", "", {})
    assert state(source) == before != after
    return result, after


@pytest.mark.slow
def test_preview_has_the_child_rows_and_the_undo_can_be_repeated_and_undone(shop, undo, capsys):
    before = state(shop)
    gtids = commit(shop, DELETE)
    after = state(shop)
    plan = undo(gtids, apply=False)
    assert plan.summary() == [
        "The undo would change 9 rows.",
        "app.customers: insert 1",
        "app.items: insert 4",
        "app.orders: insert 3",
        "app.reviews: update 1",
        "The server did not log the cascades into app.items, app.orders, app.reviews. They were derived on a scratch "
        f"server from backup {shop.backup}.",
    ]
    assert "insert rows in app.items" in plan.scope and state(shop) == after
    assert "A scratch server now recovers" in capsys.readouterr().err and "app.unrelated" not in shop.loaded
    done = undo(gtids, batch_rows=2)
    assert (done.verdict, done.rows, state(shop)) == ("undone", 9, before)
    assert undo(gtids).verdict == "nothing-to-do"
    assert run_undo(shop, done.undo_gtids).verdict == "undone" and state(shop) == after


@pytest.mark.variation
@pytest.mark.parametrize(
    "mistake",
    [
        ["UPDATE customers SET id = id + 10"],
        ["UPDATE orders SET id = id + 1 ORDER BY id DESC"],
        [
            *("BEGIN", "UPDATE items SET price = 0", "INSERT INTO items VALUES (1, 3, 1), (3, 2, 1)", DELETE),
            *("INSERT INTO customers VALUES (1, NULL)", "INSERT INTO orders VALUES (1, 1, 'other')", "COMMIT"),
        ],
        ["UPDATE orders SET note = 'x'", DELETE, "UPDATE items SET line = 7", "DELETE FROM customers WHERE id = 2"],
    ],
    ids=["update", "child-keys", "statements", "transactions"],
)
def test_cascades_are_undone_together_with_the_logged_rows(shop, undo, mistake):
    assert_undone(shop, undo, *mistake)


@pytest.mark.variation
def test_self_reference_collation_and_unusual_columns(source, undo):
    commit(
        source,
        "CREATE TABLE t (id VARCHAR(9) PRIMARY KEY, up VARCHAR(9),"
        " FOREIGN KEY (up) REFERENCES t (id) ON DELETE CASCADE)",
        "CREATE TABLE `c``é` (id VARCHAR(20), t VARCHAR(9), j JSON, f FLOAT, e ENUM('a', 'b'), b LONGBLOB, g POINT,"
        " at TIMESTAMP(3) NULL ON UPDATE NOW(3), hidden INT INVISIBLE DEFAULT 4, twice DOUBLE AS (f * 2),"
        " kept INT AS (hidden + 1) STORED, note TEXT, PRIMARY KEY (id(5)), KEY ((f + 1)), FULLTEXT (note),"
        " FOREIGN KEY (t) REFERENCES t (id) ON DELETE SET NULL)",
        "INSERT INTO t VALUES ('root', NULL), ('é', 'ROOT'), ('leaf', 'E'), ('other', NULL)",
        "INSERT IGNORE INTO `c``é` (id, t, j, f, e, b, g, at, note) VALUES ('first row', 'LEAF', '{\"a\": 1.0}', 0.1,"
        " 'invalid', REPEAT('x', 2000000), POINT(1, 2), '2020-01-01 00:00:00.123', 'text')",
    )
    source.back_up()
    assert_undone(source, undo, "DELETE FROM t WHERE id = 'root'")


@pytest.mark.variation
def test_cascade_that_changes_only_the_case_of_a_primary_key(source, undo):
    commit(
        source,
        "CREATE TABLE p (id VARCHAR(9) PRIMARY KEY)",
        "CREATE TABLE c (id VARCHAR(9) PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id) ON UPDATE CASCADE)",
        "INSERT INTO p VALUES ('a')",
        "INSERT INTO c VALUES ('a')",
    )
    source.back_up()
    result, _ = assert_undone(source, undo, "UPDATE p SET id = 'A'")
    assert sorted(str(table.name) for table in result.tables) == ["app.c", "app.p"]


@pytest.mark.variation
def test_other_transactions_between_and_after_the_mistakes_are_kept(shop, undo):
    gtids = commit(shop, DELETE)
    commit(shop, "INSERT INTO orders VALUES (5, 2, 'between'), (6, 3, 'x')", "DELETE FROM customers WHERE id = 3")
    gtids |= commit(shop, "DELETE FROM customers WHERE id = 2")
    commit(shop, "ALTER TABLE orders ADD extra INT DEFAULT 7", "CREATE TABLE unrelated2 (id INT PRIMARY KEY)")
    commit(shop, "CREATE TABLE later (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES orders (id) ON DELETE CASCADE)")
    assert undo(gtids).verdict == "undone"
    assert sql(shop.primary, "SELECT id, extra FROM app.orders ORDER BY id") == [(n, 7) for n in range(1, 6)]


@pytest.mark.variation
def test_later_change_to_a_child_row_is_a_conflict(shop, undo):
    gtids = commit(shop, DELETE)
    commit(shop, "UPDATE reviews SET author = 3 WHERE id = 1")
    assert undo(gtids).verdict == "refused"
    result = undo(gtids, skip_conflicts=True)
    assert (result.verdict, result.rows, [table for table, _ in result.listed]) == ("incomplete", 8, ["app.reviews"])


@pytest.mark.variation
@pytest.mark.parametrize(
    "later, options, problem",
    [
        ("UPDATE items SET price = 0", {"skip_conflicts": True}, "cannot be skipped"),
        ("ALTER TABLE items ADD extra INT", {}, "new columns would be lost"),
        ("TRUNCATE items", {}, "app.items was altered since"),
    ],
)
def test_refusals_after_a_cascade_changed_primary_keys(shop, undo, later, options, problem):
    gtids = commit(shop, "UPDATE orders SET id = 9 WHERE id = 1")
    commit(shop, later)
    live = state(shop)
    result = undo(gtids, **options)
    assert result.verdict == "refused" and problem in result.problem and state(shop) == live


@pytest.mark.variation
def test_child_table_without_a_primary_key_is_refused(shop, undo):
    commit(shop, "CREATE TABLE notes (id INT, FOREIGN KEY (id) REFERENCES customers (id) ON DELETE CASCADE)")
    assert "without a primary key in app.notes" in undo(commit(shop, DELETE)).problem


@pytest.mark.variation
def test_update_cascades_from_a_table_whose_own_parent_has_no_action(source, undo):
    commit(
        source,
        *family(),
        "CREATE TABLE g (id INT PRIMARY KEY, c INT, FOREIGN KEY (c) REFERENCES c (id) ON UPDATE CASCADE)",
        "INSERT INTO g VALUES (1, 1)",
    )
    source.back_up()
    assert_undone(source, undo, "UPDATE c SET id = 9 WHERE id = 1")
    assert source.loaded == ["app.c", "app.g", "app.p"]


@pytest.mark.variation
def test_xa_transaction_is_refused(shop, undo):
    gtids = commit(shop, "XA START 'x'", DELETE, "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'")
    assert "the XA transaction" in undo(gtids).problem


@pytest.mark.variation
@pytest.mark.parametrize("archived", ["nothing", "part", "everything"])
def test_binlogs_come_from_the_archive_and_then_from_the_primary(shop, undo, archived, monkeypatch):
    monkeypatch.setattr(member_pieces, "PIECE_BYTES", 600)
    if archived == "nothing":
        monkeypatch.setattr("tests.help.runbooks.undo.archives_of", lambda *_: [])
    commit(shop, "ALTER TABLE orders ADD extra INT DEFAULT 1", "FLUSH BINARY LOGS")
    if archived == "part":
        shop.catch_up()
        purge(shop.primary)
    commit(shop, *(f"INSERT INTO items VALUES (4, {line}, 1)" for line in range(2, 9)), "FLUSH BINARY LOGS")
    commit(shop, "CREATE TABLE new LIKE reviews", "INSERT INTO new VALUES (5, 1)", "DROP TABLE reviews")
    commit(shop, "RENAME TABLE new TO reviews", "UPDATE orders SET extra = 2")
    commit(shop, "ALTER TABLE reviews ADD FOREIGN KEY (author) REFERENCES customers (id) ON DELETE CASCADE")
    before = state(shop)
    gtids = commit(shop, DELETE)
    if archived == "everything":
        shop.catch_up()
        purge(shop.primary)
    shop.back_up()  # This backup is newer than the mistake.
    assert (undo(gtids).verdict, state(shop)) == ("undone", before)


@pytest.mark.variation
@pytest.mark.parametrize(
    "lacking, problem",
    [
        ("s3", "S3 is not configured"),
        ("backup", "has no backup from before the transactions"),
        ("table", "does not contain app.c"),
        ("binlogs", "which the primary has purged"),
    ],
)
def test_refusal_says_what_is_missing_and_its_advice_restores_the_logged_rows(source, second_server, lacking, problem):
    commit(source, *family("ON DELETE CASCADE"))
    if lacking != "backup":
        source.back_up(exclude=("app.c",) if lacking == "table" else ())
    commit(source, "INSERT INTO c VALUES (4, 1)")
    if lacking == "binlogs":
        purge(source.primary)
    gtids = commit(source, "DELETE FROM p")
    undo = partial(run_undo, source, gtids, scratch=None if lacking == "s3" else second_server)
    refused = undo()
    assert refused.verdict == "refused" and problem in refused.problem and "accept=missing-cascades" in refused.problem
    result = undo(logged_only=True)
    assert (result.verdict, result.rows, result.missing_cascades) == ("incomplete", 3, ["app.c"])
    assert "leave out the cascades into app.c" in result.scope
    assert sql(source.primary, "SELECT (SELECT COUNT(*) FROM app.p), COUNT(*) FROM app.c") == [(3, 0)]


@pytest.mark.slow
def test_later_run_adds_the_child_rows_to_an_incomplete_undo(shop, undo):
    before = state(shop)
    gtids = commit(shop, DELETE)
    assert undo(gtids, logged_only=True).rows == 1
    assert (undo(gtids).rows, state(shop)) == (8, before)


@pytest.mark.variation
def test_no_scratch_server_is_needed_without_a_cascade_into_the_selected_tables(shop):
    undo = partial(run_undo, shop)
    assert_undone(shop, undo, "UPDATE customers SET region = NULL", "DELETE FROM items", "UPDATE orders SET note = ''")
    assert_undone(shop, undo, "SET foreign_key_checks = 0", DELETE)
    result = undo(commit(shop, DELETE), tables=("app.customers",))
    assert (result.verdict, result.rows) == ("undone", 1) and "app.orders" in result.notes[0]


def changes_rows(connection, statement):
    try:
        query(connection, statement)
    except mysql.connector.Error:
        return False
    return query(connection, "SELECT ROW_COUNT()")[0][0] > 0


def random_case(seed, source, reference, scratch):  # noqa: C901
    """Undo a random transaction, and compare the result with `reference`. Return the cause of a refusal, if any."""
    rng, numbers = random.Random(seed), itertools.count(1)
    tables = random_family(rng)
    with plain_session(source.primary) as live, plain_session(reference) as other:
        run = partial(query, live)

        def on_both(statement):
            if changes_rows(live, statement):
                changes_rows(other, statement)

        def write(count, weights):
            for _ in range(count):
                on_both(rng.choice(tables).change(rng, run, next(numbers), weights))

        def rows(connection):
            return {table.name: query(connection, f"SELECT * FROM {table.name} ORDER BY id") for table in tables}

        query(other, "CREATE SCHEMA app")
        for statement in ("USE app", *(table.create(rng) for table in tables)):
            run(statement)
            query(other, statement)
        for table in tables:
            for _ in range(rng.randint(4, 12)):
                on_both(table.insert(rng, run, next(numbers)))
        source.back_up()
        write(8, (1, 2, 2, 6, 2))
        if seed % 4 == 0:
            source.catch_up()
        before = source.executed()
        while rows(live) == rows(other):
            run("BEGIN")
            for table in [rng.choice(tables[:2]), *rng.choices(tables, k=rng.randint(0, 3))]:
                changes_rows(live, table.change(rng, run, next(numbers), (5, 3, 1, 1, 1)))
            run("COMMIT")
        gtids = source.executed() - before
        write(rng.randint(0, 4), (1, 1, 4, 4, 1))
        unchanged = rows(live)
        result = run_undo(source, gtids, scratch=scratch)
        if result.verdict == "refused":
            assert rows(live) == unchanged, seed
            reasons = [reason for reason in result.listed.values() if not reason.startswith("depends")]
            assert reasons, (seed, result.problem)
            return re.split(" by | the (?:foreign )?key", min(reasons))[0]
        assert rows(live) == rows(other), seed
        return "equal, derived" if result.notes else "equal"


@pytest.mark.variation
@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "seeds", [range(4), *(pytest.param(range(n, n + 50), marks=pytest.mark.soak) for n in range(4, 204, 50))], ids=str
)
def test_random_transactions_are_undone_or_refused(native_server, server, second_server, archive_client, seeds):
    outcomes = Counter()
    for seed in seeds:
        as_new(server)
        outcomes[random_case(seed, new_source(native_server, new_bucket(archive_client)), server, second_server)] += 1
    print(f"Outcomes of {seeds}: {dict(outcomes)}")
    assert outcomes["equal, derived"]

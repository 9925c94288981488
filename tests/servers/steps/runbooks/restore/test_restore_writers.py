"""Tests of replacing a table in a group of three while clients use it. No acknowledged write may be lost."""

import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any

import mysql.connector
import pytest

from steps.backups.dump_format.source import FolderSource
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import RestoreOutputs, restore_from
from steps.clients.mysql.connection import query
from steps.clients.s3.bucket import Bucket
from steps.core.errors import Temporary
from tests.help.backups.server import test_address
from tests.help.mysql.group import ROOT, Server, mysql_group
from tests.help.runbooks.replace import at, backup_of, definitions, drop_schemas, leftovers, run
from tests.help.suite.selection import soak_but
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

ROWS = 20_000
SHOP = (
    "CREATE SCHEMA shop",
    "CREATE SCHEMA books",
    "CREATE TABLE books.audit (id INT AUTO_INCREMENT PRIMARY KEY, order_id INT, token CHAR(32))",
    "CREATE TABLE shop.orders (id INT AUTO_INCREMENT PRIMARY KEY, token CHAR(32), total INT,"
    " CONSTRAINT positive CHECK (total > 0))",
    f"SET cte_max_recursion_depth = {ROWS}",
    "INSERT INTO shop.orders (id, total)"
    f" WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS}) SELECT i, i FROM n",
    "CREATE TRIGGER shop.audited AFTER INSERT ON shop.orders FOR EACH ROW"
    " INSERT INTO books.audit (order_id, token) VALUES (NEW.id, NEW.token)",
    "CREATE VIEW shop.early AS SELECT id FROM shop.orders WHERE token IS NULL",
)
SCOPES = {"table": {"tables": [("shop", "orders")]}, "schema": {"only": ["shop"]}}
DEADLOCK = 1213


def back_up_and_delete_orders(primary: Server, bucket: Bucket, folders: pytest.TempPathFactory) -> FolderSource:
    with closing(primary.connect(read_timeout=120)) as db:
        drop_schemas(db)
        run(db, SHOP)
        source = backup_of(primary.address, bucket, folders.mktemp("dump"))
        query(db, "DELETE FROM shop.orders")
    return source


def restore(source: FolderSource, members: list[Server], scope: str = "table") -> RestoreOutputs:
    target = Target(members[0].address, ROOT, others=tuple(each.address for each in members[1:]))
    return restore_from(source, target, **{"name": "b", "only": [], "replace": True, **SCOPES[scope]})


def catch_up(members: list[Server]) -> None:
    with closing(members[0].connect()) as db:
        ((gtids,),) = query(db, "SELECT @@gtid_executed")
    for member in members[1:]:
        with closing(member.connect(read_timeout=150)) as db:
            assert query(db, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s, 120)", [gtids]) == [(0,)]


class Clients:
    """Four writers on the primary, and a reader on every member. An error other than a deadlock fails the test."""

    def __init__(self) -> None:
        self.ledger: list[tuple[int, str]] = []
        self.counts: list[int] = []
        self.deadlocks: list[str] = []
        self.longest_write = 0.0

    def write(self, db: Any, in_transaction: bool = False) -> None:
        token = uuid.uuid4().hex
        began = time.monotonic()
        try:
            run(db, ["BEGIN"] * in_transaction)
            query(db, "INSERT INTO shop.orders (token, total) VALUES (%s, 1)", [token])
            ((number,),) = query(db, "SELECT LAST_INSERT_ID()")
            run(db, ["COMMIT"] * in_transaction)
            self.ledger.append((number, token))
        except mysql.connector.Error as error:
            if error.errno != DEADLOCK:
                raise
            self.deadlocks.append(token)
        self.longest_write = max(self.longest_write, time.monotonic() - began)

    def read(self, db: Any) -> None:
        self.counts.append(query(db, "SELECT COUNT(*) FROM shop.early")[0][0])
        time.sleep(0.05)

    @contextmanager
    def running(self, members: list[Server]) -> Iterator[None]:
        stop = threading.Event()

        def repeat(member: Server, action: Callable[..., None], *arguments: Any) -> None:
            with closing(member.connect(read_timeout=120)) as db:
                while not stop.wait(0.005):
                    action(db, *arguments)

        with ThreadPoolExecutor(4 + len(members)) as pool:
            clients = [pool.submit(repeat, members[0], self.write, number % 2) for number in range(4)]
            clients += [pool.submit(repeat, member, self.read) for member in members]
            try:
                yield
            finally:
                stop.set()
                for client in clients:
                    client.result()

    def check(self, members: list[Server], done: RestoreOutputs) -> tuple[int, int]:
        """Check each member's rows against the acknowledged writes.

        Return how many writes went to the replaced table, and how many went to the restored table.
        """
        ledger = sorted(self.ledger)
        assert len({number for number, _ in ledger}) == len(ledger) and ledger[0][0] > ROWS
        catch_up(members)
        for member in members:
            with closing(member.connect()) as db:
                old = query(db, f"SELECT id, token FROM {done.aside}.orders ORDER BY id")
                new = query(db, "SELECT id, token FROM shop.orders WHERE token IS NOT NULL ORDER BY id")
                assert old and new and old + new == ledger
                assert query(db, "SELECT order_id, token FROM books.audit ORDER BY 1") == ledger
                assert query(db, "SELECT COUNT(*) FROM shop.early") == [(ROWS,)] and not leftovers(db)
        assert done.old_rows.startswith(f"{done.aside}.orders: {len(old)} row")
        return len(old), len(new)


@pytest.mark.parametrize("scope", soak_but(["table"], SCOPES))
def test_a_table_replaced_under_four_writers_matches_their_ledger(group, bucket, tmp_path_factory, scope) -> None:
    source = back_up_and_delete_orders(group[0], bucket, tmp_path_factory)
    catch_up(group)
    clients = Clients()
    with clients.running(group):
        eventually(lambda: len(clients.ledger) > 20 and clients.counts)
        done = restore(source, group, scope)
        written = len(clients.ledger)
        eventually(lambda: len(clients.ledger) > written + 20 and ROWS in clients.counts)
    old, new = clients.check(group, done)
    assert set(clients.counts) == {0, ROWS}
    print(
        f"\n{old + new} writes ({old} in the old table, {new} in the new), {len(clients.deadlocks)} deadlocks, "
        f"{len(clients.counts)} reads, longest write {clients.longest_write:.2f} s, restore {done.seconds:.1f} s"
    )


@pytest.mark.soak
@pytest.mark.timeout(900)
@pytest.mark.parametrize("statement", ["^RENAME TABLE .*_swapped", "^DROP TRIGGER `shop`.`tiphys_.*_trigger_"])
def test_a_swap_continues_on_the_next_primary(bucket, tmp_path_factory, statement) -> None:
    with mysql_group(tmp_path_factory.mktemp("group"), [test_address(88, 64 + n) for n in range(3)]) as members:
        source = back_up_and_delete_orders(members[0], bucket, tmp_path_factory)
        clients = Clients()
        with closing(members[0].connect()) as db:
            expected = definitions(db, "shop")
            clients.write(db)
        with pytest.raises(Temporary), at(statement, members[0].kill):
            restore(source, members)

        def is_primary(member: Server) -> bool:
            with closing(member.connect()) as db:
                return query(db, "SELECT @@super_read_only") == [(0,)]

        eventually(lambda: any(map(is_primary, members[1:])))
        left = sorted(members[1:], key=is_primary, reverse=True)
        with closing(left[0].connect(read_timeout=None)) as db:
            clients.write(db)
            done = restore(source, left)
            clients.write(db)
            assert definitions(db, "shop") == expected
        assert sum(clients.check(left, done)) == 3

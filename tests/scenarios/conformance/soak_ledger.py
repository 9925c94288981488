"""The data of the soak test. It is designed so that a backup alone shows whether the cluster ever had its state.

In the schema `ledger`, each client writes the sequence 1, 2, 3... to two tables, and no run may remove a row.
The schema `stock` is the target of restores. All of its tables have the same version, which one transaction changes.
"""

import itertools
import shutil
import time

from steps.backups.dump_format.metadata import read_plan
from steps.backups.loading.rows import Target
from steps.backups.physical.stored import PhysicalBackup
from steps.backups.physical.unpack import unpack
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.core.errors import StepError
from tests.help.backups.server import QUICK
from tests.help.mysql.group import ROOT, SETTINGS, Server, free_ports
from tests.help.runbooks.replace import drop_schemas
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_clients import CLIENTS, ShopClients

SIDES = ("debits", "credits")
STOCK_TABLES, STOCK_ROWS = [f"t{number}" for number in range(4)], 1000
STOCK_TEXT = "REPEAT(LPAD(id, 32, '.'), 8)"
DDL_SECONDS = 15
MIGRATIONS = (
    "CREATE TABLE IF NOT EXISTS ledger.migration (id INT PRIMARY KEY)",
    "ALTER TABLE ledger.debits FORCE",
    "DROP TABLE IF EXISTS ledger.migration",
    "ALTER TABLE ledger.credits ALTER seen SET DEFAULT 0",
)


def numbers(count):
    return f"WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) SELECT i AS id FROM n"


def read_stock(connection, schema="stock"):
    """Return the name, the number of intact rows and the version of each table."""
    tables = query(connection, "SELECT table_name FROM information_schema.tables WHERE table_schema = %s", [schema])
    columns = f"COUNT(IF(text = {STOCK_TEXT}, 1, NULL)), MAX(version)"
    return tuple((name, *query(connection, f"SELECT {columns} FROM {schema}.{name}")[0]) for (name,) in sorted(tables))


def is_whole(stock):
    return bool(stock) and stock == tuple((name, STOCK_ROWS, stock[0][2]) for name in STOCK_TABLES)


class Ledger(ShopClients):
    """The clients of one cluster. The first one also runs DDL."""

    def __init__(self, platform, cluster):
        self.cluster, self._router = cluster, platform.kube.service_address(cluster)
        self.credentials = self._credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
        self.attempts, self.acknowledged, self.migrations = [], [0] * CLIENTS, 0
        self._allowed = [[]]
        columns = "client VARCHAR(30), id INT, seen INT, PRIMARY KEY (client, id)"
        self.sql(
            *(f"CREATE SCHEMA IF NOT EXISTS {schema}" for schema in ("ledger", "mistakes")),
            *(f"CREATE TABLE IF NOT EXISTS ledger.{side} ({columns})" for side in SIDES),
            "CREATE TABLE IF NOT EXISTS ledger.periods (id INT PRIMARY KEY)",
        )
        self.fill_stock()

    def retry(self, action):
        """Call `action` with a connection until it gets through. It must be safe to repeat."""
        deadline = time.monotonic() + 300
        while True:
            try:
                with self.connect() as connection:
                    return action(connection)
            except StepError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(1)

    def sql(self, *statements):
        return self.retry(lambda connection: [query(connection, statement) for statement in statements][-1])

    def fill_stock(self):
        self.sql("CREATE SCHEMA IF NOT EXISTS stock")
        rows = f"SELECT id, 0, {STOCK_TEXT} FROM ({numbers(STOCK_ROWS)}) AS n"
        for name in STOCK_TABLES:
            self.sql(f"CREATE TABLE IF NOT EXISTS stock.{name} (id INT PRIMARY KEY, version INT, text TEXT)")
            self.sql(f"REPLACE INTO stock.{name} {rows}")

    def allow(self, *stocks):
        """Begin a period in which `stock` may have these states, besides being whole. Backups contain the period."""
        self._allowed.append(stocks)
        self.sql(f"INSERT IGNORE INTO ledger.periods VALUES ({len(self._allowed) - 1})")

    def check(self, connection):
        """Assert that a server has a state that the cluster had, and return the last number of each client."""
        summary = "SELECT client, COUNT(*), MAX(id), MAX(seen) FROM ledger.{} GROUP BY client ORDER BY client"
        debits, credits = (query(connection, summary.format(side)) for side in SIDES)
        assert debits == credits, f"half of a transaction is missing: {debits} and {credits}"
        assert [row[0] for row in debits] == [f"{self.cluster}-{n}" for n in range(CLIENTS)], f"clients: {debits}"
        for (client, count, last, seen), neighbour in zip(debits, debits[1:] + debits[:1], strict=True):
            assert count == last, f"{last - count} writes of {client} are missing"
            assert seen <= neighbour[2], f"{client} wrote after write {seen} of {neighbour[0]}, which is missing"
        ((period,),) = query(connection, "SELECT COALESCE(MAX(id), 0) FROM ledger.periods")
        stock = read_stock(connection)
        assert is_whole(stock) or stock in self._allowed[period], f"stock is partly restored: {stock}"
        return [row[2] for row in debits]

    def check_member(self, member):
        with session(member.address, SERVER_PORT, self.credentials, read_timeout=120) as connection:
            query(connection, "SET group_replication_consistency = 'BEFORE'")
            found = self.check(connection)
        # A client's last write may have been committed without an acknowledgement.
        extra = {last - acknowledged for last, acknowledged in zip(found, self.acknowledged, strict=True)}
        assert extra <= {0, 1}, f"{member.pod} has the writes up to {found} instead of {self.acknowledged}"

    def wait_for_writes(self):
        before = list(self.acknowledged)
        wait_for(lambda: all(map(int.__lt__, before, self.acknowledged, strict=True)), f"writes to {self.cluster}")

    def _changes(self, client):
        migrated = time.monotonic()
        for number in itertools.count(self.acknowledged[client] + 1):
            time.sleep(0.4)
            migration = ""
            if client == 0 and time.monotonic() - migrated > DDL_SECONDS:
                migration, migrated = MIGRATIONS[self.migrations % len(MIGRATIONS)], time.monotonic()
            yield client, number, migration

    def _commit(self, connection, rows, repeated):
        client, number, migration = rows
        if migration:
            query(connection, migration)
        row = (f"{self.cluster}-{client}", number, self.acknowledged[(client + 1) % CLIENTS])
        query(connection, "BEGIN")
        for side in SIDES:
            query(connection, f"INSERT IGNORE INTO ledger.{side} VALUES {row}")
        query(connection, "COMMIT")
        self.acknowledged[client] = number
        self.migrations += bool(migration)
        return 0


def check_dump(source, ledger, spare):
    """Restore a dump into the server `spare`, and check its state."""
    with session(spare.address, SERVER_PORT, ROOT, timeout=60, read_timeout=120) as connection:
        drop_schemas(connection)
        plan = read_plan(source, users=False)
        done = restore_from(source, Target(spare.address, ROOT), name=source.place, only=[], plan=plan, parallel=1)
        assert done.verdict == "complete", done.missing_objects
        ledger.check(connection)


def check_physical(source, ledger, folder, address):
    """Start a server on a physical backup, and check its state."""
    folder.mkdir()
    ports = free_ports(1)
    server = Server(folder, address, 8, ports, ports[0])
    (folder / "my.cnf").write_text(f"{SETTINGS}{QUICK}skip_replica_start\nevent_scheduler=OFF\n")
    try:
        shutil.rmtree(folder / "data")
        unpack(PhysicalBackup(source), folder / "data", 2, lambda size: None)
        server.start()
        wait_for(lambda: server.process.poll() is not None or "ready for connections" in server.errors(), "mysqld")
        assert server.process.poll() is None, server.errors()
        with session(address, SERVER_PORT, ledger.credentials, timeout=60, read_timeout=120) as connection:
            ledger.check(connection)
    finally:
        server.discard()

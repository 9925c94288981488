"""A source server for moves, and clients that write a ledger to whichever side accepts their writes."""

import itertools
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import mysql.connector

from steps.clients.mysql.connection import close, connect, query, read_certificate, session
from tests.help import PROJECT
from tests.help.local.platform import free_ports
from tests.help.mysql.group import ROOT, SETTINGS, Server, as_new
from tests.help.mysql.login import login_as
from tests.help.programs.conda_programs import mysql_server
from tests.help.waiting import eventually

APP, MOVER = login_as("app", "of-the-app"), login_as("mover", "it's a \\ %s Secret-4711")
RDS_PRIVILEGES = (
    "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES, "
    "CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, "
    "CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER, CREATE ROLE, DROP ROLE, APPLICATION_PASSWORD_ADMIN, "
    "ROLE_ADMIN, XA_RECOVER_ADMIN"
)
"""The master user's, from "Master user account privileges" in the RDS User Guide. MySQL 8.4 has no SET_USER_ID."""
SHOP = (
    "CREATE DATABASE shop",
    "CREATE TABLE shop.ledger (id BIGINT PRIMARY KEY, note VARCHAR(20) DEFAULT 'é', at TIMESTAMP(6) DEFAULT NOW(6))",
    "CREATE TABLE shop.carts (id BIGINT PRIMARY KEY, doc JSON, price DOUBLE, old CHAR(3) CHARACTER SET utf8)",
    (
        "CREATE TABLE shop.items (id INT AUTO_INCREMENT PRIMARY KEY, cart BIGINT,"
        " FOREIGN KEY (cart) REFERENCES shop.carts (id) ON DELETE CASCADE ON UPDATE CASCADE)"
    ),
    "CREATE TABLE shop.fixed (id INT AUTO_INCREMENT PRIMARY KEY, value INT)",
    "INSERT INTO shop.fixed VALUES (1, 1), (2, 2)",
    (
        "CREATE DEFINER = root@localhost TRIGGER shop.fill AFTER INSERT ON shop.ledger FOR EACH ROW BEGIN"
        " INSERT INTO carts VALUES (NEW.id, JSON_ARRAY(UUID(), 1.5), RAND(), 'ü');"
        " INSERT INTO items (cart) VALUES (NEW.id), (NEW.id);"
        " IF NEW.id % 3 = 0 THEN DELETE FROM carts WHERE id = NEW.id; END IF; END"
    ),
    "CREATE VIEW shop.total AS SELECT COUNT(*) AS n FROM shop.ledger",
    "CREATE FUNCTION shop.twice (n INT) RETURNS INT DETERMINISTIC RETURN 2 * n",
    "CREATE EVENT shop.daily ON SCHEDULE EVERY 1 DAY DO DO 1",
    "CREATE EVENT shop.unused ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1",
    "CREATE ROLE writer",
    "GRANT ALL ON shop.* TO writer",
    f"CREATE USER app IDENTIFIED BY '{APP.password}' DEFAULT ROLE writer",
)


def sql(server, *statements, login=ROOT):
    """Run statements on a server or an address, and return the rows of the last one."""
    with session(getattr(server, "address", server), 3306, login, read_timeout=120) as connection:
        return [query(connection, statement) for statement in statements][-1]


@contextmanager
def source_server(folder, address, version=""):
    """Run a server outside any group. The default version is that under test."""
    folder.mkdir(parents=True)
    server = Server(folder, address, 7, ports := free_ports(1), ports[0], mysql_server(version) if version else None)
    (folder / "my.cnf").write_text(SETTINGS.replace("plugin_load_add", "#").replace("innodb_", "loose_innodb_"))
    try:
        server.start()
        server.wait()
        server.prepare()
        sql(server, "DROP USER repl")
        yield server
    finally:
        server.discard()


def restart(server):
    server.kill()
    server.start()
    server.wait()


def open_shop(server, *, gtids=False):
    """Give the source the shop and nothing else, and an account with the grants that the manual lists."""
    sql(server, "RESET PERSIST", "SET GLOBAL read_only = OFF", "DROP TABLE IF EXISTS mysql.rds_heartbeat2")
    as_new(server)
    modes = ["OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"][:: 1 if gtids else -1]
    current = modes.index(sql(server, "SELECT @@gtid_mode")[0][0])
    sql(server, *(f"SET PERSIST gtid_mode = {mode}" for mode in modes[current:]), *SHOP)
    with session(server.address, 3306, ROOT) as connection:
        query(connection, "CREATE USER mover IDENTIFIED BY %s", [MOVER.password])
    sql(server, *re.findall(r"^    (GRANT [^;]*);", (PROJECT / "docs/migrate-in.md").read_text(), re.MULTILINE))


def imitate_rds(server):
    sql(
        server,
        "REVOKE ALL, GRANT OPTION FROM mover",
        "CREATE ROLE rds_superuser_role",
        f"GRANT {RDS_PRIVILEGES} ON *.* TO rds_superuser_role WITH GRANT OPTION",
        "GRANT rds_superuser_role TO mover",
        "SET DEFAULT ROLE ALL TO mover",
        "CREATE USER rdsadmin@localhost",
        "CREATE TABLE mysql.rds_heartbeat2 (id INT PRIMARY KEY, value BIGINT)",
    )


def heartbeat(server):
    beat = "INSERT INTO mysql.rds_heartbeat2(id, value) values (1, 1) ON DUPLICATE KEY UPDATE value = value + 1"
    sql(server, beat, "SET binlog_format = STATEMENT", beat)


def secret_of(server):
    return secret_for(server.address, MOVER)


def secret_for(host, login):
    """Return the values of a move's Secret."""
    fingerprint = read_certificate(host, 3306).fingerprint
    return {"host": host, "port": "3306", "user": login.user, "password": login.password, "fingerprint": fingerprint}


@contextmanager
def repeating(work, seconds):
    """Call a function in the background until the block ends, and raise its error then."""
    stopped = threading.Event()

    def loop():
        while not stopped.wait(seconds):
            work()

    with ThreadPoolExecutor() as pool:
        running = pool.submit(loop)
        try:
            yield
        finally:
            stopped.set()
        running.result()


class Ledger:
    """One client for each (host, port), of which the first is the source. All of them try to write all the time."""

    def __init__(self, *sides, rate):
        self.sides, self.pause = sides, 1 / rate
        self.ids, self.acknowledged = itertools.count(1), []
        self.stopped = threading.Event()
        self.threads = [threading.Thread(target=self._write, args=[side]) for side in sides]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        for thread in self.threads:
            thread.join()

    def _write(self, side):
        connection, due = None, 0
        while not self.stopped.wait(due - time.monotonic()):
            number, due = next(self.ids), max(due, time.monotonic() - 0.1) + self.pause
            try:
                connection = connection or connect(*side, APP)
                query(connection, f"INSERT INTO shop.ledger (id) VALUES ({number})")
                self.acknowledged.append((time.monotonic(), side != self.sides[0], number))
            except mysql.connector.Error:
                connection, due = connection and close(connection), due + 0.2

    def wait(self, *, on_cluster=False):
        """Wait for some more writes to one side."""
        seen = len(self.acknowledged)
        eventually(lambda: [side for _, side, _ in self.acknowledged[seen:]].count(on_cluster) > 10, "writes")

    def check(self, members, login=ROOT):
        """Check that the sides did not overlap, and that no member lacks a write. Return the time between the sides."""
        before, after = ([at for at, side, _ in self.acknowledged if side == wanted] for wanted in (False, True))
        assert max(before) < min(after)
        ids = {(number,) for *_, number in self.acknowledged}
        for member in members:
            eventually(lambda m=member: ids <= set(sql(m, "SELECT id FROM shop.ledger", login=login)), "all writes")
            items = "SELECT (SELECT COUNT(*) FROM shop.items) - 2 * COUNT(*) FROM shop.ledger WHERE id % 3"
            assert sql(member, items, login=login) == [(0,)]
        print(f"{len(ids)} acknowledged writes, 0 missing, {min(after) - max(before):.2f} s without writes")
        return min(after) - max(before)

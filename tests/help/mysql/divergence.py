"""Makes the members of a real group diverge, and waits for them to catch up."""

from contextlib import contextmanager

import pytest

from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import GROUP
from tests.help.waiting import eventually


@pytest.fixture(autouse=True)
def shop(group):
    sql(group[0], "CREATE SCHEMA shop", "CREATE TABLE shop.t (id INT AUTO_INCREMENT PRIMARY KEY, note LONGBLOB)")
    yield
    sql(group[0], "DROP SCHEMA shop", "DROP SCHEMA IF EXISTS tiphys")
    catch_up(group)
    for server in group:  # Purge the binary logs, so that later tests do not see this test's divergence.
        purge(server)


def executed(server):
    return GtidSet.parse(sql(server, "SELECT @@global.gtid_executed")[0][0])


def catch_up(servers):
    """Wait until all servers have applied the first server's transactions."""
    wait = f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed(servers[0])}', 60)"
    for server in servers:
        assert sql(server, wait) == [(0,)], server.errors()


def purge(server):
    newest = sql(server, "FLUSH LOCAL BINARY LOGS", "SHOW BINARY LOGS")[-1][0]
    eventually(lambda: len(sql(server, f"PURGE BINARY LOGS TO '{newest}'", "SHOW BINARY LOGS")) == 1)


def insert(size=1):
    return f"INSERT INTO shop.t (note) VALUES (REPEAT('x', {size}))"


def on_secondary(server, *statements):
    sql(server, "SET GLOBAL super_read_only = OFF", *statements, "SET GLOBAL super_read_only = ON")


def commit_empty(gtid):
    return f"SET gtid_next = '{gtid}'", "BEGIN", "COMMIT", "SET gtid_next = AUTOMATIC"


def next_gtid(server):
    return f"{GROUP}:{executed(server).parts[GROUP][0][1] + 1}"


@contextmanager
def stopped(group, number):
    catch_up(group)
    sql(group[number], "STOP GROUP_REPLICATION")
    try:
        yield
    finally:
        group[number].join()

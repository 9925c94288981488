"""Tests the upgrade's check of table definitions against a real upgrade from MySQL 8.4 to 9.7."""

import pytest

from steps.clients.mysql.version import parse_version
from steps.cluster.model.resource import Cluster
from steps.runbooks.upgrade_cluster.compatibility import ACCEPTABLE, findings
from steps.runbooks.upgrade_cluster.survey import inspect_servers
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone
from tests.help.local.platform import free_ports, own_subnet
from tests.help.mysql.group import ROOT, SETTINGS, Server
from tiphys.local.mysql import packages

pytestmark = [pytest.mark.variation, pytest.mark.timeout(600)]

CASES = [
    ("index a.t.x", "UNIQUE KEY x (({}))", "KEY"),
    ("index a.t.x", "KEY x (({}), (id + 1)) INVISIBLE", "KEY"),
    ("index a.t.x", "KEY x ((CAST(JSON_ARRAY({}) AS CHAR(64) ARRAY)))", "KEY"),
    ("column a.t.x", "x TEXT AS (TRIM(LEADING '0' FROM {}))", "COLUMN"),
    ("column a.t.x", "x TEXT AS (CONCAT('#', {})) STORED", "COLUMN"),
    ("column a.t.x", r"x TEXT DEFAULT (CONCAT('it''s \\', {}, 'md5('))", "COLUMN"),
    ("check a.x", "CONSTRAINT x CHECK ({} <> '') NOT ENFORCED", "CHECK"),
]
"""The name in the finding, a definition with a place for the call, and the keyword with which it is dropped."""


def installed(series):
    return next(mysql for mysql in packages.provided() if mysql.version.startswith(series))


@pytest.fixture
def old_server(tmp_path):
    ports = free_ports(1)
    server = Server(tmp_path, f"{own_subnet(98)}.84", 1, ports, ports[0], installed("8.4"))
    try:
        server.start()
        server.wait()
        server.prepare()
        yield server
    finally:
        server.discard()


def test_removed_functions_in_tables_are_refused_and_the_advice_allows_the_upgrade(kube, old_server):
    def obstacles():
        cluster = Cluster({"metadata": {"name": "demo"}, "spec": {}})
        inventory = inspect_servers(kube, cluster, alone(old_server.address, "demo"), ROOT)
        found = findings(inventory, parse_version("8.4.2"), parse_version("9.7.4"))
        return [each.seen for each in found if each.stops and each.name not in ACCEPTABLE]

    sql(old_server, "CREATE SCHEMA a")
    for number, (name, definition, kind) in enumerate(CASES):
        for call, printed in (("MD5(url)", "MD5()"), ("SHA1(url)", "SHA()")):
            table = f"CREATE TABLE a.t (id INT PRIMARY KEY, url TEXT, {definition.format(call)})"
            sql(old_server, "DROP TABLE IF EXISTS a.t", table, "INSERT INTO a.t (id, url) VALUES (1, 'a')")
            assert obstacles() == [f"{printed} is called by {name}"], table
        cure = f"ALTER TABLE a.t DROP {kind} x, ADD {definition.format('SHA2(url, 256)')}"
        sql(old_server, cure, f"RENAME TABLE a.t TO a.t{number}")
        assert obstacles() == []

    old_server.stop()
    old_server.mysql = installed("9.7")
    (old_server.folder / "my.cnf").write_text(SETTINGS)
    old_server.start()
    old_server.wait()
    for number in range(len(CASES)):
        sql(old_server, f"INSERT INTO a.t{number} (id, url) VALUES (2, 'b')")

"""Tests of sources that have the settings and the privileges of a managed service."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from steps.backups.dumping.watchdog import read_waiters
from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused
from steps.runbooks.migrate_in import preflight
from tests.help.mysql.group import ROOT
from tests.help.mysql.moving_shop import imitate_rds, restart, source_server, sql
from tests.help.runbooks.moves import can_write, compare, migrate, switch
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


@pytest.mark.parametrize(
    ("variable", "place", "settings"),
    [
        (("azure_server_name", "a"), "server parameters", ["binlog_format", "binlog_expire_logs_seconds"]),
        (("aurora_version", "3.08.0"), "DB cluster parameter group", ["binlog_format"]),
        (("basedir", "/rdsdbbin/mysql-8.0.40.R1/"), "DB parameter group", ["binlog_format"]),
    ],
)
def test_cures_name_the_parameters_of_the_provider(sides, monkeypatch, request, variable, place, settings):
    def with_provider(connection, statement):
        is_changed = statement == "SHOW GLOBAL VARIABLES" and connection.user == "mover"
        return query(connection, statement) + is_changed * [variable]

    monkeypatch.setattr(preflight, "query", with_provider)
    imitate_rds(sides.source)
    request.addfinalizer(lambda: sql(sides.source, "SET GLOBAL binlog_expire_logs_seconds = DEFAULT"))
    sql(sides.source, "SET GLOBAL binlog_format = MIXED, GLOBAL binlog_expire_logs_seconds = 0")
    with pytest.raises(Refused) as refused:
        migrate(dry_run=True)
    cures = dict(re.findall(rf"set (\w+) to (\w+) in the {place}", str(refused.value)))
    sql(sides.source, *(f"SET GLOBAL {name} = {value}" for name, value in cures.items()))
    assert list(cures) == settings and "SET PERSIST" not in str(refused.value)
    assert migrate().verdict == "following"


def test_account_that_read_only_does_not_bind_is_named_while_the_source_is_writable(sides):
    imitate_rds(sides.source)
    sql(sides.source, "CREATE USER admin", "GRANT CONNECTION_ADMIN ON *.* TO admin")
    assert "refuse while read_only does not stop admin@%" in " ".join(migrate(dry_run=True).summary.split())
    migrate()
    with pytest.raises(Refused, match="accept-users=admin"):
        compare()
    assert can_write(sides.source) and compare(accept_users="admin")
    sql(sides.source, "ALTER USER admin ACCOUNT LOCK", "SET GLOBAL read_only = ON")
    assert switch().address and can_write(sides.target)


def test_blocked_ddl_is_seen_without_performance_schema(sides, tmp_path):
    with source_server(tmp_path / "small", f"{sides.source.address}9") as source:
        with (source.folder / "my.cnf").open("a") as settings:
            settings.write("performance_schema=OFF\n")
        restart(source)
        sql(source, "CREATE SCHEMA s", "CREATE TABLE s.t (id INT KEY)")
        with ThreadPoolExecutor() as pool, session(source.address, 3306, ROOT) as reader:
            query(reader, "BEGIN")
            query(reader, "TABLE s.t")
            assert not read_waiters(reader, [reader.connection_id])
            pool.submit(sql, source, "ALTER TABLE s.t ADD n INT")
            eventually(lambda: read_waiters(reader, [reader.connection_id]), "the ALTER TABLE to be seen")

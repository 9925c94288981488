"""Whole moves into a group of three, while clients write, servers crash and the schema changes."""

import itertools
from contextlib import ExitStack

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Refused
from steps.migration.blockers import STAYING_SCHEMAS
from steps.migration.ending import maintain
from steps.runbooks.repair_cluster.step import repair_cluster
from tests.help.mysql.login import login_as
from tests.help.mysql.moving_shop import MOVER, heartbeat, imitate_rds, open_shop, repeating, restart, sql
from tests.help.runbooks.moves import both_sides, call, can_write, compare, follow, migrate, switch
from tests.help.suite.selection import soak_but
from tests.help.waiting import eventually

pytestmark = [pytest.mark.variation, pytest.mark.both_versions, pytest.mark.timeout(900)]
SOURCES = ["-anonymous", "-gtids", "8.0.21-anonymous", "8.0.33-anonymous", "8.4.2-gtids", "8.4.2-rds"]
NUMBERS = itertools.count()
EVENTS = "SELECT event_name FROM information_schema.events WHERE status = 'ENABLED' ORDER BY 1"


def deploy(source):
    """Run every kind of statement, also those that the channel drops, and return the login of a new account."""
    name = f"n{next(NUMBERS)}"
    sql(
        source,
        f"CREATE USER {name} IDENTIFIED BY 'first'",
        f"ALTER USER {name} IDENTIFIED BY 'second'",
        f"GRANT writer TO {name}",
        f"SET DEFAULT ROLE ALL TO {name}",
        "ALTER USER app ACCOUNT UNLOCK",
        "FLUSH PRIVILEGES",
        f"ALTER TABLE shop.ledger ADD {name} INT DEFAULT 7",
        f"CREATE TABLE shop.{name} LIKE shop.fixed",
        f"CREATE TRIGGER shop.{name} BEFORE INSERT ON shop.{name} FOR EACH ROW SET NEW.value = RAND() * 1e6",
        f"INSERT INTO shop.{name} TABLE shop.fixed",
        "FLUSH BINARY LOGS",
        f"CREATE DEFINER = {name} PROCEDURE shop.{name} () DO 1",
        f"CREATE EVENT shop.{name} ON SCHEDULE EVERY 1 DAY DO DO 1",
        f"CREATE OR REPLACE VIEW shop.newest AS SELECT * FROM shop.{name}",
        "DROP TABLE IF EXISTS shop.missing",
        "ANALYZE TABLE shop.fixed",
        f"OPTIMIZE TABLE shop.{name}",
        f"CREATE TABLE logs.{name} (line TEXT) ENGINE = MyISAM",
        f"INSERT INTO logs.{name} VALUES ('left out')",
        *(f"XA START '{name}'", f"UPDATE shop.{name} SET value = 1", f"XA END '{name}'"),
        *(f"XA PREPARE '{name}'", f"XA COMMIT '{name}'"),
        "SET binlog_transaction_compression = ON",
        f"UPDATE shop.{name} SET value = value + 1",
    )
    return login_as(name, "second")


@pytest.mark.parametrize("kind", soak_but(SOURCES[:1], SOURCES))
def test_no_acknowledged_write_is_missing(kind, tmp_path, bucket, capfd):
    version, mode = kind.split("-")
    with both_sides(tmp_path, bucket, 3, version) as sides, ExitStack() as stack:
        source, kube = sides.source, sides.kube
        open_shop(source, gtids=mode == "gtids")
        sql(source, "CREATE DATABASE logs")
        if mode == "rds":
            imitate_rds(source)
        else:
            sql(source, "CREATE USER dba IDENTIFIED BY 'dba'", "GRANT ALL ON *.* TO dba WITH GRANT OPTION")
        ledger = stack.enter_context(sides.ledger())
        ledger.wait()
        results = [migrate(exclude="logs")]
        logins = [deploy(source)]
        restart(source)
        ledger.wait()
        eventually(lambda: sides.finding().severity == "ok", "the channel to reconnect")
        maintain(ClusterHandle(kube, "demo"))
        if mode == "rds":
            stack.enter_context(repeating(lambda: heartbeat(source), 0.5))
        logins.append(deploy(source))
        eventually(lambda: sql(sides.target, f"SHOW TABLES FROM shop LIKE '{logins[-1].user}'"), "the deployment")
        ledger.wait()

        restart(sides.target)
        finding = eventually(
            lambda: (found := sides.finding()).severity == "warning" and "no channel" in found.seen and found
        )
        kube.patch_cluster("demo", {"spec": {"router": None}})
        primary = sides.members[int(call(repair_cluster).new_primary[-1])]
        results.append(follow(finding.advice[0]))
        assert primary is not sides.target and sides.finding().severity == "ok" and not sql(primary, EVENTS)
        assert not any(can_write(primary, login) for login in logins)

        unlogged = (
            "SET sql_log_bin = 0, GLOBAL super_read_only = 0",
            "UPDATE shop.fixed SET value = -value WHERE id = 2",
        )
        sql(sides.target, *unlogged)
        with pytest.raises(Refused, match="`shop`.`fixed` on demo-0 has different values"):
            compare(accept=STAYING_SCHEMAS)
        sql(sides.target, *unlogged, "SET GLOBAL super_read_only = 1")
        results.append(approved := compare(dry_run=False, accept=STAYING_SCHEMAS))
        assert approved.go and approved.needs_approval
        logins.append(deploy(source))
        if mode == "rds":  # Only its account has the privilege ALTER.
            assert "keep logs writable" in " ".join(approved.summary.split())
        results.append(done := switch(compared=approved.compared, accept=STAYING_SCHEMAS))
        ledger.wait(on_cluster=True)
        stack.close()

        with capfd.disabled():
            ledger.check(sides.members)
        assert done.address == "demo.tiphys.svc:6446" and "equal the source on 3 members" in done.summary
        assert all(can_write(primary, login) for login in logins) and sql(primary, EVENTS) == sql(source, EVENTS)
        assert not sql(primary, "SELECT user FROM mysql.user WHERE user = 'mover' OR user LIKE 'rds%'")
        restart(source)
        assert not can_write(source)
        sides.assert_clean()
        assert not bucket.keys("")
        assert MOVER.password[-11:] not in f"{results} {capfd.readouterr()} {kube.cluster('demo')}"
        files = [path for member in sides.members for path in member.folder.rglob("*") if path.is_file()]
        assert not [
            path for path in files if "#" not in str(path) and MOVER.password[-11:].encode() in path.read_bytes()
        ]

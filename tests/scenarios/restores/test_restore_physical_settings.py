"""Tests of restoring a source that has persisted settings, a named time zone, a password policy and tablespaces."""

import base64
import os

import pytest

from steps.backups.key_policy import SECRET
from steps.clients.mysql.connection import query
from tests.help.backups.keys import retire_key
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.shop_writers import Shop, connect

SOURCE, COPY, LOADED, BROKEN = "tuned", "tuned-copy", "tuned-loaded", "tuned-broken"
SETUP = (
    "INSERT INTO mysql.time_zone (Use_leap_seconds) VALUES ('N')",
    "INSERT INTO mysql.time_zone_name VALUES ('Asia/Seoul', LAST_INSERT_ID())",
    "INSERT INTO mysql.time_zone_transition_type VALUES (LAST_INSERT_ID(), 0, 32400, 0, 'KST')",
    "INSTALL COMPONENT 'file://component_validate_password'",
    "SET PERSIST event_scheduler = OFF, sql_mode = 'NO_ENGINE_SUBSTITUTION', div_precision_increment = 6",
    "SET PERSIST transaction_isolation = 'READ-COMMITTED', require_secure_transport = ON",
    "CREATE SCHEMA ps",
    "CREATE TABLE ps.ticks (id INT AUTO_INCREMENT PRIMARY KEY)",
    "CREATE EVENT ps.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ps.ticks VALUES ()",
    "CREATE TABLESPACE cool",
    "CREATE TABLESPACE unused",
)
PERSISTED = "SELECT @@global.require_secure_transport, @@global.transaction_isolation"
TABLESPACES = "SELECT name FROM information_schema.innodb_tablespaces WHERE space_type = 'General' ORDER BY 1"
STATE = "SELECT @@global.time_zone, @@event_scheduler, @@div_precision_increment, COUNT(*) FROM ps.ticks"


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_settings_are_applied_or_named(platform):
    kube, key = platform.kube, {"key": base64.b64encode(os.urandom(32)).decode()}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "stringData": key})
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=1)
    shop = Shop(platform, SOURCE)
    try:
        with connect(platform, SOURCE) as connection:
            for statement in SETUP:
                query(connection, statement)
        platform.succeeds("set-config", cluster=SOURCE, settings="default_time_zone=Asia/Seoul")
        physical = platform.succeeds("backup", cluster=SOURCE, method="physical").outputs["backup"]
        shop.commit("ALTER TABLESPACE cool RENAME TO cold")
        shop.commit("DROP TABLESPACE unused")
        shop.commit(f"ALTER TABLE {shop.schema}.orders TABLESPACE cold")
        shop.archive("on")
        shop.find_statement("orders", "ALTER")

        like = {"create": "true", "like": "backup", "routers": 0}
        done = platform.succeeds("restore", 500, cluster=COPY, backup=physical, until="latest", servers=2, **like)
        assert (done.outputs["verdict"], done.outputs["not-copied"]) == ("complete", "")
        members = topology(platform, COPY).members
        assert len(members) == 2
        for member in members:
            with connect(platform, COPY, member.address) as connection:
                assert query(connection, STATE) == [("Asia/Seoul", "OFF", 6, 0)]
                assert query(connection, PERSISTED) == [(1, "READ-COMMITTED")]
                assert query(connection, TABLESPACES) == [("cold",), ("mysql",)]
                assert "TABLESPACE `cold`" in query(connection, f"SHOW CREATE TABLE {shop.schema}.orders")[0][1]
        kube.delete("innodbclusters", COPY)

        verified = platform.run("verify-backup", 400, cluster=SOURCE, backup=physical)
        assert verified.outputs.get("verdict") == "PASS", platform.logs(verified)

        dump = platform.succeeds("backup", cluster=SOURCE).outputs["backup"]
        done = platform.run("restore", 400, cluster=LOADED, backup=dump, **like)
        assert (done.phase, done.outputs["missing-objects"]) == ("Failed", "setting time_zone")
        with connect(platform, LOADED) as connection:
            assert query(connection, STATE) == [("SYSTEM", "OFF", 6, 0)]

        broken = platform.run("restore", 400, cluster=BROKEN, backup=physical, mycnf="no_such_variable=1", **like)
        assert broken.phase == "Failed" and "is in a crash loop" in platform.logs(broken), platform.logs(broken)
    finally:
        shop.archive("off")
        retire_key(kube)
        for cluster in (SOURCE, COPY, LOADED, BROKEN):
            if kube.find("innodbclusters", cluster):
                kube.delete("innodbclusters", cluster)

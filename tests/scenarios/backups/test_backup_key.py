"""An installation that gets a backup key, loses it, and recovers data from before it."""

import re
import shlex

import pytest

from steps.backups.key_policy import SECRET
from steps.clients.mysql.connection import query
from steps.clients.mysql.held_gtids import executed
from tests.help.backups.keys import new_key, retire_key
from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import Shop, connect

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]

CLUSTER, MAIL = "keyed", "ada@example.com"
KEY = {"metadata": {"name": SECRET}, "stringData": {"key": new_key()}}


@pytest.fixture(scope="module")
def plain_backup(platform):
    """A backup from before the key. The second row is only in an unencrypted binlog."""
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0, mycnf=UNSYNCED)
    shop = Shop(platform, CLUSTER)
    with connect(platform, CLUSTER) as connection:
        query(connection, "CREATE SCHEMA app")
        query(connection, "CREATE TABLE app.users (id INT PRIMARY KEY, mail TEXT)")
        query(connection, "INSERT INTO app.users VALUES (1, %s)", [MAIL])
        backup = platform.succeeds("backup", cluster=CLUSTER).outputs["backup"]
        shop.archive("on")
        query(connection, "INSERT INTO app.users VALUES (2, %s)", [MAIL])
    shop.wait_until_archived()
    platform.kube.create("secrets", KEY)
    yield backup
    shop.archive("off")
    retire_key(platform.kube)
    platform.kube.delete("innodbclusters", CLUSTER)


def stored_files(platform, done):
    return {path.name: path.read_bytes() for path in platform.home.glob(f"**/runs/{done.name}/*/*") if path.is_file()}


def test_backup_stops_while_the_key_is_missing(platform, plain_backup):
    encrypted = platform.succeeds("backup", cluster=CLUSTER).outputs["backup"]
    platform.kube.delete("secrets", SECRET)
    try:
        done = platform.run("backup", cluster=CLUSTER)
        assert done.phase == "Failed" and "This installation has used the backup key" in platform.logs(done)
    finally:
        platform.kube.create("secrets", KEY)
    assert platform.succeeds("verify-backup", cluster=CLUSTER, mode="objects").outputs["backup"] == encrypted


def test_early_plain_period_is_recovered_only_if_it_is_accepted(platform, plain_backup):
    new = {"cluster": "early", "create": "true", "servers": 1, "routers": 0, "until": "latest", "like": "backup"}
    refused = platform.run("restore", backup=plain_backup, **new)
    assert refused.phase == "Failed" and "accept=unencrypted" in platform.logs(refused)
    platform.succeeds("restore", backup=plain_backup, accept="unencrypted", **new)
    with connect(platform, "early") as connection:
        assert query(connection, "SELECT id FROM app.users ORDER BY id") == [(1,), (2,)]
    platform.kube.delete("innodbclusters", "early")
    tables = {"cluster": CLUSTER, "tables": "app.users", "until": "latest"}
    platform.succeeds("recover-table", backup=plain_backup, accept="unencrypted", **tables)


def test_binlogs_command_reads_plain_pieces_only_if_they_are_accepted(platform, plain_backup):
    command = ("binlogs", "list", "-c", CLUSTER, "--since", "1h")
    assert "--accept unencrypted" in platform.tiphys(*command).stderr
    assert "app.users" in platform.tiphys(*command, "--accept", "unencrypted").stdout


def test_results_of_queries_are_encrypted(platform, plain_backup, tmp_path):
    queries = {"queries.yaml": "- {name: mail, sql: SELECT mail FROM app.users WHERE id = 1, expect: nobody}"}
    platform.kube.create("configmaps", {"metadata": {"name": "mail-queries"}, "data": queries})
    done = platform.run(
        "verify-backup", cluster=CLUSTER, backup=plain_backup, accept="unencrypted", queries="mail-queries"
    )
    assert done.outputs["verdict"] == "FAIL" and "did not return the expected result" in done.outputs["summary"]
    assert MAIL not in repr([stored_files(platform, done), done.outputs, platform.logs(done)])
    platform.tiphys("report", done.name, "--out", str(tmp_path))
    assert MAIL in (tmp_path / "report-queries.json").read_text()


def test_samples_of_an_undo_are_opened_by_the_command_on_its_page(platform, plain_backup, tmp_path):
    with connect(platform, CLUSTER) as connection:
        query(connection, "INSERT INTO app.users VALUES (3, %s)", [MAIL])
        before = executed(connection)
        query(connection, "DELETE FROM app.users WHERE id = 3")
        gtid = executed(connection) - before
    done = platform.succeeds("undo-transaction", cluster=CLUSTER, gtid=gtid)
    stored = stored_files(platform, done)
    assert MAIL not in repr([stored, done.outputs, platform.logs(done)])
    (command,) = re.findall("<code>tiphys (report .*?)</code>", stored["report.html"].decode())
    platform.tiphys(*shlex.split(command), "--out", str(tmp_path))
    assert MAIL in (tmp_path / "report.html").read_text()


def test_logs_of_an_incident_are_encrypted(platform, plain_backup, tmp_path):
    done = platform.succeeds("incident-report", cluster=CLUSTER)
    stored = stored_files(platform, done)
    assert (
        stored.keys() == {"report.html", "report.json", "report.sealed"} and b'"timeline": []' in stored["report.json"]
    )
    platform.tiphys("report", done.name, "--out", str(tmp_path))
    assert {path.name for path in tmp_path.iterdir()} == {"report.html", "report.json", "report.tar.gz"}

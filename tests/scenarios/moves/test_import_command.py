"""Tests of `tiphys import` on the local platform."""

import base64
import gzip
import os
import signal

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks import journal
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from tests.help.backups.keys import retire_key
from tests.help.runbooks.import_sql import DUMP_OPTIONS, SHOP, contents, run_client
from tests.help.scenarios.run_steps import step_of
from tests.help.tiphys.next_command import next_command
from tests.help.waiting import eventually

CLUSTER = "imported"


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_dump_is_previewed_imported_and_removed_from_the_bucket(platform, tmp_path):
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0, mycnf="sync_binlog=0")
    root = root_credentials(kube, kube.cluster(CLUSTER))
    host = read_topology(ClusterHandle(kube, CLUSTER, root)).primary.address
    run_client("mysql", host, credentials=root, input=SHOP.encode())
    source, file = contents(host, "shop", root), tmp_path / "shop.sql.gz"
    file.write_bytes(gzip.compress(run_client("mysqldump", host, *DUMP_OPTIONS, "shop", credentials=root)))
    run_client("mysql", host, "-e", "DELETE FROM shop.audit", credentials=root)
    command = ("import", str(file), "-c", CLUSTER, "--schema", "shop")

    def uploads():
        return list(platform.home.glob("**/imports/upload-*"))

    key = base64.b64encode(os.urandom(32)).decode()
    kube.create("secrets", {"metadata": {"name": "tiphys-backup-key"}, "stringData": {"key": key}})
    try:
        refused = platform.tiphys(*command, "--wait")
        assert refused.returncode == 1 and "already has shop." in refused.stdout + refused.stderr and not uploads()

        dry = platform.tiphys(*command, "--replace", "--dry-run", "--wait")
        print(dry.stdout, dry.stderr)
        assert dry.returncode == 0 and "Skipped" in dry.stdout and contents(host, "shop", root) != source
        assert b"AES-256-GCM" in uploads()[0].read_bytes()

        done = platform.tiphys(*next_command(dry.stdout))
        print(done.stdout, done.stderr)
        assert done.returncode == 0 and "shop__before_" in done.stdout
        assert contents(host, "shop", root) == source and not uploads()
    finally:
        retire_key(kube)
        kube.delete("innodbclusters", CLUSTER)


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_script_runs_on_a_scratch_server_that_is_always_removed(platform, tmp_path):
    kube, name, file = platform.kube, "scripted", tmp_path / "script.sql"
    platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0, mycnf="sync_binlog=0")
    root = root_credentials(kube, kube.cluster(name))
    host = read_topology(ClusterHandle(kube, name, root)).primary.address
    run_client("mysql", host, credentials=root, input=SHOP.encode())
    file.write_text("INSERT INTO shop VALUES (3, 5);\nCREATE TABLE copied ENGINE = MyISAM SELECT doubled FROM a;")
    command = ("import", str(file), "-c", name, "--schema", "shop", "--invisible-key")

    def leftovers():
        objects = [each for kind in ("innodbclusters", "secrets", "persistentvolumeclaims") for each in kube.all(kind)]
        names = [each["metadata"]["name"] for each in objects if "verify-scripted" in each["metadata"]["name"]]
        return [*names, *platform.home.glob("**/import-sql.*/*.json")]

    try:
        dry = platform.tiphys(*command, "--dry-run")
        print(dry.stdout, dry.stderr)
        assert "scratch server (line 1" in dry.stdout and not leftovers()

        done = platform.tiphys(*next_command(dry.stdout))
        print(done.stdout, done.stderr)
        assert done.returncode == 0 and "engine MyISAM changed" in done.stdout and not leftovers()
        found = contents(host, "shop", root)
        assert found["copied"][1] == [(2,), (4,), (6,)] and len(found["audit"][1]) == 6

        file.write_text("DO SLEEP(900);")
        run = platform.tiphys(*command).stdout.split()[0]
        eventually(lambda: len(leftovers()) > 2, seconds=300)
        kube.patch("workflows", run, {"spec": {"shutdown": "Stop"}})
        assert platform.tiphys("wait", run).returncode == 1
        assert not leftovers() and not journal.find(kube, run)
    finally:
        kube.delete("innodbclusters", name)


@pytest.mark.variation
def test_advice_leads_out_of_a_killed_import_to_which_someone_has_added_a_table(platform, tmp_path):
    kube, name, file = platform.kube, "killed", tmp_path / "many.sql"
    platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0, mycnf="sync_binlog=0")
    root = root_credentials(kube, kube.cluster(name))
    host = read_topology(ClusterHandle(kube, name, root)).primary.address
    file.write_text("".join(f"CREATE TABLE t{number} (id INT PRIMARY KEY);\n" for number in range(300)))
    try:
        run = platform.tiphys("import", str(file), "-c", name, "--schema", "shop").stdout.split()[0]
        eventually(lambda: any(platform.home.glob(f"**/datadir-{name}-0/shop/t1.ibd")), seconds=120, interval=0.02)
        os.kill(step_of(platform, run), signal.SIGKILL)
        with session(host, SERVER_PORT, root) as connection:
            query(connection, "CREATE TABLE shop.mine (id INT PRIMARY KEY)")
        retried = platform.ended(run)
        assert "added shop.mine" in retried.outputs["summary"], platform.logs(retried)
        assert "nothing was changed" not in retried.outputs["summary"]

        finish, abandon = platform.run("backup", cluster=name).next
        assert platform.follow(finish).next == retried.next == [abandon]
        assert platform.follow(abandon).outputs["members-online"] == "1"
        replacing = {**finish, "parameters": {**finish["parameters"], "replace": "true"}}
        assert platform.follow(replacing).outputs["verdict"] == "complete"
        assert len(contents(host, "shop", root).keys() & {"mine", "t0", "t299"}) == 3
    finally:
        kube.delete("innodbclusters", name)

"""Tests of `tiphys import` on the local platform."""

import base64
import gzip
import os
import shlex

import pytest

from steps.cluster.credentials import root_credentials
from steps.cluster.topology import read_topology
from tests.help.runbooks.import_sql import DUMP_OPTIONS, SHOP, contents, run_client

CLUSTER = "imported"


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_dump_is_previewed_imported_and_removed_from_the_bucket(platform, tmp_path):
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0, mycnf="sync_binlog=0")
    root = root_credentials(kube, kube.cluster(CLUSTER))
    host = read_topology(kube, CLUSTER, credentials=root).primary.address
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

        done = platform.tiphys(*shlex.split(dry.stdout.partition("run: tiphys ")[2].splitlines()[0]))
        print(done.stdout, done.stderr)
        assert done.returncode == 0 and "shop__before_" in done.stdout
        assert contents(host, "shop", root) == source and not uploads()
    finally:
        kube.delete("secrets", "tiphys-backup-key")
        kube.delete("innodbclusters", CLUSTER)

"""Tests from the application's side that restores and recoveries into three members give exact copies."""

import base64
import os
from contextlib import closing

import pytest

from steps.backups.encryption import SECRET
from steps.backups.restoring.primary import find_primary
from steps.clients.mysql.connection import query
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.handle import ClusterHandle
from steps.sql_import.load import Request, import_file
from steps.sql_import.stored_file import StoredFile, upload_file
from tests.help.backups.keys import retire_key
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.help.scenarios.shop_writers import Shop, connect

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
SOURCE = "exact"
TEXTS = ", ".join(f"t{number} TEXT" for number in range(12))
DOCUMENT = "JSON_OBJECT('price', 19.90, 'at', TIMESTAMP'2026-01-02 03:04:05', 'x', 405.40353712197725e0)"
STATEMENTS = (
    "SET innodb_strict_mode = OFF",
    f"CREATE TABLE forms.answer (id INT PRIMARY KEY, doc JSON, {TEXTS}) ROW_FORMAT = COMPACT",
    f"INSERT INTO forms.answer (id, doc) VALUES (1, {DOCUMENT})",
)


def contents(platform, cluster, table="forms.answer"):
    """Return the definition and the rows of a table on each ONLINE member."""
    found = []
    for member in (each for each in topology(platform, cluster).members if each.state == "ONLINE"):
        with connect(platform, cluster, member.address) as connection:
            rows = query(connection, f"SELECT doc, JSON_TYPE(doc->'$.at'), JSON_TYPE(doc->'$.price') FROM {table}")
            found.append((query(connection, f"SHOW CREATE TABLE {table}")[0][1], rows))
    return found


def remove(platform, cluster):
    kube = platform.kube
    kube.delete("innodbclusters", cluster)
    wait_for(lambda: not kube.servers(cluster) and not kube.find_cluster(cluster), f"the deletion of {cluster}")
    for claim in kube.all("persistentvolumeclaims", f"mysql.oracle.com/cluster={cluster}"):
        kube.delete("persistentvolumeclaims", claim["metadata"]["name"])


@pytest.fixture(scope="module")
def source(platform):
    """A cluster of one server, with an application whose table needs innodb_strict_mode=OFF and has typed JSON."""
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=1, mycnf=UNSYNCED)
    platform.succeeds("create-database", cluster=SOURCE, database="forms")
    with connect(platform, SOURCE) as connection:
        for statement in STATEMENTS:
            query(connection, statement)
    platform.succeeds("backup", cluster=SOURCE)
    yield contents(platform, SOURCE)
    remove(platform, SOURCE)


def test_new_cluster_takes_the_table_and_refuses_it_later_until_the_advice_is_followed(platform, source, request):
    copy = {"cluster": "exact-copy", "backup": "latest", "from_cluster": SOURCE}
    request.addfinalizer(lambda: remove(platform, "exact-copy"))
    done = platform.succeeds("restore", **copy, create="true", routers=1, mycnf=UNSYNCED)
    assert done.outputs["accounts-created"] == "'forms'@'%'" and contents(platform, "exact-copy") == source * 3
    assert platform.follow(done.next[0]).outputs["secret"] == "exact-copy-forms-db"

    shop = Shop(platform, "exact-copy")
    platform.succeeds("backup", cluster="exact-copy")
    shop.archive("on")
    try:
        with shop.writing():
            mistake, _ = shop.drop_orders()
        recovery = {"cluster": "exact-copy", "tables": "forms.answer", "before_gtid": mistake}
        assert "cannot create forms.answer" in platform.logs(platform.run("recover-table", **recovery, dry_run="true"))
        refused = platform.run("restore", **copy, replace="true", dry_run="true")
        assert [platform.follow(entry).phase for entry in refused.next] == ["Succeeded", "Succeeded"]
        schema = platform.succeeds("recover-table", **recovery).outputs["schema"]
        assert contents(platform, "exact-copy", f"{schema}.answer") == source * 3
    finally:
        shop.archive("off")
    platform.succeeds("restore", **copy, replace="true")
    assert contents(platform, "exact-copy") == source * 3


def test_verification_passes_with_a_warning(platform, source):
    done = platform.succeeds("verify-backup", cluster=SOURCE)
    assert done.outputs["verdict"] == "PASS" and "only with innodb_strict_mode=OFF" in platform.logs(done)


def test_program_imports_a_script_without_passing_a_scratch_server(platform, source, monkeypatch):
    kube, s3 = platform.kube, platform.kube.secret("tiphys-s3")
    variables = {"endpoint": "S3_ENDPOINT", "region": "S3_REGION", "bucket": "S3_BUCKET"}
    for key, name in (variables | {"accessKey": "AWS_ACCESS_KEY_ID", "secretKey": "AWS_SECRET_ACCESS_KEY"}).items():
        monkeypatch.setenv(name, s3[key])
    monkeypatch.setenv("KUBECONFIG", platform.environment["KUBECONFIG"])
    target = find_primary(ClusterHandle(kube, SOURCE))
    script = b"CREATE DATABASE a; CREATE DATABASE b; USE a; CREATE TABLE t (id INT KEY); CREATE VIEW b.v AS TABLE t;"
    with closing(Bucket.from_environment()) as bucket:
        file = StoredFile(bucket, upload_file(bucket, [script, b"INSERT INTO t SELECT 7;"], None), None)
        assert import_file(file, target, Request()).missing == []
    with target.session() as connection:
        assert query(connection, "TABLE b.v") == [(7,)]
    assert not [
        each.name for each in kube.clusters() if each.name.startswith("verify-exact") and not each.is_being_deleted
    ]


@pytest.mark.parametrize("method", ["physical", "tiphys"])
def test_application_logs_in_after_a_recovery_to_before_a_rotation(platform, source, method, request):
    kube, key = platform.kube, {"key": base64.b64encode(os.urandom(32)).decode()}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "stringData": key})
    request.addfinalizer(lambda: retire_key(kube))

    def login():
        return login_as("forms", kube.secret("exact-forms-db")["password"])

    shop, discarded = Shop(platform, SOURCE), login()
    request_ = {"backup": platform.succeeds("backup", cluster=SOURCE, method=method).outputs["backup"]}
    if method == "tiphys":
        shop.archive("on")
        with shop.writing():
            request_["before_gtid"], _ = shop.drop_orders()
    rotated = platform.succeeds("rotate-credentials", cluster=SOURCE, secret="exact-forms-db")
    assert platform.follow(rotated.next[0]).phase == "Succeeded"
    in_pods = login()
    shop.archive("off")
    remove(platform, SOURCE)
    done = platform.succeeds("restore", cluster=SOURCE, create="true", like="backup", **request_)
    assert done.outputs["rejected-secrets"] == "" and contents(platform, SOURCE) == source
    address = topology(platform, SOURCE).primary.address
    assert login() == in_pods and accepts(address, in_pods) and not accepts(address, discarded)

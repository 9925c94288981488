"""MySQL Shell, in the operator's sidecar, loads a plain dump as docs/formats.md describes."""

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.clients.mysql.connection import query
from steps.clients.s3.small_objects import MIN_OBJECTS
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from tests.help.local.apiserver import object_of
from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import connect

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(2400)]

TABLES = [f"plain.t{number}" for number in range(MIN_OBJECTS)]


def fill(cluster):
    statements = ["CREATE SCHEMA plain"]
    for number, table in enumerate(TABLES):
        statements.append(f"CREATE TABLE {table} (id INT PRIMARY KEY, note TEXT, content BLOB, facts JSON)")
        row = "'tab\\t, line\\n, ü', RANDOM_BYTES(40), JSON_OBJECT('n', RAND())"
        statements += [f"INSERT INTO {table} VALUES ({key}, {row})" for key in range(number % 3)]
    statements.append(f"CREATE SQL SECURITY INVOKER VIEW plain.v AS SELECT id FROM {TABLES[2]}")
    with connect(cluster.platform, cluster.name) as connection:
        for statement in statements:
            query(connection, statement)


def dump_storage(kube, bucket, backup):
    """Create the Secret that the sidecar reads, and return the value of `initDB.dump.storage`."""
    s3 = kube.secret("tiphys-s3")
    key = f"aws_access_key_id = {s3['accessKey']}\naws_secret_access_key = {s3['secretKey']}"
    files = {"credentials": f"[default]\n{key}\n", "config": f"[default]\nregion = {s3.get('region') or 'us-east-1'}\n"}
    kube.create("secrets", object_of("Secret", "shell-s3", stringData=files))
    prefix = (bucket.prefix + backup_prefix(backup)).rstrip("/")
    endpoint = {"endpoint": s3["endpoint"]} if s3.get("endpoint") else {}
    return {"s3": {"bucketName": bucket.name, "prefix": prefix, "config": "shell-s3", "profile": "default", **endpoint}}


def test_operator_loads_a_plain_dump(runs, platform, subject, version):
    kube, copy = platform.kube, subject.sibling(runs.cleanup)
    runs.cleanup.callback(subject.shop.commit, "DROP SCHEMA IF EXISTS plain")
    fill(subject)
    backup = platform.succeeds("backup", cluster=subject.name, include="plain").outputs["backup"]
    assert not [key for key in subject.bucket.keys(backup_prefix(backup)) if key.endswith(".idx")]

    manifest = new_cluster(copy.name, ClusterRequest(1, 0, version, UNSYNCED, "2Gi"))
    manifest["spec"]["initDB"] = {"dump": {"storage": dump_storage(kube, subject.bucket, backup)}}
    runs.cleanup.callback(kube.delete, "secrets", "shell-s3")
    kube.create("secrets", root_secret(copy.name, new_password()))
    kube.create("innodbclusters", manifest)
    copy.wait_until_healthy()

    for statement in (f"CHECKSUM TABLE {', '.join(TABLES)}", "SELECT * FROM plain.v ORDER BY id"):
        assert copy.everywhere(statement) == subject.everywhere(statement)[:1]

"""Tests of backups by the local operator: MySQLBackup objects, `backup -p method=operator`, and initDB."""

import asyncio
import base64
import hashlib
import json
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import pytest

from steps.backups.catalog.foreign_dumps import find_foreign, is_foreign, log_disabled_events
from steps.backups.catalog.listing import find_backup
from steps.backups.dump_format import layout
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource
from steps.backups.dumping.watchdog import SnapshotLost
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.settings import Settings
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations import mysqlbackup
from steps.cluster.state.activity.backup_lock import backup_lock_holders
from steps.cluster.state.operator.accounts import names_in_secrets
from steps.cluster.state.topology import read_topology
from steps.core.errors import BadParameters, StepError, TimedOut
from steps.runbooks.backup.job import BackupJob
from steps.runbooks.backup.job import back_up as own_backup
from steps.runbooks.backup.operator import backup as operator_backup
from steps.runbooks.backup.operator import manifest as operator_manifest
from steps.runbooks.backup.operator.backup import OperatorBackupRequest, Timeouts
from steps.runbooks.backup.operator.job import protect_members
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.cluster.installation import US, in_our_pod
from tests.help.local.pods import Cluster, cluster
from tests.help.mysql.login import login_as
from tests.help.waiting import eventually
from tiphys.local.platform.access import write_kubeconfig
from tiphys.local.s3.credentials import load_or_make
from tiphys.local.s3.state import wait_until_ready

pytestmark = [pytest.mark.variation, pytest.mark.usefixtures("versitygw")]

SUMS = {"customer": 2820272405, "orders": 3656933838, "log_unique": 2899731556, "code": 3554093661, "vacant": 0}
ROOT = login_as("root", "only for tests")
LONG = (
    "CREATE TABLE shop.long_rows (id INT PRIMARY KEY, t TEXT)",
    "INSERT INTO shop.long_rows WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900)"
    " SELECT i, REPEAT('x', 2700) FROM n",
)
"""Statements that create a table with a chunk larger than 1 MiB."""
EVENT = "CREATE EVENT shop.nightly ON SCHEDULE EVERY 1 DAY DO SET @a = 1"


def new_cluster(kube: Kube, name: str, **spec: Any) -> None:
    values = {"rootUser": ROOT.user, "rootHost": "%", "rootPassword": ROOT.password}
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": f"{name}-root"}, "data": data}
    kube.create("secrets", secret)
    defaults = {"secretName": f"{name}-root", "tlsUseSelfSigned": True, "instances": 1, "router": {"instances": 0}}
    kube.create(
        "innodbclusters",
        {
            "apiVersion": "mysql.oracle.com/v2",
            "kind": "InnoDBCluster",
            "metadata": {"name": name},
            "spec": {**defaults, **spec},
        },
    )


def online(kube: Kube, name: str) -> str:
    """Wait until a cluster is ONLINE, and return its server's address."""

    def address() -> str:
        status = (kube.get("innodbclusters", name).get("status") or {}).get("cluster") or {}
        return str(kube.servers(name)[0]["status"]["podIP"]) if status.get("status") == "ONLINE" else ""

    return str(eventually(address, f"{name} to be ONLINE", 200, interval=0.2))


def sums(address: str) -> dict[str, int]:
    with session(address, 3306, ROOT) as connection:
        return {table: query(connection, f"CHECKSUM TABLE shop.{table}")[0][1] for table in SUMS}


@pytest.fixture(scope="module")
def platform(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster(tmp_path_factory.mktemp("home"), "controllers", "kubelet", "operator", "s3") as running:
        write_kubeconfig(running.settings)
        assert asyncio.run(wait_until_ready(running.home, 120)).phase == "ready"
        yield running


@pytest.fixture(scope="module")
def kube(platform: Cluster) -> Iterator[Kube]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(platform.settings.kubeconfig))
        connected = client.connect("tiphys")
    with closing(connected):
        yield connected


@pytest.fixture(scope="module")
def settings(platform: Cluster) -> Settings:
    keys = load_or_make(platform.settings)
    return Settings(
        bucket=keys.bucket,
        endpoint=keys.endpoint,
        region=keys.region,
        access_key=keys.access_key,
        secret_key=keys.secret_key,
    )


@pytest.fixture(scope="module")
def bucket(settings: Settings) -> Iterator[Bucket]:
    with closing(Bucket(settings.client(16), settings.bucket)) as bucket:
        yield bucket


@pytest.fixture(scope="module")
def source(kube: Kube, settings: Settings) -> str:
    """The address of a single-server cluster that contains the reference dump and an event."""
    files = {
        "config": "[default]\nregion = us-east-1\n[profile other]\nregion = us-east-1\n",
        "credentials": (
            "[default]\naws_access_key_id = x\naws_secret_access_key = y\n"
            f"[other]\naws_access_key_id = {settings.access_key}\naws_secret_access_key = {settings.secret_key}\n"
        ),
    }
    data = {key: base64.b64encode(value.encode()).decode() for key, value in files.items()}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "their-s3"}, "data": data})
    new_cluster(kube, "src", backupProfiles=[{"name": "theirs", "dumpInstance": {"storage": {"s3": s3(settings)}}}])
    address = online(kube, "src")
    restore_from(FolderSource(SAMPLE_DUMP), Target(address, ROOT), name="vector", only=[])
    with session(address, 3306, ROOT) as connection:
        query(connection, EVENT)
    assert sums(address) == SUMS
    return address


def s3(settings: Settings, **more: str) -> dict[str, str]:
    location = {"bucketName": settings.bucket, "prefix": "theirs/nightly", "config": "their-s3", "profile": "other"}
    return {**location, "endpoint": settings.endpoint or "", **more}


def new_mysqlbackup(kube: Kube, name: str, **spec: Any) -> dict[str, Any]:
    """Create a MySQLBackup directly, wait until it finishes, and return its status."""
    kube.create(
        "mysqlbackups",
        {"apiVersion": "mysql.oracle.com/v2", "kind": "MySQLBackup", "metadata": {"name": name}, "spec": spec},
    )
    ended = ("Completed", "Error")
    eventually(
        lambda: (kube.get("mysqlbackups", name).get("status") or {}).get("status") in ended, f"the end of {name}"
    )
    status: dict[str, Any] = kube.get("mysqlbackups", name)["status"]
    return status


def new_request(name: str, workflow: str = "", **options: Any) -> OperatorBackupRequest:
    return OperatorBackupRequest(name, "src", {**mysqlbackup.dump_options([], [], 2), **options}, "root", workflow)


def back_up_with_operator(
    kube: Kube, bucket: Bucket, settings: Settings, request: OperatorBackupRequest, patience: Timeouts | None = None
) -> Manifest:
    quick = patience or Timeouts(start=200, stall=200, look=0.25, progress=0.5)
    manifest, _ = operator_backup.back_up(
        kube, bucket, settings, request, uuid_of=lambda pod: f"uuid of {pod}", parallel=4, patience=quick
    )
    return manifest


def leftovers(kube: Kube, name: str) -> list[str]:
    found = [f"{kind}/{name}" for kind in ("mysqlbackups",) if kube.find(kind, name)]
    return found + (["secret"] if kube.find("secrets", f"{name}-s3") else [])


def test_mysqlbackup_matches_oracles_operator_and_can_be_restored(
    kube: Kube, bucket: Bucket, settings: Settings, source: str
) -> None:
    status = new_mysqlbackup(kube, "nightly", clusterName="src", backupProfileName="theirs")
    assert status["status"] == "Completed", status["message"]
    output = status["output"]
    assert output.startswith("nightly-20") and kube.all("pods", f"job-name={output}")
    assert (status["bucket"], status["method"]) == (settings.bucket, "dump-instance/s3")
    admin = kube.secret("src-privsecrets")["clusterAdminUsername"]
    assert status["source"] == f"{admin}@src-0.src-instances.tiphys.svc.cluster.local:3306"
    assert {"startTime", "completionTime", "elapsedTime"} <= set(status)
    keys = {key.removeprefix(f"theirs/nightly/{output}/") for key in bucket.keys(f"theirs/nightly/{output}/")}
    assert layout.DONE in keys and MANIFEST not in keys
    # Like a default MySQL Shell dump, the backup includes the cluster metadata and the operator's accounts.
    described = json.loads(bucket.get(f"theirs/nightly/{output}/{layout.INSTANCE}"))
    assert described["schemas"] == ["mysql_innodb_cluster_metadata", "shop", "tiphys"]
    assert f"'{admin}'@'%'" in described["users"] and "'mysql.sys'@'localhost'" not in described["users"]
    assert b"nightly" in bucket.get(f"theirs/nightly/{output}/shop.sql"), "the job reads as the administrator"

    # Restore by MySQLBackup name and by S3 URL.
    for reference in ("mysqlbackup/nightly", f"s3://{settings.bucket}/theirs/nightly/{output}/"):
        with session(source, 3306, ROOT) as connection:
            query(connection, "DROP SCHEMA shop")
        found = find_foreign(kube, bucket, reference)
        done = restore_from(found, Target(source, ROOT), name=reference, only=[])
        assert (done.backup, done.rows, done.checked) == (reference, 9100, "lengths")
        assert sums(source) == SUMS
    with session(source, 3306, ROOT) as connection:
        assert log_disabled_events(connection) == ["shop.yearly"]
    bucket.put(f"theirs/nightly/{output}/{MANIFEST}", b'{"schema": "tiphys", "tables": []}')
    assert MANIFEST not in find_foreign(kube, bucket, reference).files(), "MySQL Shell's file about a schema tiphys"


def test_unusable_foreign_dump_is_rejected(kube: Kube, bucket: Bucket, settings: Settings, source: str) -> None:
    assert [is_foreign(name) for name in ("latest", "src-20260101-000000")] == [False, False]
    with pytest.raises(BadParameters, match="expected a backup's name, latest, mysqlbackup/NAME"):
        is_foreign("backups/x")
    kube.create(
        "mysqlbackups",
        {
            "apiVersion": "mysql.oracle.com/v2",
            "kind": "MySQLBackup",
            "metadata": {"name": "elsewhere"},
            "spec": {"clusterName": "src", "backupProfile": {"name": "x", "dumpInstance": {"storage": {}}}},
        },
    )
    eventually(lambda: kube.get("mysqlbackups", "elsewhere").get("status"), "the MySQLBackup's status")
    bucket.put("halves/a/@.json", b"{}")
    for reference, message in (
        ("mysqlbackup/nobody", "has no MySQLBackup 'nobody'. Existing MySQLBackups: "),
        ("mysqlbackup/elsewhere", "is Error: .*Only a Completed backup"),
        ("s3://", "full path of the dump's folder"),
        (f"s3://{settings.bucket}/", "full path of the dump's folder"),
        (f"s3://{settings.bucket}/theirs/nightly/", "no @.json"),
        (f"s3://{settings.bucket}/halves/a", "no @.done.json"),
    ):
        with pytest.raises(StepError, match=message):
            find_foreign(kube, bucket, reference)
    done = {"status": "Completed", "output": "elsewhere"}
    remote = {"storage": {"s3": s3(settings, endpoint="https://s3.example.com")}}
    for profile, message in (
        ({"dumpInstance": {"storage": {"persistentVolumeClaim": {}}}}, "uses persistentVolumeClaim, but only s3"),
        ({"dumpInstance": remote}, "stored at https://s3.example.com, but this step uses"),
    ):
        kube.patch("mysqlbackups", "elsewhere", {"status": done}, subresource="status")
        kube.patch("mysqlbackups", "elsewhere", {"spec": {"backupProfile": None}})
        kube.patch("mysqlbackups", "elsewhere", {"spec": {"backupProfile": {"name": "x", **profile}}})
        with pytest.raises(StepError, match=message):
            find_foreign(kube, bucket, "mysqlbackup/elsewhere")


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"clusterName": "nobody", "backupProfileName": "theirs"}, "InnoDBCluster 'nobody' not found"),
        ({"clusterName": "src", "backupProfileName": "ours"}, "the cluster's backupProfiles: theirs"),
        ({"clusterName": "src"}, "one of backupProfileName and backupProfile"),
        ({"clusterName": "src", "backupProfile": {"dumpInstance": {}}}, "spec.backupProfile.name: missing"),
        (
            {
                "clusterName": "src",
                "backupProfile": {
                    "name": "x",
                    "dumpInstance": {"storage": {"persistentVolumeClaim": {"claimName": "c"}}},
                },
            },
            "persistentVolumeClaim, but the local platform supports only s3",
        ),
    ],
)
def test_invalid_mysqlbackup_fails_with_the_reason(kube: Kube, source: str, spec: dict[str, Any], message: str) -> None:
    name = f"bad-{hashlib.sha256(message.encode()).hexdigest()[:8]}"
    status = new_mysqlbackup(kube, name, **spec)
    assert status["status"] == "Error" and message in status["message"], status


def test_operator_backup_gets_a_manifest_and_can_be_restored(
    kube: Kube, bucket: Bucket, settings: Settings, source: str, capfd: pytest.CaptureFixture[str]
) -> None:
    name = "src-20260101-000000"
    with session(source, 3306, ROOT) as connection:
        for statement in LONG:
            query(connection, statement)
    with in_our_pod():
        manifest = back_up_with_operator(kube, bucket, settings, new_request(name))
    assert (manifest.method, manifest.cluster, manifest.pod, manifest.server) == (
        "operator",
        "src",
        "src-0",
        "uuid of src-0",
    )
    assert leftovers(kube, name) == [], "the Secret and the MySQLBackup are deleted"
    assert manifest.owner == US
    with session(source, 3306, ROOT) as connection:
        for table, rows in manifest.tables["shop"].items():
            assert query(connection, f"SELECT COUNT(*) FROM shop.{table}") == [(rows,)]
        assert manifest.gtid_executed == query(connection, "SELECT @@gtid_executed")[0][0].replace("\n", "")
        assert manifest.server_version == query(connection, "SELECT VERSION()")[0][0]
    stored = bucket.keys(backup_prefix(name))
    assert stored[f"{backup_prefix(name)}shop@long_rows@@0.tsv.zst.idx"] == 3 * 8, "as MySQL Shell writes it"
    assert {key.removeprefix(backup_prefix(name)) for key in stored} == {*manifest.files, MANIFEST}
    for file, entry in manifest.files.items():
        assert hashlib.sha256(bucket.get(backup_prefix(name) + file)).hexdigest() == entry.sha256
    assert Manifest.parse(bucket.get(backup_prefix(name) + MANIFEST)) == manifest
    described = json.loads(bucket.get(backup_prefix(name) + layout.INSTANCE))
    assert described["schemas"] == ["shop"] and "'root'@'%'" not in described["users"]
    assert settings.secret_key is not None and settings.secret_key not in "".join(capfd.readouterr())

    with session(source, 3306, ROOT) as connection:
        query(connection, "DROP SCHEMA shop")
        query(connection, "DROP USER shopper")
    found = find_backup(bucket, "latest", "src", "tiphys")
    assert found.prefix == backup_prefix(name)
    done = restore_from(found, Target(source, ROOT), name=name, only=[])
    assert done.rows == sum(manifest.tables["shop"].values())
    assert sums(source) == SUMS
    with session(source, 3306, ROOT) as connection:
        states = dict(query(connection, "SELECT event_name, status FROM information_schema.events"))
        assert states == {"nightly": "ENABLED", "yearly": "REPLICA_SIDE_DISABLED"}
        assert query(connection, "SELECT user FROM mysql.user WHERE user = 'shopper'") == [("shopper",)]


def test_event_status_in_a_dump_of_a_secondary_is_corrected() -> None:
    text = (SAMPLE_DUMP / "shop.sql").read_text()
    assert text.count(" DISABLE ON REPLICA ") == 1
    for clause in ("ENABLE", "DISABLE"):
        corrected = operator_manifest.replace_event_status(text, "`shop`.`yearly`", clause)
        assert corrected == text.replace(" DISABLE ON REPLICA ", f" {clause} ")
        assert operator_manifest.replace_event_status(corrected, "`shop`.`yearly`", "ENABLE") == corrected, (
            "only DISABLE ON REPLICA is replaced"
        )
    assert operator_manifest.replace_event_status(text, "`shop`.`daily`", "ENABLE") == text


def test_retried_step_reuses_its_mysqlbackup(kube: Kube, bucket: Bucket, settings: Settings, source: str) -> None:
    first = new_request("src-20260102-000000", "run-1")
    operator_backup._create(kube, bucket, settings, first)
    manifest = back_up_with_operator(kube, bucket, settings, new_request("src-20260102-000001", "run-1"))
    assert manifest.name == first.name and not bucket.keys(backup_prefix("src-20260102-000001"))


def test_failed_backup_reports_the_cause_and_keeps_only_the_mysqlbackup(
    kube: Kube, bucket: Bucket, settings: Settings, source: str
) -> None:
    name = "src-20260103-000000"
    with pytest.raises(StepError, match=r"operator's backup failed: .*dumpOptions.maxRate: not supported"):
        back_up_with_operator(kube, bucket, settings, new_request(name, maxRate="1M"))
    assert leftovers(kube, name) == [f"mysqlbackups/{name}"], "kept for its log and its events"
    kube.delete("mysqlbackups", name)

    wrong = Settings(**{**vars(settings), "secret_key": "wrong"})
    with pytest.raises(StepError, match="secretKey|SignatureDoesNotMatch"):
        back_up_with_operator(kube, bucket, wrong, new_request(name))
    assert not bucket.keys(backup_prefix(name)) and leftovers(kube, name) == [f"mysqlbackups/{name}"]
    # The Job is suspended after two pods have failed, because a third would wait forever for the deleted Secret.
    eventually(
        lambda: any(
            condition["type"] == "Suspended" and condition["status"] == "True"
            for condition in kube.get("jobs", name)["status"].get("conditions") or []
        ),
        "the Job to be suspended",
    )
    assert [pod["status"]["phase"] for pod in kube.all("pods", f"job-name={name}")] == ["Failed", "Failed"]
    kube.delete("mysqlbackups", name)


def test_backup_succeeds_on_the_operators_second_attempt(
    kube: Kube, bucket: Bucket, settings: Settings, source: str
) -> None:
    request = new_request("src-20260106-000000", "run-2")
    operator_backup._create(kube, bucket, settings, request)
    # While the Job waits for its Secret, put a file into the backup folder so that the first attempt fails.
    bucket.put(f"{backup_prefix(request.name)}@.json", b"{}")
    manifest = back_up_with_operator(kube, bucket, settings, request)
    assert manifest.name == request.name and manifest.rows and leftovers(kube, request.name) == []


def test_backup_times_out_if_the_operator_does_not_start_it(
    platform: Cluster, kube: Kube, bucket: Bucket, settings: Settings, source: str
) -> None:
    name = "src-20260104-000000"
    platform.kill("operator", signal.SIGTERM)
    try:
        with pytest.raises(TimedOut, match="did not start MySQLBackup"):
            back_up_with_operator(
                kube, bucket, settings, new_request(name), Timeouts(start=0.5, look=0.1, progress=0.2)
            )
    finally:
        platform.start("operator")
    assert leftovers(kube, name) == []


def test_stalled_job_is_stopped_and_its_files_are_deleted(
    platform: Cluster, kube: Kube, bucket: Bucket, settings: Settings, source: str
) -> None:
    name = "src-20260105-000000"
    with session(source, 3306, ROOT) as connection:
        query(connection, "LOCK TABLES shop.orders WRITE")  # This lock blocks the backup Job's FLUSH TABLES.
        with pytest.raises(TimedOut, match="wrote nothing for 2 s"):
            back_up_with_operator(
                kube, bucket, settings, new_request(name), Timeouts(start=200, stall=2, look=0.1, progress=0.2)
            )
    assert leftovers(kube, name) == [] and kube.all("pods", f"job-name={name}") == []
    assert not bucket.keys(backup_prefix(name))


def test_dump_that_blocks_a_runbook_is_killed_and_leaves_nothing(
    kube: Kube, bucket: Bucket, settings: Settings, source: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    name = "src-20260107-000000"
    protection = protect_members(
        read_topology(ClusterHandle(kube, "src", ROOT)), ROOT, names_in_secrets(ClusterHandle(kube, "src"))
    )
    waiting = "SELECT 1 FROM performance_schema.threads WHERE processlist_state = 'Waiting for table metadata lock'"
    monkeypatch.setenv("TIPHYS_WORKFLOW", "recover-table-abcde")
    with ThreadPoolExecutor(1) as pool, session(source, 3306, ROOT) as client, session(source, 3306, ROOT) as runbook:
        query(client, "LOCK TABLES shop.orders WRITE")  # The dump waits for this table while it has the instance lock.
        arguments = kube, bucket, settings, new_request(name)
        running = pool.submit(operator_backup.back_up, *arguments, uuid_of=str, parallel=1, protection=protection)
        eventually(lambda: backup_lock_holders(runbook) and query(runbook, waiting), "the dump to start", 200)
        query(runbook, "CREATE SCHEMA work")
        query(runbook, "DROP SCHEMA work")
        with pytest.raises(SnapshotLost, match="another runbook"):
            running.result()
    assert leftovers(kube, name) == [] and not bucket.keys(backup_prefix(name))


def test_init_db_loads_a_tiphys_backup_into_a_new_cluster(
    kube: Kube, bucket: Bucket, settings: Settings, source: str
) -> None:
    topology = read_topology(ClusterHandle(kube, "src", ROOT))
    manifest, _ = own_backup(
        BackupJob(topology, ROOT, bucket, "tiphys", Selection(exclude_users=("root",)), parallel=2)
    )
    dump = {"storage": {"s3": s3(settings, prefix=backup_prefix(manifest.name).rstrip("/"))}}
    new_cluster(kube, "copy", initDB={"dump": dump})
    address = online(kube, "copy")
    assert sums(address) == SUMS
    with session(address, 3306, ROOT) as connection:
        assert query(connection, "SELECT user FROM mysql.user WHERE user = 'shopper'") == [], "loadUsers is off"
        gtids = query(connection, "SELECT @@gtid_executed")[0][0]
        assert gtids, "the load must be in the binary log for members that join later"
        query(connection, "INSERT INTO shop.vacant SELECT * FROM shop.vacant")


def test_unsupported_init_db_makes_the_cluster_invalid(kube: Kube, settings: Settings, source: str) -> None:
    new_cluster(kube, "cloned", initDB={"clone": {"donorUrl": "root@src"}})

    def status() -> str:
        found = kube.get("innodbclusters", "cloned").get("status") or {}
        return str((found.get("cluster") or {}).get("status"))

    eventually(lambda: status() == "INVALID", "INVALID")

    def has_event() -> bool:  # Poll for the event, because the operator creates it after setting the status.
        return any(
            event["involvedObject"]["name"] == "cloned" and "spec.initDB.clone.secretKeyRef" in event["message"]
            for event in kube.all("events")
        )

    eventually(has_event, "the event with the reason")
    with pytest.raises(NotFound):
        kube.get("statefulsets", "cloned")

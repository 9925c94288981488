"""Tests of the advice for a deleted cluster, and of the InnoDBCluster that brings it back."""

import json
import shlex
import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.policy.declaration import BACKUP_SCHEDULE, DRILLS, ENVIRONMENT, JOIN_GUARD, PROTECTED
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.operations.creation.first_volume import find_missing_first_volume
from steps.core.advice import Risk, take_offered
from steps.core.errors import FoundCritical, Refused
from steps.orchestration.manifest import run_manifest
from steps.runbooks.backup.operator.manifest import Origin, write_manifest
from steps.runbooks.check_all_clusters.step import check_all_clusters
from steps.runbooks.check_cluster.step import check_cluster
from steps.runbooks.deploy_cluster import step
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.programs.needed_programs import require
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

BACKUP = "shop-20261121-163000"
CAREFUL = {ENVIRONMENT: "production", DRILLS: "forbidden"}
LABELS = {**CAREFUL, BACKUPS_LABEL: "on", PROTECTED: "on", JOIN_GUARD: "off"}


class Waiting(Exception):
    """Ends the step when it begins to wait for the operator."""


@pytest.fixture(autouse=True)
def environment(kube, bucket, monkeypatch, tmp_path):
    def wait(*_, **__):
        raise Waiting

    monkeypatch.setattr(step, "wait_until", wait)
    monkeypatch.setattr(Bucket, "from_environment", lambda connections=1: Bucket(bucket.client, bucket.name))
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    monkeypatch.setenv("S3_BUCKET", bucket.name)
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    add(kube, "Secret", "admin", stringData={"rootPassword": "old"})
    take_offered()
    yield
    take_offered()


def add(kube, kind, name, **fields):
    metadata = {"name": name, "labels": {CLUSTER_LABEL: "shop"}}
    return kube.create(f"{kind.lower()}s", {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields})


def add_claims(kube, count, volume="bound", first=0):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "9Gi"}}, "volumeName": volume}
    for ordinal in range(first, count):
        add(kube, "PersistentVolumeClaim", f"datadir-shop-{ordinal}", spec=spec)


def next_second():
    second = datetime.now(UTC).second
    eventually(lambda: datetime.now(UTC).second != second)


def shop(**spec):
    cluster = new_cluster("shop", ClusterRequest(5, 1, "8.4.2", "max_connections=777", "9Gi"))
    cluster["metadata"] |= {
        "labels": LABELS,
        "annotations": {BACKUP_SCHEDULE: "0 * * * *", "tiphys.dev/prune-backups": "keep-monthly=84"},
    }
    cluster["spec"] |= {"secretName": "admin", **spec}
    return cluster


def back_up(bucket, cluster, without=(), **fields):
    for path in SAMPLE_DUMP.iterdir():
        bucket.put(backup_prefix(BACKUP) + path.name, path.read_bytes())
    stored = {key: value for key, value in SourceSpec.of(cluster).to_json().items() if key not in without}
    manifest = replace(write_manifest(bucket, BACKUP, Origin("shop", "tiphys")), cluster_spec=stored)
    fields = {"begin": datetime.now(UTC).isoformat(), "serverVersion": "8.4.2", **fields}
    bucket.put(backup_prefix(BACKUP) + MANIFEST, json.dumps(json.loads(manifest.dump()) | fields).encode())


def deploy(kube, cluster="shop", **parameters):
    with pytest.raises(Waiting):
        step.deploy_cluster.call(namespace="tiphys", cluster=cluster, **parameters)
    return kube.cluster(cluster)


def check():
    with pytest.raises(FoundCritical):
        check_cluster.function("tiphys", "shop", "critical", False)
    return take_offered()


def run_kubectl(advice):
    for command in advice.manual.splitlines()[1:]:
        subprocess.run([require("kubectl"), *shlex.split(command)[1:]], check=True, timeout=120)


def test_advice_restores_the_version_spec_labels_and_secret(kube, bucket):
    add_claims(kube, 5)
    back_up(bucket, shop())
    cure, removal = check()
    assert (cure.runbook, removal.risk) == ("deploy-cluster", Risk.DATA_LOSS)
    cluster = deploy(kube, **cure.parameters)
    assert shop().spec.items() <= cluster.spec.items()
    assert (cluster.labels, cluster.annotations) == (LABELS, shop().annotations)
    assert not kube.find("secrets", "shop-root")


def test_parameters_and_declarations_win_also_in_a_retry(kube, bucket, monkeypatch):
    monkeypatch.setenv("TIPHYS_WORKFLOW", "deploy-1")
    kube.create("workflows", run_manifest("deploy-1", "deploy-cluster", "submit", {}, None))
    add_claims(kube, 7)
    add(kube, "ConfigMap", "tiphys-clusters", data={"shop": "labels: {backups: off}"})
    back_up(bucket, shop())
    next_second()
    parameters = {"version": "8.4.3", "mycnf": "back_log=9", "drills": "allowed"}
    cluster = deploy(kube, **parameters)
    assert (cluster.server_count, cluster.version, cluster.labels[DRILLS]) == (7, "8.4.3", "allowed")
    assert "back_log" in cluster.mycnf and "777" in cluster.mycnf
    assert BACKUPS_LABEL not in cluster.labels
    assert deploy(kube, **parameters) == cluster


def test_archiving_continues_with_a_backup_that_has_no_labels(kube, bucket):
    add_claims(kube, 1)
    back_up(bucket, shop(), without=("labels", "annotations", "secretName"))
    bucket.put("binlogs/tiphys/shop/20260101-000000-abc/history.json", b"{}")
    assert deploy(kube).labels == {**CAREFUL, BINLOGS_LABEL: "on", JOIN_GUARD: "on"}


@pytest.mark.parametrize("backup", [None, {"begin": "2020-01-01T00:00:00Z"}, {"owner": "another"}])
def test_unknown_version_is_asked_for(kube, bucket, monkeypatch, backup):
    add_claims(kube, 4)
    if backup:
        back_up(bucket, shop(), **backup)
    else:
        monkeypatch.delenv("S3_BUCKET")
    with pytest.raises(Refused, match="Set version"):
        deploy(kube)
    assert not kube.clusters()
    words = shlex.split(check()[0].manual.splitlines()[-1].replace("LAST_VERSION", "8.4.1"))
    cluster = deploy(kube, **dict(word.split("=") for word in words if "=" in word))
    assert (cluster.server_count, cluster.version) == (4, "8.4.1")
    assert CAREFUL.items() <= cluster.labels.items()


@pytest.mark.parametrize(
    ("spec", "reason"),
    [({"podSpec": {"hostNetwork": True}}, "encrypted backup"), ({"serviceAccountName": "gone"}, "ServiceAccount gone")],
)
def test_unusable_spec_is_refused(kube, bucket, spec, reason):
    add_claims(kube, 1)
    back_up(bucket, shop(**spec))
    with pytest.raises(Refused, match=reason):
        deploy(kube)
    assert not kube.clusters()


@pytest.mark.parametrize(
    ("recorded", "parameters", "reason"),
    [
        ("8.4.2", {"version": "9.7"}, "no way back"),
        ("8.4.2", {"version": "9.7.4"}, "no way back"),
        ("9.7.4", {"version": "8.4", "accept": "series"}, "cannot open"),
        ("8.0.40", {"version": "8.0.39"}, "cannot open"),
    ],
)
def test_another_series_than_the_backups_is_refused(kube, bucket, recorded, parameters, reason):
    add_claims(kube, 1)
    back_up(bucket, shop(version=recorded), serverVersion=recorded)
    with pytest.raises(Refused, match=reason) as refused:
        deploy(kube, **parameters)
    assert not kube.clusters()
    assert deploy(kube, **refused.value.advice[0].parameters).version == recorded


def test_upgrade_after_the_backup_can_be_stated(kube, bucket):
    add_claims(kube, 1)
    back_up(bucket, shop())
    assert deploy(kube, version="9.7.4", accept="series").version == "9.7.4"


def test_cluster_without_a_backup_gets_scheduled_backups(kube):
    add_claims(kube, 1)
    assert deploy(kube, version="9.7.4").labels[BACKUPS_LABEL] == "on"


def test_nothing_is_created_without_the_first_volume(kube, bucket):
    add_claims(kube, 3, first=1)
    back_up(bucket, shop())
    with pytest.raises(Refused, match="data of shop is on PVC datadir-shop-1, datadir-shop-2") as refused:
        deploy(kube)
    assert not kube.clusters()
    assert check()[0].manual == refused.value.advice[0].manual
    assert [(each.risk, "delete" in each.manual) for each in refused.value.advice] == [
        ("none", False),
        ("data-loss", True),
    ]


@pytest.mark.parametrize(
    ("is_rebuilt", "members", "is_missing"),
    [(False, ["shop-0"], True), (False, ["shop-0", "shop-1"], False), (False, [], False), (True, ["shop-0"], False)],
)
def test_running_group_lacks_the_old_data_only_if_it_began_on_a_new_volume(kube, is_rebuilt, members, is_missing):
    add_claims(kube, 3, first=1)
    next_second()
    cluster = Cluster(kube.create("innodbclusters", shop()))
    add_claims(kube, 1)
    group_created = datetime.now(UTC) + timedelta(minutes=-1 if is_rebuilt else 1)
    cluster["status"] = {"createTime": group_created.strftime("%Y-%m-%dT%H:%M:%SZ")}
    assert bool(find_missing_first_volume(ClusterHandle(kube, "shop"), cluster, 3, members)) is is_missing


def test_sync_without_the_root_secret_gets_advice_that_creates_it(kube):
    add_claims(kube, 5)
    next_second()
    kube.create("innodbclusters", shop(secretName="gone"))
    cure = check()[0]
    deploy(kube, cluster=cure.parameters["cluster"])
    assert cure.runbook == "deploy-cluster" and kube.secret("gone")["rootPassword"]


def test_claim_that_was_never_bound_is_not_an_old_volume(kube):
    add_claims(kube, 1, volume="")
    assert check_all_clusters.function("tiphys").health == "ok"
    assert deploy(kube).labels[ENVIRONMENT] == "test"


def test_manifest_with_too_few_servers_is_refused_until_it_has_all(kube, bucket):
    add_claims(kube, 5)
    back_up(bucket, shop())
    next_second()
    kube.create("innodbclusters", shop(instances=3))
    pod = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "mysql", "image": "mysql"}]}}
    spec = {"replicas": 3, "selector": {"matchLabels": {"a": "b"}}, "template": pod}
    add(kube, "StatefulSet", "shop", apiVersion="apps/v1", spec=spec)
    with pytest.raises(Refused, match="needs 5 servers") as refused:
        deploy(kube)
    run_kubectl(refused.value.advice[0])
    assert deploy(kube).server_count == kube.get("statefulsets", "shop")["spec"]["replicas"] == 5


def test_hourly_check_warns_until_the_volumes_are_removed(kube):
    add_claims(kube, 1)
    assert check_all_clusters.function("tiphys").health == "warning"
    kube.patch("persistentvolumeclaims", "datadir-shop-0", {"metadata": {"finalizers": []}})
    run_kubectl(take_offered()[-1])
    assert check_all_clusters.function("tiphys").health == "ok"


def test_hourly_check_fails_for_a_declared_cluster(kube, bucket):
    add_claims(kube, 1)
    back_up(bucket, shop())
    add(kube, "ConfigMap", "tiphys-clusters", data={"shop": "labels: {backups: on}"})
    with pytest.raises(FoundCritical):
        check_all_clusters.function("tiphys")
    assert take_offered()[0].runbook == "deploy-cluster"

"""Tests of the restore steps with the `like` option, against an API server and S3."""

import base64
import hashlib
import json
from dataclasses import replace

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.encryption import Cipher, Keyring
from steps.backups.like import planned_servers
from steps.backups.scratch.cluster import create_or_resume
from steps.backups.scratch.records import VerificationRequest
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import DRILLS_LABEL, ENVIRONMENT_LABEL
from steps.cluster.model.policy.expiry import expiry_of
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import BadParameters, Refused
from steps.runbooks.backup.operator.manifest import Origin, write_manifest
from steps.runbooks.deploy_cluster.step import create_or_update
from steps.runbooks.restore import find_backup as find_module
from steps.runbooks.restore.create_copy import create_copy
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.step import restore
from steps.runbooks.verify_backup.step import read_manifest, with_manifest
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.cluster.chart_cluster import RESOURCES, certificate, chart_cluster, placement
from tests.help.cluster.profiles import set_profiles
from tests.help.drills.journal import make_book
from tests.help.mysql.releases import INSTALLED

PLAIN, ENCRYPTED = "shop-20261121-163000", "shop-20261121-163001"
KEY = {"TIPHYS_BACKUP_KEY": base64.b64encode(bytes(32)).decode()}
PRODUCTION = {ENVIRONMENT_LABEL: "production", DRILLS_LABEL: "allowed"}
PRIVILEGED = {"containers": [{"name": "mysql", "securityContext": {"privileged": True}}]}


def add(kube, kind, name, **fields):
    kube.create(f"{kind.lower()}s", {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields})


def add_certificate(kube, name, *clusters):
    hosts = [f"*.{cluster}-instances.tiphys.svc.cluster.local" for cluster in clusters]
    add(kube, "Secret", name, stringData={"tls.crt": certificate(*hosts)})


def add_dependencies(kube, *certified):
    add_certificate(kube, "shop-tls", *(certified or ("shop", "copy")))
    add(kube, "Secret", "shop-ca", stringData={"ca.pem": certificate("ca")})
    for name in ("shop-router-tls", "shop-keyring"):
        add(kube, "Secret", name)
    add(kube, "ServiceAccount", "shop-sa")
    add(kube, "ConfigMap", "web")
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    add(kube, "PersistentVolumeClaim", "keyrings", spec=claim)


@pytest.fixture(autouse=True)
def namespace(kube, bucket, monkeypatch):
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: Bucket(bucket.client, bucket.name))
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    monkeypatch.setattr(find_module, "_check_cluster_is_empty", lambda *_, **__: None)
    yield
    for resource in (
        "innodbclusters",
        "secrets",
        "serviceaccounts",
        "services",
        "configmaps",
        "persistentvolumeclaims",
    ):
        for found in kube.all(resource):
            kube.patch(resource, found["metadata"]["name"], {"metadata": {"finalizers": []}})
            kube.delete(resource, found["metadata"]["name"])


@pytest.fixture(scope="module")
def dumps(bucket):
    """Store two copies of the sample dump: one unencrypted, as the operator writes it, and one encrypted.

    Return the manifest and cipher of each copy, keyed by whether the copy is encrypted.
    """
    cipher, files = Cipher.new(Keyring.read(KEY), ENCRYPTED), {}
    for path in SAMPLE_DUMP.iterdir():
        bucket.put(backup_prefix(PLAIN) + path.name, path.read_bytes())
    plain = write_manifest(
        bucket,
        PLAIN,
        Origin("shop", "tiphys"),
    )
    for name, file in plain.files.items():
        content = cipher.seal(name, bucket.get(backup_prefix(PLAIN) + name))
        bucket.put(backup_prefix(ENCRYPTED) + name, content)
        files[name] = replace(file, size=len(content), sha256=hashlib.sha256(content).hexdigest())
    return {False: (plain, None), True: (replace(plain, name=ENCRYPTED, files=files), cipher)}


@pytest.fixture
def back_up(bucket, dumps, monkeypatch):
    """A function that stores a cluster's spec in a sample backup (plain or encrypted) and returns the backup's name.

    If the cluster is None, the backup gets no spec.
    """

    def store(cluster, *, encrypted=False):
        monkeypatch.setenv("TIPHYS_BACKUP_KEY", KEY["TIPHYS_BACKUP_KEY"] if encrypted else "")
        manifest, cipher = dumps[encrypted]
        content = replace(manifest, cluster_spec=cluster and SourceSpec.of(cluster).to_json()).dump()
        bucket.put(backup_prefix(manifest.name) + MANIFEST, cipher.seal_manifest(content) if cipher else content)
        return manifest.name

    return store


def run(command, **values):
    values = {"namespace": "tiphys", "cluster": "copy", "backup": PLAIN, **values}
    arguments = [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]
    with command.make_context(command.name, arguments) as context:
        return command.call(**context.params)


def deploy(kube, like="backup", clone="auto", **values):
    """Run the steps that find a backup and create a copy of its source cluster. Return the new cluster.

    Also check that deploy-cluster would leave that cluster unchanged.
    """
    found = run(find_backup, like=like, clone=clone, **values)
    from_backup = {"start_with": found.servers, "version": found.version, "mycnf": found.overrides, "role": found.role}
    run(create_copy, like=like, **{**values, **from_backup})
    request = ClusterRequest(found.servers, found.routers, found.version, found.mycnf, found.storage)
    assert create_or_update(ClusterHandle(kube, "copy"), request, earlier=None) == "unchanged"
    return kube.cluster("copy")


def assert_nothing_created(kube):
    assert (kube.find("innodbclusters", "copy"), kube.find("secrets", "copy-root")) == (None, None)


@pytest.mark.variation
@pytest.mark.parametrize("encrypted", [False, True])
def test_copy_reproduces_a_source_that_is_gone(kube, back_up, encrypted):
    source = chart_cluster(PRODUCTION)
    backup = back_up(source, encrypted=encrypted)
    add_dependencies(kube)
    copy = deploy(kube, backup=backup)
    same = ("instances", "datadirVolumeClaimTemplate", "mycnf", "serviceAccountName", "metrics")
    for field in (*same, "tlsUseSelfSigned", "tlsSecretName", "tlsCASecretName", "podAnnotations"):
        assert copy["spec"][field] == source["spec"][field], field
    assert copy["spec"]["podSpec"] == {"containers": [{"name": "mysql", "resources": RESOURCES}], **placement("copy")}
    assert copy["metadata"]["labels"] == {ENVIRONMENT_LABEL: "production", DRILLS_LABEL: "forbidden"}
    assert copy["spec"]["router"].items() >= source["spec"]["router"].items()
    assert kube.secret("copy-root")["rootPassword"]
    assert deploy(kube, backup=backup)["metadata"]["uid"] == copy["metadata"]["uid"]


@pytest.mark.variation
def test_parameters_that_differ_from_their_defaults_win_over_a_live_cluster(kube, back_up):
    back_up(None)
    kube.create("innodbclusters", chart_cluster())
    add_dependencies(kube)
    values = {"like": "shop", "servers": 1, "routers": 0, "storage": "9Gi", "mycnf": "max-connections=50"}
    spec = deploy(kube, **values)["spec"]
    assert (spec["instances"], spec["router"]["instances"]) == (1, 0)
    assert spec["mycnf"] == "[mysqld]\nmax_connections=50\nwait_timeout=900\n"
    claim = spec["datadirVolumeClaimTemplate"]
    assert (claim["storageClassName"], claim["resources"]["requests"]["storage"]) == ("fast", "9Gi")
    assert deploy(kube, **values)["spec"] == spec
    with pytest.raises(Refused, match="different server settings"):
        deploy(kube, **{**values, "mycnf": "max_connections=51"})


@pytest.mark.variation
def test_counts_that_equal_the_defaults_win_if_they_are_given(kube, back_up):
    back_up(new_cluster("shop", ClusterRequest(1, 0)))
    copy = deploy(kube, servers=3, routers=2)
    assert (copy.server_count, copy.router_count) == (3, 2)


@pytest.mark.variation
@pytest.mark.parametrize(
    ("other", "options", "role"),
    [
        (None, {}, "successor"),
        (None, {"until": "backup"}, "successor"),
        (None, {"schemas": "shop"}, "copy"),
        (None, {"from_namespace": "tiphys"}, "copy"),
        ({"name": "shop"}, {}, "copy"),
        ({"name": "shop"}, {"role": "successor"}, "successor"),
        ({"name": "shop2", "annotations": {"tiphys.dev/succeeds": "shop"}}, {}, "copy"),
    ],
)
def test_only_the_replacement_of_a_lost_cluster_is_a_successor(kube, back_up, monkeypatch, other, options, role):
    monkeypatch.setattr("steps.backups.mirror.location.installation_id", lambda: "another")
    source = new_cluster("shop", ClusterRequest(1, 0))
    back_up(source)
    if other:
        kube.create("innodbclusters", {**source, "metadata": other})
    found = run(find_backup, **options)
    assert (found.role, found.like) == (role, "backup" if role == "successor" else "")


@pytest.mark.variation
def test_successor_is_production_if_its_source_became_that_after_the_backup(kube, back_up):
    back_up(new_cluster("shop", ClusterRequest(1, 0)))
    kube.create("innodbclusters", new_cluster("shop", ClusterRequest(1, 0, environment="production")))
    assert deploy(kube, role="successor").labels[ENVIRONMENT_LABEL] == "production"


@pytest.mark.variation
def test_copy_is_not_production_and_gets_no_label_that_a_service_selects(kube, back_up):
    source = new_cluster("shop", ClusterRequest(1, 0, environment="production"))
    source.spec["podLabels"] = {"database": "orders", "team": "sales"}
    back_up(source)
    ports = [{"port": 3306}]
    add(kube, "Service", "orders", spec={"selector": {"database": "orders", "component": "mysqld"}, "ports": ports})
    add(kube, "Service", "web", spec={"selector": {"team": "sales", "app": "web"}, "ports": ports})
    assert run(find_backup, like="backup", role="copy").not_copied == "podLabels.database"
    copy = deploy(kube, role="copy")
    assert (copy.labels[ENVIRONMENT_LABEL], copy.spec["podLabels"]) == ("test", {"team": "sales"})


def test_cloned_copy_starts_with_one_server_and_records_the_size_of_its_source(kube, back_up):
    back_up(chart_cluster())
    add_dependencies(kube)
    copy = deploy(kube, clone="always")
    assert (copy["spec"]["instances"], planned_servers(copy)) == (1, 5)


def test_copy_is_reported_as_created_only_by_the_run_that_created_it(kube, back_up, monkeypatch):
    back_up(chart_cluster())
    add_dependencies(kube)
    found = run(find_backup, like="backup")
    request = ClusterRequest(found.servers, found.routers, found.version, found.mycnf, found.storage)
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-first")
    run(create_copy, like="backup", start_with=found.servers, version=found.version)
    assert create_or_update(ClusterHandle(kube, "copy"), request, earlier=None) == "created"
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-second")
    assert create_or_update(ClusterHandle(kube, "copy"), request, earlier=None) == "unchanged"


@pytest.mark.variation
def test_copy_is_temporary_before_it_is_deployed(kube, back_up):
    back_up(chart_cluster())
    add_dependencies(kube)
    run(create_copy, like="backup", start_with=1, ttl="1h")
    assert expiry_of(kube.cluster("copy"))


def test_all_missing_objects_are_named_before_anything_is_created(kube, back_up):
    back_up(chart_cluster())
    with pytest.raises(Refused) as refusal:
        deploy(kube)
    assert (
        "create ConfigMap web, PersistentVolumeClaim keyrings, Secret shop-ca, Secret shop-keyring, "
        "Secret shop-router-tls, Secret shop-tls, ServiceAccount shop-sa in namespace tiphys"
    ) in str(refusal.value)
    assert_nothing_created(kube)


def test_certificate_for_other_pods_is_refused_until_the_copy_has_its_own(kube, back_up):
    back_up(chart_cluster())
    add_dependencies(kube, "shop")
    with pytest.raises(Refused, match=r"not valid for pod copy-0.*\*\.copy-instances\.tiphys\.svc.*Secret copy-tls"):
        deploy(kube)
    assert_nothing_created(kube)
    add_certificate(kube, "copy-tls", "copy")
    spec = deploy(kube)["spec"]
    assert (spec["tlsSecretName"], spec["tlsCASecretName"]) == ("copy-tls", "shop-ca")


@pytest.mark.parametrize(
    ("like", "message"), [("backup", "does not contain an InnoDBCluster spec"), ("gone", "no InnoDBCluster gone")]
)
def test_like_without_a_spec_is_an_error(kube, back_up, like, message):
    back_up(None)
    with pytest.raises(BadParameters, match=message):
        deploy(kube, like)
    assert_nothing_created(kube)


def test_like_is_refused_for_an_existing_cluster_and_without_create(kube, back_up):
    back_up(chart_cluster())
    create_or_update(ClusterHandle(kube, "copy"), ClusterRequest(1, 0), earlier=None)
    with pytest.raises(Refused, match="like applies only to a new cluster"):
        deploy(kube)
    with pytest.raises(BadParameters, match="Set create=true"):
        run(restore, like="backup")


@pytest.mark.variation
def test_privileged_spec_is_accepted_only_from_an_encrypted_backup(kube, back_up):
    add_dependencies(kube)
    back_up(chart_cluster(podSpec=PRIVILEGED))
    with pytest.raises(Refused, match=r"securityContext\.privileged.*only from an encrypted backup"):
        deploy(kube)
    assert_nothing_created(kube)
    back_up(chart_cluster(podSpec=PRIVILEGED), encrypted=True)
    assert deploy(kube, backup=ENCRYPTED)["spec"]["podSpec"] == PRIVILEGED


def test_restore_without_like_keeps_its_defaults_and_names_what_the_copy_lacks(back_up, capsys):
    back_up(chart_cluster(PRODUCTION))
    found = run(find_backup, role="copy")
    assert (found.servers, found.routers, found.storage, found.mycnf) == (3, 2, "5Gi", "")
    lacks = {"TLS certificates", "serviceAccountName", "podSpec.tolerations", "keyring", "readReplicas"}
    assert lacks <= set(found.not_copied.split(", ")) and "mycnf[max_connections]" in found.not_copied
    events = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    (warning,) = [event["message"] for event in events if event["event"] == "warning-given"]
    assert "like=backup" in warning


@pytest.mark.parametrize(("encrypted", "dependencies"), [(True, True), (True, False), (False, True)])
def test_scratch_cluster_of_a_deleted_source_uses_its_account_only_if_that_is_safe(
    kube, bucket, back_up, encrypted, dependencies
):
    name = back_up(chart_cluster(), encrypted=encrypted)
    make_book(kube)
    if dependencies:
        add_dependencies(kube)
    order = VerificationRequest("run", "tiphys", "shop", name, "", "full", "2026-11-22T00:00:00+00:00", scratch="scr")
    order = with_manifest(order, read_manifest(bucket, backup_prefix(name) + MANIFEST, name))
    spec = create_or_resume(kube, order, "run")["spec"]
    assert spec.get("serviceAccountName") == ("shop-sa" if encrypted and dependencies else None)
    assert (spec["version"], spec["mycnf"]) == (INSTALLED, chart_cluster()["spec"]["mycnf"])
    assert spec["datadirVolumeClaimTemplate"]["resources"]["requests"]["storage"] == "200Gi"


@pytest.mark.variation
def test_copy_takes_another_class_less_memory_and_a_profile(kube, back_up):
    source = chart_cluster()
    source["spec"]["mycnf"] += "innodb_buffer_pool_size=24G\n"
    back_up(source)
    add_dependencies(kube)
    set_profiles(kube, site={"imageRepository": "registry.example.com/mysql"})
    values = {"memory": "2Gi", "storage_class": "slow", "profile": "site"}
    size = run(find_backup, like="backup", dry_run=True, **values).size
    assert "memory 2Gi" in size and "storage class slow" in size
    assert_nothing_created(kube)
    copy = deploy(kube, **values)
    assert copy.spec["imageRepository"] == "registry.example.com/mysql"
    claim = source["spec"]["datadirVolumeClaimTemplate"]
    assert copy.spec["datadirVolumeClaimTemplate"] == claim | {"storageClassName": "slow"}
    assert "24G" not in copy.mycnf and "wait_timeout=900" in copy.mycnf


@pytest.mark.variation
def test_dry_run_refuses_a_copy_that_could_not_start(kube, back_up):
    back_up(chart_cluster())
    with pytest.raises(Refused, match="Secret shop-ca"):
        run(find_backup, like="backup", dry_run=True)


@pytest.mark.variation
def test_zones_and_the_fields_of_a_profile_are_not_reported_as_lacking(kube, back_up):
    source = new_cluster("shop", ClusterRequest(3, 2))
    source.spec["podSpec"]["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"].pop()
    source.spec["imageRepository"] = "registry.example.com/mysql"
    back_up(source)
    assert run(find_backup, role="copy").not_copied == "imageRepository"
    set_profiles(kube, default={"imageRepository": "registry.example.com/mysql"})
    assert run(find_backup, role="copy").not_copied == ""


@pytest.mark.variation
def test_plan_refuses_a_plain_backup_unless_it_is_accepted(back_up, monkeypatch):
    def plan(name, **options):
        return run(restore, backup=name, create=True, dry_run=True, **options).plan

    assert "Warning" not in plan(back_up(None))
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", KEY["TIPHYS_BACKUP_KEY"])
    assert f"Warning: The backup {PLAIN} is not encrypted" in plan(PLAIN, accept="unencrypted")
    with pytest.raises(Refused, match="accept=unencrypted"):
        plan(PLAIN)
    assert "Warning" not in plan(back_up(None, encrypted=True))

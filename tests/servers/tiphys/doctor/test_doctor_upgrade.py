"""Tests of the upgrade steps that `doctor` names for an installation of 0.9.0."""

import json
import shlex
from importlib.metadata import version

import pytest

from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.keys import new_key
from tests.help.local.apiserver import needs_kubectl
from tests.help.mysql.group import as_new
from tests.help.mysql.tls import issued, present
from tests.help.server_fixtures import own_kube
from tests.help.tiphys.install import ARGO, MERGE, connect, install, named, small_pack, tiphys
from tiphys.doctor import check_upgrade
from tiphys.install import applyset, existing, pack

pytestmark = pytest.mark.variation

__all__ = ["own_kube", "present", "small_pack"]

OURS = {"app.kubernetes.io/part-of": "tiphys"}
OWN_IMAGE = "registry.example.com/step"


def make_old(kube):
    for template in kube.all("workflowtemplates"):
        old = json.loads(json.dumps({"spec": template["spec"]}).replace(version("tiphys"), "0.9.0"))
        patch(kube, named(ARGO, "WorkflowTemplate", template["metadata"]["name"]), old)


def patch(kube, item, body):
    kube.call("PATCH", kube.path_of(item), body, content_type=MERGE)


@pytest.fixture
def team(own_api, monkeypatch, small_pack):
    kube = connect(own_api, monkeypatch, "tiphys")
    install(f"--kit --step-image {OWN_IMAGE}")
    make_old(kube)
    return kube


def steps(kube, image=OWN_IMAGE):
    objects = pack.load(pack.InstallOptions(step_image=image), kube.namespace).objects
    return list(check_upgrade.check(kube, existing.read(kube), objects))


def follow(api, finding):
    for words in (shlex.split(command)[1:] for command in finding.fix):
        if "create" in words:  # The local API server does not accept Roles in kubectl's protobuf format.
            api.kubectl("create", "-f", "-", given=api.kubectl(*words, "--dry-run=client", "-o", "yaml"))
        else:
            api.kubectl(*words)


def test_only_an_old_installation_that_needs_a_step_gets_a_finding(team):
    assert steps(team) == []
    labels = {"tiphys.dev/template": "rotate-credentials"}
    team.create_object(named(ARGO, "Workflow", "rotation", metadata={"labels": labels}, spec={}))
    assert "keep-old=true" in tiphys("doctor --skip-image", code=31)
    assert "keep-old=true" in tiphys("install --no-wait --force-conflicts")
    assert steps(team) == []


def test_former_default_image_and_kustomize_need_the_name(team):
    (preloaded,) = steps(team, "ghcr.io/tiphys/step")
    assert f"ghcr.io/tiphys/step:{version('tiphys')}" in preloaded.text
    team.delete_object(team.find_object(named("v1", "ConfigMap", applyset.PARENT)))
    (kustomize,) = steps(team)
    assert "registry.invalid/tiphys/step" in kustomize.text


def test_removed_setting_concerns_only_helm(team):
    settings = named("v1", "ConfigMap", "tiphys-settings")
    patch(team, settings, {"data": {"mysql-tls-verify": "on"}})
    assert steps(team) == []
    patch(team, settings, {"metadata": {"labels": {applyset.MANAGED_BY: "Helm"}}})
    (finding,) = steps(team)
    assert "settings.mysql-tls-verify" in finding.text


@needs_kubectl
def test_printed_command_saves_the_namespace_from_pruning(team, own_api):
    def pruned():
        settings = named("v1", "ConfigMap", "example", metadata={"labels": OURS})
        options = ("--prune", "--prune-allowlist=core/v1/Namespace", "-l", "app.kubernetes.io/part-of=tiphys")
        return own_api.kubectl("apply", "--dry-run=client", *options, "-f", "-", given=json.dumps(settings))

    own_api.kubectl("apply", "-f", str(pack.folder() / "namespace.yaml"))
    assert "namespace/tiphys pruned" in pruned()
    patch(team, named("v1", "Namespace", "tiphys"), {"metadata": {"labels": {applyset.PART_OF: "applyset-mine-v1"}}})
    (finding,) = steps(team)
    follow(own_api, finding)
    assert "namespace/tiphys" not in pruned() and steps(team) == []


@needs_kubectl
def test_account_of_a_custom_runbook_needs_port_forwards(team, own_api):
    team.create_object(
        named(ARGO, "WorkflowTemplate", "mine", metadata={"labels": OURS}, spec={"serviceAccountName": "dba"})
    )
    (finding,) = steps(team)
    assert finding.text.endswith(" to dba")
    follow(own_api, finding)
    assert steps(team) == []


def test_move_needs_a_ca_or_a_fingerprint(team):
    cluster = named("mysql.oracle.com/v2", "InnoDBCluster", "shop", spec={"secretName": "shop", "instances": 1})
    team.create_object(cluster)
    move = {"cluster": "shop", "uid": team.find_object(cluster)["metadata"]["uid"], "secret": "old", "has_gtids": True}
    record = json.dumps(move | {"id": "", "login": "", "server": ""})
    patch(team, cluster, {"metadata": {"annotations": {"tiphys.dev/move": record}}})
    assert "the moves could not be checked" in steps(team)[0].text
    team.create_object(named("v1", "Secret", "old", stringData={"host": "db.example.com"}))
    (finding,) = steps(team)
    assert "the move into shop" in finding.text
    patch(team, named("v1", "Secret", "old"), {"stringData": {"fingerprint": "00" * 32}})
    assert steps(team) == []


def test_only_a_server_without_tls_stops_the_upgrade(present, team):
    present(issued(subject="other", days=-1))
    assert steps(team) == []
    present(None)
    output = tiphys("install --no-wait --force-conflicts", code=1)
    assert "offers no TLS" in output and "nothing was installed" in output


def test_plain_backups_and_binlogs_concern_only_an_installation_with_a_key(team, server, empty_bucket, monkeypatch):
    location = {"endpoint": empty_bucket.client.meta.endpoint_url, "region": "us-east-1", "bucket": empty_bucket.name}
    team.create_object(
        named("v1", "Secret", "tiphys-s3", stringData=location | {"accessKey": "key", "secretKey": "secret-of-tests"})
    )
    team.create_object(
        named("mysql.oracle.com/v2", "InnoDBCluster", "shop", spec={"secretName": "shop", "instances": 1})
    )
    as_new(server)
    sql(server, "CREATE SCHEMA shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY)")
    shop = Archived([server], empty_bucket, "shop")
    plain = shop.back_up()
    assert steps(team) == []

    key = new_key()
    team.create_object(named("v1", "Secret", "tiphys-backup-key", stringData={"key": key}))
    with shop.archiving(), monkeypatch.context() as with_key:
        with_key.setenv("TIPHYS_BACKUP_KEY", key)
        before_plain_binlogs = shop.back_up()
        shop.commit("INSERT INTO shop.orders VALUES (1)")
    (finding,) = steps(team)
    assert plain in finding.text and before_plain_binlogs in finding.text and "tiphys submit backup" in finding.fix[0]

    monkeypatch.setenv("TIPHYS_BACKUP_KEY", key)
    newest = shop.back_up()
    (finding,) = steps(team)
    assert newest not in finding.text and not finding.fix

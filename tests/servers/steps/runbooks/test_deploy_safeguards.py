"""Tests of the labels that deploy-cluster gives a new cluster, and of who may allow drills."""

import pytest

from steps.backups.restoring import stored_request
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import Refused
from steps.orchestration.manifest import run_manifest
from steps.runbooks.deploy_cluster.earlier import Earlier
from steps.runbooks.deploy_cluster.step import create_or_update
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.

variation = pytest.mark.variation

TEST = {"environment": "test", "drills": "forbidden", "backups": "on"}
PRODUCTION = TEST | {"environment": "production", "protected": "on", "binlogs": "on", "incidents": "on"}


@pytest.fixture(autouse=True)
def with_bucket(monkeypatch):
    monkeypatch.setenv("S3_BUCKET", "backups")


def deploy(kube, **parameters):
    create_or_update(ClusterHandle(kube, "shop"), ClusterRequest(3, 2, **parameters))
    return {key.removeprefix("tiphys.dev/"): value for key, value in kube.cluster("shop").labels.items()}


def start_run(kube, monkeypatch, trigger):
    kube.create("workflows", run_manifest(trigger, "deploy-cluster", trigger, {}, None))
    monkeypatch.setenv("TIPHYS_WORKFLOW", trigger)


@pytest.mark.quick_cases("default")
@pytest.mark.parametrize(
    ("parameters", "expected"),
    [
        pytest.param({}, TEST, id="default"),
        ({"environment": "production"}, PRODUCTION),
        ({"profile": "restricted,production"}, PRODUCTION),
        ({"profile": "production", "environment": "test"}, TEST),
        ({"profile": "production", "binlogs": "off"}, PRODUCTION | {"binlogs": "off"}),
        ({"drills": "allowed", "backups": "off"}, TEST | {"drills": "allowed", "backups": "off"}),
    ],
)
def test_labels_of_a_new_cluster(kube, parameters, expected):
    assert deploy(kube, **parameters) == expected


@variation
def test_without_a_bucket_only_production_needs_a_decision(kube, monkeypatch):
    monkeypatch.delenv("S3_BUCKET")
    with pytest.raises(Refused, match=r"no bucket.*backups=off and binlogs=off"):
        deploy(kube, profile="production")
    assert kube.clusters() == kube.all("secrets") == []
    assert "backups" not in deploy(kube)


@variation
def test_defaults_do_not_override_the_declaration(kube):
    data = {"shop": "labels: {environment: prod, drills: allowed, backups: off}"}
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "tiphys-clusters"}, "data": data}
    kube.create("configmaps", config_map)
    assert deploy(kube) == {"protected": "on", "binlogs": "on", "incidents": "on"}


@variation
def test_existing_cluster_keeps_its_labels(kube, monkeypatch):
    with monkeypatch.context() as before:
        before.delenv("S3_BUCKET")
        labels = deploy(kube, drills="allowed")
    assert deploy(kube) == deploy(kube, profile="production") == labels


@variation
def test_restored_cluster_gets_no_schedules(kube, monkeypatch):
    monkeypatch.setenv(stored_request.VARIABLE, "backup=latest")
    assert deploy(kube, profile="production") == {"environment": "production", "drills": "forbidden"}


@variation
@pytest.mark.parametrize("trigger", ["webhook", "github", "alertmanager"])
def test_event_allows_drills_only_on_a_cluster_that_it_creates(kube, monkeypatch, trigger):
    start_run(kube, monkeypatch, trigger)
    request = ClusterRequest(3, 2, drills="allowed")
    with pytest.raises(Refused, match="only on a new cluster"):
        create_or_update(ClusterHandle(kube, "shop"), request, Earlier(request=request))
    assert deploy(kube, drills="allowed") == deploy(kube, drills="allowed") == TEST | {"drills": "allowed"}
    deploy(kube, drills="forbidden")
    with pytest.raises(Refused, match="only on a new cluster"):
        deploy(kube, drills="allowed")
    start_run(kube, monkeypatch, "submit")
    assert deploy(kube, drills="allowed")["drills"] == "allowed"


@variation
@pytest.mark.parametrize(("recorded", "expected"), [({"baseServerId": 4200}, 4200), ({}, 1000)])
def test_cluster_on_old_volumes_keeps_its_server_ids(kube, recorded, expected):
    request = ClusterRequest(3, 2)
    source = SourceSpec.parse({"name": "shop", "spec": {"tlsUseSelfSigned": True}, **recorded}, "shop-backup")
    create_or_update(ClusterHandle(kube, "shop"), request, Earlier(request=request, source=source))
    assert kube.cluster("shop").spec["baseServerId"] == expected

"""Tests that each way of removing Tiphys leaves the namespace, the clusters, the claims and the backup key."""

import pytest

from tests.help.local.apiserver import needs_kubectl
from tests.help.tiphys.helm import CHART, helm
from tests.help.tiphys.install import ARGO, connect, install, named, small_pack, tiphys, versions
from tests.help.tiphys.overlays import copy_with_few_workflows

pytestmark = pytest.mark.variation

__all__ = ["helm", "small_pack"]

CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
DATA = (
    named("mysql.oracle.com/v2", "InnoDBCluster", "shop", spec={"secretName": "shop", "instances": 1}),
    named("v1", "PersistentVolumeClaim", "datadir-shop-0", spec=CLAIM),
    named("v1", "Secret", "tiphys-backup-key", stringData={"key": "example"}),
)
BACKUPS = named("v1", "PersistentVolumeClaim", "tiphys-backup-volume")


@pytest.fixture
def kube(own_api, monkeypatch):
    return connect(own_api, monkeypatch, "tiphys")


def add_data(kube):
    assert versions(kube, ARGO, "WorkflowTemplate")
    for item in DATA:
        kube.create_object(item)


def assert_only_tiphys_is_removed(kube, *more):
    assert versions(kube, ARGO, "WorkflowTemplate", "CronWorkflow") == {}
    for item in (named("v1", "Namespace", kube.namespace), *DATA, *more):
        live = kube.find_object(item)
        assert live and "deletionTimestamp" not in live["metadata"], item["kind"]


@needs_kubectl
def test_kubectl_delete(kube, own_api, tmp_path):
    overlay = str(copy_with_few_workflows(tmp_path) / "overlays/single-node")
    own_api.kubectl("apply", "--server-side", "--validate=false", "-k", overlay)
    add_data(kube)
    own_api.kubectl("delete", "--wait=false", "-k", overlay)
    assert_only_tiphys_is_removed(kube)


def test_helm_uninstall(kube, helm):
    target = {"kubeconfig": kube.where.kubeconfig}
    words = ("install", "tiphys", CHART, helm.image, "-n", "tiphys", "--disable-openapi-validation")
    helm.run(*words, values={"backupVolume": {"size": "1Gi"}}, **target)
    add_data(kube)
    # Keep the history, because the local API server rejects the protobuf request that Helm sends to delete it.
    helm.run("uninstall", "tiphys", "-n", "tiphys", "--keep-history", **target)
    assert_only_tiphys_is_removed(kube, BACKUPS)


@pytest.mark.usefixtures("small_pack")
def test_tiphys_uninstall_from_a_namespace_that_it_created(kube):
    created = kube.within("orders")
    install("-n orders --kit --backup-volume 1Gi")
    add_data(created)
    tiphys("uninstall -n orders --yes")
    assert_only_tiphys_is_removed(created, BACKUPS)

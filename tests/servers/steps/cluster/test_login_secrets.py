"""Tests that a cluster's login Secrets are found without its servers and its InnoDBCluster."""

from steps.cluster.model.application_account import ACCOUNT
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.login_secrets import login_secrets
from tests.help.local.apiserver import object_of


def store(kube, name, account, host="shop.tiphys.svc", annotations=None, **metadata):
    secret = object_of("Secret", name, stringData={"host": host})
    marks = {ACCOUNT: account} if account else {}
    secret["metadata"] |= {"annotations": marks | (annotations or {}), **metadata}
    kube.create("secrets", secret)


def test_only_the_secrets_that_create_database_made_for_the_cluster_are_found(kube):
    store(kube, "shop-sales-db", "shop/sales")
    store(kube, "reports", "shop/a/b")
    store(kube, "shop-eu-sales-db", "shop-eu/sales", "shop-eu.tiphys.svc")
    store(kube, "shop-by-hand-db", "")
    store(kube, "from-another-namespace", "shop/sales", "shop.orders.svc")
    store(kube, "moved-to-the-successor", "shop/crm", "shop2.tiphys.svc")
    store(kube, "applied", "shop/sales", annotations={"kubectl.kubernetes.io/last-applied-configuration": "{}"})
    owner = kube.create("configmaps", object_of("ConfigMap", "owner"))["metadata"]
    reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": owner["uid"]}
    store(kube, "managed", "shop/sales", ownerReferences=[reference])
    assert login_secrets(ClusterHandle(kube, "shop")) == ["reports", "shop-sales-db"]

"""Tests a cluster whose server runs with a certificate that was not renewed in time."""

import pytest

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import query
from steps.cluster.model.certificate_records import ANNOTATION
from tests.help.local.apiserver import object_of
from tests.help.mysql.tls import issued, write_files
from tests.help.scenarios.shop_writers import connect
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

NAME = "expired"
HOSTS = f"*.{NAME}-instances.tiphys.svc.cluster.local"


@pytest.fixture
def install(platform, tmp_path):
    """A function that stores a certificate and its CA in the cluster's Secrets, and makes the server load them."""
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=NAME, servers=1, routers=0, join_guard="off")
    for suffix in ("ca", "tls"):
        kube.create("secrets", object_of("Secret", f"{NAME}-{suffix}"))

    def store_and_reload(keys, option=""):
        kube.patch("secrets", f"{NAME}-ca", {"stringData": {"ca.pem": keys["ca.pem"]}})
        kube.patch("secrets", f"{NAME}-tls", {"stringData": {key: keys[key] for key in ("tls.crt", "tls.key")}})
        files = list(map(str, write_files(tmp_path, keys)))
        with connect(platform, NAME) as connection:
            query(connection, "SET GLOBAL ssl_ca = %s, GLOBAL ssl_cert = %s, GLOBAL ssl_key = %s", files)
            query(connection, f"ALTER INSTANCE RELOAD TLS {option}")
        kube.patch_cluster(NAME, {"spec": {"tlsUseSelfSigned": False}})

    yield store_and_reload
    kube.delete("innodbclusters", NAME)
    eventually(lambda: not kube.find_cluster(NAME) and not kube.servers(NAME), "the deletion", 300)


def test_expired_certificate_is_critical_but_stops_neither_backups_nor_repairs(platform, install):
    def record():
        return Meta(platform.kube.get("pods", f"{NAME}-0")).annotations[ANNOTATION]

    of_deployment = record()
    install(issued(HOSTS, days=-1), "NO ROLLBACK ON ERROR")  # MySQL then loads even an expired one.
    platform.succeeds("backup", cluster=NAME)
    platform.succeeds("repair-cluster", cluster=NAME)
    assert record() != of_deployment

    check = platform.run("check-cluster", cluster=NAME)
    assert check.outputs["health"] == "critical"
    [advice] = [each for each in check.next if f"rejects the certificate of {NAME}-0" in each["reason"]]
    assert "certificate has expired" in advice["reason"]
    assert all(words in advice["manual"] for words in (f"{NAME}-tls", f"{NAME}-ca", "ALTER INSTANCE RELOAD TLS"))

    install(issued(HOSTS, days=400))
    check = platform.run("check-cluster", cluster=NAME)
    assert check.outputs["health"] != "critical" and "certificate" not in check.outputs["next"]

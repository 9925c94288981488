"""Tests that code written for the Python API at commit 777ac35 still works against an API server and MySQL."""

from contextlib import closing
from pkgutil import resolve_name as old
from types import SimpleNamespace
from urllib.error import HTTPError

import pytest
from kubernetes import config

from steps.clients.mysql.connection import query
from tests.help.local.apiserver import config_map, pod
from tests.help.mysql.group import GROUP, ROOT
from tiphys.local.api.client import Kube as AsyncKube

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def test_kube_takes_the_official_api_client(api):
    with config.new_client_from_config(str(api.settings.kubeconfig)) as official:
        kube = old("steps.kube.client:Kube")
        kube(official, "tiphys").create("configmaps", config_map("old-call", "tiphys", key="value"))
        assert kube(api=official, namespace="tiphys").get("configmaps", "old-call")["data"] == {"key": "value"}


def test_the_pod_client_has_its_old_methods_and_errors(api):
    with closing(old("tiphys.local.operator.helper:Api")(api.home, "tiphys")) as client:
        client.call("POST", "/api/v1/namespaces/tiphys/pods", pod("old", "tiphys", labels={"release": "old"}))
        client.set_condition("old", "Configured", True, "Done")
        client.event(about=client.pod("old"), reason="Old", message="from an old program")
        [found] = client.pods("release=old")
        assert "Configured" in [condition["type"] for condition in found["status"]["conditions"]]
        assert "from an old program" in [event["message"] for event in client.all("events")]
        with pytest.raises(HTTPError) as refused:
            client.get("/api/v1", "pods", "absent")
        with refused.value as error:
            assert error.code == 404


async def test_set_finalizer_adds_and_removes_a_finalizer(api):
    async with AsyncKube.from_home(api.home) as kube:
        created = await kube.create("configmaps", config_map("finalized", "tiphys"))
        for present in (True, False):
            await old("tiphys.local.operator.publish:set_finalizer")(kube, "configmaps", created, "a.b/c", present)
            metadata = (await kube.get("configmaps", "finalized", "tiphys"))["metadata"]
            assert ("a.b/c" in (metadata.get("finalizers") or [])) is present


@pytest.mark.variation
def test_take_over_works_on_a_connection(server):
    gtids = "11111111-2222-3333-4444-555555555555:1-3"
    with closing(server.connect()) as connection:
        assert old("steps.backup.load_gtids:take_over")(connection, gtids) == "taken-over"
        assert query(connection, "SELECT GTID_SUBSET(%s, @@gtid_executed)", [gtids]) == [(1,)]


def test_create_metadata_works_with_an_address(server):
    admin = SimpleNamespace(user=ROOT.user, password=ROOT.password)
    old("tiphys.local.operator.group:create_metadata")(server.address, admin, "old-call", GROUP, [])
    with closing(server.connect()) as connection:
        assert query(connection, "SELECT cluster_name FROM mysql_innodb_cluster_metadata.clusters") == [("old-call",)]

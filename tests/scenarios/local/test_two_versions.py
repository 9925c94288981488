"""Tests that clusters of MySQL 8.4 and of the default version run on one platform."""

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from tests.help.scenarios.platform_run import wait_for
from tiphys.local.mysql import packages

pytestmark = pytest.mark.soak


def test_clusters_of_two_series_answer_through_their_routers(platform, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv(packages.SERIES, "8.4")
        packages.ensure()
    kube = platform.kube
    clusters = {f"series-{number}": mysql for number, mysql in enumerate(packages.provided())}
    for name, mysql in clusters.items():
        platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=1, version=mysql.version)
    for name, mysql in clusters.items():
        (router,) = kube.routers(name)
        with session(router["status"]["podIP"], ROUTER_RW_PORT, root_credentials(kube, kube.cluster(name))) as client:
            ((version, character_set),) = query(client, "SELECT @@version, @@character_set_server")
        assert version.startswith(mysql.version) and character_set == "utf8mb4"
        events = [each for each in kube.all("events") if each["involvedObject"]["name"] == router["metadata"]["name"]]
        assert any("installed without Router" in each["message"] for each in events) != mysql.has_router
    for name in clusters:
        kube.delete("innodbclusters", name)
    wait_for(lambda: not any(map(kube.servers, clusters)), "the pods to be deleted")

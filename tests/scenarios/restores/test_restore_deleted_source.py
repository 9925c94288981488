"""Tests of a restore with like=backup after the source cluster, which operator 9.1 created, was deleted."""

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.labels import DRILLS_LABEL, ENVIRONMENT_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from tests.help.cluster.chart_cluster import RESOURCES
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import Platform, wait_for
from tiphys.local.innodbcluster.names import ANNOTATION_OPERATOR

pytestmark = pytest.mark.soak


def run_sql(platform: Platform, cluster: str, *statements: str):
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(topology(platform, cluster).primary.address, SERVER_PORT, credentials) as connection:
        return [query(connection, statement) for statement in statements][-1]


def delete_cluster(platform: Platform, name: str) -> None:
    platform.kube.delete("innodbclusters", name)
    wait_for(lambda: not platform.kube.find("innodbclusters", name) and not platform.kube.servers(name), "deletion")


@pytest.mark.parametrize("method", ["tiphys", "operator"])
def test_copy_of_a_deleted_production_cluster_has_its_spec_and_data(platform: Platform, method: str) -> None:
    kube, name, copy = platform.kube, f"lost-{method}", f"found-{method}"
    request = ClusterRequest(1, 0, mycnf="max_connections=777", storage="7Gi", environment="production")
    source = new_cluster(name, request)
    source["metadata"]["annotations"] = {ANNOTATION_OPERATOR: "9.1"}
    source["spec"]["serviceAccountName"] = f"{name}-sa"
    variables = [{"name": "API", "value": "hunter2"}]
    source["spec"]["podSpec"]["containers"] = [{"name": "mysql", "resources": RESOURCES, "env": variables}]
    kube.create("secrets", root_secret(name, "Ti7-a-test-password"))
    kube.create("innodbclusters", source)
    platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0)
    run_sql(platform, name, "CREATE SCHEMA s", "CREATE TABLE s.t (id INT PRIMARY KEY)", "INSERT INTO s.t VALUES (42)")
    platform.succeeds("backup", cluster=name, method=method)
    delete_cluster(platform, name)

    parameters = {"cluster": copy, "create": "true", "like": "backup", "backup": "latest", "from_cluster": name}
    refused = platform.run("restore", **parameters)
    assert refused.phase == "Failed" and f"ServiceAccount {name}-sa" in platform.logs(refused)
    assert kube.find("innodbclusters", copy) is None

    kube.create("serviceaccounts", {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": f"{name}-sa"}})
    outputs = platform.succeeds("restore", **parameters).outputs
    assert (outputs["members-online"], outputs["not-copied"]) == ("1", "podSpec.containers[mysql].env[API]")
    assert run_sql(platform, copy, "SELECT id, @@max_connections FROM s.t") == [(42, 777)]
    assert run_sql(platform, copy, "SELECT user FROM mysql.user WHERE user IN ('mysqladmin', 'mysqlrouter')") == []
    created = kube.cluster(copy)
    labels = {ENVIRONMENT_LABEL: "production", DRILLS_LABEL: "forbidden", JOIN_GUARD: "on"}
    assert created["metadata"]["labels"] == labels
    assert (created["spec"]["serviceAccountName"], created["spec"]["router"]["instances"]) == (f"{name}-sa", 0)
    assert kube.get("persistentvolumeclaims", f"datadir-{copy}-0")["spec"]["resources"]["requests"]["storage"] == "7Gi"
    (server,) = [each for each in kube.get("pods", f"{copy}-0")["spec"]["containers"] if each["name"] == "mysql"]
    assert server["resources"]["limits"] == RESOURCES["limits"]
    delete_cluster(platform, copy)

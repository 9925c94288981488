"""Moves one tenant between two clusters of the local platform, without SQL for the move."""

import pytest

from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.cluster.state.topology import read_topology
from steps.core.errors import StepError
from tests.help.mysql.moving_shop import sql
from tests.help.scenarios.platform_run import UNSYNCED, wait_for

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800), pytest.mark.usefixtures("without_reap")]

SMALL = {"servers": 1, "mycnf": UNSYNCED, "join_guard": "off"}


def test_tenant_moves_while_the_others_can_write(platform, request):
    kube = platform.kube

    def run_on(cluster, *statements):
        root = root_credentials(kube, kube.cluster(cluster))
        return sql(read_topology(ClusterHandle(kube, cluster, root)).primary, *statements, login=root)

    # Earlier releases left the server IDs to the operator.
    for name in ("shared", "own"):
        kube.create("secrets", root_secret(name, f"Password-of-{name}"))
        kube.create("innodbclusters", new_cluster(name, ClusterRequest(1, 0, mycnf=UNSYNCED)))
    request.addfinalizer(lambda: kube.delete("innodbclusters", "shared"))
    for name in ("shared", "own"):
        platform.succeeds("deploy-cluster", cluster=name, routers=0, **SMALL)
    for tenant in ("stays", "moves"):
        run_on("shared", f"CREATE SCHEMA {tenant}", f"CREATE TABLE {tenant}.t (id INT PRIMARY KEY)")
    move = {"from-cluster": "shared", "include": "moves", "rehearse": "false"}
    accounts = "SELECT user FROM mysql.user WHERE user LIKE 'tiphys\\_move%'"

    refused = platform.run("migrate-in", cluster="own", **move)
    kube.delete("innodbclusters", "own")
    assert "both have the server_id 1000" in platform.logs(refused)
    assert not run_on("shared", accounts)
    cure = refused.next[0]
    target = cure["parameters"]["cluster"]
    request.addfinalizer(lambda: kube.delete("innodbclusters", target))
    platform.succeeds(cure["runbook"], routers=1, **cure["parameters"], **SMALL)

    platform.succeeds("migrate-in", cluster=target, **move)
    paused = platform.succeeds("migrate-in", cluster=target, pause="true")
    run_on("shared", "INSERT INTO moves.t VALUES (1)")
    continued = platform.follow(paused.next[0])
    assert continued.phase == "Succeeded", platform.logs(continued)
    name = platform.submit("cut-over", cluster=target, dry_run="false", max_lag_seconds=60)
    wait_for(lambda: platform.tiphys("resume", name, "-p", "approve=YES").returncode == 0, "the approval form")
    done = platform.ended(name)
    assert done.phase == "Succeeded", platform.logs(done)

    run_on("shared", "INSERT INTO stays.t VALUES (1)")
    with pytest.raises(StepError, match="read only"):
        run_on("shared", "INSERT INTO moves.t VALUES (2)")
    assert run_on(target, "INSERT INTO moves.t VALUES (2)", "TABLE moves.t") == [(1,), (2,)]
    assert not run_on("shared", accounts) and not run_on(target, accounts)
    platform.kubectl(*done.next[-1]["manual"].split()[3:])

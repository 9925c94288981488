"""Tests of a restore that creates a protected cluster, and of one that replaces its tables."""

import json

import pytest

from steps.clients.kube.workflows import outputs_of
from steps.clients.mysql.connection import query
from steps.cluster.model.policy.declared import CONFIG_MAP
from tests.help.local.apiserver import object_of
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import connect

SOURCE, COPY = "ledger", "ledger-copy"


def asked(platform, **parameters):
    """Submit a restore into COPY, and return the run's name and its plan once it waits for approval."""
    run = platform.submit("restore", cluster=COPY, backup="latest", from_cluster=SOURCE, **parameters)
    wait_for(lambda: "approval-form" in json.dumps(nodes(platform, run)), "the approval form", 600)
    return run, outputs_of(platform.kube.get("workflows", run))["plan"]


def nodes(platform, run):
    return platform.kube.get("workflows", run).get("status", {}).get("nodes")


def approved(platform, run):
    assert platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0
    return platform.ended(run, 900)


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_restore_does_only_what_was_approved(platform):
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=0)
    kube.create("configmaps", object_of("ConfigMap", CONFIG_MAP, data={COPY: "labels: {protected: on}"}))
    try:
        with connect(platform, SOURCE) as connection:
            query(connection, "CREATE SCHEMA app")
            query(connection, "CREATE TABLE app.t (id INT PRIMARY KEY)")
        backup = platform.succeeds("backup", cluster=SOURCE).outputs["backup"]

        run, plan = asked(platform, create="true", servers=1, routers=0)
        assert f"Deploy the cluster {COPY}.\nRestore {backup} into {COPY}." in plan
        assert kube.find_cluster(COPY) is None
        done = approved(platform, run)
        assert done.phase == "Succeeded", platform.logs(done)

        run, plan = asked(platform, replace="true")
        assert "Replace: table `app`.`t`" in plan
        with connect(platform, COPY) as connection:
            query(connection, "CREATE TABLE app.newer (id INT PRIMARY KEY)")
        done = approved(platform, run)
        assert done.phase == "Failed" and "remove table `app`.`newer`" in platform.logs(done)
    finally:
        kube.delete("configmaps", CONFIG_MAP)
        for cluster in filter(kube.find_cluster, (SOURCE, COPY)):
            kube.delete("innodbclusters", cluster)

"""Deployments that meet an obstacle. Each ends with a working cluster by following the advice."""

import re
from contextlib import ExitStack

import pytest

from steps.cluster.model.labels import SCRATCH_LABEL
from tests.help.cluster.profiles import set_profiles
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.e2e.deployed_cluster import DeployedCluster

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]

NO_NODE = {"podSpec": {"nodeSelector": {"pool": "missing"}}}


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def new(platform, options, version, cleanup):
    cluster = DeployedCluster(platform, options, version)
    cleanup.callback(cluster.delete)
    return cluster


def deploy(new, phase="Succeeded", **parameters):
    request = {"cluster": new.name, "servers": 1, "routers": 0, "version": new.version} | parameters
    done = new.platform.run("deploy-cluster", **request)
    assert done.phase == phase, new.platform.logs(done)
    return done


def add_rule(platform, cleanup, kind, spec):
    platform.apply({"apiVersion": "v1", "kind": kind, "metadata": {"name": "team"}, "spec": spec})
    cleanup.callback(platform.kubectl, "delete", kind, "team", "--ignore-not-found")


def remove_as_advised(new, failed, cause):
    """Check that the run and check-cluster name the cause, and run their commands."""
    platform = new.platform
    advice = failed.next[0]
    assert cause in advice["reason"], platform.logs(failed)
    checked = platform.run("check-cluster", cluster=new.name).next[-1]
    assert cause in checked["reason"] and checked["manual"] == advice["manual"]
    removal = platform.follow_by_hand(advice)
    assert removal.returncode == 0, removal.stderr
    assert new.kube.find_cluster(new.name) is None
    assert not new.kube.all("persistentvolumeclaims", f"mysql.oracle.com/cluster={new.name}")
    return advice


def test_cluster_and_scratch_cluster_without_a_node(new, platform, options, cleanup):
    kube = platform.kube
    set_profiles(kube, nowhere=NO_NODE, scratch=NO_NODE)
    cleanup.callback(set_profiles, kube, scratch=None)
    failed = deploy(new, "Failed", servers=3, profile="nowhere", timeout_seconds=20)
    if not options.kubeconfig:
        kube.delete("innodbclusters", new.name)  # The stand-in and operator 9.3 never finish this, but 26.10 does.
    advice = remove_as_advised(new, failed, "has no node")
    deploy(new)
    assert platform.follow_by_hand(advice).returncode == 1
    assert not kube.cluster(new.name).is_being_deleted

    new.everywhere("CREATE DATABASE shop")
    platform.succeeds("backup", cluster=new.name)
    verification = platform.run("verify-backup", cluster=new.name, backup="latest", timeout_seconds=30)
    assert "has no node" in platform.logs(verification)
    assert not kube.all("innodbclusters", SCRATCH_LABEL)
    assert "datadir-verify-" not in str(kube.all("persistentvolumeclaims"))


@pytest.mark.kubernetes
def test_quota(new, platform, cleanup):
    add_rule(platform, cleanup, "ResourceQuota", {"hard": {"limits.memory": "64Gi", "requests.storage": "100Gi"}})
    wait_for(lambda: platform.kube.get("resourcequotas", "team")["status"], "the quota's usage")
    refused = deploy(new, "Failed", storage="101Gi")
    assert "allows 100Gi of requests.storage" in refused.next[0]["reason"]
    assert platform.kube.find_cluster(new.name) is None
    deploy(new, routers=1)


@pytest.mark.kubernetes
def test_limit_range(new, platform, cleanup):
    add_rule(platform, cleanup, "LimitRange", {"limits": [{"type": "Container", "default": {"memory": "256Mi"}}]})
    refused = deploy(new, "Failed")
    assert platform.kube.find_cluster(new.name) is None
    done = platform.follow(refused.next[0])
    assert done.phase == "Succeeded", platform.logs(done)


@pytest.mark.kubernetes
def test_restricted_namespace(new, platform, cleanup):
    label = "pod-security.kubernetes.io/enforce"
    before = platform.kube.get("namespaces", platform.namespace)["metadata"]["labels"].get(label)
    platform.kube.label("namespaces", platform.namespace, {label: "restricted"})
    cleanup.callback(platform.kube.label, "namespaces", platform.namespace, {label: before})
    advice = remove_as_advised(new, deploy(new, "Failed"), "violates PodSecurity")
    deploy(new, routers=1, profile=re.search(r"profile=(\w+)", advice["reason"])[1])


@pytest.mark.kubernetes
def test_backup_whose_storage_class_is_gone(new, platform, cleanup):
    with platform.other_storage_class() as gone:
        deploy(new, storage_class=gone)
        new.everywhere("CREATE DATABASE shop")
        backup = platform.succeeds("backup", cluster=new.name).outputs["backup"]
        new.delete()
    copy = new.sibling(cleanup)
    request = {"cluster": copy.name, "create": "true", "like": "backup", "backup": backup}
    assert f"storage class {gone} yet" in platform.logs(platform.succeeds("restore", dry_run="true", **request))
    advice = remove_as_advised(copy, platform.run("restore", **request), f'"{gone}" not found')
    working = re.search(r"in this namespace have ([\w.-]*\w)", advice["reason"])[1]
    platform.succeeds("restore", storage_class=working, **request)
    assert copy.everywhere("SHOW DATABASES LIKE 'shop'") == [[("shop",)]]

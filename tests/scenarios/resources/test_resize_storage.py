"""Tests of resize-storage on the local platform, with real servers and each kind of storage class."""

import os
import random
import signal
import time
from collections.abc import Iterator
from contextlib import suppress

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from steps.runbooks.resize_storage.plan import replacement_advice
from steps.runbooks.resize_storage.stateful_set import saved_name, template_size
from tests.help.scenarios.cluster_health import lock_of, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for
from tests.help.scenarios.resource_faults import limited_cluster
from tests.help.scenarios.shop_writers import Shop, connect
from tiphys.local.process.launch import main_process

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
NAME = "growing"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"


def set_class(platform: Platform, expansion: str, allowed: bool = True) -> None:
    patch = {"allowVolumeExpansion": allowed, "parameters": {"expansion": expansion}}
    platform.kube._call("PATCH", f"{CLASSES}/{NAME}", "patch", body=patch, content_type="application/merge-patch+json")


@pytest.fixture(scope="module")
def cluster(platform: Platform) -> Iterator[str]:
    kube = platform.kube
    kube._call("POST", CLASSES, "create", body={"metadata": {"name": NAME}, "provisioner": "local"})
    manifest = new_cluster(NAME, ClusterRequest(3, 1, storage="1Gi"))
    manifest["spec"]["datadirVolumeClaimTemplate"]["storageClassName"] = NAME
    kube.create("secrets", root_secret(NAME, new_password()))
    kube.create("innodbclusters", manifest)
    wait_until_healthy(platform, NAME, 600)
    yield NAME
    kube.delete("innodbclusters", NAME)


def pod_uids(platform: Platform) -> list[str]:
    return [pod["metadata"]["uid"] for pod in platform.kube.servers(NAME)]


def capacities(platform: Platform) -> list[str]:
    claims = platform.kube.all("persistentvolumeclaims", f"mysql.oracle.com/cluster={NAME}")
    return [claim["status"]["capacity"]["storage"] for claim in claims]


def assert_finished(platform: Platform, size: str) -> None:
    kube = platform.kube
    assert template_size(kube.get("statefulsets", NAME)) == size_in_spec(kube.cluster(NAME)) == size
    assert lock_of(platform, NAME) is None and kube.find("configmaps", saved_name(NAME)) is None


def kill_step(platform: Platform, run: str) -> None:
    for pod in platform.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running"):
        if pid := main_process(platform.home, pod["metadata"]["uid"], "main"):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


def test_killed_runs_finish_without_a_restart_or_a_failed_write(platform: Platform, cluster: str) -> None:
    set_class(platform, "online")
    before, shop, chance = pod_uids(platform), Shop(platform, cluster), random.Random(44)
    with shop.writing():
        for size in ("1100Mi", "1200Mi", "1300Mi", "1400Mi", "1500Mi"):
            run = platform.submit("resize-storage", cluster=cluster, storage=size)
            while lock_of(platform, cluster) is None:
                assert not platform.kube.get("workflows", run).get("status", {}).get("finishedAt")
            time.sleep(chance.uniform(0, 0.4))
            kill_step(platform, run)
            done = platform.ended(run)
            assert done.phase == "Succeeded", platform.logs(done)
            assert_finished(platform, size)
            assert capacities(platform) == [size] * 3
    assert pod_uids(platform) == before and shop.acknowledged and shop.sent.keys() == shop.acknowledged.keys()
    print(platform.succeeds("resize-storage", cluster=cluster, storage="2G", dry_run=True).outputs["summary"])
    assert done.outputs["summary"].count("its server sees") == 3
    print(done.outputs["summary"])


def test_offline_expansion_restarts_each_server_once_and_the_primary_last(platform: Platform, cluster: str) -> None:
    set_class(platform, "offline")
    primary, before = wait_until_healthy(platform, cluster).primary.pod, pod_uids(platform)
    run = platform.submit("resize-storage", cluster=cluster, storage="2 GiB", restart_after_seconds=1)
    wait_for(lambda: set(pod_uids(platform)) - set(before), "the first restart")
    first = set(pod_uids(platform)) - set(before)
    kill_step(platform, run)
    done = platform.ended(run, 900)
    assert done.phase == "Succeeded", platform.logs(done)
    print(done.outputs["summary"])
    assert_finished(platform, "2Gi")
    assert capacities(platform) == ["2Gi"] * 3
    assert first < set(pod_uids(platform)) and not set(before) & set(pod_uids(platform))
    newest = max(platform.kube.servers(cluster), key=lambda pod: pod["metadata"]["creationTimestamp"])
    assert newest["metadata"]["name"] == primary != wait_until_healthy(platform, cluster).primary.pod


def test_member_outside_the_group_is_restarted_first(platform: Platform, cluster: str) -> None:
    set_class(platform, "offline")
    member = wait_until_healthy(platform, cluster).secondaries[0]
    with connect(platform, cluster, member.address) as connection:
        query(connection, "STOP GROUP_REPLICATION")
        # The group rejects this member until a restart resets the value.
        query(connection, "SET GLOBAL group_replication_gtid_assignment_block_size = 7")
    done = platform.succeeds("resize-storage", 900, cluster=cluster, storage="2500Mi", restart_after_seconds=1)
    oldest = min(platform.kube.servers(cluster), key=lambda pod: pod["metadata"]["creationTimestamp"])
    assert oldest["metadata"]["name"] == member.pod and "down-member-restarted" in platform.logs(done)
    assert capacities(platform) == ["2500Mi"] * 3


def test_printed_command_rebuilds_a_member_with_the_new_size(platform: Platform, cluster: str) -> None:
    set_class(platform, "online", allowed=False)
    secondary, before = wait_until_healthy(platform, cluster).secondaries[0].pod, capacities(platform)
    done = platform.run("resize-storage", cluster=cluster, storage="3Gi")
    assert done.phase == "Failed" and capacities(platform) == before
    [entry] = [each for each in done.next if each["parameters"]["member"] == secondary]
    assert platform.follow(entry).phase == "Succeeded"
    assert capacities(platform)[int(secondary[-1])] == "3Gi"


def test_advice_prepares_the_rebuild_of_the_only_server(platform: Platform) -> None:
    with limited_cluster(platform, "lone", 1, memory="1Gi") as name:
        for runbook in ("scale-cluster", "switch-primary"):
            [entry] = replacement_advice(platform.kube, platform.kube.cluster(name), ["lone-0"])
            assert entry.runbook == runbook and platform.follow(entry.as_json()).phase == "Succeeded"

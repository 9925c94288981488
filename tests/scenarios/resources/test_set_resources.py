"""Tests of set-resources on the local platform. Each test starts from the sizes that the previous one left."""

import random
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.config import stored
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.resources import server_resources, spec_resources, template_resources
from steps.cluster.model.spec.amounts import MIB
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.runbooks.set_resources.buffer_pool import POOL
from tests.help.scenarios.cluster_health import ledgers, lock_of, topology, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for

pytestmark = pytest.mark.soak

NAME = "sized"
PERSISTED = f"SELECT variable_value FROM performance_schema.persisted_variables WHERE variable_name = '{POOL}'"


@pytest.fixture(scope="module")
def deployed(platform: Platform) -> Iterator[None]:
    platform.succeeds("deploy-cluster", cluster=NAME, routers=1, mycnf="sync_binlog=0")
    yield
    platform.kube.delete("innodbclusters", NAME)


@pytest.fixture(autouse=True)
def healthy(platform: Platform, deployed: None) -> None:
    wait_until_healthy(platform, NAME)


def connect(platform: Platform, address: str) -> Any:
    return session(address, SERVER_PORT, root_credentials(platform.kube, platform.kube.cluster(NAME)))


def state(platform: Platform) -> dict[str, Any]:
    """Return everything that a run changes and a rollback must restore."""
    kube = platform.kube
    pools = []
    for address in server_addresses(kube.servers(NAME)).values():
        with connect(platform, address) as connection:
            pools.append((query(connection, f"SELECT @@{POOL}")[0][0], query(connection, PERSISTED)))
    stateful_set = kube.get("statefulsets", NAME)
    return {
        "spec": spec_resources(kube.cluster(NAME)),
        "template": template_resources(stateful_set),
        "strategy": (stateful_set["spec"].get("updateStrategy") or {}).get("type", "RollingUpdate"),
        "pods": [server_resources(pod["spec"]) for pod in kube.servers(NAME)],
        "files": stored.read(ClusterHandle(kube, NAME)),
        "pools": pools,
        "lock": lock_of(platform, NAME),
    }


def assert_sizes(platform: Platform, memory: str, pool_mib: int) -> None:
    found = state(platform)
    assert found["pods"] == [found["spec"]] * 3 == [found["template"]] * 3
    assert found["spec"]["limits"]["memory"] == found["spec"]["requests"]["memory"] == memory
    assert found["pools"] == [(pool_mib * MIB, [(str(pool_mib * MIB),)])] * 3
    assert f"{POOL}={pool_mib}M" in found["files"].mycnf and f"{POOL}={pool_mib}M" in found["files"].config_map
    assert (found["strategy"], found["lock"]) == ("RollingUpdate", None)


def uids(platform: Platform) -> set[str]:
    return {pod["metadata"]["uid"] for pod in platform.kube.servers(NAME)}


def test_pending_pod_is_rolled_back_and_no_other_pod_is_replaced(platform: Platform) -> None:
    before, pods = state(platform), uids(platform)
    done = platform.run("set-resources", cluster=NAME, cpu=4000, buffer_pool="64M", pending_timeout_seconds=5)
    logs = platform.logs(done)
    assert done.phase == "Failed" and "Insufficient cpu" in logs and "was rolled back" in logs, logs
    assert state(platform) == before
    assert len(uids(platform) & pods) == 2


def test_memory_grows_before_the_pool_with_one_switchover(platform: Platform) -> None:
    before, pods = state(platform), uids(platform)
    request = {"cluster": NAME, "cpu": "0.5", "memory": "1 GiB", "buffer_pool": "250MB"}
    planned = platform.succeeds("set-resources", dry_run="true", **request)
    print(planned.outputs["summary"])
    assert "buffer pool: 128Mi -> 256Mi" in planned.outputs["summary"] and state(platform) == before
    assert planned.next[0]["risk"] == "downtime"
    done = platform.succeeds("set-resources", **request)
    print(done.outputs["summary"])
    logs = platform.logs(done)
    assert logs.count("primary-switched") == 1 and logs.rindex("member-restarted") < logs.index("buffer-pool-resized")
    assert done.outputs["lost-writes"] == "0" and not uids(platform) & pods and not ledgers(platform, NAME)
    assert_sizes(platform, "1Gi", 256)
    assert "already has" in platform.succeeds("set-resources", **request).outputs["summary"]


def test_pool_alone_needs_no_restart_and_must_fit(platform: Platform) -> None:
    pods = uids(platform)
    refused = platform.run("set-resources", cluster=NAME, buffer_pool="1G")
    assert refused.phase == "Failed" and "does not fit the memory limit of 1Gi" in platform.logs(refused)
    planned = platform.succeeds("set-resources", cluster=NAME, buffer_pool="320M", dry_run="true")
    assert planned.next[0]["risk"] == "none"
    platform.succeeds("set-resources", cluster=NAME, buffer_pool="320M")
    assert uids(platform) == pods
    assert_sizes(platform, "1Gi", 320)


def test_server_that_runs_out_of_memory_is_rolled_back(platform: Platform) -> None:
    before, pods = state(platform), uids(platform)
    primary = topology(platform, NAME).primary
    run = platform.submit("set-resources", cluster=NAME, memory="512Mi", buffer_pool="64M")

    def new_member() -> str | None:
        new = [name_of(pod) for pod in platform.kube.servers(NAME) if pod["metadata"]["uid"] not in pods]
        member = topology(platform, NAME).member_in_pod(new[0]) if new else None
        return member.address if member and member.state == "ONLINE" else None

    with suppress(StepError), connect(platform, wait_for(new_member, "the first new member")) as connection:
        for number in range(10):
            query(connection, f"SET @ballast{number} = REPEAT('x', 50000000)")
        query(connection, "DO SLEEP(5)")
    done = platform.ended(run, 600)
    logs = platform.logs(done)
    assert done.phase == "Failed" and "OOMKilled" in logs and "was rolled back" in logs, logs
    assert logs.index("buffer-pool-resized") < logs.index("resources-stored")
    assert state(platform) == before and topology(platform, NAME).primary == primary


@pytest.mark.parametrize("shutdown", ["Stop", "Terminate"])
def test_exit_handler_or_reap_rolls_back_a_stopped_run(platform: Platform, shutdown: str) -> None:
    before, pods = state(platform), uids(platform)
    run = platform.submit("set-resources", cluster=NAME, memory="900Ti", measure="false")
    wait_for(lambda: uids(platform) - pods, "a pending pod")
    platform.kube.patch("workflows", run, {"spec": {"shutdown": shutdown}})
    platform.ended(run)
    if shutdown == "Terminate":
        platform.run_schedule("reap")
        wait_for(lambda: lock_of(platform, NAME) is None, "reap to release the lock")
    assert state(platform) == before
    assert len(uids(platform) & pods) == 2


def test_run_finishes_after_five_kills(platform: Platform) -> None:
    seed = random.randrange(10**6)
    print(f"seed {seed}")
    chance, kube = random.Random(seed), platform.kube
    request = {"cluster": NAME, "memory": "768Mi", "buffer_pool": "96M"}
    killed: set[str] = set()

    def attempt(run: str) -> dict[str, Any] | None:
        pods = kube.all("pods", f"workflows.argoproj.io/workflow={run}")
        running = [pod for pod in pods if pod["status"].get("phase") == "Running" and name_of(pod) not in killed]
        return running[0] if running and lock_of(platform, NAME) else None

    # A step is retried three times. The first run is therefore rolled back, and the second one resumes.
    for kills, succeeds in ((4, False), (1, True)):
        before = state(platform)
        run = platform.submit("set-resources", **request)
        for _ in range(kills):
            pod = wait_for(lambda run=run: attempt(run), "an attempt that holds the lock")
            time.sleep(chance.uniform(0, 15 / kills))
            killed.add(name_of(pod))
            kube.delete("pods", name_of(pod), grace_seconds=0)
        done = platform.ended(run, 600)
        assert (done.phase == "Succeeded") == succeeds, platform.logs(done)
        assert done.phase == "Succeeded" or state(platform) == before
    assert_sizes(platform, "768Mi", 96)

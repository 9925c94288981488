"""Tests that the chaos benchmark detects resources left by a drill, and that a short run finds none."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

from steps.clients.kube import cordon
from steps.clients.kube.pods import is_ready
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from tests.help import PROJECT
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for

pytestmark = pytest.mark.soak

BENCH = PROJECT / "bench"
RUN = "failover-drill-of-this-test"


@pytest.fixture
def cluster(platform: Platform, demo: str) -> str:
    wait_until_healthy(platform, demo)
    wait_for(lambda: sum(map(is_ready, platform.kube.routers(demo))) == 2, "the Routers to be ready")
    return demo


@pytest.fixture
def dirty(platform: Platform, cluster: str) -> Iterator[str]:
    """Create one of each kind of resource that a drill could leave behind, and yield the cluster's name."""
    kube = platform.kube
    node = kube.all("nodes")[0]["metadata"]["name"]
    (router, *_) = kube.routers(cluster)
    process = int((platform.home / "pods" / router["metadata"]["uid"] / "router.pid").read_text())
    primary = topology(platform, cluster).primary
    assert primary is not None
    credentials = root_credentials(kube, kube.cluster(cluster))

    def sql(statement: str) -> None:
        with session(primary.address, SERVER_PORT, credentials) as connection:
            query(connection, statement)

    cordon.cordon(kube, node, cordon.Cordon(RUN, kube.namespace, cluster_lock.now()))
    cluster_lock.acquire(ClusterHandle(kube, cluster), cluster_lock.ClusterLock(RUN, "switchover", cluster_lock.now()))
    sql("CREATE SCHEMA tiphys")
    os.kill(process, signal.SIGSTOP)
    try:
        yield cluster
    finally:
        os.kill(process, signal.SIGCONT)
        sql("DROP SCHEMA tiphys")
        cluster_lock.release(ClusterHandle(kube, cluster), RUN)
        cordon.release(kube, node, RUN)


def test_chaos_bench_detects_every_kind_of_leftover(
    platform: Platform, dirty: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(str(BENCH))
    monkeypatch.setenv("KUBECONFIG", "")
    from chaos_parts import platform as known
    from chaos_parts.traces import Traces

    traces = Traces(known.Platform(platform.home, dirty))
    found = " ".join(traces.of(RUN))
    for expected in (
        f"{cordon.ANNOTATION}",
        "is cordoned",
        f"innodbclusters/{dirty} {cluster_lock.ANNOTATION}",
        f"configmap entry {journal.JOURNAL_CONFIGMAP} {RUN}",
        f"configmaps/{journal.JOURNAL_CONFIGMAP} names the drill",
        "is stopped",
        "schema tiphys",
    ):
        assert expected in found, found


def test_killed_stopped_and_terminated_drills_leave_nothing_behind(platform: Platform, cluster: str) -> None:
    options = [
        "--kills=1",
        "--stops=1",
        "--terminates=1",
        "--deletes=1",
        "--aways=0",
        "--drills=switchover",
        "--seed=5",
    ]
    done = subprocess.run(
        [sys.executable, BENCH / "chaos.py", "--home", platform.home, "--cluster", cluster, *options],
        capture_output=True,
        text=True,
        timeout=600,
    )
    summary = json.loads(done.stdout.splitlines()[-1] if done.stdout else "{}")
    assert done.returncode == 0 and summary["failures"] == [], f"{done.stdout}\n{done.stderr}"
    assert summary["rounds"] == {"repeat": 1, "kill": 1, "stop": 1, "terminate": 1, "delete": 1}

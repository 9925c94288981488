"""Tests of scale-cluster and rebuild-member with a real clone that takes several times their stall limit.

The steps run in this process, where the limit can be lowered.
"""

import json
import os
import signal
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.operator.accounts import operator_login
from steps.core import polling
from steps.core.errors import StepError, TimedOut
from steps.core.threads import in_background
from steps.runbooks.rebuild_member import step as rebuild
from steps.runbooks.scale_cluster import step as scale
from tests.help.scenarios.cluster_health import topology
from tests.help.waiting import eventually

pytestmark = [pytest.mark.soak, pytest.mark.timeout(2400)]

NAME, POD = "slow", "slow-2"
STALL_SECONDS = 60
"""It must cover the start of a new server."""
MEBIBYTES = 600
"""More than a clone copies before its limit is lifted. The limit takes effect only after an initial burst."""
COPIED_SQL = "SELECT data FROM performance_schema.clone_progress WHERE stage = 'FILE COPY' AND state = 'In Progress'"


def sql(platform, pod, *statements):
    kube = platform.kube
    login = operator_login(ClusterHandle(kube, NAME), root_credentials(kube, kube.cluster(NAME)))
    with session(kube.get("pods", pod)["status"]["podIP"], SERVER_PORT, login) as connection:
        return [query(connection, statement) for statement in statements][-1]


@pytest.fixture(scope="module")
def cluster(platform):
    """Two servers with data, and a limit of 1 MiB/s on clones."""
    settings = "loose_clone_max_data_bandwidth=1;loose_clone_buffer_size=1048576;loose_clone_max_concurrency=1"
    platform.succeeds("deploy-cluster", cluster=NAME, servers=2, routers=0, join_guard="off", mycnf=settings)
    create = "CREATE TABLE big.t (id INT AUTO_INCREMENT PRIMARY KEY, data LONGBLOB)"
    insert = "INSERT INTO big.t (data) VALUES (REPEAT('x', 1 << 20))"
    sql(platform, topology(platform, NAME).primary_pod, "CREATE SCHEMA big", create, *[insert] * MEBIBYTES)
    yield
    platform.kube.delete("innodbclusters", NAME)
    eventually(lambda: not platform.kube.servers(NAME), "the pods to be deleted", 300)


@contextmanager
def frozen_clone(platform):
    """Stop the new server's process once a clone has run for 16 s, and let it continue after the block."""
    frozen = {}

    def freeze(stopped):
        while not frozen and not stopped.wait(2):
            with suppress(StepError, KeyError):
                if all(sql(platform, POD, COPIED_SQL) and not stopped.wait(2) for _ in range(8)):
                    [(pid_file,)] = sql(platform, POD, "SELECT @@pid_file")
                    frozen.update(pid=int(Path(pid_file).read_text()), at=polling.now())
                    os.kill(frozen["pid"], signal.SIGSTOP)

    try:
        with in_background(freeze):
            yield frozen
    finally:
        if frozen:
            os.kill(frozen["pid"], signal.SIGCONT)


def lift_limit(platform, seconds, stopped):
    stopped.wait(seconds)
    while not stopped.wait(1):
        with suppress(StepError, KeyError):
            if sql(platform, POD, COPIED_SQL):
                sql(platform, POD, "SET GLOBAL clone_max_data_bandwidth = 0")


def scale_up(workflow):
    scale.scale_cluster.call(namespace="tiphys", cluster=NAME, workflow=workflow, servers=3)


def rebuild_member(workflow):
    target = {"namespace": "tiphys", "cluster": NAME, "workflow": workflow, "member": POD}
    plan = rebuild.rebuild_preflight.call(**target)
    rebuild.rebuild_member.call(**target, claim_uid=plan.claim_uid)


@pytest.mark.parametrize("run", [scale_up, rebuild_member])
def test_frozen_clone_ends_the_run_and_a_second_run_completes_it(platform, cluster, monkeypatch, capsys, run):
    monkeypatch.setenv("KUBECONFIG", platform.environment["KUBECONFIG"])
    monkeypatch.setattr(scale, "STALL_SECONDS", STALL_SECONDS)
    monkeypatch.setattr(rebuild, "STALL_SECONDS", STALL_SECONDS)
    if run is rebuild_member and platform.kube.cluster(NAME).server_count < 3:
        with in_background(partial(lift_limit, platform, 0)):
            scale_up("preparation")
    with frozen_clone(platform) as frozen, pytest.raises(TimedOut, match="(?s)no progress.*FILE COPY") as stalled:
        run("first")
    stalled_seconds = polling.now() - frozen["at"]
    claim = platform.kube.get("persistentvolumeclaims", f"datadir-{POD}")["metadata"]["uid"]
    eventually(lambda: sql(platform, POD, COPIED_SQL), "the clone to continue")
    capsys.readouterr()

    started = polling.now()
    with in_background(partial(lift_limit, platform, 3 * STALL_SECONDS)):
        run("second")
    assert topology(platform, NAME).is_whole
    assert sql(platform, POD, "SELECT COUNT(*) FROM big.t") == [(MEBIBYTES,)]
    assert platform.kube.get("persistentvolumeclaims", f"datadir-{POD}")["metadata"]["uid"] == claim
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines() if '"progress-reported"' in line]
    reports = [each for each in lines if "FILE COPY" in each["what"] and each["eta_seconds"]]
    assert len({each["percent"] for each in reports}) > 10
    with capsys.disabled():
        print(f"\n{stalled.value}\nIt failed {stalled_seconds:.0f} s after the freeze.")
        print(f"The second run took {polling.now() - started:.0f} s. {reports[len(reports) // 2]}")

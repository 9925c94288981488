"""Tests of a step in its own process whose API server goes silent, but keeps its connections open."""

import os
import signal
import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.core.own_pod import VARIABLES
from tests.help import PROJECT
from tests.help.cluster.group_cluster import run
from tests.help.cluster.step_pods import create_pod, pod_on, running_status
from tests.help.local.apiserver import ApiServerProcess
from tests.help.mysql.group import ROOT
from tests.help.waiting import TIMEOUT_SECONDS, eventually

LEASE_SECONDS = 8
LOCKED = """
SELECT DISTINCT object_name FROM performance_schema.metadata_locks
WHERE object_schema = 'fenced' AND object_name IN ('busy', 'idle') ORDER BY 1
"""
BOTH = [("busy",), ("idle",)]


@pytest.fixture
def api(tmp_path):
    with ApiServerProcess(tmp_path) as server:
        yield server


@contextmanager
def silence(api):
    api._process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        api._process.send_signal(signal.SIGCONT)


@pytest.fixture
def start(api, server, tmp_path):
    """A function that starts `locking_step` with a role, and returns its process once it has its locks."""
    run(server, "CREATE SCHEMA fenced")
    for table in ("idle", "busy", "counter"):
        run(server, f"CREATE TABLE fenced.{table} (id INT PRIMARY KEY, n BIGINT)")
        run(server, f"INSERT INTO fenced.{table} VALUES (1, 0)")
    (tmp_path / "reason").touch()

    with api.connect() as kube, ExitStack() as cleanup:
        metadata = create_pod(kube, pod_on("n3", "step", running_status()))["metadata"]
        environment = os.environ | {variable: metadata[field] for field, variable in VARIABLES.items()}
        environment |= {"TIPHYS_WORKFLOW": "run", "STEP_OUTPUTS": str(tmp_path)}
        environment["STEP_TERMINATION_LOG"] = str(tmp_path / "reason")

        def start_step(role):
            program = [sys.executable, "-m", "tests.help.runbooks.locking_step", role, server.address]
            process = subprocess.Popen([*program, str(LEASE_SECONDS)], env=environment, cwd=PROJECT)
            cleanup.enter_context(process)
            cleanup.callback(process.kill)
            eventually(lambda: run(server, LOCKED) == BOTH, "the step's locks")
            return process

        yield start_step
    for (session_id,) in run(server, "SELECT id FROM performance_schema.processlist WHERE info LIKE 'UPDATE%busy%'"):
        run(server, f"KILL {session_id}")
    run(server, "DROP SCHEMA fenced")


@pytest.mark.slow
def test_changing_step_releases_its_locks_and_exits_for_a_retry(start, api, server, tmp_path):
    step = start("change")
    with session(server.address, SERVER_PORT, ROOT) as bystander, silence(api):
        assert step.wait(TIMEOUT_SECONDS) == 75
        eventually(lambda: not run(server, LOCKED), "the release of the locks", seconds=60)
        assert query(bystander, "SELECT n FROM fenced.busy") == [(0,)]
    assert "has not confirmed this step's pod" in (tmp_path / "reason").read_text()


@pytest.mark.variation
def test_step_that_changes_no_cluster_continues(start, api, server):
    def count():
        return run(server, "SELECT n FROM fenced.counter")[0][0]

    step = start("preflight")
    with silence(api):
        after_three_leases = count() + 3 * LEASE_SECONDS * 10
        eventually(lambda: step.poll() or count() > after_three_leases, seconds=600, interval=1)
        assert step.poll() is None and run(server, LOCKED) == BOTH
    with api.connect() as kube:
        kube.delete("pods", "step", grace_seconds=0)
    assert step.wait(TIMEOUT_SECONDS) == 75

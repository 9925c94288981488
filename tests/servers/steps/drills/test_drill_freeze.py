"""Tests of freezing and resuming a real process with the commands that run in a container."""

import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from steps.clients.kube.api import ExecResult, Object
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.drills.faults import freeze
from steps.drills.faults.evidence import Evidence, ServerProcess
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.freeze import _IDENTIFY, Freeze, _run
from steps.drills.target import rollback_state
from tests.help.drills import story
from tests.help.mysql.login import login_as
from tests.help.waiting import eventually

FREEZE = Freeze()


class OnePod:
    """A fake API server with one pod. Container commands run on this machine."""

    def __init__(self) -> None:
        status = {"name": "mysql", "containerID": "c1", "restartCount": 0}
        meta = {"name": "demo-0", "uid": "uid-1"}
        self.pod: Object | None = {"metadata": meta, "status": {"containerStatuses": [status]}}
        self.commands = 0

    def find(self, resource: str, name: str) -> Object | None:
        return self.pod

    def execute(self, pod: str, container: str, command: Sequence[str], *, timeout: float) -> ExecResult:
        self.commands += 1
        done = subprocess.run(command, capture_output=True, text=True, timeout=timeout)
        return ExecResult(done.returncode, done.stdout, done.stderr)


@pytest.fixture
def pod() -> OnePod:
    return OnePod()


@pytest.fixture
def context(pod: OnePod) -> FaultContext:
    return FaultContext(ClusterHandle(cast(Kube, pod), "demo", login_as("root", "secret")))


@pytest.fixture
def process(context: FaultContext, tmp_path: Path) -> Iterator[ServerProcess]:
    """A stand-in for mysqld with a PID file. Its process name contains spaces and a parenthesis."""
    program = tmp_path / "my sql) d"
    program.symlink_to("/bin/sleep")
    with subprocess.Popen([str(program), "600"]) as running:
        file = tmp_path / "pid"
        file.write_text(str(running.pid))
        pid, started = _run(context, "demo-0", _IDENTIFY % f"'{file}'").split()
        yield ServerProcess(int(pid), int(started))
        running.kill()


def state(process: ServerProcess) -> str:
    return Path(f"/proc/{process.pid}/stat").read_text().rpartition(") ")[2][:1]


def target(process: ServerProcess) -> Any:
    return replace(story.measurement().target, process=process)


def test_freeze_stops_the_process_and_undo_is_idempotent(context: FaultContext, process: ServerProcess) -> None:
    frozen = target(process)
    assert FREEZE.inject(context, frozen) == f"process {process.pid} (mysqld) of demo-0 is in state T (stopped)"
    assert state(process) == "T"
    saved_state = rollback_state(frozen)
    assert FREEZE.undo(context, saved_state) == [f"mysqld (process {process.pid}) in demo-0 was resumed"]
    eventually(lambda: state(process) == "S")
    assert FREEZE.undo(context, saved_state) == []
    FREEZE.inject(context, frozen)
    FREEZE.stop(context, frozen)
    eventually(lambda: state(process) == "S")


@pytest.mark.variation
def test_freeze_ends_without_the_api_server(
    context: FaultContext, process: ServerProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(freeze, "TIMER_MARGIN_SECONDS", 0)
    FREEZE.inject(replace(context, hold_seconds=3), target(process))
    eventually(lambda: state(process) == "S")


def test_process_with_a_reused_pid_is_neither_stopped_nor_resumed(
    context: FaultContext, process: ServerProcess
) -> None:
    FREEZE.inject(context, target(process))
    other = target(replace(process, started=process.started + 1))
    assert FREEZE.undo(context, rollback_state(other)) == [] and state(process) == "T"
    FREEZE.stop(context, target(process))
    with pytest.raises(StepError, match="did not stop"):
        FREEZE.inject(context, other)
    eventually(lambda: state(process) == "S")


def test_undo_runs_no_command_in_a_replaced_pod_or_container(
    context: FaultContext, pod: OnePod, process: ServerProcess
) -> None:
    saved_state = rollback_state(target(process))
    before = pod.commands
    assert FREEZE.undo(context, {**saved_state, "uid": "uid-2"}) == []
    assert FREEZE.undo(context, {**saved_state, "container": "c2"}) == []
    pod.pod = None
    assert FREEZE.undo(context, saved_state) == []
    assert FREEZE.undo(context, {"primary": "demo-0"}) == [], "state saved by another fault"
    assert pod.commands == before


def test_undo_fails_if_the_container_command_fails(context: FaultContext, process: ServerProcess) -> None:
    class NoShell(OnePod):
        def execute(self, *_: Any, **__: Any) -> ExecResult:
            return ExecResult(1, "", "no shell")

    no_shell = FaultContext(ClusterHandle(cast(Kube, NoShell()), "demo", context.cluster.credentials))
    with pytest.raises(StepError, match="no shell"):
        FREEZE.undo(no_shell, rollback_state(target(process)))


def test_pid_1_is_refused_before_injection() -> None:
    (reason,) = FREEZE.target_preconditions(target(ServerProcess(1, 5)))
    assert "PID 1" in reason and "shareProcessNamespace" in reason
    assert FREEZE.target_preconditions(target(ServerProcess(12, 5))) == []


def test_freeze_works_in_a_shared_pid_namespace_except_on_pid_1(tmp_path: Path) -> None:
    """The commands run in a real PID namespace, as they do in a pod with shareProcessNamespace."""
    file = tmp_path / "mysqld.pid"
    unshare = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True).returncode:
        pytest.skip("no process namespace can be made here")

    class Namespace(OnePod):
        def execute(self, pod: str, container: str, command: Sequence[str], *, timeout: float) -> ExecResult:
            return super().execute(
                pod, container, ["nsenter", "--target", first, "--pid", "--mount", *command], timeout=timeout
            )

    # The shell is PID 1, like a pod's pause container. The PID file points to `sleep`, which simulates mysqld.
    script = f"sleep 600 & echo $! > {file}.new; mv {file}.new {file}; wait"
    pod = subprocess.Popen([*unshare, "sh", "-c", script])
    try:
        eventually(file.exists)
        first = Path(f"/proc/{pod.pid}/task/{pod.pid}/children").read_text().strip()
        inside = FaultContext(ClusterHandle(cast(Kube, Namespace()), "demo", login_as("root", "secret")))
        pid, started = map(int, _run(inside, "demo-0", _IDENTIFY % f"'{file}'").split())
        server = target(ServerProcess(pid, started))
        assert pid > 1 and FREEZE.target_preconditions(server) == []
        assert "is in state T (stopped)" in str(FREEZE.inject(inside, server))
        FREEZE.stop(inside, server)
        assert "is running again (state S)" in FREEZE.verify_ended(inside, server)
        file.write_text("1")
        pid_1 = target(ServerProcess(*map(int, _run(inside, "demo-0", _IDENTIFY % f"'{file}'").split())))
        with pytest.raises(StepError, match="did not stop"):
            FREEZE.inject(inside, pid_1)
    finally:
        pod.kill()
        pod.wait(10)


def test_proof_requires_a_stopped_process_that_does_not_respond() -> None:
    m = story.measurement(injector_evidence="process 7 (mysqld) of demo-0 is in state T (stopped)")
    found = FREEZE.proof(m.target, m.evidence())
    assert found is not None and found.text.endswith("is in state T (stopped) and no longer responds")
    assert story.FAULT_AT < found.at <= found.seen_at
    evidence = m.evidence()
    assert FREEZE.proof(m.target, replace(evidence, injector_evidence="")) is None
    responding = [s for s in m.members if s.view is not None]
    responsive = Evidence(
        story.FAULT_AT, m.pods, responding, m.snapshots(), evidence.injector_evidence, evidence.injector_evidence_at
    )
    assert FREEZE.proof(m.target, responsive) is None

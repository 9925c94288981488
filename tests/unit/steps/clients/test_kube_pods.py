"""Tests of describing why a pod is not ready, derived from its status."""

from datetime import UTC, datetime
from typing import Any

import pytest

from steps.clients.kube.pods import abandoning_finalizers, backoff_reason, is_ready, release_command, why_not_ready
from steps.cluster.state.topology import server_addresses
from tests.help import PROJECT


def pod(**status: Any) -> dict[str, Any]:
    return {"metadata": {"name": "demo-0"}, "status": status}


def condition(kind: str, status: str, **more: str) -> dict[str, str]:
    return {"type": kind, "status": status, **more}


READY = pod(phase="Running", conditions=[condition("Ready", "True")])


def test_ready_pod_has_no_reason() -> None:
    assert is_ready(READY) and why_not_ready(READY) == ""


def test_pod_that_is_being_deleted_is_not_ready() -> None:
    deleted = {**READY, "metadata": {"name": "demo-0", "deletionTimestamp": "2026-01-01T00:00:00Z"}}
    assert not is_ready(deleted) and why_not_ready(deleted) == "is being deleted"


def test_abandoned_pod_is_distinguished_from_a_terminating_pod() -> None:
    """Oracle's operator once left a drained primary pod with exited containers and its finalizer still set."""
    meta = {
        "name": "demo-1",
        "namespace": "shop",
        "deletionTimestamp": "2026-12-18T18:16:47Z",
        "finalizers": ["mysql.oracle.com/membership"],
    }
    ended = pod(containerStatuses=[{"name": "mysql", "state": {"terminated": {"exitCode": 0}}}]) | {"metadata": meta}
    soon, late = (datetime(2026, 12, 18, 18, minute, 20, tzinfo=UTC) for minute in (17, 19))
    assert abandoning_finalizers(ended, soon) == []
    assert abandoning_finalizers(ended, late) == ["mysql.oracle.com/membership"]
    running = pod(containerStatuses=[{"name": "mysql", "state": {"running": {}}}]) | {"metadata": meta}
    assert abandoning_finalizers(running, late) == []
    assert abandoning_finalizers(ended | {"metadata": meta | {"finalizers": []}}, late) == []
    assert release_command(ended).startswith("kubectl -n shop patch pod demo-1 --type=json")


def test_unscheduled_pod_reports_the_scheduler_message() -> None:
    blocked = pod(conditions=[condition("PodScheduled", "False", message="0/3 nodes are available")])
    assert why_not_ready(blocked) == "is not scheduled: 0/3 nodes are available"


def test_waiting_or_failed_container_is_reported() -> None:
    waiting = {"name": "mysql", "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}
    blocked = pod(phase="Pending", containerStatuses=[waiting])
    assert why_not_ready(blocked) == "container mysql is waiting: ImagePullBackOff no such image"
    later = {"name": "mysql", "state": {"waiting": {"reason": "PodInitializing"}}}
    first = {"name": "initconf", "state": {"terminated": {"exitCode": 3}}}
    blocked = pod(phase="Pending", initContainerStatuses=[first], containerStatuses=[later])
    assert why_not_ready(blocked) == "container initconf exited with code 3"


def test_running_container_that_is_not_ready_is_reported() -> None:
    blocked = pod(phase="Running", containerStatuses=[{"name": "mysql", "state": {"running": {}}, "ready": False}])
    assert why_not_ready(blocked) == "container mysql is running but not ready yet"


def test_unmet_readiness_gate_is_reported() -> None:
    running = {"name": "mysql", "state": {"running": {}}, "ready": True}
    conditions = [condition("Ready", "False"), condition("mysql.oracle.com/ready", "False")]
    blocked = pod(phase="Running", containerStatuses=[running], conditions=conditions)
    assert why_not_ready(blocked) == "is Running (unmet conditions: Ready, mysql.oracle.com/ready)"


def test_backoff_is_reported_with_the_last_exit() -> None:
    image = {"name": "mysql", "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}
    blocked = pod(phase="Pending", containerStatuses=[image])
    assert backoff_reason(blocked) == "container mysql is waiting: ImagePullBackOff no such image"
    crash = {"waiting": {"reason": "CrashLoopBackOff"}}, {"terminated": {"exitCode": 2, "message": "no space left\n"}}
    init = {"name": "initconf", "restartCount": 4, "state": crash[0], "lastState": crash[1]}
    assert backoff_reason(pod(initContainerStatuses=[init])) == (
        "container initconf is waiting: CrashLoopBackOff; restarts: 4, last exit code 2 (no space left); see "
        "kubectl logs demo-0 -c initconf --previous"
    )
    shut_down = {"name": "mysql", "state": crash[0], "lastState": {"terminated": {"exitCode": 0}}}
    assert backoff_reason(pod(containerStatuses=[shut_down])) == "", "a rolling restart with method=server"
    starting = {"name": "mysql", "state": {"waiting": {"reason": "ContainerCreating"}}}
    assert backoff_reason(pod(containerStatuses=[starting])) == "" == backoff_reason(READY)
    deleted = {**blocked, "metadata": {"name": "demo-0", "deletionTimestamp": "2026-01-01T00:00:00Z"}}
    assert backoff_reason(deleted) == ""


@pytest.mark.parametrize(
    ("phase", "address"), [("Pending", "127.0.0.9"), ("Running", "127.0.0.9"), ("Failed", ""), ("Succeeded", "")]
)
def test_pod_has_an_address_until_it_has_ended(phase: str, address: str) -> None:
    assert server_addresses([pod(phase=phase, podIP="127.0.0.9")]) == {"demo-0": address}


def test_steps_connect_only_to_addresses_from_address_of() -> None:
    steps = PROJECT / "steps"
    readers = {str(file.relative_to(steps)) for file in steps.rglob("*.py") if b"podIP" in file.read_bytes()}
    only_comparing = {
        "backups/physical/seeding/access.py",
        "orchestration/incident_analysis/error_log.py",
        "runbooks/upgrade_cluster/roll.py",
    }
    assert readers - only_comparing == {"clients/kube/pods.py"}

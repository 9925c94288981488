"""Tests of `hold_lock`, and of how a drill acquires its lock, against a real API server."""

from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import ANY, Mock

import pytest

from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.cluster_lock import ClusterLock
from steps.cluster.locks.hold import hold_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.registry import FAULTS
from steps.drills.options import DrillParameters
from steps.drills.run import Drill
from tests.help.drills.facts import facts
from tests.help.local.apiserver import pod
from tests.help.mysql.login import login_as
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.


@pytest.fixture(autouse=True)
def cluster(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("TIPHYS_WORKFLOW", raising=False)
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(3, 1)))


def stored(kube: Kube) -> ClusterLock | None:
    """Return the lock from the cluster's annotation, after checking that the drill journal contains the same lock."""
    lock = cluster_lock.read(kube.cluster("demo"))
    assert [entry.lock for entry in journal.entries(kube)] == ([lock] if lock else [])
    return lock


def test_lock_is_held_inside_the_block_and_released_after_it(kube: Kube) -> None:
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom", state={"size": 3}) as held:
        assert stored(kube) == held.lock
        assert (held.lock.operation, held.lock.previous_state, held.resumed) == ("custom", {"size": 3}, False)
    assert stored(kube) is None


def test_second_workflow_is_refused_and_leaves_the_lock(kube: Kube) -> None:
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom") as held:
        with pytest.raises(Refused, match="run-1"), hold_lock(ClusterHandle(kube, "demo"), "run-2", "custom"):
            pytest.fail("the block ran without the lock")
        assert stored(kube) == held.lock


@pytest.mark.parametrize(("error", "kept"), [(StepError, False), (Refused, False), (Temporary, True), (KeyError, True)])
def test_error_type_decides_whether_the_lock_is_kept(kube: Kube, error: type[Exception], kept: bool) -> None:
    with pytest.raises(error), hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom"):
        raise error("failed")
    assert (stored(kube) is not None) is kept


def test_keep_leaves_the_lock_after_a_failure(kube: Kube) -> None:
    with pytest.raises(StepError), hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom") as held:
        held.keep()
        raise StepError("the rollback failed")
    assert stored(kube) == held.lock


def test_retry_resumes_with_the_state_of_the_first_attempt(kube: Kube) -> None:
    with (
        pytest.raises(Temporary),
        hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom", state={"size": 3}) as first,
    ):
        first.save({"step": 1})
        raise Temporary("the API server is unavailable")
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom", state={"size": 4}) as second:
        assert second.resumed
        assert second.lock.previous_state == {"size": 3, "step": 1}
    assert stored(kube) is None


def test_lock_expires_only_outside_a_workflow(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom", expires_after=86400) as held:
        assert not cluster_lock.is_stale(held.lock, {}, datetime.now(UTC) + timedelta(hours=12))
        assert cluster_lock.is_stale(held.lock, {}, datetime.now(UTC) + timedelta(hours=36))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "run-1")
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom") as held:
        assert held.lock.expires == ""


@pytest.fixture
def concurrent_update(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    """Change the cluster after the first attempt to lock it has read its resourceVersion."""
    add = journal.add

    def add_while_the_cluster_changes(*arguments: Any) -> None:
        add(*arguments)
        kube.patch("innodbclusters", "demo", {"metadata": {"labels": {"changed": "once"}}})

    monkeypatch.setattr(journal, "add", add_while_the_cluster_changes)


@pytest.mark.usefixtures("concurrent_update")
def test_concurrent_update_of_the_cluster_is_retried(kube: Kube) -> None:
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom") as held:
        assert stored(kube) == held.lock


@pytest.mark.usefixtures("concurrent_update")
def test_drill_retries_a_concurrent_update_and_leaves_its_lock_to_the_exit_handler(
    kube: Kube, monkeypatch: pytest.MonkeyPatch
) -> None:
    kube.create("pods", pod("demo-0", kube.namespace))
    # End the drill at its first MySQL connection, which it opens right after acquiring the lock.
    monkeypatch.setattr("steps.cluster.state.topology.Member.session", Mock(side_effect=StepError("access denied")))
    context = FaultContext(ClusterHandle(kube, "demo", login_as("root", "x")))
    with pytest.raises(StepError, match="access denied"):
        Drill(facts(), context, FAULTS["delete-pod"], DrillParameters()).measure()
    assert stored(kube) == ClusterLock("run-1", "delete-pod", ANY, {"primary": "demo-0", "server": "u0"}, "")

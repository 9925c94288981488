"""The local platform and the `demo` cluster that the scenario tests share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.help.scenarios.join_guards import guarding_all_clusters
from tests.help.scenarios.operator_changes import Changes, recorded
from tests.help.scenarios.platform_run import UNSYNCED, Platform, older_version, start, stop
from tests.help.scenarios.schedules import postponed

HERE = Path(__file__).parent
ITEM_SECONDS = 900
"""Timeout per test. The first test may also download programs and deploy a cluster on a busy machine."""


LAST = ("backup", "restore", "game_day")
"""File name fragments of the scenarios that run last, because they leave data and workflows behind."""


def pytest_itemcollected(item: pytest.Item) -> None:
    if not item.get_closest_marker("timeout"):
        item.add_marker(pytest.mark.timeout(ITEM_SECONDS))
    item.add_marker(pytest.mark.xdist_group(_group_of(item)))


def _group_of(item: pytest.Item) -> str:
    """Return the xdist group of a test. Each worker starts its own platform, and deploys `demo` if it needs it."""
    if "demo" not in item.fixturenames:
        return "own-cluster"
    return "backups" if item.path.parent.name in ("backups", "restores") else "demo"


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Sort the scenarios so that those that need a fresh platform run before the others. The folders do not matter."""

    def position(item: pytest.Item) -> tuple[int, str]:
        name = item.path.stem
        if not item.path.is_relative_to(HERE):
            return 0, ""
        if name == "test_installed_demo":
            return 1, name  # It starts its own platform, so run it before the shared platform takes up memory.
        return 3 if any(word in name for word in LAST) else 2, name

    items.sort(key=position)


@pytest.fixture(scope="session")
def platform(request: pytest.FixtureRequest) -> Iterator[Platform]:
    """Start a platform in a temporary directory, and fail the session if it leaves a process behind.

    To save CPU, the CronWorkflows are postponed unless soak tests are selected. Use `run_schedule` to run one.
    """
    running = start()
    try:
        has_soak_tests = any(item.get_closest_marker("soak") for item in request.session.items)
        with nullcontext() if has_soak_tests else postponed(running.kube), guarding_all_clusters(running.kube):
            yield running
    finally:
        left = stop(running)
    assert not left, f"tiphys down left processes behind: {left}"


@pytest.fixture(scope="session")
def changes(platform: Platform) -> Iterator[Changes]:
    """Record the operator's changes to the `demo` cluster, starting before it is deployed."""
    with recorded(platform.home, "demo") as found:
        yield found


@pytest.fixture(scope="session")
def demo(platform: Platform, changes: Changes) -> str:
    """Deploy a cluster with three servers and two Routers, and return its name.

    Its version is older than the installed MySQL, so that a test can upgrade it.
    A test that scales the cluster must scale it back.
    """
    platform.succeeds("deploy-cluster", cluster="demo", version=older_version(), mycnf=UNSYNCED)
    return "demo"


@pytest.fixture
def without_reap(platform: Platform) -> Iterator[None]:
    """Keep `reap` from cleaning up during a test."""
    with postponed(platform.kube, "reap"):
        yield

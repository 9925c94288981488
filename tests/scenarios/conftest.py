"""The local platform and the `demo` cluster that the scenario tests share."""

import base64
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import CLUSTER_LABEL
from tests.help.backups.keys import retire_key
from tests.help.scenarios.local_platform import local_platform
from tests.help.scenarios.operator_changes import Changes, recorded
from tests.help.scenarios.platform_run import UNSYNCED, Platform, older_version
from tests.help.scenarios.schedules import postponed

HERE = Path(__file__).parent
ITEM_SECONDS = 900
"""Timeout per test. The first test may also download programs and deploy a cluster on a busy machine."""


LAST = ("backup", "restore", "game_day")
"""File name fragments of the scenarios that run last, because they leave data and workflows behind."""

_PLATFORMS: list[Platform] = []


def pytest_itemcollected(item: pytest.Item) -> None:
    if not item.get_closest_marker("timeout"):
        item.add_marker(pytest.mark.timeout(ITEM_SECONDS))
    item.add_marker(pytest.mark.xdist_group(_group_of(item)))


def _group_of(item: pytest.Item) -> str:
    """Return the xdist group of a test. Each worker starts its own platform, and deploys `demo` if it needs it."""
    if item.path.parent.name == "e2e":
        return "e2e"
    if "demo" not in item.fixturenames:
        return "own-cluster"
    return "backups" if item.path.parent.name in ("backups", "restores") else "demo"


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Sort the scenarios so that those that need a fresh platform run before the others. The folders do not matter."""

    def position(item: pytest.Item) -> tuple[int, str]:
        name = item.path.stem
        if not item.path.is_relative_to(HERE) or item.path.parent.name == "e2e":
            return 0, ""
        if name == "test_installed_demo":
            return 1, name  # It starts its own platform, so run it before the shared platform takes up memory.
        return 3 if any(word in name for word in LAST) else 2, name

    items.sort(key=position)


@pytest.fixture(scope="session")
def platform(request: pytest.FixtureRequest) -> Iterator[Platform]:
    has_soak_tests = any(item.get_closest_marker("soak") for item in request.session.items)
    with local_platform(with_schedules=has_soak_tests) as running:
        _PLATFORMS.append(running)
        yield running
        _PLATFORMS.remove(running)


@pytest.fixture(scope="module", autouse=True)
def freeing_volumes() -> Iterator[None]:
    """Delete the claims that a file's deleted clusters have left. Each takes 160 MB, usually of memory."""
    yield
    for kube in (each.kube for each in _PLATFORMS):
        for claim in map(Meta, kube.all("persistentvolumeclaims", CLUSTER_LABEL)):
            cluster = claim.labels[CLUSTER_LABEL]
            if not kube.find_cluster(cluster) and not kube.servers(cluster):
                with suppress(NotFound):
                    kube.delete("persistentvolumeclaims", claim.name)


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


@pytest.fixture(scope="module")
def backup_key(platform):
    """Give the runs and this process a key, which physical backups require."""
    key = base64.b64encode(bytes(range(32))).decode()
    secret = {"metadata": {"name": "tiphys-backup-key"}, "stringData": {"key": key}}
    platform.kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", **secret})
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TIPHYS_BACKUP_KEY", key)
        yield
    retire_key(platform.kube)

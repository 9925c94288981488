"""Tests of a GitOps sync that reverts spec.version while a real group is being upgraded."""

from typing import Any

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.runbooks.upgrade_cluster.rollback import set_version
from steps.runbooks.upgrade_cluster.step import UpgradeCluster
from tests.help.mysql.releases import INSTALLED, PREVIOUS
from tests.help.runbooks.upgrade import Platform, assert_settled, pod_uids, upgrade
from tests.help.runbooks.upgrade import platform as platform  # Imported as a pytest fixture.

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]


def test_revert_after_the_first_server_stops_the_upgrade(platform: Platform, monkeypatch: pytest.MonkeyPatch) -> None:
    kube, before, record = platform.kube, pod_uids(platform), UpgradeCluster.record
    kube.label("innodbclusters", "demo", {"kustomize.toolkit.fluxcd.io/name": "db"})

    def record_and_revert(run: UpgradeCluster, progress: Any) -> None:
        record(run, progress)
        if progress.kind == "restarted":
            set_version(ClusterHandle(kube, "demo"), PREVIOUS, None)

    with (
        monkeypatch.context() as patch,
        pytest.raises(StepError, match=rf"probably by Flux.*rolled back to {PREVIOUS}"),
    ):
        patch.setattr(UpgradeCluster, "record", record_and_revert)
        upgrade(INSTALLED, sync_paused=True)
    assert sum(uid != before[name] for name, uid in pod_uids(platform).items()) == 1
    assert_settled(kube, PREVIOUS)
    assert f"serverVersion: {INSTALLED}" in upgrade(INSTALLED, sync_paused=True).git_change
    assert_settled(kube, INSTALLED)

"""Tests of how a restore decides that a new cluster has only one server, so that it can skip the binary log."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from steps.backups.restoring import cloning
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.resource import Cluster
from steps.core.errors import Temporary


class Namespace:
    def __init__(self, pods=1, binlogs="off", **spec):
        self.pods, self.spec, self.reachable = pods, {"instances": 1, **spec}, True
        self.metadata = {"labels": {BINLOGS_LABEL: binlogs}, "creationTimestamp": "2026-05-02T00:00:00Z"}

    def cluster(self, name):
        if not self.reachable:
            raise Temporary("no answer")
        return Cluster(metadata=self.metadata, spec=self.spec)

    def servers(self, name):
        return [{}] * self.pods


@pytest.mark.parametrize("others", [{"instances": 3}, {"pods": 2}, {"readReplicas": [{"name": "reports"}]}])
def test_server_is_not_alone_with_other_instances_pods_or_read_replicas(others):
    assert not cloning.LoneServer(ClusterHandle(Namespace(**others), "copy"), None).is_alone()


@pytest.mark.parametrize("change", [{"spec": {"instances": 2}}, {"reachable": False}])
def test_server_is_never_alone_again_after_a_failed_check(change, monkeypatch):
    monkeypatch.setattr(cloning, "RECHECK_SECONDS", 0)
    kube = Namespace()
    server = cloning.LoneServer(ClusterHandle(kube, "copy"), None)
    assert server.is_alone()
    vars(kube).update(change)
    assert not server.is_alone()
    vars(kube).update(vars(Namespace()))
    assert not server.is_alone()


@pytest.mark.parametrize(
    ("binlogs", "cluster", "day", "alone"),
    [("on", "copy", 3, False), ("off", "copy", 3, True), ("on", "shop", 3, True), ("on", "copy", 1, True)],
)
def test_archive_needs_logged_rows_only_after_backup_of_same_cluster(binlogs, cluster, day, alone, monkeypatch):
    backup = SimpleNamespace(cluster=cluster, begin=datetime(2026, 5, day, tzinfo=UTC))
    monkeypatch.setattr(cloning, "finished_backups", lambda bucket, cluster: [backup])
    assert cloning.LoneServer(ClusterHandle(Namespace(binlogs=binlogs), "copy"), None).is_alone() is alone

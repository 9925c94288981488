"""Tests of what the backup step says about the resources that limit it."""

import re

import pytest

from steps.core import own_pod
from steps.core.caveats import take_caveats
from steps.runbooks.backup import job
from steps.runbooks.backup.step import backup
from tests.help.backups.server import wait_for_a_free_name
from tests.help.local.apiserver import object_of
from tests.help.runbooks.restore_shop import shop, step

__all__ = ["shop"]
pytestmark = pytest.mark.variation


def test_advised_memory_limit_allows_all_connections(shop, kube, monkeypatch):
    used = []
    take_snapshot = job.take_snapshot

    def counting_snapshot(address, port, credentials, readers, **options):
        used.append(readers)
        return take_snapshot(address, port, credentials, readers, **options)

    def back_up(limit, *options):
        name = f"{shop.name}-step-{len(used)}"
        main = {"name": "main", "image": "localhost/step:1", "resources": {"limits": {"memory": limit}}}
        kube.create("pods", object_of("Pod", name, spec={"containers": [main]}))
        for variable in own_pod.VARIABLES.values():
            monkeypatch.setenv(variable, name)
        monkeypatch.setenv(own_pod.VARIABLES["namespace"], kube.namespace)
        wait_for_a_free_name()
        take_caveats()
        step(backup, shop, "parallel=16", *options)
        return take_caveats()

    monkeypatch.setattr(job, "take_snapshot", counting_snapshot)
    (caveat,) = back_up("512Mi")
    assert "uses 13 of 16 connections" in caveat.reason
    advised = re.search(r"\d+Mi", caveat.manual)[0]
    assert back_up(advised) == []
    assert len(back_up(advised, "memory=256")) == 1
    assert used == [13, 16, 7]

"""Tests of the estimate of the space for sorting indexes, and of the room that the members have."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from steps.backups.loading import sort_space
from steps.clients.kube.errors import Forbidden
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.handle import ClusterHandle

GIB = 2**30
SERVER = {"name": "mysql", "volumeMounts": [{"name": "tmp", "mountPath": "/tmp/"}]}


def pod(number, node, **spec):
    return {
        "metadata": {"name": f"demo-{number}"},
        "spec": {"nodeName": node, "containers": [SERVER], **spec},
        "status": {"podIP": f"10.0.0.{number}"},
    }


def df(total, used):
    header = "Filesystem 1024-blocks Used Available Capacity Mounted on"
    return SimpleNamespace(stdout=f"{header}\noverlay {total << 20} {used << 20} {(total - used) << 20} 1% /\n")


@pytest.fixture(autouse=True)
def temporary_directory(monkeypatch):
    monkeypatch.setattr(sort_space, "session", lambda *_, **__: nullcontext())
    monkeypatch.setattr(sort_space, "query", lambda *_: [("/tmp",)])


def room(pods, execute):
    return sort_space.read_sort_room(
        ClusterHandle(SimpleNamespace(servers=lambda _: pods, execute=execute), "demo", Credentials("root", ""))
    )


@pytest.mark.parametrize(
    ("pods", "used", "expected"),
    [
        ([pod(0, "a"), pod(1, "b")], 15, 60),
        ([pod(0, "a"), pod(1, "a")], 15, 30),
        ([pod(0, "a")], 80, 0),
        (
            [pod(0, "a"), pod(1, "b", containers=[{**SERVER, "resources": {"limits": {"ephemeral-storage": "8Gi"}}}])],
            15,
            4,
        ),
        ([pod(0, "a", volumes=[{"name": "tmp", "emptyDir": {"medium": "Memory"}}])], 15, 0),
        ([pod(0, "a", volumes=[{"name": "istio-envoy", "emptyDir": {"medium": "Memory"}}])], 15, 60),
    ],
    ids=["two nodes", "one node", "nearly full", "storage limit", "directory in memory", "directory of a sidecar"],
)
def test_room_is_that_of_the_member_with_the_least(pods, used, expected):
    assert room(pods, lambda *_, **__: df(100, used)) == expected * GIB


def test_there_is_no_room_if_the_disk_cannot_be_examined():
    def forbidden(*_, **__):
        raise Forbidden("pods/exec is forbidden")

    assert room([pod(0, "a")], forbidden) == 0


def test_estimate_covers_two_copies_of_each_entry_with_its_primary_key():
    definition = "CREATE TABLE `t` (\n  `id` bigint NOT NULL,\n  `name` varchar(20),\n  PRIMARY KEY (`id`)\n)"
    estimate = sort_space.sort_bytes(definition, ["KEY `name` (`name`)"], rows=1000, data_bytes=500_000)
    assert 2 * 1000 * (4 * 20 + 8) <= estimate < 500_000

"""Tests of resizing the buffer pools of a real group."""

from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.amounts import MIB
from steps.cluster.state.topology import read_topology
from steps.core.errors import StepError
from steps.runbooks.set_resources import buffer_pool
from steps.runbooks.set_resources.buffer_pool import POOL, Pool, resize_members
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import run
from tests.help.mysql.group import ROOT, Server

PODS = ("demo-0", "demo-1", "demo-2")
ALLOCATED = (
    "SELECT ROUND(SUM(pool_size) * @@innodb_page_size / 1048576) FROM information_schema.innodb_buffer_pool_stats"
)
PERSISTED = f"SELECT variable_value FROM performance_schema.persisted_variables WHERE variable_name = '{POOL}'"


def resize(kube: Kube, mebibytes: int, *, persist: bool = True, **options: object) -> None:
    pool = Pool(mebibytes * MIB, mebibytes * MIB if persist else None)
    resize_members(read_topology(ClusterHandle(kube, "demo")), ROOT, dict.fromkeys(PODS, pool), **options)


def pools(group: list[Server]) -> list[tuple[int, list[int]]]:
    """Return the allocated and the persisted mebibytes of each server, beginning with the primary."""
    return [(run(each, ALLOCATED)[0][0], [int(row[0]) // MIB for row in run(each, PERSISTED)]) for each in group]


@pytest.fixture(autouse=True)
def original_size(kube: Kube, group: list[Server]) -> Iterator[None]:
    yield
    resize(kube, 128, persist=False)
    assert pools(group) == [(128, [])] * 3


def test_resize_has_finished_and_is_persisted_on_return(kube: Kube, group: list[Server]) -> None:
    resize(kube, 384)
    assert pools(group) == [(384, [384])] * 3
    resize(kube, 256, shrink_only=True)
    assert pools(group) == [(256, [256])] * 3
    resize(kube, 512, shrink_only=True)
    assert pools(group) == [(256, [256])] * 3


@pytest.mark.variation
def test_only_one_member_resizes_at_a_time(kube: Kube, group: list[Server], monkeypatch: pytest.MonkeyPatch) -> None:
    codes = []
    with ExitStack() as stack:
        members = {pod: stack.enter_context(closing(each.connect())) for pod, each in zip(PODS, group, strict=True)}

        def log(event: str, pod: str, **fields: object) -> None:
            if event == "buffer-pool-resized":
                codes.append(query(members[pod], "SHOW STATUS LIKE 'Innodb_buffer_pool_resize_status_code'")[0][1])

        with monkeypatch.context() as patch:
            patch.setattr(buffer_pool, "log", log)
            resize(kube, 1024)
    assert codes == ["0"] * 3


def test_failure_on_a_secondary_spares_the_primary_and_persists_nothing(kube: Kube, group: list[Server]) -> None:
    def check() -> None:
        if any(run(server, f"SELECT @@{POOL}")[0][0] > 128 * MIB for server in group):
            raise StepError("killed")

    with pytest.raises(StepError, match="killed"):
        resize(kube, 256, check=check)
    found = pools(group)
    assert found[0] == (128, []) and not any(persisted for _, persisted in found)


@pytest.mark.variation
def test_resize_is_awaited_without_the_status_code(kube, group, monkeypatch):
    """MySQL before 8.0.31 has only the text of the status."""

    def without_code(connection, *arguments):
        return [row for row in query(connection, *arguments) if not str(row[0]).endswith("_status_code")]

    monkeypatch.setattr(buffer_pool, "query", without_code)
    resize(kube, 384)
    assert pools(group) == [(384, [384])] * 3

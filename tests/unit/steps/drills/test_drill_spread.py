"""Tests of moving members apart when a drain has left several on the same node."""

from dataclasses import replace
from typing import cast

import pytest

from steps.clients.kube.api import Object
from steps.clients.kube.errors import TooManyRequests
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Topology
from steps.drills.faults.drain import spread
from steps.drills.faults.drain.spread import ColocatedMember, colocated_members
from steps.drills.faults.fault import FaultContext
from tests.help.drills.facts import topology


class BlocksOnce:
    """A fake API server whose disruption budget blocks the first eviction."""

    def __init__(self) -> None:
        self.asked = 0

    def evict(self, pod: str, *, uid: str) -> None:
        self.asked += 1
        if self.asked == 1:
            raise TooManyRequests("a PodDisruptionBudget blocks the eviction")

    def find(self, resource: str, name: str) -> Object | None:
        return None


WHOLE = topology()
MOVED = replace(WHOLE, primary=WHOLE.members[2])


@pytest.mark.parametrize(
    ("later", "message"),
    [(topology(online=2), "no longer fully ONLINE (2/3 ONLINE"), (MOVED, "demo-2 is now the primary")],
)
def test_group_is_checked_again_after_a_blocked_eviction(
    later: Topology, message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spread, "POLL_SECONDS", 0.01)
    kube = BlocksOnce()
    context = FaultContext(ClusterHandle(cast(Kube, kube), "demo", Credentials("", "")), "run-1")
    monkeypatch.setattr(spread, "read_topology", lambda *_, **__: later if kube.asked else WHOLE)
    pod = {"metadata": {"name": "demo-2", "uid": "u"}, "spec": {}}
    found = spread._move(context, ColocatedMember("demo-2", "b", ("demo-1",)), pod, lambda: "", 0.0)
    assert kube.asked == 1 and message in found.why_not


def test_drained_member_moves_first_and_the_primary_never_moves() -> None:
    assert colocated_members({"demo-0": "a", "demo-1": "b", "demo-2": "c"}, topology(), ["demo-2"]) == []
    (member,) = colocated_members({"demo-0": "a", "demo-1": "b", "demo-2": "b"}, topology(), ["demo-2"])
    assert (member.pod, member.node, member.beside) == ("demo-2", "b", ("demo-1",))
    (member,) = colocated_members({"demo-0": "a", "demo-1": "b", "demo-2": "b"}, topology(), [])
    assert member.pod == "demo-1", "chosen by name if neither was drained"
    (member,) = colocated_members({"demo-0": "a", "demo-1": "a", "demo-2": "c"}, topology(), ["demo-0"])
    assert (member.pod, member.beside) == ("demo-1", ("demo-0",)), "demo-0 is the primary"


def test_all_but_one_member_move_and_unscheduled_pods_are_ignored() -> None:
    found = colocated_members(dict.fromkeys(["demo-0", "demo-1", "demo-2"], "a"), topology(), ["demo-0"])
    assert [member.pod for member in found] == ["demo-1", "demo-2"]
    assert colocated_members({"demo-0": "a", "demo-1": "", "demo-2": ""}, topology(), []) == []
    without = Topology("demo", 3)
    (member,) = colocated_members({"demo-0": "a", "demo-1": "a"}, without, ["demo-1"])
    assert member.pod == "demo-1"

"""Tests of the order in which the servers of a new cluster may start and finish their clones."""

from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from steps.backups.physical.seeding import members
from steps.cluster.state.clone_status import CloneStatus
from steps.core.errors import Temporary

CLUSTER = SimpleNamespace(name="copy", server_count=3, is_initialized=False)


@pytest.fixture
def world(monkeypatch):
    """Fake servers. A server in `states` is running, and its clone leaves it restarting, which is the state None."""
    states, admitted, donor = {}, [], SimpleNamespace(playbacks={}, host="10.0.0.1", port=3307)

    def session(address, *_, **__):
        if states[address] is None:
            raise Temporary("it is restarting")
        return nullcontext(address)

    recipient = Mock(accepts=lambda address, _: address in admitted)
    recipient.clone_from = lambda address, *_: states.update({address: None})
    recipient.admit_operator = lambda address, _: admitted.append(address)
    monkeypatch.setattr(members, "recipient", recipient)
    monkeypatch.setattr(members, "is_configured", lambda _: True)
    monkeypatch.setattr(members, "read_clone_status", lambda address: CloneStatus(states[address]))
    monkeypatch.setattr(members, "session", session)
    monkeypatch.setattr(members, "operator_login", Mock())
    monkeypatch.setattr(members, "query", Mock())
    monkeypatch.setattr(members, "server_addresses", lambda pods: {name: name for name in map(members.name_of, pods)})
    others = members.OtherServers(None, SimpleNamespace(recording=SimpleNamespace(objects=[])))

    def advance():
        waiting = others.advance(CLUSTER, [{"metadata": {"name": name}} for name in states], donor, None)
        for thread in others._clones.values():
            thread.join()
        return waiting

    def released():
        return others.offer.backup.released.is_set(), others.for_first.released.is_set()

    return SimpleNamespace(states=states, admitted=admitted, donor=donor, advance=advance, released=released)


def test_first_server_finishes_only_after_the_others_accept_the_operator(world):
    world.states.update({"copy-1": "", "copy-2": ""})
    world.advance()
    assert set(world.states.values()) == {""} and world.released() == (False, False)
    world.donor.playbacks[1] = None
    world.advance()
    world.states["copy-1"] = "Completed"
    assert world.advance() == "copy-2: it is restarting" and world.released() == (True, False)
    world.states["copy-2"] = "Completed"
    assert world.advance() == "" and world.released() == (True, True)
    assert world.admitted == ["copy-1", "copy-2"]


def test_server_that_starts_late_is_left_to_the_operator(world, monkeypatch):
    world.states["copy-1"], world.donor.playbacks[1] = "", None
    assert "copy-2: has not started" in world.advance() and world.released() == (False, False)
    monkeypatch.setattr(members, "now", lambda: float("inf"))
    world.advance()
    world.states.update({"copy-1": "Completed", "copy-2": ""})
    assert world.advance() == "" and world.released() == (True, True)
    assert world.states["copy-2"] == "" and world.admitted == ["copy-1"]

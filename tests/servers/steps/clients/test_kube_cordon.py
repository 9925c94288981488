"""Tests that another process can undo a cordon, at whatever point the process that created it was killed."""

import json
from collections.abc import Iterator
from itertools import count
from typing import Any

import pytest

from steps.clients.kube.cordon import ANNOTATION, Cordon, cordon, cordons_of_namespace, is_cordoned, read, release
from steps.cluster.model.client import Kube
from steps.core.errors import Refused
from tests.help.killing import Killed

NODE = "worker"
MINE = Cordon("drill-1", "tiphys", "2026-11-21T12:00:00+00:00")


@pytest.fixture
def kube(kube: Kube) -> Iterator[Kube]:
    kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODE, "annotations": {"a": "b"}}})
    yield kube
    kube.delete("nodes", NODE)


def state(kube: Kube) -> tuple[bool, bool]:
    """Return whether the node is cordoned, and whether it has the cordon annotation."""
    node = kube.get("nodes", NODE)
    assert node["metadata"]["annotations"]["a"] == "b", "an unrelated annotation was removed"
    return is_cordoned(node), read(node) is not None


def test_cordon_records_its_owner_and_release_removes_it(kube: Kube) -> None:
    assert cordon(kube, NODE, MINE) == MINE
    assert state(kube) == (True, True) and cordons_of_namespace(kube) == [(NODE, MINE)]
    assert cordon(kube, NODE, MINE) == MINE, "a repeated cordon keeps the originally recorded state"
    assert "uncordoned" in release(kube, NODE, "drill-1")
    assert state(kube) == (False, False) and cordons_of_namespace(kube) == []
    assert release(kube, NODE, "drill-1") == "" and state(kube) == (False, False)


def test_existing_manual_cordon_is_kept(kube: Kube) -> None:
    kube.patch("nodes", NODE, {"spec": {"unschedulable": True}})
    assert cordon(kube, NODE, MINE).before is True
    assert "stays cordoned" in release(kube, NODE, "drill-1")
    assert state(kube) == (True, False)
    assert release(kube, NODE, "drill-1") == "" and state(kube) == (True, False)


def test_manual_uncordon_is_not_reverted(kube: Kube) -> None:
    kube.patch("nodes", NODE, {"spec": {"unschedulable": True}})
    cordon(kube, NODE, MINE)
    kube.patch("nodes", NODE, {"spec": {"unschedulable": None}})
    release(kube, NODE, "drill-1")
    assert state(kube) == (False, False)


def test_cordon_of_another_run_is_left_alone(kube: Kube) -> None:
    cordon(kube, NODE, MINE)
    with pytest.raises(Refused, match="drill-1"):
        cordon(kube, NODE, Cordon("drill-2", "tiphys", "now"))
    assert release(kube, NODE, "drill-2") == "" and state(kube) == (True, True)
    other_namespace = kube.within("other")
    assert cordons_of_namespace(other_namespace) == [] and release(other_namespace, NODE, "drill-1") == "", (
        "a run of that name in another namespace"
    )
    assert state(kube) == (True, True)


def test_unreadable_annotation_is_refused_and_the_cordon_is_kept(kube: Kube) -> None:
    kube.patch("nodes", NODE, {"metadata": {"annotations": {ANNOTATION: "{"}}, "spec": {"unschedulable": True}})
    with pytest.raises(Refused):
        cordon(kube, NODE, MINE)
    assert cordons_of_namespace(kube) == [] and release(kube, NODE, "drill-1") == "" and state(kube) == (True, True)


def test_manual_cordon_between_read_and_write_is_detected(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    real = kube.get
    interfered: list[bool] = []

    def get(resource: str, name: str) -> dict[str, Any]:
        found = real(resource, name)
        if not interfered:
            interfered.append(True)
            kube.patch("nodes", NODE, {"spec": {"unschedulable": True}})
        return found

    monkeypatch.setattr(kube, "get", get)
    assert cordon(kube, NODE, MINE).before is True
    monkeypatch.undo()


def kill_at_write(patch: pytest.MonkeyPatch, write: int, when: str) -> None:
    """Raise Killed before or after the given write, and block all later writes."""
    real = Kube.patch
    numbers = count(1)

    def patch_or_die(self: Kube, *arguments: Any, **named: Any) -> Any:
        number = next(numbers)
        if number < write:
            return real(self, *arguments, **named)
        if (number, when) == (write, "after"):
            real(self, *arguments, **named)
        raise Killed

    patch.setattr(Kube, "patch", patch_or_die)


@pytest.mark.parametrize("cordoned", [False, True], ids=["free", "cordoned by hand"])
@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("write", [1, 2])
def test_node_is_restored_after_a_kill_at_any_write(kube: Kube, write: int, when: str, cordoned: bool) -> None:
    if cordoned:
        kube.patch("nodes", NODE, {"spec": {"unschedulable": True}})
    with pytest.MonkeyPatch.context() as patch, pytest.raises(Killed):
        kill_at_write(patch, write, when)
        cordon(kube, NODE, MINE)
        release(kube, NODE, MINE.workflow)
    annotated = (write, when) in ((1, "after"), (2, "before"))
    assert state(kube) == (cordoned or annotated, annotated)
    for name, record in cordons_of_namespace(kube):
        release(kube, name, record.workflow)
    assert state(kube) == (cordoned, False)


def test_unknown_annotation_fields_are_ignored() -> None:
    text = json.dumps({"workflow": "w", "namespace": "n", "since": "t", "newer": 1})
    assert read({"metadata": {"annotations": {ANNOTATION: text}}}) == Cordon("w", "n", "t")
    assert read({"metadata": {}}) is None

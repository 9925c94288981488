"""Tests of the stored form of a move."""

import json
from types import SimpleNamespace

import pytest

from steps.cluster.model.move_record import (
    ANNOTATION,
    Move,
    Phase,
    last_move,
    may_be_moving,
    readable_move,
    require_no_move,
    store,
)
from steps.core.errors import Refused

ENDED = dict(cluster="db", uid="u", id="i", secret="s", login="l", server="v", has_gtids=True, phase=Phase.DONE)


def cluster_with(annotations):
    return SimpleNamespace(name="db", namespace="tiphys", uid="u", resource_version="1", annotations=annotations)


def stored(move):
    metadata = {}
    kube = SimpleNamespace(patch_cluster=lambda name, patch, resource_version: metadata.update(patch["metadata"]))
    store(kube, cluster_with({}), move)
    return metadata["annotations"]


@pytest.mark.parametrize("has_cut_over", [False, True])
def test_cut_over_is_remembered_without_any_downtime(has_cut_over):
    annotations = stored(Move(**ENDED, has_cut_over=has_cut_over))
    assert last_move(cluster_with(annotations)).has_cut_over is has_cut_over


@pytest.mark.parametrize(("downtime", "has_cut_over"), [(0, False), (1.5, True)])
def test_released_record_keeps_its_meaning(downtime, has_cut_over):
    record = json.dumps({**ENDED, "downtime": downtime})
    assert last_move(cluster_with({ANNOTATION: record})).has_cut_over is has_cut_over


FOLLOWING = {**ENDED, "phase": Phase.FOLLOWING}
WRONG = [{"uid": 1}, {"phase": "unknown"}, {"phase": None}, {"offset": "4"}, {"include": "shop"}, {"host_map": []}]
DAMAGED = [json.dumps(FOLLOWING)[:-9], "", "[]", "null", "{}", *(json.dumps(FOLLOWING | each) for each in WRONG)]


def test_record_with_an_unknown_field_is_read():
    assert last_move(cluster_with({ANNOTATION: json.dumps(FOLLOWING | {"new": 1})})) == Move(**FOLLOWING)


@pytest.mark.parametrize("record", DAMAGED)
def test_damaged_record_refuses_changes_but_not_repairs(record):
    cluster = cluster_with({ANNOTATION: record})
    with pytest.raises(Refused, match="is damaged"):
        require_no_move(cluster)
    assert may_be_moving(cluster) and readable_move(cluster) is None

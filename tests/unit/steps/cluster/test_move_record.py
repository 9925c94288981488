"""Tests of the stored form of a move."""

import json
from types import SimpleNamespace

import pytest

from steps.cluster.model.move_record import ANNOTATION, Move, Phase, last_move, store

ENDED = dict(cluster="db", uid="u", id="i", secret="s", login="l", server="v", has_gtids=True, phase=Phase.DONE)


def cluster_with(annotations):
    return SimpleNamespace(name="db", uid="u", resource_version="1", annotations=annotations)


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

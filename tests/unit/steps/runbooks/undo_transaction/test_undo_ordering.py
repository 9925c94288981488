"""Tests of the order in which undo-transaction applies changes that depend on each other."""

import random
from contextlib import closing

import pytest

from steps.undo.checks import Checks
from steps.undo.ordering import order
from steps.undo.store import Store


def ordered(folder, count, edges, conflicts=()):
    """Order `count` changes by the dependencies in `edges`. Return the level, cycle and conflict of each change."""
    with closing(Store(folder)) as store:
        Checks(None, store.db, None)
        store.db.executemany("INSERT INTO changes (id) VALUES (?)", [(node,) for node in range(1, count + 1)])
        store.db.executemany("INSERT INTO edges VALUES (?, ?)", edges)
        store.db.executemany("INSERT INTO conflicts VALUES (?, 'test')", [(node,) for node in conflicts])
        order(store)
        return {row[0]: row[1:] for row in store.db.execute("SELECT id, level, cycle, conflict FROM changes")}


@pytest.mark.parametrize("seed", range(20))
def test_changes_follow_what_they_need_and_share_its_cycles_and_conflicts(tmp_path, seed):
    rng, nodes = random.Random(seed), range(1, 16)
    edges = {(rng.choice(nodes), rng.choice(nodes)) for _ in range(18)}
    reaches = set(edges)
    for via in nodes:
        reaches |= {(one, other) for one in nodes for other in nodes if {(one, via), (via, other)} <= reaches}
    found = ordered(tmp_path, len(nodes), edges, conflicts=[1])
    for node, (_, cycle, conflict) in found.items():
        assert bool(cycle) == ((node, node) in reaches)
        assert bool(conflict) == (node == 1 or (node, 1) in reaches)
    for node, needed in reaches:
        assert found[node][:2] == found[needed][:2] if (needed, node) in reaches else found[node][0] > found[needed][0]


def test_chain_that_is_deeper_than_the_recursion_limit_is_ordered(tmp_path):
    found = ordered(tmp_path, 5000, [(node, node + 1) for node in range(1, 5000)])
    assert (found[1], found[5000]) == ((4999, 0, None), (0, 0, None))

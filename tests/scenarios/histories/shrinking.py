"""Shortens a failing history within a time limit.

Hypothesis's shrinker needs hundreds of attempts with repeatable answers, and each attempt here takes a minute. This one
tries the most promising cuts first, and keeps a cut only if the shorter history has really broken the same promise.
"""

import time
from collections import Counter, defaultdict
from dataclasses import MISSING, fields, replace

from tests.scenarios.histories.moves import During


def shrink(history, replay, seconds):
    """Return the shortest failing history that `replay(moves)` has produced. No attempt starts after `seconds`."""
    deadline = time.monotonic() + seconds
    tried = {tuple(history.moves)}
    failed_changes = Counter()
    while time.monotonic() < deadline:
        candidates = [(change, moves) for change, moves in _candidates(history) if moves not in tried]
        if not candidates:
            break
        # A change that did not work on a longer history probably still does not.
        change, moves = min(candidates, key=lambda candidate: failed_changes[candidate[0]])
        tried.add(moves)
        attempt = replay(moves)
        if attempt.fault and attempt.fault.promise == history.fault.promise:
            history = attempt
        else:
            failed_changes[change] += 1
    return history


def _candidates(history):
    """Yield shorter or simpler lists of moves, the largest cuts first. Each comes with a key for its change."""
    moves = tuple(history.moves)
    for positions in _cuts(moves, history.idle_positions):
        removed = frozenset(moves[position] for position in positions)
        yield removed, tuple(move for position, move in enumerate(moves) if position not in positions)
    for position, move in enumerate(moves):
        for simpler in _simpler(move):
            yield (move, simpler), (*moves[:position], simpler, *moves[position + 1 :])


def _cuts(moves, idle_positions):
    """Return sets of positions to remove. The last move has shown the fault, so it stays."""
    earlier = range(len(moves) - 1)
    by_cluster = defaultdict(set)
    by_kind = defaultdict(set)
    for position in earlier:
        by_cluster[moves[position].cluster].add(position)
    for position in earlier[1:]:  # The first move creates a cluster.
        by_kind[type(moves[position])].add(position)
    sources = {getattr(move.undisturbed, "source", "") for move in moves}
    bystanders = by_cluster.keys() - sources - {"", moves[-1].cluster}
    groups = [idle_positions, *(by_cluster[cluster] for cluster in sorted(bystanders)), *by_kind.values()]
    singles = [{position} for position in reversed(earlier[1:])]
    return [group for group in groups if len(group) > 1] + singles


def _simpler(move):
    """Yield a move without its disturbance, or with one of its options at the default."""
    if isinstance(move, During):
        yield move.run
        yield from (replace(move, run=run) for run in _simpler(move.run))
        return
    for each in fields(move):
        if each.default is not MISSING and getattr(move, each.name) != each.default:
            yield replace(move, **{each.name: each.default})

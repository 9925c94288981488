"""Chooses the next move from what exists.

A history has only one or two subjects, so that their moves meet often (swarm testing). Within them, it prefers the
cluster of the last move, and moves that it has not yet made in a cluster's present state.
"""

import math
from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime

from hypothesis import strategies as st

from tests.scenarios.histories import moves
from tests.scenarios.histories.kubernetes_api import annotations_of, labels_of

NAMES = ("a", "b", "c")
SUBJECTS = ("expiry", "deletion", "copies", "access")
EXTRAS = ((), (), ("interruptions",), ("interruptions",), ("interruptions",), ("servers", "interruptions"))
STEPS = {moves.Delete: 4, moves.Reap: 5, moves.Restore: 3}
"""About how many steps a run has with those that it starts, if it has more than one. A replacement has one."""
MOST_EVENTS = 8

often = st.sampled_from([False, True, True, True])
seldom = st.sampled_from([False, False, False, True])
tables = st.sampled_from([moves.TABLES[0], *moves.TABLES])
parts = st.sampled_from(list(moves.PARTS))


@st.composite
def feature_sets(draw):
    subjects = draw(st.permutations(SUBJECTS))[: draw(st.integers(1, 2))]
    return (*subjects, *draw(st.sampled_from(EXTRAS)))


@dataclass(frozen=True)
class ClusterState:
    """What decides which moves are worth making on a cluster."""

    servers: int
    is_guarded: bool
    has_expiry: bool
    has_expired: bool
    has_login: bool
    is_masked: bool


@dataclass(frozen=True)
class Offer:
    kind: str
    cluster: str
    weight: int
    strategy: st.SearchStrategy


class Chooser:
    def __init__(self, history, features):
        self._history = history
        self._features = features
        self._chosen = Counter()

    def draw(self, data):
        states = {name: self._state_of(name, each) for name, each in sorted(self._history.site.clusters().items())}
        offers = list(self._offers(states))
        last_cluster = next((move.cluster for move in reversed(self._history.moves) if move.cluster), "")

        def situation(offer):
            return offer.kind, states.get(offer.cluster or last_cluster)

        def weight(offer):
            nearness = 2 if offer.cluster in ("", last_cluster) or offer.cluster not in states else 1
            repetitions = 0 if offer.kind == "first write" else self._chosen[situation(offer)]
            return max(1, 2 * nearness * offer.weight // (1 + repetitions) ** 2)

        offer = data.draw(_weighted({offer: weight(offer) for offer in offers}))
        self._chosen[situation(offer)] += 1
        move = data.draw(offer.strategy)
        may_be_disturbed = "interruptions" in self._features and isinstance(move, moves.Runbook)
        if may_be_disturbed and self._history.moves and data.draw(often if type(move) in STEPS else seldom):
            return data.draw(self._disturbances(move, states))
        return move

    def _uses(self, *features):
        return any(feature in self._features for feature in features)

    def _state_of(self, name, cluster):
        site = self._history.site
        is_labelled = any(labels_of(cluster).get(key) == value for key, value in moves.SAFEGUARDS.values())
        expiry = annotations_of(cluster).get(moves.EXPIRES)
        return ClusterState(
            servers=cluster["spec"]["instances"],
            is_guarded=is_labelled or name in site.declarations(),
            has_expiry=bool(expiry),
            has_expired=bool(expiry) and datetime.fromisoformat(expiry) < datetime.now(UTC),
            has_login=bool(site.api.find("secrets", site.login_secret(name))),
            is_masked=name in self._history.ledger.masked,
        )

    def _offers(self, states):
        seen = self._history.seen
        unused = [name for name in NAMES if name not in seen.rows][:1]
        for name in sorted(seen.rows.keys() - states.keys()):
            yield _offer(moves.Deploy, name, 8, kind="deploy again")
        if unused and len(states) < (2 if self._uses("copies") and self._history.ledger.rows else 1):
            yield _offer(moves.Deploy, unused[0], 2 if states else 6, ttl=self._ttl())
        for name, state in states.items():
            yield from self._data_offers(name)
            yield from self._label_offers(name, state)
            yield from self._cluster_offers(name, state)
        for name in [*states, *unused]:
            yield from self._restore_offers(name, exists=name in states)
        yield from self._later_offers(states)

    def _ttl(self):
        if self._uses("expiry"):
            return often if self._history.moves else st.just(True)
        return seldom if self._uses("deletion") else st.just(False)

    def _data_offers(self, name):
        history = self._history
        saved = set().union(*(dump.values for dump in history.seen.dumps))
        if any(row.cluster == name and value not in saved for value, row in history.ledger.rows.items()):
            yield _offer(moves.Write, name, 1, table=tables)
            yield _offer(moves.BackUp, name, 5 if self._uses("copies", "access") else 1)
            yield _offer(moves.DropTable, name, 1, table=tables)
        elif not isinstance(history.moves[-1], moves.Write) or history.moves[-1].cluster != name:
            # Only a row that no backup has can be lost. A refused write is not repeated at once.
            yield _offer(moves.Write, name, 20, table=tables, kind="first write")

    def _label_offers(self, name, state):
        if state.is_guarded:
            yield _offer(moves.Unlabel, name, 6)
        elif self._uses("expiry"):
            yield _offer(
                moves.Label,
                name,
                6 if state.has_expiry else 2,
                safeguard=st.sampled_from(list(moves.SAFEGUARDS)),
                declared=seldom,
            )
        if state.has_expiry and self._uses("expiry"):
            yield _offer(moves.Deploy, name, 1, ttl=st.just(True), kind="postpone")

    def _cluster_offers(self, name, state):
        if self._uses("deletion") and self._history.seen.rows.get(name):
            backup = seldom.map(lambda is_skipped: not is_skipped)
            yield _offer(moves.Delete, name, 2 if state.is_guarded else 6, backup=backup, in_use=often)
            yield _offer(moves.KubectlDelete, name, 2)
        if self._uses("access"):
            yield _offer(moves.RemoveAccess, name, 4) if state.has_login else _offer(moves.Grant, name, 10)
        if self._uses("servers"):
            yield _offer(moves.Restart, name, 2)
            if state.servers == 1:
                yield _offer(moves.Scale, name, 2, servers=st.just(2))
            else:
                yield _offer(moves.Scale, name, 4, servers=st.just(1), delete_claims=often)

    def _restore_offers(self, name, *, exists):
        backed_up = sorted({dump.cluster for dump in self._history.seen.dumps})
        how = {"replace" if exists else "create": st.just(True), "oldest": seldom}
        how["part"] = parts if self._uses("copies") else st.sampled_from(["", "", "", *moves.PARTS])
        if name in backed_up:
            yield _offer(moves.Restore, name, 6 if self._uses("access") or not exists else 1, **how)
        sources = [each for each in backed_up if each != name]
        if not sources or not self._uses("copies", "access"):
            return
        how["source"] = st.sampled_from(sources)
        if self._uses("copies"):
            how["mask"] = st.sampled_from(["", "", *moves.MASKS])
        if not exists:
            how |= {"ttl": self._ttl(), "role": st.sampled_from(["", "", "copy"])}
        weight = (12 if exists else 6) if self._uses("copies") else 1
        yield _offer(moves.Restore, name, weight, **how, kind="refresh" if exists else "copy")

    def _later_offers(self, states):
        """Offer what follows other moves: time, `reap`, and another attempt at a run that was disturbed."""
        last = self._history.moves[-1] if self._history.moves else None
        if any(state.has_expiry and not state.has_expired for state in states.values()):
            yield Offer("time", "", 5, st.just(moves.PassTime()))
        if last and not isinstance(last, moves.Reap) and self._uses("expiry", "deletion"):
            yield Offer("reap", "", 4, st.just(moves.Reap()))
        if isinstance(last, moves.During) and not self._history.runs.results[-1].has_succeeded:
            yield Offer("again", last.cluster, 6, st.just(last.run))

    def _disturbances(self, run, states):
        """Return a strategy for a run that is interrupted, or that meets the application or a restart."""

        steps = 1 if getattr(run, "replace", False) else STEPS.get(type(run), 1)

        def during(*actions, repeat=False):
            point = {"step": st.integers(1, steps), "event": st.integers(0, MOST_EVENTS)}
            return st.builds(moves.During, st.just(run), **point, then=st.tuples(*actions), repeat=st.just(repeat))

        interrupted = during(st.sampled_from(list(moves.INTERRUPTIONS)))
        # A user who writes originals into a cluster while masking it has planted them there.
        if run.cluster not in states or getattr(run, "mask", ""):
            return interrupted
        write = st.builds(moves.Write, st.just(run.cluster), tables)
        accident = st.builds(moves.DropTable, st.just(run.cluster), tables) | st.just(moves.Restart(run.cluster))
        strategies = {interrupted: 3, during(write, repeat=True): 2, during(accident, write): 1}
        return _weighted(strategies).flatmap(lambda strategy: strategy)


def _offer(move, cluster, weight, kind="", **fields):
    return Offer(kind or move.__name__, cluster, weight, st.builds(move, st.just(cluster), **fields))


def _weighted(weights):
    """Return a strategy for the keys of `weights`. Hypothesis draws uniformly only from up to 256 values."""
    scale = min(1, 200 / sum(weights.values()))
    return st.sampled_from([choice for choice, weight in weights.items() for _ in range(math.ceil(scale * weight))])

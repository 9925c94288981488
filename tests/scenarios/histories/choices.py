"""Chooses the next move from what exists.

A history uses only a few features, so that their moves meet often (swarm testing). Within them, it prefers the cluster
of the last move, and moves that it has not made yet.
"""

from collections import Counter
from dataclasses import dataclass

from hypothesis import strategies as st

from tests.scenarios.histories import moves
from tests.scenarios.histories.kubernetes_api import annotations_of, labels_of

NAMES = ("a", "b", "c")
FEATURES = ("expiry", "deletion", "copies", "restores", "access", "servers", "interruptions")
feature_sets = st.permutations(FEATURES).flatmap(lambda order: st.sampled_from([order[:2], order[:3]]))

STEPS = {moves.Delete: 5, moves.Reap: 5, moves.Restore: 3}
"""About how many steps a run has with those that it starts, if it has more than one."""
MOST_EVENTS = 8

often = st.sampled_from([False, True, True])
seldom = st.sampled_from([False, False, False, True])
tables = st.sampled_from([moves.TABLES[0], *moves.TABLES])
parts = st.sampled_from(["", *moves.PARTS])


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
        offers = list(self._offers())
        kinds = {offer.kind: self._weight_of_kind(offer) for offer in offers}
        kind = data.draw(_weighted(kinds))
        offer = data.draw(_weighted({each: self._weight_of_cluster(each) for each in offers if each.kind == kind}))
        self._chosen[kind] += 1
        move = data.draw(offer.strategy)
        may_be_disturbed = isinstance(move, moves.Runbook) and self._history.moves
        if may_be_disturbed and "interruptions" in self._features and data.draw(often):
            return data.draw(self._disturbances(move))
        return move

    def _weight_of_kind(self, offer):
        return max(1, 3 * offer.weight // (1 + self._chosen[offer.kind]))

    def _weight_of_cluster(self, offer):
        recent = [move.cluster for move in self._history.moves if move.cluster][-1:]
        return 3 if offer.cluster in recent else 1

    def _offers(self):
        history = self._history
        clusters = history.site.clusters()
        backed_up = sorted({dump.cluster for dump in history.seen.dumps})
        unused = [name for name in NAMES if name not in history.seen.rows][:1]
        ttl = often if "expiry" in self._features else seldom if "deletion" in self._features else st.just(False)
        is_in_use = bool(history.ledger.rows)
        for name in sorted(history.seen.rows.keys() - clusters.keys()):
            yield _offer(moves.Deploy, name, 6, kind="deploy again")
        for name in unused:
            if not clusters or (is_in_use and len(clusters) == 1):
                yield _offer(moves.Deploy, name, 3 if "copies" in self._features else 1, ttl=ttl)
        for name in sorted(clusters):
            yield from self._data_offers(name)
        if not is_in_use and clusters:
            return  # Without a row, few moves can do harm.
        for name, cluster in sorted(clusters.items()):
            yield from self._expiry_offers(name, cluster)
            yield from self._cluster_offers(name, cluster)
        for name in [*sorted(clusters), *unused]:
            yield from self._restore_offers(name, backed_up, exists=name in clusters, ttl=ttl)
        yield from self._later_offers()

    def _data_offers(self, name):
        history = self._history
        saved = set().union(*(dump.values for dump in history.seen.dumps))
        has_unsaved_rows = any(row.cluster == name and value not in saved for value, row in history.ledger.rows.items())
        yield _offer(moves.Write, name, 2 if has_unsaved_rows else 8, table=tables, kind=f"write {has_unsaved_rows}")
        if history.seen.rows.get(name):
            yield _offer(moves.DropTable, name, 1, table=tables)
        if self._has_news(name):
            needs_backups = {"copies", "restores", "access"} & set(self._features)
            yield _offer(moves.BackUp, name, 6 if needs_backups else 1)

    def _has_news(self, name):
        """Return whether a cluster has rows, and has been changed since the user's last backup of it."""
        last = next((move for move in reversed(self._history.moves) if move.cluster == name), None)
        return bool(self._history.seen.rows.get(name)) and not isinstance(last, moves.BackUp)

    def _expiry_offers(self, name, cluster):
        is_labelled = any(labels_of(cluster).get(key) == value for key, value in moves.SAFEGUARDS.values())
        is_guarded = is_labelled or name in self._history.site.declarations()
        if is_guarded:
            yield _offer(moves.Unlabel, name, 5)
        if "expiry" not in self._features:
            return
        if not is_guarded:
            yield _offer(moves.Label, name, 4, safeguard=st.sampled_from(list(moves.SAFEGUARDS)), declared=seldom)
        if moves.EXPIRES in annotations_of(cluster):
            yield Offer("time", name, 3, st.just(moves.PassTime()))
            yield _offer(moves.Deploy, name, 1, ttl=st.just(True), kind="postpone")

    def _cluster_offers(self, name, cluster):
        site = self._history.site
        if "deletion" in self._features:
            yield _offer(moves.Delete, name, 5, backup=seldom.map(lambda skips: not skips), in_use=often)
            yield _offer(moves.KubectlDelete, name, 2)
        if "access" in self._features:
            has_login = site.api.find("secrets", site.login_secret(name))
            yield _offer(moves.RemoveAccess, name, 4) if has_login else _offer(moves.Grant, name, 8)
        if "servers" in self._features:
            yield _offer(moves.Restart, name, 2)
            if cluster["spec"]["instances"] == 1:
                yield _offer(moves.Scale, name, 2, servers=st.just(2))
            else:
                yield _offer(moves.Scale, name, 4, servers=st.just(1), delete_claims=often, kind="scale down")

    def _restore_offers(self, name, backed_up, *, exists, ttl):
        how = {"replace": st.just(True)} if exists else {"create": st.just(True)}
        how |= {"part": parts, "oldest": seldom}
        if name in backed_up and {"restores", "access", "deletion"} & set(self._features):
            yield _offer(moves.Restore, name, 5 if "restores" in self._features else 3, **how)
        sources = [each for each in backed_up if each != name]
        if sources and {"copies", "restores"} & set(self._features):
            masks = [*moves.MASKS, "pattern", ""] if "copies" in self._features else []
            how |= {"source": st.sampled_from(sources), "mask": st.sampled_from(["", *masks])}
            if not exists:
                how |= {"ttl": ttl, "role": st.sampled_from(["", "", "copy"])}
            yield _offer(moves.Restore, name, 8 if masks else 3, **how, kind="refresh" if exists else "copy")

    def _later_offers(self):
        """Offer what happens after other moves: `reap`, and another attempt at a run that was disturbed."""
        made = self._history.moves
        if made and not isinstance(made[-1], moves.Reap) and {"expiry", "deletion"} & set(self._features):
            yield Offer("reap", "", 4, st.just(moves.Reap()))
        if made and isinstance(made[-1], moves.During) and not self._history.runs.results[-1].has_succeeded:
            yield Offer("again", made[-1].cluster, 4, st.just(made[-1].run))

    def _disturbances(self, run):
        """Return a strategy for a run that is interrupted, or that meets the application or a restart."""
        point = {"step": st.integers(1, STEPS.get(type(run), 1)), "event": st.integers(0, MOST_EVENTS)}
        interruption = st.sampled_from(list(moves.INTERRUPTIONS))
        interrupted = st.builds(moves.During, st.just(run), **point, then=st.tuples(interruption))
        # A user who writes originals into a cluster while masking it has planted them there.
        if run.cluster not in self._history.seen.clusters or getattr(run, "mask", ""):
            return interrupted
        write = st.builds(moves.Write, st.just(run.cluster), tables)
        accident = st.builds(moves.DropTable, st.just(run.cluster), tables) | st.just(moves.Restart(run.cluster))
        busy = st.builds(moves.During, st.just(run), **point, then=st.tuples(write), repeat=st.just(True))
        unlucky = st.builds(moves.During, st.just(run), **point, then=st.tuples(accident, write))
        return st.sampled_from([interrupted, interrupted, busy, unlucky]).flatmap(lambda strategy: strategy)


def _offer(move, cluster, weight, kind="", **fields):
    return Offer(kind or move.__name__, cluster, weight, st.builds(move, st.just(cluster), **fields))


def _weighted(weights):
    return st.sampled_from([choice for choice, weight in weights.items() for _ in range(weight)])

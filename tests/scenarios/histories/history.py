"""One user on a platform, who makes moves, keeps the ledger, and removes everything afterwards."""

import textwrap
import time
from contextlib import closing

from tests.scenarios.histories.kubernetes_api import is_terminating, name_of, uid_of
from tests.scenarios.histories.ledger import Fault, Ledger, Observation
from tests.scenarios.histories.moves import Runbook
from tests.scenarios.histories.runs import Runs
from tests.scenarios.histories.site import CLUSTER_LABEL, Site, waited_for

DELETION_SECONDS = 90


class History:
    def __init__(self, home):
        self.site = Site(home)
        self.runs = Runs(self.site)
        self.ledger = Ledger()
        self.seen = Observation()
        self.features = ()
        self.moves = []
        self.idle_positions = set()
        """The positions of the runs that were refused, or that failed, without a visible effect."""
        self.notes = []
        self.fault = None
        self._stuck = set()

    def make(self, move):
        """Make a move, wait for its consequences, and look at the site."""
        start = time.monotonic()
        self.moves.append(move)
        before = self.seen
        note = move.make(self)
        self._wait_for_deletions()
        self.seen = self.site.observe(self.ledger.masked)
        self.ledger.finish_move(self.seen)
        if isinstance(move, Runbook) and not self.runs.results[-1].has_succeeded and self.seen == before:
            self.idle_positions.add(len(self.moves) - 1)
        self.notes.append(f"{time.monotonic() - start:.0f} s, {self.site.short(note)}".rstrip(", "))

    def check_rows(self):
        self.ledger.check_rows(self.seen)

    def check_masks(self):
        self.ledger.check_masks(self.seen)

    def check_passwords(self):
        self.ledger.check_passwords(self.seen, self.site.logs_in)

    def __str__(self):
        """Return the moves as a list in Python, with a comment on what each did."""
        notes = [*self.notes, "unfinished"]
        lines = [f"    {move!r},  # {textwrap.shorten(note, 200)}" for move, note in zip(self.moves, notes)]  # noqa: B905
        return "\n".join(["[", *lines, "]", *([f"# {self.fault}"] if self.fault else [])])

    def close(self):
        """Remove the history's objects and backups. Nothing has to shut down in order, so finalizers are removed."""
        site = self.site
        with closing(site):
            for run in self.runs.own():
                site.api.delete("workflows", name_of(run))
            for cluster in site.declarations():
                site.declare(cluster, None)
            assert waited_for(self._remove_objects), f"The objects {site.prefix}* could not be removed."
            site.bucket.remove_backups(site.prefix)

    def _remove_objects(self):
        """Request the deletion of all objects, and return whether none was left."""
        api = self.site.api
        resources = ("innodbclusters", "pods", "persistentvolumeclaims", "secrets", "configmaps")
        left = [(resource, name_of(item)) for resource in resources for item in self.site.own(resource)]
        for resource, name in left:
            api.delete(resource, name, grace_seconds=1)
            if resource in ("innodbclusters", "pods"):
                api.patch(resource, name, {"metadata": {"finalizers": None}})
        return not left

    def _wait_for_deletions(self):
        """Wait for each deletion only once, because that of a cluster that has never started does not end."""
        if not waited_for(lambda: self._terminating() <= self._stuck, DELETION_SECONDS):
            self._stuck |= self._terminating()

    def _terminating(self):
        objects = self.site.own("innodbclusters") + self.site.own("pods", CLUSTER_LABEL)
        return {uid_of(each) for each in objects if is_terminating(each)}


def replay(home, moves):
    """Make the moves until a check fails, and return the finished `History`."""
    with closing(History(home)) as history:
        try:
            for move in moves:
                history.make(move)
                history.check_rows()
                history.check_masks()
                history.check_passwords()
        except Fault as fault:
            history.fault = fault
    return history

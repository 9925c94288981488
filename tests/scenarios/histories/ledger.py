"""The oracle of a history: what the user asked for and what was acknowledged, and the three promises that follow.

It reads nothing itself. Moves tell it about requests and answers, and the checks give it an `Observation`.
"""

import itertools
import re
from collections import defaultdict
from dataclasses import dataclass, field

ORIGINAL = "planted-original-"
"""The start of each value that must never reach a masked cluster."""
MADE_UP = "planted-made-up-"
"""The start of each value that the user writes into a masked cluster."""
_VALUE = re.compile(rf"(?:{ORIGINAL}|{MADE_UP})\d{{4}}".encode())

LOST_ROW = "an acknowledged row is lost"
LEAKED_ORIGINAL = "a masked cluster has an original"
REVIVED_PASSWORD = "a removed password logs in"


def values_in(content):
    """Return the planted values in some bytes."""
    return {value.decode() for value in _VALUE.findall(content)}


def _some(values):
    return values[0] if len(values) == 1 else f"{values[0]} and {len(values) - 1} more"


class Fault(AssertionError):
    """The product has broken one of the three promises."""

    def __init__(self, promise, details):
        super().__init__(f"{promise}: {details}")
        self.promise = promise


@dataclass(frozen=True, kw_only=True)
class Observation:
    """What exists between two moves. Clusters have their short names."""

    clusters: dict[str, str] = field(default_factory=dict)
    """The UID of each InnoDBCluster that is not being deleted."""
    marked: frozenset[str] = frozenset()
    """The clusters that the product presents as masked."""
    rows: dict[str, set[str]] = field(default_factory=dict)
    """For each name that has volumes, the planted values in their tables."""
    originals: dict[str, set[str]] = field(default_factory=dict)
    """For each masked cluster, the originals in any file of its volumes."""
    dumps: tuple = ()


@dataclass
class Row:
    cluster: str
    is_owed: bool
    """False while the user has agreed to lose it."""


@dataclass(frozen=True)
class RemovedPassword:
    cluster: str
    password: str
    spared: frozenset[str]
    """Other clusters that had got this password before. Nobody asked to remove it from them."""


class Ledger:
    def __init__(self):
        self.rows = {}
        self.acknowledged_rows = 0
        self.temporary = set()
        self.masked = set()
        self.passwords = defaultdict(set)
        self.removed_passwords = []
        self._masked_dumps = set()
        self._known_dumps = set()
        self._known_clusters = set()
        self._requested_ttl = set()
        self._accepted_loss = set()
        self._numbers = itertools.count(1)

    def new_row(self, cluster):
        """Return the ID and the value of a row that the user is going to write."""
        number = next(self._numbers)
        return number, f"{MADE_UP if cluster in self.masked else ORIGINAL}{number:04}"

    def acknowledge_row(self, cluster, value):
        is_expendable = cluster in self.temporary | self._requested_ttl | self._accepted_loss
        self.rows[value] = Row(cluster, is_owed=not is_expendable)
        self.acknowledged_rows += 1

    def drop_rows(self, cluster, values):
        """Forget rows that the user has dropped. Dropping a copy of another cluster's row excuses nothing."""
        for value in self._rows_of(cluster).keys() & values:
            del self.rows[value]

    def request_ttl(self, cluster):
        """Note that a cluster is temporary if the current move creates it."""
        self._requested_ttl.add(cluster)

    def make_permanent(self, cluster):
        self.temporary.discard(cluster)

    def accept_loss(self, cluster):
        """Excuse a cluster's rows. The consent ends if the cluster outlives the move, or is deployed again."""
        self._accepted_loss.add(cluster)
        for row in self._rows_of(cluster).values():
            row.is_owed = False

    def request_replacement(self, cluster):
        """Forget what was written into a masked cluster, because its replaced tables are not kept aside."""
        self.drop_rows(cluster, {value for value in self.rows if value.startswith(MADE_UP)})

    def acknowledge_restore(self, cluster, dump, *, has_mask, is_new):
        if has_mask or (is_new and dump in self._masked_dumps):
            self.masked.add(cluster)

    def acknowledge_removal(self, cluster, password, spared):
        self.passwords[cluster].discard(password)
        self.removed_passwords.append(RemovedPassword(cluster, password, frozenset(spared)))

    def finish_move(self, seen):
        """Apply what only the end of a move shows: which clusters it created or spared, and which rows are gone."""
        for cluster, uid in seen.clusters.items():
            if uid not in self._known_clusters:
                self._add_cluster(cluster, uid)
        new_dumps = [dump for dump in seen.dumps if dump.name not in self._known_dumps]
        self._known_dumps |= {dump.name for dump in new_dumps}
        self._masked_dumps |= {dump.name for dump in new_dumps if dump.cluster in self.masked}
        # The mark can only add a duty. A cluster that loses it is still masked, for as long as it has volumes.
        self.masked = (self.masked & seen.rows.keys()) | seen.marked
        for value in self._missing_rows(seen):
            if not self.rows[value].is_owed:
                del self.rows[value]
        for row in self.rows.values():
            if row.cluster in seen.clusters and row.cluster not in self.temporary:
                row.is_owed = True
        self._requested_ttl.clear()
        self._accepted_loss.clear()

    def check_rows(self, seen):
        if lost := [f"{value} of {self.rows[value].cluster}" for value in sorted(self._missing_rows(seen))]:
            raise Fault(LOST_ROW, f"no volume and no restorable backup has {_some(lost)}")

    def check_masks(self, seen):
        places = {f"the volumes of {cluster}": seen.originals.get(cluster, ()) for cluster in sorted(self.masked)}
        places |= {f"the backup {dump.name}": dump.values for dump in seen.dumps if dump.name in self._masked_dumps}
        for place, values in places.items():
            if originals := sorted(value for value in values if value.startswith(ORIGINAL)):
                raise Fault(LEAKED_ORIGINAL, f"{_some(originals)} in {place}")

    def check_passwords(self, seen, logs_in):
        """Check each removed password with `logs_in(cluster, password)`."""
        for removed in self.removed_passwords:
            for cluster in sorted(seen.rows.keys() - removed.spared):
                if logs_in(cluster, removed.password):
                    raise Fault(REVIVED_PASSWORD, f"it was removed from {removed.cluster}, and works on {cluster}")

    def _add_cluster(self, cluster, uid):
        self._known_clusters.add(uid)
        if cluster in self._requested_ttl:
            self.temporary.add(cluster)
        else:
            self.temporary.discard(cluster)

    def _rows_of(self, cluster):
        return {value: row for value, row in self.rows.items() if row.cluster == cluster}

    def _missing_rows(self, seen):
        return set(self.rows).difference(*seen.rows.values(), *(dump.values for dump in seen.dumps))

"""The passes of a mirror, and the state that they report."""

import threading
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise

from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.history_choice import target_span
from steps.backups.binlogs.archive.installations import recovery_sources
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.catalog.keep import Keep, write_keep
from steps.backups.catalog.listing import read_catalog, whole_catalog
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.origin import cluster_of
from steps.backups.catalog.shared_ca import with_both_forms
from steps.backups.catalog.verifications import VERIFICATIONS
from steps.backups.mirror.record import MirrorRecord
from steps.backups.mirror.status import MirrorStatus
from steps.backups.status.backups import BACKUP_OVERDUE
from steps.backups.status.stored_pieces import LostPieces
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER as BACKUPS
from steps.clients.s3.inventory import list_objects
from steps.clients.s3.retry import StorageFull
from steps.core import polling
from steps.core.errors import Refused
from steps.core.text import join_names
from steps.orchestration.standby.records import record_keys
from steps.runbooks.mirror_backups.audit import MAX_CHANGES, Audit
from steps.runbooks.mirror_backups.backups import copy_backup, in_copy_order
from steps.runbooks.mirror_backups.binlogs import BinlogCopy
from steps.runbooks.mirror_backups.buckets import Copier, DamagedSource, Sides
from steps.runbooks.mirror_backups.history import original_id
from steps.runbooks.mirror_backups.presence import Presence
from steps.runbooks.mirror_backups.retention import Retention, deliver_verdicts

LAG_TOLERANCE = timedelta(minutes=5)
"""Time in addition to the archiver's maximum lag, in which the archiver and the mirror can each be restarted."""
_LONGEST_ARCHIVER_LAG = 3600


@dataclass(frozen=True)
class Policy:
    """The parameters of a run. `verdicts` is the folder in which verifications wait for a mirror that pushes."""

    retention: Mapping[str, int] = field(default_factory=dict)
    adopt: Collection[str] = ()
    max_age: timedelta = BACKUP_OVERDUE
    verdicts: Bucket | None = None


@dataclass(frozen=True)
class BucketDifference:
    """The difference between the two buckets.

    Attributes:
        left_out: The IDs of the histories that were pruned here, or that are another installation's.
        problems: The errors in the source's list of backups.
        not_found: A message if the source has nothing of the cluster, or else an empty string.
        keeps: The source's requests to keep backups, by name.
    """

    record: MirrorRecord
    missing: list[Backup]
    left_out: set[str]
    problems: list[str]
    not_found: str
    keeps: dict[str, Keep] = field(default_factory=dict)


class Mirror:
    """`copy_backups`, `copy_binlogs` and `watch` can run at the same time, so a large backup delays nothing."""

    def __init__(self, sides: Sides, policy: Policy, last: MirrorStatus) -> None:
        self.sides = sides
        self.backups: list[Backup] = []
        self.copied: list[Backup] = []
        self.pruned: list[str] = []
        self._policy = policy
        self._retention = last.retention
        self._checked = 0.0
        self._upkeep = threading.RLock()  # A check must not copy what a prune is deleting.
        self._rejected: list[str] = []
        self._switch_records: set[str] = set()
        self._audit = Audit(sides, last.changed, last.audited)
        self._audit.started = last.audit_started
        self._audit.verified = last.verified
        self.survey = self._read_survey()
        # A standby takes a current archive as proof that it has seen any revocation.
        self.binlogs = BinlogCopy(sides, before_advance=self._copy_switch_records)
        self.presence = Presence(sides, last, self.binlogs.extents)

    def _read_backups(self) -> None:
        sides = self.sides
        self.backups = read_catalog(sides.mirror, sides.cluster, leftovers=False, installation="").of(
            sides.cluster, sides.namespace
        )

    def _read_survey(self) -> BucketDifference:
        sides = self.sides
        source = read_catalog(sides.source, sides.cluster, leftovers=False)
        wanted = [each for each in source.of(sides.cluster, sides.namespace) if not each.foreign]
        wanted, foreign = recovery_sources(sides.source, source, wanted, True, None) if wanted else ([], set())
        self._read_backups()
        pruned = sides.records.pruned()
        keeps = {each.name: each.keep for each in wanted if each.keep}
        kept_bases = {each.base.name for each in wanted if each.keep and each.base}
        known = (pruned - keeps.keys() - kept_bases) | {each.name for each in self.backups}
        problems = [
            f"{name} cannot be read: {reason.rstrip('.')}"
            for name, reason in source.unreadable.items()
            if cluster_of(name) == sides.cluster and name not in known
        ]
        not_found = ""
        if self.backups and not wanted:
            problems.append("it no longer has any readable backup")
        elif not (wanted or problems or sides.source.folders(f"{BINLOGS}/{sides.namespace}/{sides.cluster}/")):
            not_found = _nothing_to_copy(sides, whole_catalog(sides.source, source))
        missing = [each for each in wanted if each.name not in known]
        left_out = pruned | {name.rpartition("/")[2] for name in foreign}
        return BucketDifference(
            self._checked_record(wanted), list(in_copy_order(missing)), left_out, problems, not_found, keeps
        )

    def _checked_record(self, wanted: Sequence[Backup]) -> MirrorRecord:
        """Return the record with this run's parameters. The first backups decide which installation is mirrored."""
        sides = self.sides
        record = sides.records.read() or MirrorRecord(datetime.now(UTC), [], self._retention)
        owners = {*(record.owners or (each.owner for each in wanted)), *self._policy.adopt} - {""}
        owners = with_both_forms(owners, [each.owner for each in wanted])
        for bucket, backups in ((sides.mirror, self.backups), (sides.source, wanted)):
            if other := next((each for each in backups if each.owner and each.owner not in owners), None):
                reason = (
                    f"{bucket.url()} has {other.name} of installation {other.owner}, but this mirror is for "
                    f"{join_names(sorted(owners)) or 'another installation'}. If it is the same database, set "
                    f"adopt={other.owner}. Otherwise, use another bucket or s3-prefix"
                )
                raise Refused.because([reason])
        self._retention = {**record.retention, **self._policy.retention}
        return replace(record, owners=sorted(owners), retention=self._retention)

    def copy_backups(self) -> None:
        """Copy the missing backups, and prune. Pruning also follows if the mirror is full, to make room."""
        try:
            self._save_record()
            self._copy_keeps()
            self._rejected = list(self._copy_missing())
            self._check_presence()  # Pruning would delete the binlogs that a loss has cut off from their backup.
        except StorageFull:
            self._prune(with_binlogs=False)
            raise
        self._prune(with_binlogs=True)

    def _copy_keeps(self) -> None:
        """Copy new and longer requests. Like a deletion, a release is not copied."""
        copied = {each.name: each.keep for each in self.backups if each.keep}
        for name, keep in self.survey.keeps.items():
            if name not in copied or copied[name].until < keep.until:
                write_keep(self.sides.mirror, name, self.sides.namespace, keep)

    def _save_record(self) -> None:
        if self.survey.record != self.sides.records.read():
            self.sides.records.save(self.survey.record)

    def watch(self, interval: float) -> None:
        """Look for lost copies if the last check is `interval` seconds old, or if the bucket seems to be empty."""
        with self._upkeep:
            is_due = not self._checked or polling.now() >= self._checked + interval
            if is_due or self.presence.is_repairing or self.presence.seems_emptied(self.binlogs.extents):
                self._check_presence()
                self._save_record()

    def _check_presence(self) -> None:
        with self._upkeep:
            self.presence.run(self.backups, lambda: self.binlogs.extents)
            self._checked = polling.now()
            self._switch_records.clear()  # The next pass over the binlogs compares them again.
            if any(each.base_problem for each in self.backups):
                self._read_backups()  # The base may be whole again.

    def _copy_missing(self) -> Iterator[str]:
        """Yield the reason for each backup that is rejected."""
        for backup in self.survey.missing:
            try:
                if copy_backup(self.sides, backup.name, self.backups):
                    self.copied.append(backup)
                    self.backups = [*self.backups, backup]
                    if backup.name in self.survey.left_out:
                        self.sides.records.unmark_pruned(backup.name)
            except DamagedSource as error:
                yield str(error).rstrip(".")

    def _prune(self, *, with_binlogs: bool) -> None:
        pending = self._policy.verdicts
        verified = deliver_verdicts(pending, self.sides) if pending else []
        if not with_binlogs:  # A full mirror may have had no room for a request.
            verified += self.survey.keeps
        with self._upkeep:
            damaged = {each.name for each in self.backups if self.presence.is_damaged(each)}
            retention = Retention(self.sides, self.survey.record, verified, damaged)
            self.pruned = retention.prune_backups()
            self.backups = [each for each in self.backups if each.name not in self.pruned]
            # While backups are still to come, it is unknown which pieces they need.
            if with_binlogs or self.pruned:
                self.presence.note_pruning(retention.prune_binlogs())

    def refresh(self) -> None:
        self.survey = self._read_survey()

    def list_catalogs(self) -> list[object]:
        """Return a few listings that change if either side gains or loses a backup, a verdict or a request to keep."""
        sides = self.sides
        listings: list[object] = []
        for bucket in filter(None, (sides.source, sides.mirror, self._policy.verdicts)):
            listings.append(bucket.folders(f"{BACKUPS}/{sides.cluster}-"))
            listings.append(list_objects(bucket, f"{VERIFICATIONS}/{sides.cluster}-"))
        return listings

    def copy_binlogs(self) -> None:
        self._copy_switch_records()  # A record must also arrive if the archiver has stopped.
        self.binlogs.run_pass(self.backups, self.survey.left_out)

    def follow_binlogs(self) -> None:
        """Like `copy_binlogs`, but with a single request if the archiver has nothing new."""
        if not self.binlogs.follow_status(self.backups):
            self.copy_binlogs()

    def _copy_switch_records(self) -> None:
        source, mirror = self.sides.source, self.sides.mirror
        for key in record_keys(source, f"{self.sides.namespace}/{self.sides.cluster}"):
            if key not in self._switch_records and mirror.keys(key) != source.keys(key):
                with suppress(DamagedSource):  # The mirror keeps its own copy of a changed record.
                    Copier(source, mirror, 1).put(key, source.get(key))
            self._switch_records.add(key)

    def audit(self) -> None:
        self._audit.run(self.backups, self.binlogs.extents)

    def status(self, error: str = "") -> MirrorStatus:
        backups, presence = self.backups, self.presence
        extents = list(presence.as_stored(self.binlogs.extents))
        usable = presence.usable(backups)
        repair = "it is copying lost objects again" if presence.is_repairing else ""
        reached = [(each.data_time, self._policy.max_age) for each in usable]
        for extent in extents:
            lag = timedelta(seconds=min(_LONGEST_ARCHIVER_LAG, extent.status.max_lag_seconds if extent.status else 0))
            reached += [(span.end, lag + LAG_TOLERANCE) for each in usable if (span := target_span(each, extent))]
        until, max_lag = max(reached, default=(None, timedelta(0)))
        oldest = min((each.begin for each in backups), default=datetime.now(UTC))
        return replace(
            presence.status(self.binlogs.extents, until and until.astimezone(UTC)),
            written=datetime.now(UTC),
            max_lag_seconds=max_lag.total_seconds(),
            backups=sum(map(presence.is_whole, backups)),
            retention=self._retention,
            error=error or repair or self.survey.not_found,
            changed=self._audit.changed,
            audited=self._audit.positions,
            audit_started=self._audit.started,
            verified=self._audit.verified,
            rejected=[*self.survey.problems, *self._rejected, *self.binlogs.rejected.values()][:MAX_CHANGES],
            gaps=list(dict.fromkeys(_gaps(extents, oldest))),
        )


def _gaps(extents: Sequence[Extent], since: datetime) -> Iterator[str]:
    for gap in (gap for extent in extents for gap in extent.last.gaps if gap.found > since):
        cause = "lost from the mirror" if isinstance(gap, LostPieces) else "a gap in the source's archive"
        yield f"from {iso(gap.after)} to the next backup ({cause})"
    for earlier, later in pairwise(extents):
        is_continuation = original_id(earlier.archive.history) == original_id(later.archive.history)
        if is_continuation and earlier.complete_until > since:
            yield f"from {iso(earlier.complete_until)} to the next backup (pruned before it was copied)"


def _nothing_to_copy(sides: Sides, source: Catalog) -> str:
    others = join_names(sorted({f"{each.namespace}/{each.cluster}" for each in source.backups})) or "none"
    return (
        f"{sides.source.url()} has no backup or binlog archive of {sides.namespace}/{sides.cluster}. Check cluster, "
        f"from-namespace and s3-prefix, or create a backup. Clusters with backups: {others}."
    )

"""The passes of a mirror, and the state that they report."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise

from steps.backups._mirror.record import MirrorRecord
from steps.backups._mirror.status import MirrorStatus
from steps.backups._pruning.candidates import cluster_of
from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.history_choice import target_span
from steps.backups.binlogs.archive.installations import recovery_sources
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.catalog.listing import FAIL, Backup, Catalog, read_catalog
from steps.backups.status.backups import BACKUP_OVERDUE
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import StorageFull
from steps.core.errors import Refused
from steps.core.report.text import join_names
from steps.orchestration._standby.records import record_keys
from steps.runbooks.mirror_backups._audit import MAX_CHANGES, Audit
from steps.runbooks.mirror_backups._backups import copy_backup, in_copy_order
from steps.runbooks.mirror_backups._binlogs import BinlogCopy
from steps.runbooks.mirror_backups._buckets import DamagedSource, Sides
from steps.runbooks.mirror_backups._history import original_id
from steps.runbooks.mirror_backups._retention import Retention, deliver_verdicts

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
class Survey:
    """The difference between the two buckets.

    Attributes:
        left_out: The IDs of the histories that were pruned here, or that are another installation's.
        problems: The errors in the source's list of backups.
        not_found: A message if the source has nothing of the cluster, or else an empty string.
    """

    record: MirrorRecord
    missing: list[Backup]
    left_out: set[str]
    problems: list[str]
    not_found: str


class Mirror:
    """`copy_backups` and `copy_binlogs` can run at the same time, so that a large backup does not delay the binlogs."""

    def __init__(self, sides: Sides, policy: Policy, last: MirrorStatus) -> None:
        self.sides = sides
        self.backups: list[Backup] = []
        self.copied: list[Backup] = []
        self.pruned: list[str] = []
        self._policy = policy
        self._last = last
        self._rejected: list[str] = []
        self._switch_records: set[str] = set()
        self._audit = Audit(sides, last.changed, last.audited)
        self.survey = self._read_survey()
        self.binlogs = BinlogCopy(sides)

    def _read_survey(self) -> Survey:
        sides = self.sides
        source = read_catalog(sides.source, leftovers=False)
        wanted = [each for each in source.of(sides.cluster, sides.namespace) if not each.foreign]
        wanted, foreign = recovery_sources(sides.source, source, wanted, True, None) if wanted else ([], set())
        self.backups = read_catalog(sides.mirror, leftovers=False, installation="").of(sides.cluster, sides.namespace)
        pruned = sides.records.pruned()
        known = pruned | {each.name for each in self.backups}
        problems = [
            f"{name} cannot be read: {reason.rstrip('.')}"
            for name, reason in source.unreadable.items()
            if cluster_of(name) == sides.cluster and name not in known
        ]
        not_found = ""
        if self.backups and not wanted:
            problems.append("it no longer has any readable backup")
        elif not (wanted or problems or sides.source.folders(f"{BINLOGS}/{sides.namespace}/{sides.cluster}/")):
            not_found = _nothing_to_copy(sides, source)
        missing = [each for each in wanted if each.name not in known]
        left_out = pruned | {name.rpartition("/")[2] for name in foreign}
        return Survey(self._checked_record(wanted), list(in_copy_order(missing)), left_out, problems, not_found)

    def _checked_record(self, wanted: Sequence[Backup]) -> MirrorRecord:
        """Return the record with this run's parameters. The first backups decide which installation is mirrored."""
        sides = self.sides
        record = sides.records.read() or MirrorRecord(datetime.now(UTC), [], {})
        owners = {*(record.owners or (each.owner for each in wanted)), *self._policy.adopt} - {""}
        for bucket, backups in ((sides.mirror, self.backups), (sides.source, wanted)):
            if other := next((each for each in backups if each.owner and each.owner not in owners), None):
                reason = (
                    f"{bucket.url()} has {other.name} of installation {other.owner}, but this mirror is for "
                    f"{join_names(sorted(owners)) or 'another installation'}. If it is the same database, set "
                    f"adopt={other.owner}. Otherwise, use another bucket or s3-prefix"
                )
                raise Refused.because([reason])
        return replace(record, owners=sorted(owners), retention={**record.retention, **self._policy.retention})

    def copy_backups(self) -> None:
        """Copy the missing backups, and prune. Pruning also follows if the mirror is full, to make room."""
        try:
            if self.survey.record != self.sides.records.read():
                self.sides.records.save(self.survey.record)
            self._rejected = list(self._copy_missing())
        except StorageFull:
            self._prune(with_binlogs=False)
            raise
        self._prune(with_binlogs=True)

    def _copy_missing(self) -> Iterator[str]:
        """Yield the reason for each backup that is rejected."""
        for backup in self.survey.missing:
            try:
                if copy_backup(self.sides, backup.name, self.backups):
                    self.copied.append(backup)
                    self.backups = [*self.backups, backup]
            except DamagedSource as error:
                yield str(error).rstrip(".")

    def _prune(self, *, with_binlogs: bool) -> None:
        pending = self._policy.verdicts
        retention = Retention(self.sides, self.survey.record, deliver_verdicts(pending, self.sides) if pending else [])
        self.pruned = retention.prune_backups()
        self.backups = [each for each in self.backups if each.name not in self.pruned]
        # While backups are still to come, it is unknown which pieces they need.
        if with_binlogs or self.pruned:
            retention.prune_binlogs()

    def refresh(self) -> None:
        self.survey = self._read_survey()

    def copy_binlogs(self) -> None:
        self._copy_switch_records()  # A standby takes a current archive as proof that it has seen any revocation.
        self.binlogs.run_pass(self.backups, self.survey.left_out)

    def _copy_switch_records(self) -> None:
        source, mirror = self.sides.source, self.sides.mirror
        for key in record_keys(source, f"{self.sides.namespace}/{self.sides.cluster}"):
            if key not in self._switch_records and not mirror.keys(key):
                mirror.put_new(key, source.get(key))
            self._switch_records.add(key)

    def audit(self) -> None:
        self._audit.run(self.backups, self.binlogs.extents)

    def status(self, error: str = "") -> MirrorStatus:
        backups, extents = self.backups, self.binlogs.extents
        usable = [each for each in backups if each.verdict != FAIL and not each.diverged]
        usable = [each for each in usable if not each.include] or usable
        reached = [(each.data_time, self._policy.max_age) for each in usable]
        for extent in extents:
            lag = timedelta(seconds=min(_LONGEST_ARCHIVER_LAG, extent.status.max_lag_seconds if extent.status else 0))
            reached += [(span.end, lag + LAG_TOLERANCE) for each in usable if (span := target_span(each, extent))]
        until, max_lag = max(reached, default=(None, timedelta(0)))
        oldest = min((each.begin for each in backups), default=datetime.now(UTC))
        return replace(
            self._last,
            written=datetime.now(UTC),
            until=until and until.astimezone(UTC),
            max_lag_seconds=max_lag.total_seconds(),
            backups=len(backups),
            error=error or self.survey.not_found,
            changed=self._audit.changed,
            audited=self._audit.positions,
            rejected=[*self.survey.problems, *self._rejected, *self.binlogs.rejected.values()][:MAX_CHANGES],
            gaps=list(dict.fromkeys(_gaps(extents, oldest))),
        )


def _gaps(extents: Sequence[Extent], since: datetime) -> Iterator[str]:
    for gap in (gap for extent in extents for gap in extent.last.gaps if gap.found > since):
        yield f"from {iso(gap.after)} to the next backup (a gap in the source's archive)"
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

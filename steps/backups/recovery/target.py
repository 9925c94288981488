"""Parses the options of a point-in-time recovery and builds its plan."""

import os
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.backups.binlogs.archive.commit_times import Commit
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece, iso
from steps.backups.binlogs.archive.history_choice import NothingToReplay, check_unambiguous, choose_history
from steps.backups.binlogs.archive.incomplete import lenient_archives_of
from steps.backups.binlogs.archive.installations import recovery_sources
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.recovery_plan import (
    ArchiveGap,
    NotArchivedYet,
    RecoveryPlan,
    RecoveryTarget,
    UncertainTime,
    commits_of,
    plan_recovery,
    stored_pieces,
)
from steps.backups.binlogs.values import parse_gtid, parse_gtids, parse_moment
from steps.backups.catalog.earlier_clusters import warn_of_earlier_clusters
from steps.backups.catalog.foreign_dumps import is_foreign
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.missing_files import from_first_intact, has_all_files
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.origin import cluster_of
from steps.backups.encryption import Keyring
from steps.backups.mirror.location import Location
from steps.backups.recovery.partial_backups import log_choice
from steps.backups.recovery.source_cluster import check_not_forked, find_source, warn_if_stale
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core.advice import Risk, offer
from steps.core.declare import TargetOptions, option, option_field
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.polling import poll
from steps.core.submission import submit

MOMENT = Text("a time such as 2026-12-18T10:00:00+09:00, or latest", "A-Za-z0-9:.,+/_=@() -", 100)
GTIDS = Text("a GTID such as UUID:42", "A-Za-z0-9_:, -", 4000, form="gtids")
ARCHIVER_SECONDS = 20.0
"""How long to wait for the binlog archive to catch up if the recovery target has not been archived yet."""


_until = option(
    "--until",
    type=MOMENT,
    help="Replay the binlog archive up to this time, including its time zone (2026-12-18T10:00:00+09:00). "
    "Use latest to replay the whole archive. backup=latest then selects the newest backup before the "
    "target, or a more complete one that is up to a week older. In a restore, `backup` replays nothing, and a "
    "successor from backup=latest defaults to latest.",
)
_until_gtid = option(
    "--until-gtid", type=GTIDS, help="Replay the binlog archive, and stop just after this transaction."
)
_before_gtid = option(
    "--before-gtid", type=GTIDS, help="Replay the binlog archive, and stop just before this transaction."
)
_skip_gtid = option(
    "--skip-gtid", type=GTIDS, help="Replay the binlog archive without these transactions (a GTID set)."
)

_REPLACED = ("backup", "from-cluster", "until")
NO_REPLAY = "backup"
"""The value of `until` with which a restore ends at its backup."""


@dataclass(frozen=True, kw_only=True)
class RecoveryOptions(TargetOptions):
    """The base class for the options of a step that can replay the binlog archive."""

    until: str | None = option_field(_until)
    until_gtid: str | None = option_field(_until_gtid)
    before_gtid: str | None = option_field(_before_gtid)
    skip_gtid: str | None = option_field(_skip_gtid)

    @property
    def has_target(self) -> bool:
        return bool(self.until or self.until_gtid or self.before_gtid or self.skip_gtid)

    @property
    def has_past_target(self) -> bool:
        is_past_time = (self.until or "latest").lower() not in ("latest", NO_REPLAY)
        return bool(is_past_time or self.until_gtid or self.before_gtid)


def parse_target(
    until: str | None, until_gtid: str | None, before_gtid: str | None, skip_gtid: str | None, *, partial: bool = False
) -> RecoveryTarget | None:
    """Return the recovery target, or None if the options request only a plain restore.

    Raises:
        BadParameters: A value is invalid, two values conflict, or the restore is `partial`.
    """
    if not (until or until_gtid or before_gtid or skip_gtid):
        return None
    if len(list(filter(None, (until, until_gtid, before_gtid)))) > 1:
        raise BadParameters("until, until-gtid and before-gtid each set the recovery target. Specify only one of them.")
    if partial:
        raise BadParameters(
            "A point-in-time recovery restores a whole cluster, so it cannot be combined with schemas, tables or "
            "replace. To recover single tables, run recover-table."
        )
    until_time = parse_moment("until", until) if until and until.strip().lower() != "latest" else None
    if until_time and (until_time - datetime.now(UTC)).total_seconds() > ARCHIVER_SECONDS:
        raise BadParameters(f"until={until} is in the future. Check its time zone, or use until=latest.")
    return RecoveryTarget(
        until=until_time,
        until_gtid=parse_gtid("until-gtid", until_gtid) if until_gtid else None,
        before_gtid=parse_gtid("before-gtid", before_gtid) if before_gtid else None,
        skip=parse_gtids("skip-gtid", skip_gtid or ""),
    )


def find_plan(
    bucket: Bucket,
    backup: str,
    cluster: str,
    namespace: str,
    target: RecoveryTarget,
    kube: Kube | None = None,
    into: str = "",
    physical: Collection[str] = (),
    parameters: Mapping[str, str] | None = None,
    location: Location | None = None,
) -> RecoveryPlan:
    """Plan a recovery from the named backup, or from the cluster's most suitable backup if `backup` is ``latest``.

    Args:
        cluster: The cluster that ``latest`` refers to.
        kube: Used to check whether the source cluster was recreated, or has diverged from its binlog archive.
        into: The name of the cluster to recover into.
        physical: The names of the physical backups that may be used.
        parameters: The parameters of the restore, for the command that an error suggests.
        location: The parameters with which `bucket` was opened.

    Raises:
        StepError: The backup does not exist, or the binlog archive does not cover the range from the backup to the
            target.
    """
    with_physical = read_catalog(bucket, cluster if backup == "latest" else cluster_of(backup), leftovers=False)
    catalog = _usable_catalog(with_physical, backup, physical)
    backups = _requested_backups(bucket, catalog, backup, cluster, namespace)
    source = None if location and location.is_of_another_site(backups[0]) else find_source(kube, backups[0])
    search = _start_search(bucket, catalog, backups, source, into, may_choose=backup == "latest")
    search.all_backups = with_physical.backups
    try:
        plan = search.plan_from_intact_backup(target)
    except UncertainTime as error:
        if into:
            origin = cluster if backup == "latest" else None
            given = {**(parameters or {}), "cluster": into, "backup": backup, "from-cluster": origin}
            error.advise(lambda reason, **changes: submit("restore", reason, Risk.DATA_LOSS, **given | changes))
        raise
    except (ArchiveGap, DamagedArchive, NotArchivedYet, NothingToReplay) as error:
        # An earlier target is a substitute only for a restore that asked for as much as possible.
        wants_everything = target.is_latest and not target.skip
        if not (into and wants_everything):
            raise
        error.add_sequels(search.advise_earlier_target(kube, {"cluster": into, **(parameters or {})}))
        raise
    if target.is_latest:
        extent = plan.archive.extent()
        # A recreated cluster is not expected to continue the archive of its predecessor.
        if kube and source and not search.recreated:
            check_not_forked(kube, source, extent, search.backups)
        warn_if_stale(extent)
    log("recovery-planned", backup=plan.backup.name, transactions=len(plan.gtids), gtids=str(plan.gtids))
    log_choice(plan.backup, catalog.of(backups[0].cluster, backups[0].namespace))
    return plan


def _usable_catalog(catalog: Catalog, backup: str, physical: Collection[str]) -> Catalog:
    if backup in catalog.unreadable:
        raise StepError(f"Backup {backup} cannot be read: {catalog.unreadable[backup]}")
    for name, reason in catalog.unreadable.items():
        log("backup-unreadable", backup=name, why=reason)
    return replace(catalog, backups=[item for item in catalog.backups if not item.physical or item.name in physical])


def _requested_backups(bucket: Bucket, catalog: Catalog, backup: str, cluster: str, namespace: str) -> list[Backup]:
    """Return the named backup, which can be another cluster's, or those that ``latest`` may choose from."""
    if backup == "latest":
        warn_of_earlier_clusters(catalog, cluster, namespace)
        backups = catalog.latest(cluster, namespace, physical=True)
    else:
        backups = [item for item in catalog.backups if item.name == backup]
    if backups:
        return backups
    if not is_foreign(backup):
        # Call `find_backup` only for its error, which lists the existing backups.
        find_backup(bucket, backup, cluster, namespace)
    raise BadParameters(
        f"{backup} is not a Tiphys backup, so it has no binlog archive. Use backup=latest or the name of a "
        "Tiphys backup."
    )


def _start_search(
    bucket: Bucket, catalog: Catalog, backups: list[Backup], source: Cluster | None, into: str, *, may_choose: bool
) -> _Search:
    """Select the backups and binlog histories to search, because several clusters can have had the same name."""
    created = source.created_at if source else None
    destination_created = created if into == backups[0].cluster else None
    backups, foreign_histories = recovery_sources(bucket, catalog, backups, may_choose, destination_created)
    recreated = None
    if destination_created and (earlier := [item for item in backups if item.begin < destination_created]):
        # The destination was deleted and recreated under the same name, so the data to recover is its predecessor's.
        backups = earlier
        recreated = destination_created
        created = None
    if may_choose:
        backups = from_first_intact(bucket, backups)
    return _Search(bucket, Keyring.read(os.environ), backups, may_choose, foreign_histories, created, recreated)


@dataclass
class _Search:
    """The search for a backup and a binlog history that together reach a recovery target.

    Attributes:
        backups: The remaining candidates, newest first. All have the same cluster name and namespace.
        may_choose: Whether the user asked for `backup=latest`.
        created: Creation time of the cluster whose data is recovered, if it still exists.
        recreated: Creation time of the destination, if it has replaced that cluster. Its own binlogs are ignored.
        all_backups: Also those that are not candidates, so that a time means the same whichever backup is named.
    """

    bucket: Bucket
    keyring: Keyring | None
    backups: list[Backup]
    may_choose: bool
    foreign_histories: set[str]
    created: datetime | None
    recreated: datetime | None
    all_backups: Sequence[Backup] = ()

    def plan_from_intact_backup(self, target: RecoveryTarget) -> RecoveryPlan:
        plan = self._plan_when_archived(target)
        # The first candidate was either named by the user or checked by `_start_search`.
        while plan.backup != self.backups[0] and not has_all_files(self.bucket, plan.backup.name):
            self.backups = [item for item in self.backups if item != plan.backup]
            plan = self._plan_when_archived(target)
        return plan

    def advise_earlier_target(self, kube: Kube | None, given: dict[str, str]) -> str:
        namespace = (kube or self.backups[0]).namespace
        return last_reachable_advice(self.bucket, self.backups, self._read_archives(), self.keyring, given, namespace)

    def _plan_when_archived(self, target: RecoveryTarget) -> RecoveryPlan:
        for _ in poll(ARCHIVER_SECONDS, interval=1):
            archives = self._read_archives()
            if self.may_choose:
                check_unambiguous(archives, self.backups, target.named)
            try:
                return plan_recovery(
                    self.bucket, self.backups, target, self.keyring, archives, self.created, self.all_backups
                )
            except NotArchivedYet as error:
                not_archived = error
        raise not_archived

    def _read_archives(self) -> list[Archive]:
        archives = lenient_archives_of(self.bucket, self.backups[0].namespace, self.backups[0].cluster)
        archives = [item for item in archives if not item.history.is_of_cluster(self.recreated)]
        return [item for item in archives if item.history.name not in self.foreign_histories]


def last_reachable_advice(
    bucket: Bucket,
    backups: Sequence[Backup],
    archives: Sequence[Archive],
    keyring: Keyring | None,
    parameters: Mapping[str, str],
    namespace: str = "",
) -> str:
    """Offer the run that restores a backup and as much of the archive as possible, and return it as a message.

    Args:
        backups: The candidates, newest first. The first one must have all of its files. It determines the last point,
            because a replay on an older one would stop at the same missing object or earlier.
        parameters: The parameters of the restore that failed.
    """
    backup = backups[0]
    kept = {name: value for name, value in parameters.items() if name not in _REPLACED} | {"backup": backup.name}
    point = f"the backup from {iso(backup.data_time)}"
    # If the archive has nothing that can be replayed on the backup, the backup itself is the last point.
    with suppress(DamagedArchive, Refused):
        extent = choose_history(archives, [backup], None, GtidSet())
        if commit := _last_commit(extent, gtids_of(backup), keyring):
            best = plan_recovery(bucket, backups, RecoveryTarget(until_gtid=commit.gtid), keyring, archives).backup
            if best != backup and has_all_files(bucket, best.name):
                kept["backup"] = best.name
            point, kept["until-gtid"] = iso(commit.time), str(commit.gtid)
    reason = f"The last point that can be reached is {point}. The restored data lacks all later writes."
    offer(run := submit("restore", reason, Risk.DATA_LOSS, **kept))
    return f"{reason} To restore it, run: {run.command(namespace)}"


def _last_commit(extent: Extent, in_backup: GtidSet, keyring: Keyring | None) -> Commit | None:
    """Return the last transaction after a backup that no missing object or gap precedes."""
    numbers = range(extent.find(lambda piece: not in_backup.contains(piece.known)), extent.last.number + 1)
    reached = in_backup
    last: Piece | None = None
    with suppress(DamagedArchive), closing(stored_pieces(extent.archive, numbers, extent.last.known)) as pieces:
        for piece, is_stored in pieces:
            if not (is_stored and reached.contains(piece.before)):
                break
            reached, last = reached | piece.gtids, piece
    return list(commits_of(extent.archive, last, keyring))[-1] if last else None

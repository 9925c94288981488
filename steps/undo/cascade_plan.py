"""Chooses the backup and the binlogs from which a scratch server reaches the transactions that may have cascaded."""

from collections.abc import Collection, Iterator
from contextlib import closing
from dataclasses import dataclass

from steps.backups.binlogs.archive.documents import History
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.binlogs.lineage import compare_backup
from steps.backups.binlogs.member_pieces import MemberPieces
from steps.backups.binlogs.members import MemberLog, read_logs
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.missing_files import has_all_files
from steps.backups.catalog.model import Backup
from steps.backups.catalog.verifications import FAIL
from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.core.errors import StepError, Temporary
from steps.core.text import join_names
from steps.undo.request import LiveCluster, Scratch
from steps.undo.source import Log


class CannotDerive(StepError):
    """The cascades cannot be derived. The message says what is missing, as a clause without a full stop."""


@dataclass(frozen=True)
class CascadePlan:
    """A recovery up to the last transaction that may have cascaded, and what precedes each of those transactions."""

    recovery: RecoveryPlan
    preceding: dict[Gtid, GtidSet]


def plan_derivation(
    cluster: LiveCluster, scratch: Scratch, extent: Extent | None, gtids: GtidSet, tables: Collection[Name]
) -> CascadePlan:
    """Plan the recovery of `tables`. The archive is read as far as it reaches, and then the primary's own binlogs.

    Raises:
        CannotDerive: There is no suitable backup, or some binlogs since then are lost.
    """
    logs = read_logs({"the primary": cluster.primary()}, cluster.credentials)
    if not logs or not logs[0].primary:
        raise Temporary("The primary has changed or does not respond.")
    primary = logs[0]
    preceding = dict(_preceding(cluster, primary, extent, gtids))
    first, *_, last = *preceding, next(reversed(preceding))
    reached = preceding[last] | GtidSet.of([last])
    backups = _candidates(cluster, scratch, preceding[first], tables)
    problems = []
    for backup in backups:
        needed = reached - gtids_of(backup)
        archive = extent if extent and _can_start_in(extent, backup, needed) else None
        known = archive.last.known if archive else gtids_of(backup)
        if purged := (needed - known) & primary.purged:
            problems.append(f"the binlogs since backup {backup.name} lack {purged}, which the primary has purged")
        elif archive is None and compare_backup(primary, cluster.credentials, backup).difference:
            problems.append(f"backup {backup.name} has other transactions than the cluster under the same GTIDs")
        elif not has_all_files(scratch.bucket, backup.name):
            problems.append(f"backup {backup.name} lacks some of its files")
        else:
            return CascadePlan(_recovery(cluster, scratch, primary, archive, backup, needed), preceding)
    raise CannotDerive(problems[0])


def _preceding(
    cluster: LiveCluster, primary: MemberLog, extent: Extent | None, gtids: GtidSet
) -> Iterator[tuple[Gtid, GtidSet]]:
    """Yield each of `gtids` in the order of the binlog, with all transactions that were committed before it."""
    log = Log(extent, gtids, primary.address, cluster.credentials, cluster.keyring)
    known, remaining = log.known, len(gtids)
    recent: list[Gtid] = []
    with closing(log.read_until(primary.executed)) as transactions:
        for transaction, _ in transactions:
            if transaction.gtid in gtids or len(recent) >= 10_000:
                known, recent = known | GtidSet.of(recent), []
            if transaction.gtid in gtids:
                yield transaction.gtid, known
                if not (remaining := remaining - 1):
                    return
            recent.append(transaction.gtid)


def _candidates(cluster: LiveCluster, scratch: Scratch, before: GtidSet, tables: Collection[Name]) -> list[Backup]:
    """Return the backups of `tables` that have only transactions of `before`, in order of preference.

    A dump is preferred to a physical backup, because it can be loaded table by table.
    """
    backups = read_catalog(scratch.bucket, cluster.name, leftovers=False).latest(
        cluster.name, scratch.namespace, physical=True
    )
    earlier = [
        backup
        for backup in backups
        if backup.gtid_executed
        and before.contains(gtids_of(backup) | GtidSet.parse(backup.gtid_after))
        and not (cluster.created and backup.begin < cluster.created)
    ]
    if not earlier:
        raise CannotDerive(f"{cluster.name} has no backup from before the transactions")
    complete = [backup for backup in earlier if not _omitted(backup, tables)]
    if not complete:
        raise CannotDerive(f"backup {earlier[0].name} does not contain {join_names(_omitted(earlier[0], tables))}")
    return sorted(complete, key=lambda backup: (backup.verdict == FAIL, backup.physical))


def _omitted(backup: Backup, tables: Collection[Name]) -> list[str]:
    selection = Selection(backup.include, backup.exclude)
    return [str(name) for name in sorted(tables) if not selection.table(*name)]


def _can_start_in(extent: Extent, backup: Backup, needed: GtidSet) -> bool:
    """Return whether an archive continues a backup without a gap. It may end before all of `needed`."""
    in_backup = gtids_of(backup)
    is_within = in_backup.contains(extent.first.before) and extent.last.known.contains(in_backup)
    has_gap = any(gap.gtids & needed for gap in extent.last.gaps)
    return belongs_to(backup, extent.archive.history) and is_within and not has_gap


def _recovery(
    cluster: LiveCluster, scratch: Scratch, primary: MemberLog, extent: Extent | None, backup: Backup, needed: GtidSet
) -> RecoveryPlan:
    if extent:
        archive, known = extent.archive, extent.last.known
        numbers = range(extent.find(lambda piece: bool(piece.known & needed)), extent.last.number + 1)
    else:
        history = History(
            namespace=scratch.namespace,
            cluster=cluster.name,
            id=LIVE_HISTORY,
            group=primary.group,
            created=backup.begin,
            administrator=cluster.credentials.user,
        )
        archive, known, numbers = Archive(scratch.bucket, history), gtids_of(backup), range(0)
    return RecoveryPlan(
        archive=archive,
        backup=backup,
        numbers=numbers,
        gtids=needed,
        skipped=GtidSet(),
        largest=0,  # The scratch server has no limit for the size of a transaction.
        last=None,
        following=None,
        unarchived=MemberPieces.survey(primary.address, cluster.credentials, known, needed, numbers.stop),
    )

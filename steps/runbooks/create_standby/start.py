"""Decides from which data and in which binlog history a cluster begins to follow. Nothing is changed."""

import os
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.installations import history_name_of
from steps.backups.binlogs.archive.key_periods import key_periods
from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.piece_file import cipher_of
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.impact.checks import read_copy
from steps.backups.binlogs.values import parse_gtids
from steps.backups.catalog.damage import damage_refusal, newer_damaged
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.missing_files import has_all_files
from steps.backups.catalog.model import Backup
from steps.backups.catalog.verifications import FAIL
from steps.backups.encryption import Keyring, check_plain_allowed
from steps.backups.recovery.damaged_backups import beyond_replay, older_replay_reason
from steps.backups.restoring import stored_request
from steps.clients.kube.workflows import template_of
from steps.clients.mysql.gtid import GtidSet, with_uuids
from steps.clients.mysql.held_gtids import executed
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL, CREATED_BY_ANNOTATION
from steps.cluster.model.options import resubmit
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import CREATE, DEMOTE, Phase, Role, role_of
from steps.cluster.operations.creation.old_volumes import refuse_old_volumes
from steps.cluster.operations.standby_fence import open_primary
from steps.cluster.state.restores.recovery import read_recovery
from steps.cluster.state.restores.state import read_restores
from steps.core.advice import Risk
from steps.core.errors import BadParameters, Refused
from steps.core.parameters.spelling import duration_seconds
from steps.core.submission import submit
from steps.core.text import join_names
from steps.orchestration.standby.local_writes import LocalWrites
from steps.orchestration.standby.records import Kind, Record, new_standby_id, read_records
from steps.orchestration.standby.source import Source
from steps.runbooks.create_standby.options import StandbyOptions

MAX_DELAY_DAYS = 30


@dataclass(frozen=True)
class Start:
    """The role that the cluster will have, and the backup that must be restored first or has been `restored`."""

    role: Role
    backup: str = ""
    restored: str = ""


def find_start(kube: Kube, options: StandbyOptions) -> Start:
    """Raise Refused unless the cluster is new, a standby of the same source, or that source's predecessor."""
    options = _with_stored_location(kube, options)
    location = options.location(options.namespace)
    if options.cluster == options.from_cluster and not location.parameters:
        raise BadParameters(
            "A cluster cannot follow itself. Set from-bucket or from-namespace, or choose another name."
        )
    delay = duration_seconds(options.delay or "") or 0
    if delay > MAX_DELAY_DAYS * 86400:
        raise BadParameters(f"delay={options.delay} is too long. The limit is {MAX_DELAY_DAYS} days.")
    with closing(location.open(16)) as bucket:
        start = _Search(kube, options, bucket).find()
    role = replace(start.role, location=location.parameters)
    return replace(start, role=replace(role, delay_seconds=delay) if options.delay else role)


def _with_stored_location(kube: Kube, options: StandbyOptions) -> StandbyOptions:
    """Without from-bucket and from-namespace, a standby keeps its location unless the usual one has its history."""
    cluster = kube.find_cluster(options.cluster)
    given = options.location(options.namespace)
    if cluster is None or given.parameters:
        return options
    role = role_of(cluster)
    if role.phase != Phase.STANDBY or not role.location:
        return options
    with closing(given.open(4)) as own:
        if role.history in {each.history.name for each in archives_of(own, given.namespace, options.from_cluster)}:
            return options
    stored = role.location
    return replace(options, from_bucket=stored.get("from-bucket"), from_namespace=stored.get("from-namespace"))


class _Search:
    def __init__(self, kube: Kube, options: StandbyOptions, bucket: Bucket) -> None:
        self._cluster = ClusterHandle(kube, options.cluster)
        self._options = options
        self._bucket = bucket
        self._location = options.location(options.namespace)
        self._source = f"{self._location.namespace}/{options.from_cluster}"
        self._archives = archives_of(bucket, self._location.namespace, options.from_cluster)

    def find(self) -> Start:
        if not self._archives:
            cure = f'check from-cluster and from-namespace, or give that cluster the label {BINLOGS_LABEL}: "on"'
            raise Refused.because([f"{self._bucket.url()} has no binlog archive of {self._source}: {cure}"])
        cluster = self._cluster.find()
        if cluster and role_of(cluster).phase == Phase.STANDBY:
            return Start(self._changed(role_of(cluster)))
        if self._options.skip_gtid:
            raise BadParameters("skip-gtid applies only to an existing standby. Omit it.")
        if cluster is None:
            refuse_old_volumes(self._cluster)
            return self._from_backup(self._options.backup)
        if not self._is_unfinished(cluster):
            return Start(self._way_back(cluster))
        if request := stored_request.decode(cluster.annotations.get(stored_request.ANNOTATION, "")):
            return self._from_backup(request[stored_request.CHOSEN])
        restored = self._restored_backup()
        return Start(self._from_backup(restored).role, restored=restored)

    def _changed(self, role: Role) -> Role:
        if role.history not in {each.history.name for each in self._archives}:
            reason = f"{self._options.cluster} follows the history {role.history}, which these parameters do not select"
            raise Refused.because([f"{reason}: correct them, or choose another name for a new standby"])
        base = GtidSet.parse(role.base)
        if not (ignored := parse_gtids("skip-gtid", self._options.skip_gtid or "") - base):
            return role
        with open_primary(self._cluster) as primary:
            left_out = ignored - executed(primary.connection)
        return replace(role, base=str(base | ignored), skipped=str(GtidSet.parse(role.skipped) | left_out))

    def _is_unfinished(self, cluster: Cluster) -> bool:
        """Return whether this runbook has created a cluster, which has had neither a role nor a Router since."""
        creator = cluster.annotations.get(CREATED_BY_ANNOTATION)
        run = self._cluster.kube.find("workflows", creator) if creator else None
        return (
            template_of(run or {}) == CREATE and role_of(cluster) == Role(uid=cluster.uid) and not cluster.router_count
        )

    def _restored_backup(self) -> str:
        with open_primary(self._cluster) as primary:
            if missing := read_copy(primary.connection, primary.credentials.user).missing:
                names = join_names(sorted(name for _, name in missing))
                raise Refused.because([f"the restore has left out {names}: remove the cause, and choose a new name"])
            if clone := read_recovery(primary.connection):
                return clone.backup
            restores = read_restores(primary.connection)
        if [each.phase for each in restores] != ["done"]:
            raise Refused.because(
                [f"{self._options.cluster} does not have exactly one finished restore: choose a new name"]
            )
        return restores[0].backup.rstrip("/").rpartition("/")[2]

    def _from_backup(self, name: str) -> Start:
        backups = read_catalog(self._bucket, self._options.from_cluster, leftovers=False).of(
            self._options.from_cluster, self._location.namespace
        )
        requested = [each for each in backups if each.name == name or (name == "latest" and not each.foreign)]
        backup = next((each for each in requested if _is_whole(each) and has_all_files(self._bucket, each.name)), None)
        history = history_name_of(backup, self._archives) if backup else ""
        if not (backup and history):
            reason = (
                f"backup={name} is not an intact backup of all schemas that the archive of {self._source} continues"
            )
            raise Refused.because([f"{reason}: back up that cluster, without include and exclude"])
        if name == "latest":
            self._check_newer_backups(backup, history)
        if not backup.encryption:
            check_plain_allowed(Keyring.read(os.environ), backup.name, "Use an encrypted backup.")
        return Start(self._new_role(history, gtids_of(backup), backup.data_time), backup.name)

    def _check_newer_backups(self, chosen: Backup, history: str) -> None:
        """Refuse an older backup unless the archive has everything that the damaged, newer ones have."""
        damaged = newer_damaged(self._bucket, chosen, physical=True)
        if damaged and (lost := beyond_replay(damaged, chosen, extent := Source(self._bucket, history).extent)):
            reason = older_replay_reason(chosen, extent)
            older = resubmit(CREATE, self._options, reason, Risk.DATA_LOSS, backup=chosen.name)
            raise damage_refusal(chosen, lost, older)

    def _new_role(self, history: str, base: GtidSet, time: datetime) -> Role:
        source = Source(self._bucket, history)
        if obstacle := source.goal(base).obstacle:
            raise Refused.because([f"{obstacle}: back up {self._source}, and create a standby with a new name"])
        for period in key_periods(source.extent):
            if not base.contains(period.gtids):
                cipher_of(period.last, source.keyring)
        if source.extent.last.key:  # The next pieces will need this key.
            cipher_of(source.extent.last, source.keyring)
        return Role(
            uid="",
            phase=Phase.STANDBY,
            standby_id=new_standby_id(history),
            history=history,
            base=str(base),
            base_time=iso(time),
        )

    def _way_back(self, cluster: Cluster) -> Role:
        promotion = self._promotion(cluster)
        base = GtidSet.parse(promotion.gtids)
        with (
            open_primary(self._cluster) as primary,
            closing(LocalWrites(primary, base)) as local,
        ):
            inherited = with_uuids(base, [primary.group])
            if not inherited or inherited - executed(primary.connection) or promotion.has_diverged:
                raise self._diverged(f"{self._source} was promoted with transactions that {cluster.name} lacks")
            if writes := local.describe():
                raise self._diverged(f"{cluster.name} has transactions that {self._source} lacks: {writes}")
        role = role_of(cluster)
        if role.phase != Phase.DEMOTED:
            reason = f"{cluster.name} is not demoted, so it may still take writes"
            demote = submit(
                DEMOTE,
                "Fence it, and repeat this run.",
                Risk.DOWNTIME,
                cluster=cluster.name,
                to=promotion.standby_id,
                dry_run=False,
            )
            raise Refused.because([reason], advice=[demote])
        if (role.standby_id, role.history) != (promotion.standby_id, promotion.source):
            raise Refused.because(
                [f"{cluster.name} is {role.describe()}, but {self._source} was {promotion.standby_id}"]
            )
        return self._new_role(promotion.history, base, datetime.fromtimestamp(promotion.time, UTC))

    def _promotion(self, cluster: Cluster) -> Record:
        """Return the record with which the source has taken over from this cluster, unless it was demoted since."""
        records = read_records(self._bucket, self._source)
        newest = {each.history: each for each in reversed(records)}
        own = f"{cluster.namespace}/{cluster.name}/"
        for record in records:
            if record is newest[record.history] and record.kind == Kind.PROMOTION and record.source.startswith(own):
                return record
        reason = f"{cluster.name} exists, and {self._source} has not recorded a promotion as its successor"
        raise Refused.because([f"{reason}: choose a new name, or wait for promote-standby and any mirror"])

    def _diverged(self, reason: str) -> Refused:
        old, source = self._options.cluster, self._options.from_cluster
        new = {
            "cluster": f"{old[:20].rstrip('-')}-new",
            "from_cluster": source,
            "like": old,
            **self._location.parameters,
        }
        advice = [
            submit("backup", f"Save the data of {old}, so that its own changes can be recovered by hand.", cluster=old),
            submit(CREATE, "The two clusters cannot be merged, so this site needs a new copy.", **new),
        ]
        return Refused.because([reason], advice=advice)


def _is_whole(backup: Backup) -> bool:
    return not (backup.selection or backup.diverged or backup.base_problem or backup.verdict == FAIL)

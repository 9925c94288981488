"""Refuses a restore of `backup=latest` that would deliver less than the bucket has, and offers the choices."""

from collections.abc import Callable
from typing import Any

from steps.backups.binlogs.archive.documents import iso
from steps.backups.catalog.damage import damage_refusal, newer_damaged, older_backup_reason
from steps.backups.catalog.model import Backup
from steps.backups.recovery.damaged_backups import beyond_replay, older_replay_reason
from steps.backups.recovery.target import NO_REPLAY
from steps.backups.restore_role import RestoreRole
from steps.backups.restoring.stored_request import Parameters
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import read_topology
from steps.core.advice import Advice, Risk, check_cluster
from steps.core.errors import Refused, StepError
from steps.core.submission import submit
from steps.runbooks.restore.choice import BackupChoice
from steps.runbooks.restore.lineage import describe_unreplayed, find_extent

type _Repeat = Callable[..., Advice]
"""Takes a reason, a risk and the parameters to change, and returns the advice to repeat the restore."""


def check_latest(choice: BackupChoice[Any], parameters: Parameters, *, physical: bool) -> None:
    """Raise Refused if the backup that this attempt has chosen for `latest` needs a person's decision.

    Args:
        parameters: The parameters with which the restore can be repeated.
        physical: Whether the restore could use a physical backup.
    """
    if (chosen := choice.entry) is None:
        return

    def repeat(reason: str, risk: Risk, **changes: object) -> Advice:
        values: dict[str, object] = {**choice.new_cluster_arguments(), **parameters, "cluster": choice.cluster}
        values["dry-run"] = choice.options.dry_run or None
        return submit("restore", reason, risk, **values | changes)

    if choice.lineage.is_presumed_copy:
        _require_live_source(choice, chosen, repeat)
    if choice.recovery:
        _check_replay(choice, chosen, repeat, physical=physical)
    else:
        _check_backup(choice, chosen, repeat, physical=physical)


def _check_backup(choice: BackupChoice[Any], chosen: Backup, repeat: _Repeat, *, physical: bool) -> None:
    if not (damaged := newer_damaged(choice.bucket, chosen, physical=physical)):
        return
    choices = [repeat(older_backup_reason(chosen), Risk.DATA_LOSS, backup=chosen.name)]
    options = choice.options
    can_replay = not (options.schemas or options.tables or options.mask or choice.replace)
    # In its source, a replay would repeat the mistake that the restore is meant to correct.
    if can_replay and choice.lineage.role is not RestoreRole.SOURCE:
        extent = find_extent(choice.bucket, chosen)
        if extent and not beyond_replay(damaged, chosen, extent):
            reason = f"This replays the binlog archive on {chosen.name}, up to {iso(extent.complete_until)}."
            choices.insert(0, repeat(reason, Risk.NONE, until="latest"))
    raise damage_refusal(chosen, damaged, *choices)


def _check_replay(choice: BackupChoice[Any], chosen: Backup, repeat: _Repeat, *, physical: bool) -> None:
    assert choice.recovery and choice.recovery_target
    if not choice.recovery_target.is_latest:
        return  # The plan reaches its target from any backup.
    damaged = newer_damaged(choice.bucket, chosen, physical=physical)
    destination = choice.resource
    if destination and destination.name == chosen.cluster and _is_recreated(destination, chosen):
        damaged = [each for each in damaged if each.begin < destination.created_at]  # The others are its own.
    if damaged and (lost := beyond_replay(damaged, chosen, extent := choice.recovery.archive.extent())):
        older = repeat(older_replay_reason(chosen, extent), Risk.DATA_LOSS, backup=chosen.name)
        raise damage_refusal(chosen, lost, older)


def _require_live_source(choice: BackupChoice[Any], chosen: Backup, repeat: _Repeat) -> None:
    """Refuse to omit the archived transactions of a source that may be lost."""
    if not (unreplayed := describe_unreplayed(choice.bucket, chosen)):
        return
    source = choice.kube.find_cluster(chosen.cluster)
    if not (problem := _why_not_live(choice.kube, source, chosen)):
        return
    until = "latest"
    if source and _is_recreated(source, chosen) and (extent := find_extent(choice.bucket, chosen)):
        until = iso(extent.complete_until)  # `latest` would refer to the new cluster of that name.
    # A source that still exists may have transactions that it has not archived.
    risk = Risk.DATA_LOSS if source else Risk.NONE
    limit = "It lacks any write that was not archived."
    successor = f"If {chosen.cluster} is lost, this replaces it, with its archive, safeguards and schedules. {limit}"
    copy = f"This makes a copy with the archive, but without schedules or running events. {limit}"
    only_backup = {"backup": chosen.name, "until": NO_REPLAY}
    advice = [
        repeat(successor, risk, role=RestoreRole.SUCCESSOR.value, until=until),
        repeat(copy, risk, role=RestoreRole.COPY.value, until=until),
        repeat(older_backup_reason(chosen), Risk.DATA_LOSS, role=RestoreRole.COPY.value, **only_backup),
    ]
    if source:
        advice.insert(0, check_cluster(source.name, f"The volumes of {source.name} may still have every write."))
    seen = f"role=auto would make {choice.cluster} a copy, although {chosen.cluster} {problem}"
    raise Refused.because([f"{seen}. {unreplayed.rstrip('.')}. Set role or until"], advice=advice)


def _why_not_live(kube: Kube, source: Cluster | None, backup: Backup) -> str:
    if source is None or source.is_being_deleted:
        return "is gone"
    if _is_recreated(source, backup):
        return "was created again after its last backup"
    try:
        topology = read_topology(ClusterHandle(kube, source.name))
    except StepError as error:
        return f"cannot be checked ({str(error).rstrip('.')})"
    return "" if topology.primary or topology.is_multi_primary else "has no primary"


def _is_recreated(cluster: Cluster, backup: Backup) -> bool:
    return cluster.created_at > backup.end

"""The record of a move. It is an annotation, so that the source can be made writable while the cluster is down."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, fields, replace
from enum import StrEnum
from types import UnionType
from typing import Any, Self, get_origin

from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import Refused, StepError
from steps.core.submission import submit
from steps.core.text import sentence

ANNOTATION = "tiphys.dev/move"


class Phase(StrEnum):
    COPYING = "copying"
    FOLLOWING = "following"
    PAUSED = "paused"
    FREEZING = "freezing"
    """The source may be read-only."""
    REVERTING = "reverting"
    OPENING = "opening"
    """The point of no return has passed."""
    DONE = "done"


@dataclass(frozen=True, kw_only=True)
class Move:
    """The state of a move.

    Attributes:
        uid: The InnoDBCluster's UID. A copy of the resource ignores the record.
        id: A UUID for this copy of the data, under which the cluster numbers transactions that have no GTID.
        login: The account in `secret`, quoted for SQL.
        source_cluster: The InnoDBCluster that is the source, if the move has created its own account and Secret.
        server: The source's UUID.
        skips_start: Whether skip_replica_start was persisted before the move.
        file: With `offset`, a position in the source's binary log up to which the cluster has applied everything.
        executed: The cluster's GTID set at exactly that position.
        accounts: User and host of the accounts that the move has created.
        unlock: The accounts that are locked until the move ends.
        events: Schema and name of the events that the cut-over enables.
        read_only: The source's read_only, super_read_only and persisted super_read_only before the cut-over. It is
            empty if a person must make the source read-only.
        by_schema: Whether the cut-over makes only the moved schemas read-only. `read_only` is then empty.
        fenced: The schemas that the latest such cut-over has made read-only. The others were so already.
        run: The workflow that has started the copy or the cut-over, or has finished the move.
        frozen_at: Unix time from which the source has accepted no writes.
        downtime: Seconds from then until the cluster was opened.
        status: The channel's state at `status_at`, for `tiphys clusters`, which cannot connect to MySQL.
        json_types: Whether the copy has kept the types of the values in JSON documents.
        host_map: The new host for the accounts with each host, or for each single account as ``user@host``.
        has_cut_over: Whether a cut-over has opened the cluster.
    """

    cluster: str
    uid: str
    id: str
    secret: str
    login: str
    server: str
    has_gtids: bool
    source_cluster: str = ""
    include: Sequence[str] = ()
    exclude: Sequence[str] = ()
    skips_start: bool = False
    phase: str = Phase.COPYING
    file: str = ""
    offset: int = 0
    executed: str = ""
    accounts: Sequence[Sequence[str]] = ()
    unlock: Sequence[Sequence[str]] = ()
    events: Sequence[Sequence[str]] = ()
    read_only: Sequence[str] = ()
    by_schema: bool = False
    fenced: Sequence[str] = ()
    run: str = ""
    frozen_at: float = 0
    downtime: float = 0
    status: str = ""
    status_at: str = ""
    lag: int | None = None
    json_types: bool = False
    host_map: Mapping[str, str] = field(default_factory=dict)
    has_cut_over: bool = False

    def __post_init__(self) -> None:
        if self.downtime:  # Records of earlier releases have only the downtime.
            object.__setattr__(self, "has_cut_over", True)

    @property
    def is_cutting_over(self) -> bool:
        return self.phase in (Phase.FREEZING, Phase.REVERTING, Phase.OPENING)

    @property
    def what_stays_read_only(self) -> str:
        return "the moved schemas stay read-only on the source" if self.by_schema else "the source stays read-only"

    def advice(self, reason: str) -> Advice:
        """Return the advice to continue the move."""
        if self.is_cutting_over:
            return submit("cut-over", reason, Risk.DOWNTIME, cluster=self.cluster, dry_run=False)
        return submit("migrate-in", reason, cluster=self.cluster, source=self.secret)

    def remove_access(self, namespace: str) -> list[Advice]:
        action, sql = "As an administrator of the source, run", f"DROP USER {self.login};"
        if self.read_only:  # read_only stays on meanwhile.
            sql = f"SET GLOBAL super_read_only = OFF;\n{sql}\nSET GLOBAL super_read_only = ON;"
        elif self.has_cut_over and not self.by_schema:
            action = "After the last application has left the source, delete it, or make it writable and run"
        account = manual(f"{action}:\n{sql}", "The move no longer needs its account.")
        command = f"kubectl delete secret {self.secret} -n {namespace}"
        secret = manual(f"Delete it:\n{command}", "Its Secret is no longer needed.")
        return [secret] if self.source_cluster else [account, secret]

    def start_over(self) -> Advice:
        reason = "Copy the source again. This deletes the cluster's copy, with any changes that were made only there."
        return submit("migrate-in", reason, Risk.DATA_LOSS, cluster=self.cluster, source=self.secret, start_over=True)


_JSON_TYPES: dict[object, type | UnionType] = {
    str: str,
    bool: int,
    int: int,
    float: int | float,
    UnionType: int | float | None,
    Sequence: list,
    Mapping: dict,
}
"""The JSON type for each type of a field of `Move`."""


class DamagedMove(Refused):
    """The record cannot be read, so the cluster may be in any phase of a move."""

    @classmethod
    def of(cls, cluster: Cluster) -> Self:
        seen = f"the annotation {ANNOTATION} of {cluster.name} is damaged, so a move into it may be unfinished"
        action = (
            "Put the original value back. Otherwise, make sure that the cluster no longer replicates from a source, "
            "and that the applications can write to only one of the two. Then remove the record:\n"
            f"kubectl annotate innodbcluster {cluster.name} -n {cluster.namespace} {ANNOTATION}-"
        )
        return cls.because([f"{seen}: correct or remove it"], advice=[manual(action, sentence(seen))])


def last_move(cluster: Cluster) -> Move | None:
    """Return a cluster's move, even if it has ended. Raise DamagedMove if the record cannot be read."""
    if ANNOTATION not in cluster.annotations:
        return None
    try:
        move = _parse(cluster.annotations[ANNOTATION])
    except (ValueError, TypeError, RecursionError) as error:
        raise DamagedMove.of(cluster) from error
    return move if move.uid == cluster.uid else None


def _parse(text: str) -> Move:
    """Ignore the fields that a later release has added."""
    stored = dict(json.loads(text))
    types = {each.name: _JSON_TYPES[get_origin(each.type) or each.type] for each in fields(Move) if each.name in stored}
    if wrong := [name for name, expected in types.items() if not isinstance(stored[name], expected)]:
        raise TypeError(f"{wrong[0]} has the wrong type")
    move = Move(**{name: stored[name] for name in types})
    Phase(move.phase)
    return move


def readable_move(cluster: Cluster) -> Move | None:
    """Like `last_move`, but ignore a damaged record. This is for repairs and listings, never for a guard."""
    with suppress(DamagedMove):
        return last_move(cluster)
    return None


def active_move(cluster: Cluster) -> Move | None:
    """Return a cluster's move unless it has ended. Raise DamagedMove if the record cannot be read."""
    move = last_move(cluster)
    return move if move and move.phase != Phase.DONE else None


def may_be_moving(cluster: Cluster) -> bool:
    try:
        return active_move(cluster) is not None
    except DamagedMove:
        return True


def store(kube: Kube, cluster: Cluster, move: Move | None) -> None:
    """Replace or remove the record. Raise Conflict if the InnoDBCluster has changed since it was read."""
    patch = {"metadata": {"annotations": {ANNOTATION: move and json.dumps(asdict(move))}}}
    kube.patch_cluster(cluster.name, patch, resource_version=cluster.resource_version)


def update(kube: Kube, move: Move, **changes: Any) -> Move:
    """Change fields of the record, unless another run has changed its phase. A rollback thus excludes a late step."""

    def change() -> Move:
        cluster = kube.cluster(move.cluster)
        stored = last_move(cluster)
        if not stored or (stored.id, stored.phase, stored.run) != (move.id, move.phase, move.run):
            raise StepError(f"Another run has changed the move into {move.cluster}.")
        store(kube, cluster, changed := replace(stored, **changes))
        return changed

    return retry_on_conflict(change, f"The move into {move.cluster} could not be recorded")


def move_refusals(cluster: Cluster, *, changes_data: bool) -> tuple[list[str], list[Advice]]:
    """Return the reason and the advice for refusing a runbook that changes data, or that disrupts servers."""
    try:
        move = active_move(cluster)
    except DamagedMove as error:
        return [error.plain_message.rstrip(".")], error.advice
    if not move or (move.phase == Phase.PAUSED and not changes_data):
        return [], []
    reason = f"{move.cluster} is moving in from the server in Secret {move.secret}, and this runbook would"
    if move.phase != Phase.FOLLOWING:
        return [f"{reason} disturb that"], [move.advice("Continue the move first.")]
    if changes_data:
        finish = submit("cut-over", "Finish the move first.", cluster=move.cluster, dry_run=True)
        return [f"{reason} make the copy differ from it"], [finish]
    why = "Pause the move, and repeat this run. Then run migrate-in to continue."
    pause = submit("migrate-in", why, cluster=move.cluster, pause=True)
    return [f"{reason} break the replication channel: first run migrate-in with pause=true"], [pause]


def require_no_move(cluster: Cluster) -> None:
    """Refuse a change of data during a move."""
    reasons, advice = move_refusals(cluster, changes_data=True)
    if reasons:
        raise Refused.because(reasons, advice=advice)

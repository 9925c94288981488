"""A cluster's role between two sites. It is an annotation, so that it is known while MySQL or a bucket is down."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

from steps.clients.kube.errors import Forbidden
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.mysql.gtid import GtidSet, describe_gtids
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import Refused, StepError
from steps.core.submission import submit

ANNOTATION = "tiphys.dev/site-role"
CREATE = "create-standby"
FOLLOW = "follow-archive"
DEMOTE = "demote-cluster"
PROMOTE = "promote-standby"
SKIPPED = "skipped-transactions"
"""The value of `accept` for a planned switch to a standby that lacks some transactions."""
SKIPPED_SUFFIX = "-skipped"


class Phase(StrEnum):
    PRIMARY = "primary"
    STANDBY = "standby"
    DEMOTING = "demoting"
    """The cluster may be fenced, but no record permits a promotion, so a rollback can open it."""
    DEMOTED = "demoted"
    """The record may have been written."""
    OPENING = "opening"
    """The cluster has the right to take writes, and a retry or a rollback lifts its fence."""
    UNKNOWN = "unknown"
    """The annotation cannot be read. This value is never stored."""


@dataclass(frozen=True, kw_only=True)
class Role:
    """The content of the annotation.

    Attributes:
        uid: The InnoDBCluster's UID. A copy of the resource ignores the role, so it cannot use the same record.
        standby_id: The ID of this standby, or that of a demoted cluster's successor.
        history: The binlog history that the standby with that ID follows, as ``NAMESPACE/CLUSTER/ID``.
        location: The parameters from-bucket and from-namespace.
        base: Transactions that are neither replayed nor counted as local writes.
        base_time: The time of the data with which the standby began.
        events: Schema and name of the events to enable when a cluster takes the writes.
        demotion: The record of a demoted cluster, so that a retry writes the same one.
        fenced_at: Unix time at which the last demotion stopped the writes.
        opened_at: Unix time at which the fence was lifted.
        last_commit: The commit time of the source's last transaction that a promoted cluster has.
        skipped: The part of `base` that `skip-gtid` has left out, so that the cluster lacks its changes.
    """

    uid: str
    phase: str = Phase.PRIMARY
    standby_id: str = ""
    history: str = ""
    location: Mapping[str, str] = field(default_factory=dict)
    base: str = ""
    base_time: str = ""
    delay_seconds: int = 0
    events: Sequence[Sequence[str]] = field(default_factory=list)
    demotion: Mapping[str, Any] = field(default_factory=dict)
    fenced_at: float = 0
    opened_at: float = 0
    last_commit: str = ""
    skipped: str = ""

    @property
    def is_primary(self) -> bool:
        return self.phase == Phase.PRIMARY

    @property
    def must_be_fenced(self) -> bool:
        return self.phase in (Phase.STANDBY, Phase.DEMOTED)

    @property
    def source(self) -> str:
        """The source's namespace and name."""
        return self.history.rpartition("/")[0]

    @property
    def shown_id(self) -> str:
        """The value for `to` of demote-cluster. Another site can learn of skipped transactions only from this."""
        return self.standby_id + SKIPPED_SUFFIX if self.skipped else self.standby_id

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.stored().encode()).hexdigest()[:12]

    def stored(self) -> str:
        values = asdict(self)
        if not self.skipped:
            del values["skipped"]  # The digest of an existing role must not change.
        return json.dumps(values)

    def describe_skipped(self) -> str:
        return f"{describe_gtids(GtidSet.parse(self.skipped))} of {self.source}, which skip-gtid has left out"

    def describe(self) -> str:
        return {
            Phase.PRIMARY: "not a standby",
            Phase.STANDBY: f"a standby of {self.source}",
            Phase.DEMOTING: "being demoted",
            Phase.DEMOTED: f"demoted, with the standby {self.standby_id} as its successor",
            Phase.OPENING: "being opened for writes",
            Phase.UNKNOWN: f"possibly a standby, because its annotation {ANNOTATION} cannot be read",
        }[Phase(self.phase)]

    def following(self, cluster: str, reason: str, risk: Risk = Risk.NONE, **more: object) -> Advice:
        """Return the advice to let `cluster` follow this standby's source."""
        source = self.source.partition("/")[2]
        return submit(CREATE, reason, risk, cluster=cluster, from_cluster=source, **self.location, **more)


def role_of(cluster: Cluster) -> Role:
    uid = cluster["metadata"].get("uid", "")
    if not (text := cluster.annotations.get(ANNOTATION)):
        return Role(uid=uid)
    try:
        role = Role(**json.loads(text))
        Phase(role.phase)
        GtidSet.parse(str(role.skipped))
    except ValueError, TypeError:
        return Role(uid=uid, phase=Phase.UNKNOWN)
    return role if role.uid == uid else Role(uid=uid)


def change_role(cluster: ClusterHandle, old: Role, new: Role, **other_fields: object) -> Role:
    """Store a role, unless another run has changed the old one. A rollback thus excludes a late step."""
    text = new.stored()

    def change() -> Role:
        resource = cluster.read()
        if role_of(resource) != old and resource.annotations.get(ANNOTATION) != text:
            raise StepError(f"Another run has changed the role of {cluster}. It is {role_of(resource).describe()}.")
        patch = {"metadata": {"annotations": {ANNOTATION: text}}, **other_fields}
        cluster.patch(patch, resource_version=resource.resource_version)
        return Role(**json.loads(text))

    return retry_on_conflict(change, f"The role of {cluster} could not be stored")


def refuse_standby(namespace: str, cluster: str, runbook: str) -> None:
    """Raise Refused unless a cluster takes the application's writes. Steps log in as root, which the fence admits."""
    with suppress(Forbidden):  # A custom step that may not read the cluster cannot find its root Secret either.
        resource = client.connect(namespace).find_cluster(cluster)
        if resource and not (role := role_of(resource)).is_primary:
            reason = f"{cluster} is {role.describe()}, and {runbook} works only on a cluster that takes writes"
            raise Refused.because([reason], advice=[manual("Run it at the site that takes the writes.", f"{reason}.")])

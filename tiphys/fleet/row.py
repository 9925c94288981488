"""The state of one cluster in the `tiphys clusters` table."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from steps.backups.binlogs.archive.spans import Span
from steps.clients.kube.api import Object
from steps.cluster.health.finding import UNKNOWN
from steps.cluster.model.policy.expiry import expiry_of
from steps.cluster.model.resource import Cluster

MISSING = "missing"
"""Health status of a cluster that is listed in the tiphys-clusters ConfigMap but has no InnoDBCluster."""


@dataclass(frozen=True)
class Result:
    """The outcome of a check, backup, verification or drill. `name` identifies its run or backup."""

    outcome: str
    at: datetime | None = None
    name: str = ""


@dataclass
class Row:
    """A table row for one cluster, or for a whole namespace that could not be read (`cluster` is then empty).

    Attributes:
        unknown: Names of the fields that could not be read. In any other field, None means that nothing was found.
        notes: Explanations for unknown values and for problems.
        next_backup: The next time of the cluster's own backup schedule, if it has one and that backup can start.
        move: The phase and the last recorded lag of a move from another server.
        resource: The InnoDBCluster with its declaration applied, if it exists.
        runs: The namespace's runs, except those of the backup schedules.
        mirrors: The time to which each mirror can recover, by its name.
        standby: The role, the standby's ID and the age of the data, if the cluster does not take writes.
        as_of: The time of the check from which `backup` and `verification` come, if not from the bucket.
    """

    namespace: str
    cluster: str
    health: Result = Result(UNKNOWN)
    backup: Result | None = None
    verification: Result | None = None
    recoverable: Span | None = None
    drill: Result | None = None
    unknown: set[str] = field(default_factory=set)
    notes: list[str] = field(default_factory=list)
    next_backup: datetime | None = None
    move: dict[str, Any] | None = None
    resource: Cluster | None = field(default=None, compare=False, repr=False)
    runs: Sequence[Object] = field(default=(), compare=False, repr=False)
    mirrors: dict[str, datetime | None] = field(default_factory=dict)
    standby: dict[str, Any] | None = None
    as_of: datetime | None = None
    version: str = ""

    @property
    def expires(self) -> datetime | None:
        return expiry_of(self.resource) if self.resource else None

    def mark_unknown(self, reason: object, *fields: str) -> None:
        self.unknown.update(fields)
        self.notes.append(str(reason))

    def values(self) -> dict[str, Any]:
        """Return the row as JSON values. Missing records are null, and unreadable values are "unknown"."""
        span = self.recoverable
        details: dict[str, Any] = {
            "backup": self.backup and {"name": self.backup.name or None, "at": _iso(self.backup.at)},
            "verification": _values(self.verification, "verdict", "backup"),
            "recoverable": span and {"from": _iso(span.begin), "to": _iso(span.end)},
            "drill": _values(self.drill, "verdict", "run"),
        }
        return {
            "namespace": self.namespace,
            "cluster": self.cluster or None,
            "version": self.version or None,
            "health": _values(self.health, "status", "run"),
            **{name: UNKNOWN if name in self.unknown else value for name, value in details.items()},
            "notes": list(dict.fromkeys(self.notes)),
            **({"next_backup": _iso(self.next_backup)} if self.next_backup else {}),
            **({"expires": _iso(self.expires)} if self.expires else {}),
            **({"as_of": _iso(self.as_of)} if self.as_of else {}),
            **({"standby": self.standby} if self.standby else {}),
            **({"move": self.move} if self.move else {}),
            **({"mirrors": {name: _iso(until) for name, until in self.mirrors.items()}} if self.mirrors else {}),
        }


DETAILS = ("backup", "verification", "recoverable", "drill")
"""The row fields that are read from the S3 bucket."""


def _values(result: Result | None, outcome: str, name: str) -> dict[str, str | None] | None:
    return {outcome: result.outcome, "at": _iso(result.at), name: result.name or None} if result else None


def _iso(time: datetime | None) -> str | None:
    return time.isoformat(timespec="seconds") if time else None

"""The state that a standby's follower reports, and the findings that result from it."""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime

from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.core.timestamps import format_time

ANNOTATION = "tiphys.dev/standby-status"
MAX_SILENCE_SECONDS = 120


@dataclass(frozen=True, kw_only=True)
class Successor:
    """Another standby, for which the source was demoted at the Unix time `since`.

    Attributes:
        cluster: Its namespace and name, if the source's bucket shows its promotion.
        is_followed: Whether the source has taken the way back, so that its archive has the successor's writes.
    """

    standby_id: str
    since: float
    cluster: str = ""
    is_followed: bool = False

    def __str__(self) -> str:
        return f"{self.cluster} (standby {self.standby_id})" if self.cluster else f"the standby {self.standby_id}"

    def describe(self) -> str:
        return f"the source handed the writes to {self} at {format_time(datetime.fromtimestamp(self.since, UTC))}"


@dataclass(frozen=True, kw_only=True)
class FollowerStatus:
    """The content of the annotation. All times are Unix times.

    Attributes:
        role: The digest of the role with which the follower has worked.
        until: The standby has everything that the source committed before this time.
        archived_until: The same for the source's archive. An archiver advances it even if the source is idle.
        last_commit: The newest commit in that archive.
        checked: The cluster's own transactions that did not change the application's data.
        local_writes: A description of those that did, or that cannot be checked. `local_gtids` has their GTIDs.
        interruption: Why the follower waits, if that can end by itself.
        failure: Why the follower cannot continue.
        cure: The advice for `failure`, as JSON.
        risks: What would break the application after a promotion, each with the action that prevents it.
    """

    standby_id: str
    role: str = ""
    written: float = 0
    until: float = 0
    archived_until: float = 0
    last_commit: float = 0
    max_lag_seconds: float = 0
    checked: str = ""
    local_writes: str = ""
    local_gtids: str = ""
    interruption: str = ""
    failure: str = ""
    cure: str = ""
    risks: Sequence[Sequence[str]] = ()
    successor: Successor | None = None

    def age(self, now: float) -> float | None:
        """Return the age of the data at the last report, or its present age if the reports have stopped."""
        measured_at = now if now - self.written > MAX_SILENCE_SECONDS else self.written
        return round(max(0.0, measured_at - self.until), 1) if self.until else None


def status_of(cluster: Cluster) -> FollowerStatus:
    """Return the last report for the cluster's current role. `written` is 0 if there is none."""
    standby_id = role_of(cluster).standby_id
    with suppress(KeyError, ValueError, TypeError):
        values = json.loads(cluster.annotations[ANNOTATION])
        status = FollowerStatus(**values)
        if status.standby_id == standby_id:
            return replace(status, successor=Successor(**values["successor"])) if status.successor else status
    return FollowerStatus(standby_id=standby_id)


def save_status(cluster: ClusterHandle, status: FollowerStatus) -> None:
    cluster.kube.annotate(CLUSTERS, cluster.name, {ANNOTATION: json.dumps(asdict(status))})

"""The possible causes of an incident, and the observed signs of failure that point to them."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum


class Kind(StrEnum):
    """A kind of failure. If several occur at the same time, the one that is listed first is the more likely cause."""

    CLUSTER_DELETED = "cluster-deleted"
    NEVER_STARTED = "never-started"
    NODE_LOST = "node-lost"
    NODE_PRESSURE = "node-pressure"
    DISK_FULL = "disk-full"
    OOM_KILLED = "oom-killed"
    EVICTED = "evicted"
    POD_DELETED = "pod-deleted"
    PROBE_KILLED = "probe-killed"
    CRASHED = "crashed"
    KILLED = "killed"
    REPLICATION_ERROR = "replication-error"
    START_FAILED = "start-failed"
    SHUT_DOWN = "shut-down"
    QUORUM_LOST = "quorum-lost"
    EXPELLED = "expelled"
    PRIMARY_SWITCHED = "primary-switched"
    STALLED = "stalled"
    CONNECTIONS_FULL = "connections-full"
    ROUTER_FULL = "router-full"
    HOST_BLOCKED = "host-blocked"
    OWN_RUN = "own-run"
    UNKNOWN = "unknown"
    NONE = "none"

    @property
    def rank(self) -> int:
        return list(Kind).index(self)


@dataclass(frozen=True)
class Sign:
    """A sign of failure: one observed event or condition, such as a container exit or an expulsion from the group.

    Attributes:
        pod: Name of the server's pod, or an empty string if it is unknown or the whole group is affected.
        proof: Supporting observations. They quote logs and Events, so they must not be sent to chat.
        detail: A few words for the summary, such as "signal 11". They never quote a log or an Event.
        lasting: Whether the condition still holds.
    """

    kind: Kind
    pod: str
    at: datetime
    proof: tuple[str, ...]
    detail: str = ""
    lasting: bool = False


def within(at: datetime, reference: datetime, before: float, after: float) -> bool:
    """Return whether `at` lies in the range from `reference - before` to `reference + after`, in seconds."""
    return reference - timedelta(seconds=before) <= at <= reference + timedelta(seconds=after)

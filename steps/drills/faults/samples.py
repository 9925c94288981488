"""Samples of members and pods taken during a drill. The timeline and the proofs are derived from them."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from steps.clients.kube.api import Object
from steps.clients.kube.pods import address_of, is_ready, is_terminating, name_of
from steps.cluster.state.topology import Topology, View, majority_topology

STALE_SECONDS = 1.0
"""Maximum age of a member's last reported group view. After this time, the member counts as unresponsive."""


SERVER_CONTAINER, ROUTER_CONTAINER = "mysql", "router"


class MemberSample(NamedTuple):
    """One sample of a server's view of the group. Times are seconds since the measurement started.

    Attributes:
        start: Time at which the query started.
        end: Time at which the query returned or failed.
        view: The server's view of the group. None if the server did not respond.
        error: Reason why the server did not respond.
        server_started: Start time of mysqld, derived from its uptime in whole seconds. None if unknown.
    """

    pod: str
    start: float
    end: float
    view: View | None
    error: str = ""
    server_started: float | None = None


class PodSample(NamedTuple):
    """The state of a pod according to the API server, recorded whenever it changes.

    Attributes:
        at: Time of the observation, in seconds since the measurement started.
        uid: UID of the pod. Empty if the pod does not exist.
        ready: Whether the pod is Ready and not terminating. A Router that started during the drill must also have
            accepted a client connection.
        restarts: Restart count of the `mysql` container, or of the `router` container in a Router pod.
        container: ID of that container.
        deleting: Whether the pod has a deletion timestamp.
        ended: ID of the most recently terminated container, from `state.terminated` or else `lastState.terminated`.
            Empty if no container has terminated.
        exit_code: Exit code of that container. None if `ended` is empty.
    """

    at: float
    pod: str
    uid: str
    ready: bool = False
    restarts: int = 0
    container: str = ""
    deleting: bool = False
    address: str = ""
    node: str = ""
    ended: str = ""
    exit_code: int | None = None


def pod_sample(at: float, pod: Object, container: str = SERVER_CONTAINER) -> PodSample:
    """Build a sample from a pod object and the status of one of its containers."""
    status = pod.get("status", {})
    containers = status.get("containerStatuses") or []
    container_status: Object = next((entry for entry in containers if entry.get("name") == container), {})
    terminations = [(container_status.get(key) or {}).get("terminated") for key in ("state", "lastState")]
    last_termination: Object = next((termination for termination in terminations if termination), {})
    return PodSample(
        at,
        name_of(pod),
        str(pod["metadata"].get("uid", "")),
        is_ready(pod),
        int(container_status.get("restartCount") or 0),
        str(container_status.get("containerID") or ""),
        is_terminating(pod),
        address_of(pod),
        str(pod.get("spec", {}).get("nodeName") or ""),
        str(last_termination.get("containerID") or ""),
        int(last_termination.get("exitCode", -1)) if last_termination.get("containerID") else None,
    )


class GroupSnapshot(NamedTuple):
    """The group's state at a point in time, derived from the latest views of all members."""

    at: float
    topology: Topology


class GroupViewAggregator:
    """Combines the members' individual views into the majority's view of the group."""

    def __init__(self, cluster: str, expected: int) -> None:
        self._cluster, self._expected = cluster, expected
        self._latest: dict[str, MemberSample] = {}
        self._pods: dict[str, str] = {}
        self._views_with_pods: dict[View, View] = {}

    def add(self, sample: MemberSample) -> GroupSnapshot:
        """Add a sample and return the updated group state. Samples must be added in order of `end`."""
        self._latest[sample.pod] = sample
        if sample.view is not None and self._pods.get(sample.view.own_id) != sample.pod:
            self._pods[sample.view.own_id] = sample.pod
            self._views_with_pods.clear()
        views, unresponsive = {}, {}
        for pod, latest in self._latest.items():
            if latest.view is not None and latest.end > sample.end - STALE_SECONDS:
                views[pod] = self._add_pods(latest.view)
            else:
                unresponsive[pod] = latest.error or "no response"
        return GroupSnapshot(sample.end, majority_topology(self._cluster, self._expected, views, unresponsive))

    def _add_pods(self, view: View) -> View:
        """Add the pod name to each member of a group view, even if the member is unresponsive.

        The result is cached, because views rarely change.
        """
        if view not in self._views_with_pods:
            members = tuple(replace(member, pod=self._pods.get(member.id, "")) for member in view.members)
            self._views_with_pods[view] = replace(view, members=members)
        return self._views_with_pods[view]


def group_snapshots(cluster: str, expected: int, samples: Iterable[MemberSample]) -> Iterator[GroupSnapshot]:
    """Yield the group's state after each sample, in chronological order."""
    aggregator = GroupViewAggregator(cluster, expected)
    for sample in sorted(samples, key=lambda item: item.end):
        yield aggregator.add(sample)

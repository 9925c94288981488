"""Finds why the pods of a new cluster do not start, and removes a cluster that never started.

To delete a cluster, the operator connects to pod 0, and retries forever if that server does not run. It skips this if
the StatefulSet is gone (operator 9.3.0-2.2.4, `on_innodbcluster_delete`).
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import conditions, container_statuses, is_ready, name_of
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.operator.data_volumes import claim_ordinal, is_claim_of, working_classes
from steps.cluster.model.operator.foreign_workloads import deletion_hazard, foreign_workloads
from steps.cluster.model.operator.names import KOPF_FINALIZER, router_deployment
from steps.cluster.model.resource import Cluster
from steps.cluster.state.operator.sidecar import setup_failures
from steps.cluster.state.waiting import crash_loop
from steps.core.advice import Advice
from steps.core.documents import lookup
from steps.core.errors import StepError, TimedOut
from steps.core.log import log
from steps.core.polling import now
from steps.core.text import sentence

TAKEN_NAME = "name"
"""The kind of obstacle for an object of another workload."""
CHECK_SECONDS = 5.0
SETTLE_SECONDS = 30.0
"""Time for which an obstacle must last. A controller often fails once, because another object does not exist yet."""
_GROUP_FINALIZER = "mysql.oracle.com/cluster"
_FINALIZERS = (_GROUP_FINALIZER, KOPF_FINALIZER)
_VOLUME_CONTROLLER = "persistentvolume-controller"
_IMAGE_ERRORS = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull")


@dataclass(frozen=True)
class StartupProblem:
    """A reason why pods do not start.

    Attributes:
        kind: name, volume, admission, scheduling, image, memory, crash or sidecar.
        may_pass: Whether it can end without help, as when an autoscaler adds a node.
        is_crash_loop: Whether a container keeps exiting. The waits for a cluster have their own message for that.
    """

    kind: str
    seen: str
    cure: str
    may_pass: bool = False
    is_crash_loop: bool = False

    def __str__(self) -> str:
        return f"{sentence(self.seen)} {self.cure}"


def read_obstacles(kube: Kube, cluster: Cluster) -> list[StartupProblem]:
    """Return one obstacle of each kind, with causes before their consequences."""
    with suppress(Forbidden):  # Not every account that diagnoses a cluster may read workloads.
        if taken := _taken_names(kube, cluster):
            return taken
    servers = kube.servers(cluster.name)
    routers = kube.routers(cluster.name)
    found: list[StartupProblem] = []
    with suppress(Forbidden):  # Not every account that diagnoses a cluster may read claims and events.
        if not all(map(is_ready, servers)):
            found += _unbound_claims(kube, cluster)
        if len(servers) < cluster.server_count:
            found += _rejected_pods(kube, cluster, "StatefulSet", cluster.name)
        if len(routers) < cluster.router_count:
            found += _rejected_pods(kube, cluster, "ReplicaSet", router_deployment(cluster.name))
    # A running cluster's pods have their own diagnosis, with cures that keep the cluster.
    if not found and not cluster.is_initialized:
        found += [obstacle for pod in servers for obstacle in _pod_obstacles(pod)]
    found = found or list(_failing_sidecars(kube, servers))
    first_of_kind: dict[str, StartupProblem] = {}
    for obstacle in found:
        first_of_kind.setdefault(obstacle.kind, obstacle)
    is_scratch = SCRATCH_LABEL in cluster.labels
    return [_for_scratch(each) if is_scratch else each for each in first_of_kind.values()]


def _taken_names(kube: Kube, cluster: Cluster) -> list[StartupProblem]:
    of_routers = [("Service", cluster.name), ("Deployment", router_deployment(cluster.name))]
    used = [each for each in foreign_workloads(kube, cluster) if cluster.router_count or each not in of_routers]
    if not used:
        return []
    objects = " and the ".join(f"{kind} {name}" for kind, name in used)
    seen = f"the operator takes the {objects} of another workload for its own"
    cure = "Create the cluster under another name."
    if cluster.is_initialized:
        cure = "Back up the cluster if it has data, and restore it under another name."
    return [StartupProblem(TAKEN_NAME, seen, f"{cure} {deletion_hazard(kube, cluster)}".rstrip())]


def _for_scratch(obstacle: StartupProblem) -> StartupProblem:
    """A scratch cluster has no parameters, and may be waiting for the quota that another one uses."""
    cure = "To change the spec of scratch clusters, set the key scratch of the ConfigMap tiphys-profiles."
    return replace(obstacle, cure=cure, may_pass=obstacle.may_pass or obstacle.kind == "admission")


def _unbound_claims(kube: Kube, cluster: Cluster) -> Iterator[StartupProblem]:
    claims = kube.all("persistentvolumeclaims")
    cure = "Set storage-class to one of the classes that `kubectl get storageclass` lists."
    if classes := working_classes(claims):
        cure += f" Other volumes in this namespace have {', '.join(classes)}."
    for claim in claims:
        is_needed = claim_ordinal(cluster.name, name_of(claim)) in range(cluster.server_count)
        if not is_needed or lookup(claim, "spec", "volumeName"):
            continue
        events = _events(kube, f"involvedObject.uid={Meta(claim).uid}")
        failures = [each for each in events if each.get("reason") in ("ProvisioningFailed", "FailedBinding")]
        if not failures:
            continue
        seen = f"the claim {name_of(claim)} gets no volume: {failures[-1].get('message')}"
        if lookup(failures[-1], "source", "component") != _VOLUME_CONTROLLER:
            yield StartupProblem(
                "volume", seen, "Its provisioner keeps trying. If that lasts, read its log.", may_pass=True
            )
        elif failures[-1] is events[-1]:  # A later event means that the class has appeared.
            yield StartupProblem("volume", seen, cure)


def _rejected_pods(kube: Kube, cluster: Cluster, kind: str, name: str) -> Iterator[StartupProblem]:
    def is_own(event: Object) -> bool:
        subject = event["involvedObject"]["name"]
        owner = subject.rpartition("-")[0] if kind == "ReplicaSet" else subject
        return bool(owner == name and _time_of(event) >= cluster["metadata"]["creationTimestamp"])

    events = list(filter(is_own, _events(kube, f"involvedObject.kind={kind}")))
    if events and events[-1].get("reason") == "FailedCreate":
        cure = (
            "Use a profile that meets this rule, or change the rule. For Pod Security restricted, set "
            "profile=restricted, which needs operator 9.1 and no log collector."
        )
        yield StartupProblem("admission", f"Kubernetes rejects the pods of {name}: {events[-1].get('message')}", cure)


def _events(kube: Kube, selector: str) -> list[Object]:
    """Return events from the oldest to the newest. Within a second, warnings come last."""
    return sorted(kube.all("events", fields=selector), key=lambda each: (_time_of(each), each.get("type") == "Warning"))


def _time_of(event: Object) -> str:
    return str(event.get("lastTimestamp") or event["metadata"]["creationTimestamp"])


def _pod_obstacles(pod: Object) -> Iterator[StartupProblem]:
    name = name_of(pod)
    scheduled = conditions(pod).get("PodScheduled", {})
    if scheduled.get("status") == "False":
        cure = "Unless a node or a volume is being added, lower cpu and memory, or change the placement in a profile."
        yield StartupProblem(
            "scheduling", f"the pod {name} has no node: {scheduled.get('message')}", cure, may_pass=True
        )
    for container in container_statuses(pod.get("status") or {}):
        exits = {lookup(container, state, "terminated", "reason") for state in ("state", "lastState")}
        if "OOMKilled" in exits and not container.get("ready"):
            seen = f"the container {container['name']} of {name} was killed for lack of memory"
            yield StartupProblem("memory", seen, "Set memory, or raise it.")
        if lookup(container, "state", "waiting", "reason") in _IMAGE_ERRORS:
            cure = "Check version, or set imageRepository and imagePullSecrets in a profile."
            yield StartupProblem("image", f"the image {container.get('image')} cannot be pulled", cure, may_pass=True)
    if crash := crash_loop([pod]):
        cure = "Correct what that log names, such as a value in mycnf."
        yield StartupProblem("crash", crash, cure, is_crash_loop=True)


def _failing_sidecars(kube: Kube, servers: Sequence[Object]) -> Iterator[StartupProblem]:
    """A physical restore outlasts such failures, because its donor is away while the step is restarted."""
    for failure in setup_failures(kube, servers):
        if not failure.is_read_only:  # The diagnosis of old volumes has the cure for that.
            cure = "Correct what that log names."
            yield StartupProblem("sidecar", str(failure), cure, may_pass=True, is_crash_loop=True)


def correction_advice(kube: Kube, cluster: Cluster, obstacles: Sequence[StartupProblem]) -> list[Advice]:
    """Return how to replace a cluster that never started, because the operator ignores changes to its spec."""
    if cluster.is_initialized or SCRATCH_LABEL in cluster.labels or not obstacles:
        return []
    try:
        if foreign_workloads(kube, cluster):
            return []
        claims = [claim for claim in kube.all("persistentvolumeclaims") if is_claim_of(claim, cluster.name)]
    except Forbidden:  # The commands must not delete objects whose owner is unknown.
        return []
    own = [claim for claim in claims if claim_ordinal(cluster.name, name_of(claim)) is not None]
    empty = [name_of(claim) for claim in own if _holds_no_data(claim, cluster)]
    kubectl = f"kubectl -n {kube.namespace}"
    identity = f"{kubectl} get innodbcluster {cluster.name} -o jsonpath='{{.metadata.uid}}{{.status.createTime}}'"
    commands = [
        f'test "$({identity})" = {cluster.uid}',
        f"{kubectl} delete innodbcluster {cluster.name} --wait=false",
        f"{kubectl} delete statefulset {cluster.name} --ignore-not-found",
        f"{kubectl} delete innodbcluster {cluster.name} --ignore-not-found",
    ]
    if empty:
        commands.append(f"{kubectl} delete pvc {' '.join(empty)}")
    action = (
        f"To change its spec, remove {cluster.name} and create it again. These commands keep every volume that could "
        "hold data, and do nothing if the cluster has started by now:\n"
    )
    reason = " ".join(map(str, obstacles))
    return [Advice(reason=reason, manual=action + " &&\n".join(commands), cluster=cluster.name, waits=False)]


def _holds_no_data(claim: Object, cluster: Cluster) -> bool:
    """Return whether a claim has no volume, or an empty one that was provisioned for a cluster that never started."""
    metadata, spec = claim["metadata"], claim["spec"]
    has_source = spec.get("dataSource") or spec.get("dataSourceRef") or spec.get("selector")
    if has_source or lookup(metadata, "labels", "velero.io/restore-name"):
        return False
    if not spec.get("volumeName"):
        return True
    # The operator adds this finalizer before it creates the group, which takes writes before `createTime` is set.
    if _GROUP_FINALIZER in cluster.finalizers:
        return False
    is_new = metadata["creationTimestamp"] >= cluster["metadata"]["creationTimestamp"]
    return bool(is_new and spec["volumeName"] == f"pvc-{metadata['uid']}")


def release_unstarted(kube: Kube, name: str) -> None:
    """Complete the deletion of a cluster that never started. The operator then releases its pods."""
    cluster = kube.find_cluster(name)
    if cluster and cluster.is_being_deleted and not cluster.is_initialized:
        others = [each for each in cluster.finalizers if each not in _FINALIZERS]
        with suppress(NotFound):
            kube.patch_cluster(name, {"metadata": {"finalizers": others}}, resource_version=cluster.resource_version)


class StartupWatch:
    """Looks for obstacles while a step waits for a cluster. Use it within :func:`explaining_startup`."""

    def __init__(self, kube: Kube, name: str, failure: type[StepError] = TimedOut) -> None:
        self._kube = kube
        self._name = name
        self._failure = failure
        self._next_check = now() + CHECK_SECONDS
        self._since: dict[str, float] = {}
        self._reported: set[str] = set()

    def check(self) -> None:
        """Raise `failure` if the cluster cannot start without help. Log each other obstacle once."""
        if now() < self._next_check:
            return
        self._next_check = now() + CHECK_SECONDS
        obstacles = read_obstacles(self._kube, self._kube.cluster(self._name))
        self._since = {each.kind: self._since.get(each.kind, now()) for each in obstacles}
        for each in obstacles:
            if now() - self._since[each.kind] < SETTLE_SECONDS:
                continue
            if not each.may_pass:
                raise self._failure(f"{self._name} cannot start.")
            if each.kind not in self._reported:
                log("warning-given", message=f"{self._name} is still waiting. {each}")
                self._reported.add(each.kind)


@contextmanager
def explaining_startup(kube: Kube, name: str) -> Iterator[None]:
    """Add a cluster's obstacles and their advice to an error of the block."""
    try:
        yield
    except StepError as error:
        with suppress(StepError):
            cluster = kube.cluster(name)
            obstacles = read_obstacles(kube, cluster)
            error.add_sequels(*(str(each) for each in obstacles if not each.is_crash_loop))
            error.advice += correction_advice(kube, cluster, obstacles)
        raise

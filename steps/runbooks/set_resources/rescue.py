"""Gives more memory to a cluster whose servers are down because of OOM kills."""

from dataclasses import replace

from steps.clients.kube.api import Object
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.quantities import amount
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.config import stored
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import tag, template_tag, updates_paused
from steps.cluster.model.operator.resources import server_resources, spec_resources, template_resources
from steps.cluster.model.operator.server_container import SERVER_CONTAINER, was_oom_killed
from steps.cluster.model.spec.amounts import differences, resized
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.documents import lookup
from steps.runbooks.set_resources.plan import ResourceChange, pool_refusals
from steps.runbooks.set_resources.quota import quota_refusals, read_quotas
from steps.runbooks.set_resources.runbook import RUNBOOK
from steps.runbooks.set_resources.survey import Request, ResourcePlan


def starved_pods(snapshot: ClusterSnapshot) -> list[Object]:
    """Return the pods that are outside the group after an OOM kill, or that have no node."""
    topology = snapshot.topology
    online = topology.online_pods
    return [
        pod
        for pod in snapshot.servers
        if (was_oom_killed(pod) or not pod["spec"].get("nodeName"))
        and not (name_of(pod) in online if name_of(pod) in topology.views else is_ready(pod))
    ]


def of_other_version(pods: list[Object], stateful_set: Object) -> list[str]:
    """Return the pods whose replacement would change their MySQL version, because an upgrade is unfinished."""
    version = template_tag(stateful_set, SERVER_CONTAINER)
    return [name_of(pod) for pod in pods if tag(pod["spec"], SERVER_CONTAINER) != version]


def memory_limit(pod: Object) -> int:
    return int(amount(lookup(server_resources(pod["spec"]), "limits", "memory")))


def plan_rescue(kube: Kube, snapshot: ClusterSnapshot, request: Request) -> ResourcePlan | None:
    """Plan the change if a server is down after an OOM kill, or if an earlier rescue did not reach all pods."""
    cluster, pods = snapshot.cluster, snapshot.servers
    stateful_set = kube.get("statefulsets", cluster.name)
    template = template_resources(stateful_set)
    starved = starved_pods(snapshot)
    killed = list(filter(was_oom_killed, starved))
    is_repeated = amount(request.memory) == amount(lookup(template, "limits", "memory")) and not request.cpu
    is_unfinished = starved or is_repeated or any(differences(server_resources(pod["spec"]), template) for pod in pods)
    if not (killed or (pods and is_unfinished and updates_paused(stateful_set))):
        return None
    smallest = min(pods, key=memory_limit)
    running = server_resources(smallest["spec"])
    resources = resized(template, running, request.cpu, request.memory)
    change = ResourceChange(
        spec_resources(cluster), template, stored.read(ClusterHandle(kube, cluster.name)), {}, resources, None
    )
    limit = int(amount(request.memory))
    outdated = [pod for pod in pods if differences(server_resources(pod["spec"]), resources)]
    refusals = pool_refusals(change, limit, []) + quota_refusals(read_quotas(kube), len(outdated), running, resources)
    too_little = any(limit <= memory_limit(pod) for pod in killed)
    changes_pool = request.pool or request.derives_pool
    if changes_pool or too_little or (limit < memory_limit(smallest) and smallest["spec"].get("nodeName")):
        refusals.append("until all servers have recovered, memory must grow and the buffer pool cannot change")
    refusals += [
        f"a new pod would change the MySQL version of {pod}" for pod in of_other_version(starved, stateful_set)
    ]
    steps = [
        "replace the pods that are down for lack of memory",
        "when all are ONLINE, restart the others one at a time",
    ]
    return ResourcePlan(
        change, change.steps(steps), refusals, ["this change is not rolled back, and downtime is not measured."]
    )


def keeping_memory(lock: ClusterLock, memory: str | None) -> ClusterLock:
    """Return another run's lock, changed so that its rollback does not restore the limit that kills the servers."""
    if lock.operation != RUNBOOK.name:
        return lock
    old = ResourceChange.of(lock.previous_state)
    spec, template = (resized(each, {}, None, memory) for each in (old.old_spec, old.old_template))
    return replace(
        lock, previous_state=lock.previous_state | replace(old, old_spec=spec, old_template=template).state()
    )

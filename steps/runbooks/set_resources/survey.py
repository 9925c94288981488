"""Reads a cluster's resources and buffer pools, and plans the change, before set-resources changes anything."""

from collections.abc import Collection
from dataclasses import dataclass, replace

from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.cluster.health.sizes import smaller_caches
from steps.cluster.model.client import Kube
from steps.cluster.model.config import stored
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.resources import server_resources, spec_resources, template_resources
from steps.cluster.model.spec.amounts import differences, format_amount, resized
from steps.cluster.model.spec.sizing import automatic_size
from steps.cluster.operations.election import election_weights
from steps.cluster.operations.restarts.refusals import restart_refusals
from steps.cluster.operations.restarts.restart_plan import RestartOptions, plan, server_instance
from steps.cluster.operations.restarts.revisions import outdated_pods, update_revision
from steps.cluster.state.facts.read_servers import read_server
from steps.cluster.state.facts.values import Server
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.documents import lookup
from steps.core.errors import Refused
from steps.runbooks.set_resources.plan import ResourceChange, memory_warnings, pool_of, pool_refusals, rounded_pool
from steps.runbooks.set_resources.quota import quota_refusals, read_quotas


@dataclass(frozen=True)
class Request:
    """The requested amounts. None keeps the current value. `pool` is in bytes."""

    cpu: str | None
    memory: str | None
    pool: int | None
    derives_pool: bool = False


@dataclass(frozen=True)
class ResourcePlan:
    change: ResourceChange
    steps: list[str]
    refusals: list[str]
    warnings: list[str]


def read_servers(snapshot: ClusterSnapshot, credentials: Credentials) -> list[Server]:
    """Read the variables of every server. Raise Temporary if one does not respond."""
    servers = []
    for pod, address in server_addresses(snapshot.servers).items():
        with session(address, SERVER_PORT, credentials, what=pod) as connection:
            servers.append(read_server(connection, pod))
    return servers


def survey(
    kube: Kube,
    snapshot: ClusterSnapshot,
    credentials: Credentials,
    request: Request,
    options: RestartOptions,
    accepted: Collection[str] = (),
) -> ResourcePlan:
    """Plan the change for a cluster whose members are all ONLINE."""
    cluster, topology = snapshot.cluster.name, snapshot.topology
    servers = read_servers(snapshot, credentials)
    template = template_resources(kube.get("statefulsets", cluster))
    running = server_resources(snapshot.servers[0]["spec"])
    limit = int(amount(request.memory or lookup(running, "limits", "memory")))
    if request.derives_pool:
        memory = limit or int(amount(lookup(running, "requests", "memory")))
        request = replace(request, pool=_automatic_pool(cluster, memory, servers))
    handle = ClusterHandle(kube, cluster)
    change = ResourceChange(
        old_spec=spec_resources(snapshot.cluster),
        old_template=template,
        old_files=stored.read(handle),
        old_pools={server.pod: pool_of(server) for server in servers},
        resources=resized(template, running, request.cpu, request.memory) if request.cpu or request.memory else None,
        pool=None if request.pool is None else rounded_pool(request.pool, servers),
    )
    refusals = pool_refusals(change, limit, servers) if request.memory or request.pool else []
    warnings = memory_warnings(change, limit, servers)
    if outdated := outdated_pods(snapshot.servers, update_revision(handle)):
        refusals.append(
            f"the StatefulSet's pod template has changes that {', '.join(map(name_of, outdated))} did not get yet: "
            "run rolling-restart first"
        )
    if change.restarts:
        pods = [server.pod for server in servers]
        refusals += restart_refusals(snapshot, credentials, pods, allow_outage=options.allow_outage, accepted=accepted)
        refusals += quota_refusals(read_quotas(kube), len(servers), running, change.resources or {})
    if change.pool and change.pool != request.pool:
        warnings.append(f"the buffer pool is rounded up to {format_amount('memory', change.pool)}, in whole chunks.")
    if request.pool and not limit:
        warnings.append("the servers have no memory limit, so the pool was not checked against one. Set memory.")
    if change.resources and differences(template, change.old_spec) and differences(change.resources, change.old_spec):
        warnings.append("spec.podSpec has resources that the operator never applied. They are overwritten.")
    instances = [server_instance(pod) for pod in snapshot.servers]
    restarts = plan(instances, topology, election_weights(topology, credentials), options)
    return ResourcePlan(change, change.steps(restarts.steps()), refusals, warnings)


def _automatic_pool(cluster: str, memory: int, servers: list[Server]) -> int:
    """Return the largest pool that fits on every server beside its current caches, or raise Refused."""
    if not memory:
        raise Refused.because(["buffer-pool=auto needs the servers' memory, but they request none: set memory too"])
    for server in servers:
        if not automatic_size(memory, server.settings).fits:
            reason = (
                f"{format_amount('memory', memory)} leaves no room for a buffer pool beside the connections and "
                f"caches of {server.pod}: lower the caches, or set more memory"
            )
            raise Refused.because([reason], advice=smaller_caches(cluster, memory, server))
    return min(automatic_size(memory, server.settings).pool for server in servers)

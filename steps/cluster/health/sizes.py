"""Suggestions about the size and the zones of a production cluster. They do not affect its health."""

from collections import Counter
from collections.abc import Sequence

from steps.clients.mysql.option_file import number_of
from steps.cluster.health.finding import OK, Finding
from steps.cluster.health.servers import answering
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import sizing
from steps.cluster.model.spec.amounts import format_amount
from steps.cluster.model.spec.containers import server_memory
from steps.cluster.state.facts.values import Placement, Server
from steps.core.advice import Advice
from steps.core.submission import submit

POOL_FACTOR = 4
"""A buffer pool is too small if both the memory and the data are more than this many times as large."""


def suggest_sizes(cluster: Cluster, placement: Placement, servers: Sequence[Server]) -> list[Finding]:
    responding = answering(servers)
    if not (is_production(cluster.labels) and placement.servers and responding):
        return []
    server = min(responding, key=lambda each: sizing.pool_in(each.settings))
    memory = min(server_memory({"podSpec": pod["spec"]}) for pod in placement.servers)
    about_memory = _small_pool(cluster, server, memory) if memory else _no_request(cluster, server)
    return [*about_memory, *_majority_in_one_zone(placement)]


def smaller_caches(cluster: str, memory: int, server: Server) -> list[Advice]:
    """Return the advice to lower the caches that take too much of `memory`, if there are any."""
    suitable = sizing.server_size(memory, {}).caches
    lower = [f"{name}={size}" for name, size in suitable.items() if number_of(size) < int(server.settings.get(name, 0))]
    reason = "Smaller caches leave more memory for the buffer pool."
    return [submit("set-config", reason, cluster=cluster, settings=";".join(lower))] if lower else []


def _no_request(cluster: Cluster, server: Server) -> list[Finding]:
    memory = format_amount("memory", sizing.sufficient_memory(server.settings))
    run = submit(
        "set-resources",
        "",
        cluster=cluster.name,
        memory=memory,
        dry_run=True,
        allow_outage=cluster.server_count < 3 or None,
    )
    seen = (
        "the servers request no memory, so a node under pressure evicts them first; to plan a request, run "
        f"`{run.command(cluster.namespace)}`"
    )
    return [Finding("memory request", OK, seen, is_suggestion=True)]


def _small_pool(cluster: Cluster, server: Server, memory: int) -> list[Finding]:
    pool = sizing.pool_in(server.settings)
    can_grow = sizing.server_size(memory, {}).pool > pool
    if not can_grow or pool * POOL_FACTOR >= min(memory, server.data_bytes):
        return []
    resize = submit("set-resources", "", cluster=cluster.name, buffer_pool="auto")
    commands = [
        f"`{each.command(cluster.namespace)}`" for each in (*smaller_caches(cluster.name, memory, server), resize)
    ]
    seen = (
        f"the buffer pool has {format_amount('memory', pool)}, with {format_amount('memory', memory)} of memory and "
        f"{format_amount('memory', server.data_bytes)} of data; to enlarge it, run {' and then '.join(commands)}"
    )
    return [Finding("buffer pool", OK, seen, is_suggestion=True)]


def _majority_in_one_zone(placement: Placement) -> list[Finding]:
    servers = len(placement.servers)
    zones = len(set(placement.zones.values()))
    [(zone, count)] = Counter(
        placement.zones.get(pod["spec"].get("nodeName")) for pod in placement.servers
    ).most_common(1)
    if not zone or min(zones, servers) < 3 or count * 2 < servers:
        return []
    seen = (
        f"{count} of {servers} servers are in the zone {zone}, so its failure would end the quorum; the nodes are in "
        f"{zones} zones, but a server with a zonal volume moves only if it is rebuilt"
    )
    return [Finding("zones", OK, seen, is_suggestion=True)]

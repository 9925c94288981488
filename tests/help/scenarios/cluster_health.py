"""Wait for a cluster to become healthy, with diagnostics if it does not."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from steps.clients.kube.pods import is_ready, name_of, why_not_ready
from steps.clients.kube.workflows import NOT_COMPLETED
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks import cluster_lock
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Topology, read_topology
from steps.cluster.state.waiting import read_cluster
from steps.core.polling import poll
from tests.help.scenarios.platform_run import Platform

HEALTHY_SECONDS = 180.0
LINES = 5
"""Number of lines shown from each log on failure. CI keeps only the end of its output."""


def topology(platform: Platform, cluster: str) -> Topology:
    return read_topology(ClusterHandle(platform.kube, cluster))


def pending_work(platform: Platform, cluster: str) -> str:
    """Return the reason why a server cannot be stopped safely yet, or "" if it can.

    Stopping a server is safe once all members are ONLINE and Ready, and the operator has finished configuring them.
    """
    snapshot = read_cluster(
        ClusterHandle(platform.kube, cluster, root_credentials(platform.kube, platform.kube.cluster(cluster)))
    )
    if not snapshot.topology.is_whole:
        return snapshot.topology.summary()
    not_ready = [f"pod {name_of(pod)} {why_not_ready(pod)}" for pod in snapshot.servers if not is_ready(pod)]
    return "; ".join([*snapshot.pending.reasons(), *not_ready])


def wait_until_healthy(platform: Platform, cluster: str, seconds: float = HEALTHY_SECONDS) -> Topology:
    """Wait until it is safe to stop a server. On timeout, fail with the last server and operator log lines.

    Before failing, delete the pods of members that are not ONLINE, so that later tests get a working cluster.
    """
    for _ in poll(seconds, interval=0.5):
        if not (pending := pending_work(platform, cluster)):
            return topology(platform, cluster)
    diagnostics = "\n".join(_diagnostics(platform, cluster))
    online = {member.pod for member in topology(platform, cluster).members if member.state == "ONLINE"}
    for pod in platform.kube.servers(cluster) if online else []:
        if pod["metadata"]["name"] not in online:
            platform.kube.delete("pods", pod["metadata"]["name"])
    raise AssertionError(f"{cluster} is not healthy after {seconds:.0f} s: {pending}\n{diagnostics}")


def _diagnostics(platform: Platform, cluster: str) -> Iterator[str]:
    for pod in platform.kube.servers(cluster):
        name, folder = pod["metadata"]["name"], platform.home / "pods" / pod["metadata"]["uid"]
        status = next((c for c in pod["status"].get("containerStatuses") or [] if c["name"] == "mysql"), {})
        terminating = " terminating" if pod["metadata"].get("deletionTimestamp") else ""
        state = json.dumps(status.get("state"))[:160]
        yield f"{name}{terminating} restarts={status.get('restartCount')} state={state}"
        messages = [line for line in _lines(folder / "mysql.log") if "[System]" not in line]
        yield from (f"  {name} | {line[11:260]}" for line in messages[-LINES:])
    for line in _lines(platform.home / "logs/operator.log")[-2 * LINES :]:
        yield f"  operator | {_short(line)}"


def _lines(log: Path) -> list[str]:
    try:
        return log.read_text(errors="replace").splitlines()
    except OSError as error:
        return [str(error)]


def _short(line: str) -> str:
    """Format a JSON log line as its time, event and fields."""
    try:
        fields: dict[str, Any] = json.loads(line)
    except ValueError:
        return line[:240]
    known = ("time", "level", "part", "logger", "event")
    rest = " ".join(f"{key}={value}" for key, value in fields.items() if key not in known)
    return f"{str(fields.get('time'))[11:19]} {fields.get('event')} {rest}"[:240]


def ledgers(platform: Platform, cluster: str) -> list[Any]:
    """Query for the schema that holds a drill's test writes. The result is empty once the schema has been dropped."""
    primary = topology(platform, cluster).primary
    assert primary is not None
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(primary.address, SERVER_PORT, credentials) as connection:
        return query(connection, "SHOW SCHEMAS LIKE 'tiphys'")


def lock_of(platform: Platform, cluster: str) -> cluster_lock.ClusterLock | None:
    return cluster_lock.read(platform.kube.cluster(cluster))


def join_guards(kube, cluster):
    """Return the runs of `guard-joins` that have not ended."""
    return kube.all("workflows", f"tiphys.dev/template=guard-joins,tiphys.dev/cluster={cluster},{NOT_COMPLETED}")

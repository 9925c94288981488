"""A new cluster is loaded as one server, and the others clone it: rows are then written once, not on each member."""

from __future__ import annotations

import time
from typing import Any

from steps.dumps.metadata import RestorePlan
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.connection import query
from steps.mysql.old_volumes import MOST_SERVERS, leftover_claims
from steps.mysql.waiting import ClusterSnapshot, wait_until
from steps.restore.rows import Target

MIN_BYTES, MIN_TRANSACTIONS = 1 << 30, 500_000
"""Below both, replicating is expected to be done sooner. Oracle's operator (9.1.0-2.2.2) takes over two minutes to add
two clones of even a tiny server: it looks at new pods every 30 s, joins one at a time, and each restarts."""
JOIN_SECONDS = 900.0
"""For each new server to start and join, besides the time for its copy."""


def is_worth_cloning(plan: RestorePlan, replayed: int = 0) -> bool:
    """Tell whether a backup, with so many transactions of the binlog archive, is large enough."""
    transactions = replayed + len(plan.tables) + len(plan.chunks)
    return transactions >= MIN_TRANSACTIONS or plan.data_bytes >= MIN_BYTES


def can_start_alone(kube: Kube, cluster: str) -> bool:
    """Tell whether a cluster has one server at most, and no old volumes, which deploy-cluster must see together."""
    if existing := kube.find("innodbclusters", cluster):
        return int(existing["spec"].get("instances", 1)) == 1
    return not leftover_claims(kube, cluster, MOST_SERVERS)


def grow(kube: Kube, cluster: str, primary: Target, servers: int, load_seconds: float) -> int:
    """Give a loaded cluster of one server its other servers, or go on waiting for them; return the ONLINE members.

    Raises:
        TimedOut: they did not join, each in as much time as the load took and `JOIN_SECONDS`.
    """
    spec = kube.cluster(cluster)["spec"]
    instances, routers = int(spec.get("instances", 1)), int((spec.get("router") or {}).get("instances", 0))
    if instances == 1 < servers:
        with primary.session() as connection:
            purge_binary_logs(connection)
        patch = {"spec": {"instances": (instances := servers)}}
        kube.patch("innodbclusters", cluster, patch)
        log("cluster-changed", cluster=cluster, patch=patch)

    def unmet(snapshot: ClusterSnapshot) -> str:
        return snapshot.missing(instances, routers)

    deadline = time.monotonic() + instances * (JOIN_SECONDS + load_seconds)
    goal = f"{cluster}, whose data is restored: {instances} members ONLINE"
    return wait_until(kube, cluster, primary.credentials, unmet, what=goal, deadline=deadline).topology.online


def purge_binary_logs(connection: Any) -> None:
    """Leave new members no way but to clone.

    The operator clones only when incremental recovery is refused (9.1.0-2.2.2, ``join_instance``), and MySQL Shell
    refuses that when the binary log lacks transactions (``validate_incremental_recovery``).
    """
    query(connection, "FLUSH LOCAL BINARY LOGS")
    query(connection, "PURGE BINARY LOGS TO %s", [query(connection, "SHOW BINARY LOGS")[-1][0]])

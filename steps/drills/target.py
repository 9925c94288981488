"""Chooses the target of a drill and reads the cluster settings that affect recovery time."""

import json
from collections.abc import Iterator
from dataclasses import asdict, replace
from importlib.metadata import version
from typing import Any

import mysql.connector

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.operator.diagnostics import ROUTER_ATTRIBUTES_SQL, ROUTER_VERSIONS_SQL
from steps.cluster.state.cluster_set import read_cluster_set
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import Refused, Temporary
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.samples import pod_sample
from steps.drills.sampler import GroupSampler

SETTINGS = (
    "group_replication_member_expel_timeout",
    "group_replication_unreachable_majority_timeout",
    "group_replication_autorejoin_tries",
    "group_replication_consistency",
    "group_replication_exit_state_action",
    "group_replication_flow_control_mode",
    "group_replication_member_weight",
    "group_replication_paxos_single_leader",
    "innodb_flush_log_at_trx_commit",
    "sync_binlog",
    "replica_parallel_workers",
)
"""System variables that affect failover. They are read from the primary."""


def primary_of(topology: Topology) -> Member:
    """Return the primary. Raise Temporary if the group has none."""
    if topology.primary is None or not topology.primary.address:
        raise Temporary(f"Cluster {topology.cluster} currently has no primary: {topology.summary()}")
    return topology.primary


def choose_target(context: FaultContext, fault: Fault, topology: Topology) -> FaultTarget:
    """Return the fault's target, which is usually the primary.

    The target's timestamps are placeholders until `as_last_seen` fills them in from the samples.
    """
    primary = primary_of(topology)
    member = fault.target_member(topology) or primary
    pod = context.cluster.kube.get("pods", member.pod)
    preferred = fault.preferred_primary(context, topology)
    return FaultTarget(
        pod=member.pod,
        server=member.id,
        initial_pod=pod_sample(0.0, pod),
        other_targets=tuple(
            FaultTarget(other.pod, other.id, pod_sample(0.0, context.cluster.kube.get("pods", other.pod)))
            for other in fault.other_members(topology)
        ),
        outage=fault.outage,
        preferred_primary=preferred,
        preferred_pod=next((each.pod for each in topology.members if each.id == preferred), ""),
        grace_seconds=int(pod["spec"].get("terminationGracePeriodSeconds", 30)),
        process=fault.process(context, topology),
        primary="" if member.id == primary.id else primary.id,
        router=fault.router(context),
    )


def as_last_seen(target: FaultTarget, sampler: GroupSampler) -> FaultTarget:
    """Return `target`, updated from the latest samples. This is the baseline for detecting the fault's effect."""
    initial_pod = sampler.pods.current[target.pod]
    start_times = [s.server_started for s in sampler.samples if s.pod == target.pod and s.server_started]
    router = target.router and sampler.pods.routers.get(target.router.pod)
    other_targets = tuple(as_last_seen(other, sampler) for other in target.other_targets)
    return replace(
        target,
        initial_pod=initial_pod,
        server_started=start_times[-1] if start_times else None,
        router=router,
        other_targets=other_targets,
    )


def require_preconditions(context: FaultContext, fault: Fault, target: FaultTarget) -> None:
    """Raise `Refused` if the fault cannot be injected into its target."""
    if reasons := fault.target_preconditions(target) + fault.cluster_preconditions(context, target):
        raise Refused.because(reasons)


def rollback_state(target: FaultTarget) -> dict[str, Any]:
    """Return the details of the target that are needed to undo the fault. They are stored in the cluster lock."""
    state: dict[str, Any] = {"primary": target.pod, "server": target.server}
    if target.router is not None:
        state["router"] = target.router.pod
    if target.other_targets:
        state["also"] = [other.pod for other in target.other_targets]
    if target.process is not None:
        state |= {
            "uid": target.initial_pod.uid,
            "container": target.initial_pod.container,
            "process": asdict(target.process),
        }
    return state


def read_settings(context: FaultContext, primary: Member) -> dict[str, str]:
    """Return the primary's failover settings, and the Router's metadata ttl if the Router publishes it."""
    names = ", ".join(f"'{name}'" for name in SETTINGS)
    table = "performance_schema.global_variables"
    sql = f"SELECT variable_name, variable_value FROM {table} WHERE variable_name IN ({names})"
    with primary.session(context.cluster.credentials) as connection:
        settings = {str(row[0]): str(row[1]) for row in query(connection, sql)}
        if ttls := sorted(set(_published(connection, "ttl"))):
            settings["router_ttl"] = ttls[-1]
        # Router enables notifications by default if it is bootstrapped against a ClusterSet.
        notifications = set(_published(connection, "use_gr_notifications"))
        if notifications <= {"True", "1"} and (notifications or read_cluster_set(connection).role != "none"):
            settings["router_notifications"] = "ON"
    return settings


def _published(connection: Connection, key: str) -> Iterator[str]:
    """Yield the values of a setting that Routers publish in the cluster metadata.

    Some Router versions do not publish their settings.
    """
    try:
        rows = query(connection, ROUTER_ATTRIBUTES_SQL)
    except mysql.connector.Error:
        return
    for row in rows:
        pending = [json.loads(row[0])] if row[0] else []
        while pending:
            value = pending.pop()
            if isinstance(value, dict):
                if isinstance(value.get(key), (int, float, str)):
                    yield str(value[key])
                pending += value.values()


def read_versions(context: FaultContext, primary: Member) -> dict[str, str]:
    """Return the versions of MySQL, Tiphys and the Routers."""
    versions = {"MySQL": primary.version, "Tiphys": version("tiphys")}
    try:
        with primary.session(context.cluster.credentials) as connection:
            rows = query(connection, ROUTER_VERSIONS_SQL)
            if routers := ", ".join(sorted(str(row[0]) for row in rows if row[0])):
                versions["Router"] = routers
    except Exception:  # The versions are only informational, so a failed query must not fail the drill.
        return versions
    return versions

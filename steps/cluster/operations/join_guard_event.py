"""The part of the join guard that runs inside MySQL, so that it needs no pod after a full outage.

It is a scheduled event. A replicated event would be disabled on the secondaries, so each member gets its own, without
binary logging. MySQL runs events only on a writable server, and starts them when a member becomes the primary.
"""

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Credentials, query
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.policy.declared import may_be_on, with_declared
from steps.cluster.model.policy.own_keys import effective_labels
from steps.cluster.operations.local_changes import READ_ONLY_SECONDS, accepting_local_changes
from steps.cluster.state.join_guard import (
    BACKUP_LOCK_SQL,
    EVENT,
    event_definition,
    read_guard_event,
)
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import Member, read_topology
from steps.core.errors import StepError, Temporary
from steps.core.log import log

_BUSY = f"""{BACKUP_LOCK_SQL} UNION ALL
SELECT 1 FROM performance_schema.metadata_locks JOIN performance_schema.threads ON thread_id = owner_thread_id
WHERE object_type = 'GLOBAL' AND processlist_time > 1
"""
"""Finds a backup that DDL would interrupt, or a long statement that `super_read_only` would have to wait for."""


def reconcile_guard_events(cluster: ClusterHandle, *, remove: bool = False) -> list[str]:
    """Create or drop the event on each ONLINE member, as the cluster's label asks. Return what could not be done.

    Args:
        remove: Whether to drop the event whatever the label says.
    """
    try:
        resource = cluster.read()
        label = effective_labels(resource).get(JOIN_GUARD) or with_declared(cluster.kube, resource).labels.get(
            JOIN_GUARD
        )
        is_on = label == "on" and not remove
        is_undecided = not (is_on or remove) and may_be_on(cluster.kube, resource, JOIN_GUARD)
        if is_undecided or SCRATCH_LABEL in resource.labels:
            return []
        credentials = find_login(cluster.kube, resource).credentials
        topology = read_topology(cluster.with_credentials(credentials))
    except StepError as error:
        return [str(error)]
    online = topology.online_with_address
    problems = []
    if len(online) < resource.server_count:
        problems.append(f"Only {len(online)} of {resource.server_count} members are ONLINE.")
    for member in online:
        try:
            _reconcile(member, credentials, is_wanted=is_on and resource.server_count > 1 and _can_tag(member))
        except StepError as error:
            problems.append(str(error))
    return problems


def update_guard_events(cluster: ClusterHandle) -> None:
    """Reconcile the events after a change. A failure is only logged, because `guard-joins` keeps trying."""
    if problems := reconcile_guard_events(cluster):
        log("join-guard-event-postponed", cluster=cluster.name, why=" ".join(problems))


def _can_tag(member: Member) -> bool:
    """Return whether a member's version has tagged GTIDs, which came with MySQL 8.3."""
    return not member.version.startswith(("8.0.", "8.1.", "8.2."))


def _reconcile(member: Member, credentials: Credentials, *, is_wanted: bool) -> None:
    event = read_guard_event(member, credentials)
    if is_wanted and event.is_stalled:
        with member.session(credentials) as server:
            query(server, "SET GLOBAL event_scheduler = ON")
    is_done = event.is_current if is_wanted else not event.exists
    if is_done:
        return
    with member.session(credentials, read_timeout=READ_ONLY_SECONDS) as server:
        query(server, f"SET SESSION {NO_CLIENT_LIMITS}")
        query(
            server, "SET SESSION sql_log_bin = OFF, sql_mode = '', transaction_read_only = OFF, lock_wait_timeout = 2"
        )
        if query(server, _BUSY):
            raise Temporary(f"{member.pod} is busy with a backup or a long statement.")
        with accepting_local_changes(server):
            query(server, f"DROP EVENT IF EXISTS {EVENT}")
            if is_wanted:
                query(server, event_definition(event.group))
    log("join-guard-event-changed", pod=member.pod, installed=is_wanted)

"""The part of the join guard that runs inside MySQL, so that it needs no pod after a full outage.

It is a scheduled event. A replicated event would be disabled on the secondaries, so each member gets its own, without
binary logging. MySQL runs events only on a writable server, and starts them when a member becomes the primary.
"""

from __future__ import annotations

import hashlib
import uuid
from dataclasses import dataclass

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Credentials, query, session
from steps.cluster._local_changes import READ_ONLY_SECONDS, accepting_local_changes
from steps.cluster._query_logs import NO_QUERY_LOGS
from steps.cluster.client import Kube
from steps.cluster.join_guard import AS_PRIMARY, BACKUP_LOCK_SQL, EVENT, LAST_CERTIFIED_SQL, STATEMENT
from steps.cluster.login import find_login
from steps.cluster.policy.declaration import JOIN_GUARD
from steps.cluster.policy.declared import may_be_on, with_declared
from steps.cluster.spec.innodbcluster import SCRATCH_LABEL
from steps.cluster.topology import Member, read_topology
from steps.core.errors import StepError, Temporary
from steps.core.log import log

_TIMEOUT_SECONDS = 3.0

_INSTALLED = (
    "SELECT event_comment FROM information_schema.events"
    f" WHERE event_schema = '{EVENT.schema}' AND event_name = '{EVENT.table}' AND status = 'ENABLED'"
)
_RECOVERING = "FROM performance_schema.replication_group_members WHERE member_state = 'RECOVERING'"
_RECOVERING_IDS = f"SELECT COALESCE(GROUP_CONCAT(member_id), '') {_RECOVERING}"
_GROUP = (
    "SELECT MAX(group_name) FROM performance_schema.replication_connection_status"
    " WHERE channel_name = 'group_replication_applier'"
)
_OWN_GTIDS = "COALESCE(REGEXP_SUBSTR(@@global.gtid_executed, '{group}[^,]*'), '')"
_TAGGED = f"REGEXP_REPLACE({_OWN_GTIDS}, '^{{group}}(:[0-9-]+)*', '')"
_BODY = f"""BEGIN
  DECLARE recovering, protected, tagged, covered TEXT;
  DECLARE ends_tagged BOOLEAN;
  DECLARE executed LONGTEXT;
  DECLARE polls INT;
  DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END;
  IF GET_LOCK('tiphys.join_guard', 0) THEN
    SET SESSION {NO_QUERY_LOGS}, autocommit = ON, lock_wait_timeout = 1;
    SET protected = '';
    WHILE @@global.event_scheduler = 'ON' AND NOT @@global.super_read_only
      AND EXISTS (SELECT COUNT(*) {AS_PRIMARY}) AND ({_GROUP}) = '{{group}}'
      AND ({_INSTALLED}) = '{{comment}}' DO
      SET recovering = ({_RECOVERING_IDS});
      SET executed = @@global.gtid_executed;
      SET tagged = {_TAGGED};
      SET ends_tagged = COALESCE(({LAST_CERTIFIED_SQL}) LIKE '{{group}}:%:%', FALSE);
      SET covered = COALESCE(covered, IF(ends_tagged, '', tagged));
      IF tagged = covered THEN
        SET protected = recovering;
      ELSEIF EXISTS (SELECT 1 {_RECOVERING} AND NOT LOCATE(member_id, protected)) THEN
        SET covered = IF(ends_tagged, covered, tagged);
      ELSEIF NOT EXISTS ({BACKUP_LOCK_SQL}) THEN
        {STATEMENT};
        SET covered = tagged;
      END IF;
      SET polls = 0;
      REPEAT
        DO SLEEP(0.05);
        SET polls = polls + 1;
      UNTIL polls = 20 OR @@global.super_read_only OR tagged <> covered OR protected <> ({_RECOVERING_IDS})
        OR (executed <> CAST(@@global.gtid_executed AS BINARY) AND tagged <> CAST({_TAGGED} AS BINARY))
      END REPEAT;
    END WHILE;
  END IF;
END"""
"""The same loop as in `join_guard`. It names its group, so a physical copy of the server does not write.

It follows committed transactions, not certified ones. If the statement starts while a tagged transaction is still
committing, an applier runs the two in parallel, and recovery can still run too far.

The inner loop skips the expensive conditions for up to a second, while the outer one would have nothing to do. They
are still checked before every write. Only the lock's holder runs SET SESSION, because the general log records that.
"""

_RUNNABLE = (
    f"{_INSTALLED} AND CAST(definer AS BINARY) IN (SELECT CAST(CONCAT(user, '@', host) AS BINARY) FROM mysql.user)"
)
"""An event whose definer was dropped stays ENABLED, but no longer starts."""
_STATE = f"""
SELECT ({_GROUP}),
  ({_RUNNABLE}),
  EXISTS (SELECT 1 FROM information_schema.events
          WHERE event_schema = '{EVENT.schema}' AND event_name = '{EVENT.table}'),
  @@global.event_scheduler = 'ON',
  NOT @@global.super_read_only
    AND NOT EXISTS (SELECT 1 FROM performance_schema.threads WHERE name = 'thread/sql/event_scheduler'),
  @@global.gtid_executed,
  EXISTS ({_RUNNABLE} AND LOCATE(CAST(({_GROUP}) AS BINARY), event_definition))
"""
_BUSY = f"""{BACKUP_LOCK_SQL} UNION ALL
SELECT 1 FROM performance_schema.metadata_locks JOIN performance_schema.threads ON thread_id = owner_thread_id
WHERE object_type = 'GLOBAL' AND processlist_time > 1
"""
"""Finds a backup that DDL would interrupt, or a long statement that `super_read_only` would have to wait for."""


@dataclass(frozen=True)
class GuardEvent:
    """The state of the event on one member.

    Attributes:
        is_current: Whether the event is enabled, and has this release's definition for the member's group.
        is_stalled: Whether the scheduler is on, but has stopped on a writable server. A deadlock can cause that.
        has_tags: Whether the group has committed tagged transactions.
        guards_group: Whether the event is enabled for the member's group, with the definition of any release.
    """

    group: str
    exists: bool
    is_current: bool
    has_scheduler: bool
    is_stalled: bool
    has_tags: bool
    guards_group: bool = False


def read_guard_event(member: Member, credentials: Credentials, timeout: float = _TIMEOUT_SECONDS) -> GuardEvent:
    with session(
        member.address, SERVER_PORT, credentials, what=member.pod, timeout=timeout, read_timeout=timeout
    ) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}, {NO_QUERY_LOGS}")
        ((group, comment, exists, has_scheduler, lacks_thread, executed, guards_group),) = query(connection, _STATE)
    if not group:
        raise Temporary(f"{member.pod} has left the group.")
    own_sets = [each for each in str(executed).split(",") if group in each]
    has_tags = any(part[0].isalpha() for each in own_sets for part in each.split(":")[1:])
    is_stalled = bool(has_scheduler and lacks_thread)
    is_current = comment == _comment(group)
    return GuardEvent(group, bool(exists), is_current, bool(has_scheduler), is_stalled, has_tags, bool(guards_group))


def reconcile_guard_events(kube: Kube, cluster: str, *, remove: bool = False) -> list[str]:
    """Create or drop the event on each ONLINE member, as the cluster's label asks. Return what could not be done.

    Args:
        remove: Whether to drop the event whatever the label says.
    """
    try:
        resource = kube.cluster(cluster)
        is_on = with_declared(kube, resource).labels.get(JOIN_GUARD) == "on" and not remove
        is_undecided = not (is_on or remove) and may_be_on(kube, resource, JOIN_GUARD)
        if is_undecided or SCRATCH_LABEL in resource.labels:
            return []
        credentials = find_login(kube, resource).credentials
        topology = read_topology(kube, cluster, credentials=credentials)
    except StepError as error:
        return [str(error)]
    online = [member for member in topology.members if member.state == "ONLINE" and member.address]
    problems = []
    if len(online) < resource.server_count:
        problems.append(f"Only {len(online)} of {resource.server_count} members are ONLINE.")
    for member in online:
        try:
            _reconcile(member, credentials, is_wanted=is_on and resource.server_count > 1 and _can_tag(member))
        except StepError as error:
            problems.append(str(error))
    return problems


def update_guard_events(kube: Kube, cluster: str) -> None:
    """Reconcile the events after a change. A failure is only logged, because `guard-joins` keeps trying."""
    if problems := reconcile_guard_events(kube, cluster):
        log("join-guard-event-postponed", cluster=cluster, why=" ".join(problems))


def _can_tag(member: Member) -> bool:
    """Return whether a member's version has tagged GTIDs, which came with MySQL 8.3."""
    return not member.version.startswith(("8.0.", "8.1.", "8.2."))


def _reconcile(member: Member, credentials: Credentials, *, is_wanted: bool) -> None:
    event = read_guard_event(member, credentials)
    if is_wanted and event.is_stalled:
        with session(member.address, SERVER_PORT, credentials, what=member.pod) as server:
            query(server, "SET GLOBAL event_scheduler = ON")
    is_done = event.is_current if is_wanted else not event.exists
    if is_done:
        return
    with session(member.address, SERVER_PORT, credentials, what=member.pod, read_timeout=READ_ONLY_SECONDS) as server:
        query(server, f"SET SESSION {NO_CLIENT_LIMITS}")
        query(
            server, "SET SESSION sql_log_bin = OFF, sql_mode = '', transaction_read_only = OFF, lock_wait_timeout = 2"
        )
        if query(server, _BUSY):
            raise Temporary(f"{member.pod} is busy with a backup or a long statement.")
        with accepting_local_changes(server):
            query(server, f"DROP EVENT IF EXISTS {EVENT}")
            if is_wanted:
                query(server, _definition(event.group))
    log("join-guard-event-changed", pod=member.pod, installed=is_wanted)


def _comment(group: str) -> str:
    digest = hashlib.sha256(f"{group} {_BODY}".encode()).hexdigest()[:12]
    return f"Tiphys join guard {digest}"


def _definition(group: str) -> str:
    # It starts every second, so that a new primary has a guard at once. The lock leaves only one loop running.
    body = _BODY.format(group=uuid.UUID(group), comment=_comment(group))
    return f"CREATE EVENT {EVENT} ON SCHEDULE EVERY 1 SECOND COMMENT '{_comment(group)}' DO {body}"

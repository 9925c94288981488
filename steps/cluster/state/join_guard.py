"""The view and the event of the join guard, and whether a member has that event. See docs/join-guard.md."""

import hashlib
import uuid
from dataclasses import dataclass

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, NO_QUERY_LOGS, Credentials, query
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA
from steps.cluster.state.topology import Member
from steps.core.errors import Temporary

VIEW = Name(SCHEMA, "join_guard")
STATEMENT = f"DROP VIEW IF EXISTS {VIEW}"
"""The guard's transaction. The view never exists, but MySQL logs the statement.

It is DDL, so an applier commits all earlier transactions before it starts this one. `super_read_only` rejects it, so a
server that has just left the group cannot log it.
"""

EVENT = Name("sys", "tiphys_join_guard")
"""The guard's scheduled event on each member. No dump includes its schema."""
LOCK = "tiphys.join_guard"
OTHER_EVENTS = f"(event_schema, event_name) <> ('{EVENT.schema}', '{EVENT.table}')"
"""A condition that leaves that event out of ``information_schema.events``."""

LAST_CERTIFIED_SQL = (
    "SELECT MAX(last_conflict_free_transaction) FROM performance_schema.replication_group_member_stats"
    " WHERE member_id = @@server_uuid"
)
AS_PRIMARY = (
    "FROM performance_schema.replication_group_members"
    " HAVING SUM(member_id = @@server_uuid AND member_state = 'ONLINE' AND member_role = 'PRIMARY')"
    " AND 2 * SUM(member_state <> 'UNREACHABLE') > COUNT(*)"
)
"""The end of a query that returns a row only on a primary that has a quorum."""
BACKUP_LOCK_SQL = (
    "SELECT 1 FROM performance_schema.metadata_locks"
    " WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED' AND lock_status = 'GRANTED'"
)
"""Finds a backup that DDL would interrupt. Its lock also blocks the account changes that precede a join."""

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
  IF GET_LOCK('{LOCK}', 0) THEN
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
  EXISTS ({_RUNNABLE} AND LOCATE(CAST(({_GROUP}) AS BINARY), event_definition)),
  IS_USED_LOCK('{LOCK}') IN (SELECT processlist_id FROM performance_schema.threads WHERE connection_type IS NOT NULL)
"""


@dataclass(frozen=True)
class GuardEvent:
    """The state of the event on one member.

    Attributes:
        is_current: Whether the event is enabled, and has this release's definition for the member's group.
        is_stalled: Whether the scheduler is on, but has stopped on a writable server. A deadlock can cause that.
        has_tags: Whether the group has committed tagged transactions.
        guards_group: Whether the event is enabled for the member's group, with the definition of any release.
        is_locked_out: Whether a client holds the lock without which the event does nothing.
    """

    group: str
    exists: bool
    is_current: bool
    has_scheduler: bool
    is_stalled: bool
    has_tags: bool
    guards_group: bool
    is_locked_out: bool


def read_guard_event(member: Member, credentials: Credentials, timeout: float = _TIMEOUT_SECONDS) -> GuardEvent:
    with member.session(credentials, timeout=timeout, read_timeout=timeout) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}, {NO_QUERY_LOGS}")
        [state] = query(connection, _STATE)
    group, comment, exists, has_scheduler, lacks_thread, executed, guards_group, is_locked_out = state
    if not group:
        raise Temporary(f"{member.pod} has left the group.")
    own_sets = [each for each in str(executed).split(",") if group in each]
    has_tags = any(part[0].isalpha() for each in own_sets for part in each.split(":")[1:])
    is_stalled = bool(has_scheduler and lacks_thread)
    is_current = comment == _comment(group)
    return GuardEvent(
        group,
        bool(exists),
        is_current,
        bool(has_scheduler),
        is_stalled,
        has_tags,
        bool(guards_group),
        bool(is_locked_out),
    )


def _comment(group: str) -> str:
    digest = hashlib.sha256(f"{group} {_BODY}".encode()).hexdigest()[:12]
    return f"Tiphys join guard {digest}"


def event_definition(group: str) -> str:
    # It starts every second, so that a new primary has a guard at once. The lock leaves only one loop running.
    body = _BODY.format(group=uuid.UUID(group), comment=_comment(group))
    return f"CREATE EVENT {EVENT} ON SCHEDULE EVERY 1 SECOND COMMENT '{_comment(group)}' DO {body}"

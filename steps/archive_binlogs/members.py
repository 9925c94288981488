"""What the members of a group have in their binary logs, and which of them to follow."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.binlogs.events import EPOCH
from steps.errors import StepError, Temporary
from steps.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.mysql.gtid import GtidSet
from steps.mysql.topology import query_view

TIMEOUT_SECONDS = 2.0
_LOG_SQL = (
    "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)), @@global.gtid_executed, @@global.gtid_purged,"
    " @@global.group_replication_group_name, @@global.binlog_encryption, @@global.server_id"
)
_PROGRESS_SQL = (
    "SELECT view_id, count_transactions_in_queue + count_transactions_remote_in_applier_queue, @@global.gtid_owned"
    " FROM performance_schema.replication_group_member_stats WHERE member_id = @@server_uuid"
)


@dataclass(frozen=True, kw_only=True)
class MemberLog:
    """One server's binary log at one moment.

    Attributes:
        pod: of the server.
        address: of the pod.
        group: UUID of its group.
        online: whether it is ONLINE and reaches a majority.
        primary: whether it also takes writes.
        time: by its clock, just before `executed` was read.
        executed: the transactions that it has.
        purged: those of them that are in none of its files.
        encrypted: whether those files are; the server sends their events decrypted.
        server_id: marks the events that originate on it.
        view: the group's view id, which changes whenever a member joins or leaves.
        queued: number of transactions that it has received and not applied.
        owned: the transactions that it is committing.
    """

    pod: str
    address: str
    group: str
    online: bool
    primary: bool
    time: datetime
    executed: GtidSet
    purged: GtidSet
    encrypted: bool = False
    server_id: int = 0
    view: str = ""
    queued: int = 0
    owned: GtidSet = GtidSet()


def read_logs(addresses: Mapping[str, str], credentials: Credentials) -> list[MemberLog]:
    """Ask all servers at once, by pod; those that are away are left out.

    Raises:
        StepError: all that answer refuse the account.
    """

    def read(pod: str) -> MemberLog | None:
        try:
            with session(
                addresses[pod],
                SERVER_PORT,
                credentials,
                what=pod,
                timeout=TIMEOUT_SECONDS,
                read_timeout=TIMEOUT_SECONDS,
            ) as connection:
                view = query_view(connection)
                # Before gtid_executed, so that a transaction that commits meanwhile is in one of the two results.
                view_id, queued, owned = next(iter(query(connection, _PROGRESS_SQL)), ("", 0, ""))
                microseconds, executed, purged, group, encrypted, server_id = query(connection, _LOG_SQL)[0]
        except Temporary:
            return None
        except StepError as error:  # a new server knows neither the account nor the group yet
            refusals.append(error)
            return None
        online = view.has_quorum and any(one.id == view.own_id and one.state == "ONLINE" for one in view.members)
        return MemberLog(
            pod=pod,
            address=addresses[pod],
            group=str(group),
            online=online,
            primary=online and view.writable,
            time=EPOCH + timedelta(microseconds=microseconds),
            executed=GtidSet.parse(executed),
            purged=GtidSet.parse(purged),
            encrypted=bool(encrypted),
            server_id=int(server_id),
            view=str(view_id),
            queued=int(queued or 0),
            owned=GtidSet.parse(re.sub(r"#\d+", "", owned or "")),  # each GTID is followed by #THREAD
        )

    refusals: list[StepError] = []
    with ThreadPoolExecutor() as pool:
        logs = [log for log in pool.map(read, filter(addresses.get, addresses)) if log]
    if refusals and not logs:
        raise refusals[0]
    return logs


def group_view(logs: Sequence[MemberLog]) -> str:
    """Return a text that changes with the group's membership and its primary; empty if no primary is among the logs."""
    return " ".join(sorted(f"{log.pod}@{log.view}" for log in logs if log.primary))


def choose_member(logs: Sequence[MemberLog], known: GtidSet, failed: Mapping[str, float]) -> MemberLog:
    """Return the member to follow: one that still has all that is not `known`, and if possible a secondary.

    Args:
        logs: of the ONLINE members, at least one.
        known: what the archive has.
        failed: when a pod last broke off or fell behind; such pods take turns after all others.
    """
    return min(logs, key=lambda log: (len(log.purged - known), failed.get(log.pod, 0.0), log.primary, log.pod))

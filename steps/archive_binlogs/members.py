"""What the members of a group have in their binary logs, and which of them to follow."""

from __future__ import annotations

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
    " @@global.group_replication_group_name, @@global.binlog_encryption"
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
                microseconds, executed, purged, group, encrypted = query(connection, _LOG_SQL)[0]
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
        )

    refusals: list[StepError] = []
    with ThreadPoolExecutor() as pool:
        logs = [log for log in pool.map(read, filter(addresses.get, addresses)) if log]
    if refusals and not logs:
        raise refusals[0]
    return logs


def choose_member(logs: Sequence[MemberLog], known: GtidSet, failed: Mapping[str, float]) -> MemberLog:
    """Return the member to follow: one that still has all that is not `known`, and if possible a secondary.

    Args:
        logs: of the ONLINE members, at least one.
        known: what the archive has.
        failed: when a pod last broke off or fell behind; such pods take turns after all others.
    """
    return min(logs, key=lambda log: (len(log.purged - known), failed.get(log.pod, 0.0), log.primary, log.pod))

"""Reads the binary log state of a group's members, and chooses the member to stream from."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.topology import query_view
from steps.core.errors import StepError, Temporary
from steps.core.threads import map_in_threads
from steps.core.timestamps import from_microseconds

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
    """A snapshot of one server's binary log state.

    Attributes:
        group: UUID of the server's group.
        online: Whether the server is ONLINE and can reach a majority.
        primary: Whether the server is online and accepts writes.
        time: The server's clock just before `executed` was read.
        executed: The value of gtid_executed.
        purged: The executed transactions that are not in any binary log file.
        encrypted: Whether the binary log files are encrypted. The server decrypts events before it sends them.
        view: The group's view ID, which changes whenever a member joins or leaves.
        queued: Number of transactions that the server has received but not applied.
        owned: The transactions that the server is committing.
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
    server_id: int
    view: str
    queued: int
    owned: GtidSet


def read_logs(addresses: Mapping[str, str], credentials: Credentials) -> list[MemberLog]:
    """Query all servers in parallel, omitting those that are unreachable. `addresses` is keyed by pod name.

    Raises:
        StepError: Every reachable server rejects the account.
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
                # Read `gtid_owned` before `gtid_executed`, so that a concurrent commit appears in at least one of them.
                view_id, queued, owned = next(iter(query(connection, _PROGRESS_SQL)), ("", 0, ""))
                microseconds, executed, purged, group, encrypted, server_id = query(connection, _LOG_SQL)[0]
        except Temporary:
            return None
        except StepError as error:
            # A newly created server may not have the archiver's account or the group configuration yet.
            refusals.append(error)
            return None
        online = view.has_quorum and any(member.id == view.own_id and member.is_online for member in view.members)
        return MemberLog(
            pod=pod,
            address=addresses[pod],
            group=str(group),
            online=online,
            primary=online and view.writable,
            time=from_microseconds(microseconds),
            executed=GtidSet.parse(executed),
            purged=GtidSet.parse(purged),
            encrypted=bool(encrypted),
            server_id=int(server_id),
            view=str(view_id),
            queued=int(queued or 0),
            owned=parse_owned(owned or ""),
        )

    refusals: list[StepError] = []
    logs = [log for log in map_in_threads(read, [pod for pod in addresses if addresses[pod]]) if log]
    if refusals and not logs:
        raise refusals[0]
    return logs


def parse_owned(text: str) -> GtidSet:
    """Parse the global value of `gtid_owned`, in which each transaction number is followed by ``#`` and a thread ID.

    MySQL prints no separator before the next UUID, so only the UUID's fixed length shows where a thread ID ends.
    """
    separated = re.sub(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", r",\g<0>", text)
    return GtidSet.parse(re.sub(r"#\d+", "", separated).lstrip(","))


def group_view(logs: Sequence[MemberLog]) -> str:
    """Return a string that changes whenever the group's membership or primary changes.

    The string is empty if there is no primary.
    """
    return " ".join(sorted(f"{log.pod}@{log.view}" for log in logs if log.primary))


def choose_member(logs: Sequence[MemberLog], known: GtidSet, failed: Mapping[str, float]) -> MemberLog:
    """Return the member to stream from. Prefer members that still have all unarchived transactions, then secondaries.

    Args:
        logs: The binary log state of the ONLINE members. There must be at least one.
        known: The transactions that the archive already accounts for.
        failed: The time at which each pod last disconnected or lagged. These pods are tried last, oldest failure first.
    """
    return min(logs, key=lambda log: (len(log.purged - known), failed.get(log.pod, 0.0), log.primary, log.pod))

"""Chooses a server of the live cluster for compare=source, and reads its data in one snapshot."""

import time
from collections.abc import Mapping
from dataclasses import dataclass, replace

from steps.backups.comparison.checksums import TableChecksums, checksum_snapshot
from steps.backups.comparison.inventory import Inventory, ObjectName, TableVersion, read_inventory, read_versions
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.snapshot import ServerBusy, take_snapshot
from steps.backups.dumping.source_member import choose_source
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from steps.cluster.state.topology import QUEUES_SQL, Member, majority_topology, read_views
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.rate_limit import RateLimiter

CATCH_UP_SECONDS = 300
"""Timeout for the source server to apply the transactions that are already in the binlog archive."""
LOCK_TIMEOUT_SECONDS = 300
"""Seconds to wait for running DDL to finish before taking a snapshot."""


@dataclass(frozen=True)
class SourceSnapshot:
    """A server's object definitions, accounts and table checksums from one consistent snapshot.

    Attributes:
        versions: The fingerprint of every table in the snapshot, for detecting later DDL.
        changed: Tables that DDL changed or dropped while they were read. Their checksums may be wrong.
        lock_seconds: Time for which the instance lock was held.
    """

    gtids: GtidSet
    inventory: Inventory
    versions: dict[ObjectName, TableVersion]
    checksums: dict[ObjectName, TableChecksums]
    changed: frozenset[ObjectName]
    lock_seconds: float


def choose_server(cluster: str, addresses: Mapping[str, str], credentials: Credentials, wanted: str) -> Member:
    """Return the server that `wanted` selects.

    If `wanted` is empty, choose the secondary with the least lag. In a single-server cluster, choose its only server.

    Raises:
        StepError: The selected server is not ONLINE.
    """
    topology = majority_topology(cluster, len(addresses), *read_views(addresses, credentials))
    online = topology.online_with_address
    if not online:
        raise Temporary(f"{cluster} has no ONLINE member ({topology.summary()}). Run check-cluster.")
    # A group in multi-primary mode has no single primary, so treat the first ONLINE member as the primary.
    if topology.primary is None:
        topology = replace(topology, primary=online[0])
    if (wanted == "secondary" or (not wanted and len(addresses) > 1)) and not topology.secondaries:
        raise Temporary(
            f"{cluster} has no ONLINE secondary ({topology.summary()}). Run check-cluster, or set "
            "compare-server=primary."
        )
    with online[0].session(credentials) as connection:
        queues = {str(row[0]): int(row[1] or 0) + int(row[2] or 0) for row in query(connection, QUEUES_SQL)}
    return choose_source(topology, queues, wanted)


def wait_until_applied(server: Member, credentials: Credentials, group: str, archived: GtidSet) -> None:
    """Wait until a server has applied all archived transactions.

    The restored copy is later recovered to a snapshot of this server. A replay cannot be undone, so that snapshot must
    contain every archived transaction that may have been replayed already.

    Raises:
        StepError: The server is not in `group`, or does not catch up in time.
    """
    timeout = CATCH_UP_SECONDS + 30
    with server.session(credentials, read_timeout=timeout) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        if query(connection, "SELECT @@group_replication_group_name")[0][0] != group:
            raise StepError(f"{server.pod} is not in the group that this backup was taken from. Verify a newer backup.")
        if not wait_for_gtids(connection, archived, CATCH_UP_SECONDS):
            lacking = archived - executed(connection)
            raise StepError(
                f"After {CATCH_UP_SECONDS} s, {server.pod} still lacks the archived transactions {lacking}. Run "
                "check-cluster."
            )


def read_source(
    server: Member,
    credentials: Credentials,
    selection: Selection,
    settled: Mapping[ObjectName, TableVersion],
    *,
    parallel: int,
    limiter: RateLimiter,
    json_types: bool = False,
) -> SourceSnapshot:
    """Read definitions and accounts under the instance lock, then release it and checksum the tables.

    Args:
        settled: Tables that were already compared. They are skipped unless DDL has changed them since.
        parallel: Number of connections that read rows.
        limiter: Limits the bytes of rows read per second.
        json_types: Whether the checksums include the types of the values in JSON documents.

    Raises:
        StepError: The server is unavailable, or too busy for a snapshot.
    """
    try:
        with take_snapshot(
            server.address,
            SERVER_PORT,
            credentials,
            parallel,
            what=server.pod,
            lock_timeout=LOCK_TIMEOUT_SECONDS,
            watch=True,
        ) as snapshot:
            inventory = read_inventory(snapshot.control, selection)
            versions = read_versions(snapshot.control, inventory.tables)
            snapshot.unlock()
            locked = round(time.monotonic() - snapshot.locked_at, 3)
            log("snapshot-taken", server=server.pod, gtid_executed=snapshot.gtid_executed, lock_seconds=locked)
            names = [name for name, version in versions.items() if settled.get(name) != version]
            rows = sum(inventory.tables[name].rows for name in names)
            tables = [inventory.rows_of(name, json_types) for name in names]
            checksums = checksum_snapshot(snapshot.readers, tables, limiter, rows)
    except ServerBusy as error:
        raise Temporary(f"{error.reason}. Run the verification again when the server is less busy.") from error
    with server.session(credentials, read_timeout=900) as connection:
        current = read_versions(connection, names)
    return SourceSnapshot(
        gtids=GtidSet.parse(snapshot.gtid_executed),
        inventory=inventory,
        versions=versions,
        checksums=dict(zip(names, checksums, strict=True)),
        changed=frozenset(name for name in names if current[name] != versions[name]),
        lock_seconds=locked,
    )

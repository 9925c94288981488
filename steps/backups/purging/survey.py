"""Reads the members' binary log files and the positions of everything that may need them."""

from collections.abc import Collection, Sequence
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, field

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.purging.plan import CLUSTER_SET, UNREACHABLE, LogFile, MemberPlan, Reader, plan_member
from steps.backups.purging.volume import Listing, LogVolume
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.resource import Cluster
from steps.cluster.state.cluster_set import ClusterSet, read_cluster_set
from steps.cluster.state.operator.replicas import expected_addresses
from steps.core.errors import StepError, Temporary
from steps.core.threads import map_in_threads

QUERY_SECONDS = 5
_STATE_SQL = "SELECT @@server_uuid, @@global.gtid_executed, @@global.datadir, @@global.log_bin_index"


@dataclass
class Server:
    """A member or a read replica.

    Attributes:
        executed: Its gtid_executed, or None if it does not respond.
        error: Why its position or its files could not be read.
    """

    pod: str
    address: str
    credentials: Credentials
    uuid: str = ""
    executed: GtidSet | None = None
    cluster_set: ClusterSet = field(default_factory=ClusterSet)
    volume: LogVolume | None = None
    listing: Listing | None = None
    files: Sequence[LogFile] = ()
    error: str = ""

    def session(self, seconds: float = QUERY_SECONDS) -> AbstractContextManager[Connection]:
        return session(self.address, SERVER_PORT, self.credentials, what=self.pod, read_timeout=seconds)


@dataclass(frozen=True)
class BinlogUsage:
    """The members and their readers. `archive_error` is set if archiving is on and the archive cannot be read."""

    members: Sequence[Server]
    readers: Sequence[Reader]
    archive_error: str = ""

    def plans(self, keep_seconds: int, accepted: Collection[str] = ()) -> dict[str, MemberPlan]:
        """Return the plan of each member whose files are known, by pod name."""
        return {
            member.pod: plan_member(member.files, self.readers, keep_seconds, accepted)
            for member in self.members
            if member.files
        }


def survey(kube: Kube, cluster: Cluster, credentials: Credentials) -> BinlogUsage:
    """Read the state of a cluster without changing anything. `cluster` must include its declared labels."""
    archiving = cluster.labels.get(BINLOGS_LABEL) == "on"
    archived, archive_error = None, ""
    try:
        archived = _archived(cluster) if archiving else None
    except StepError as error:
        archive_error = str(error)
    members, replicas = (
        [Server(pod, address, credentials) for pod, address in sorted(addresses.items())]
        for addresses in expected_addresses(kube, cluster)
    )
    map_in_threads(lambda server: _read_position(kube, server), [*members, *replicas])
    map_in_threads(_read_files, members)
    readers = [_server_reader(server, "a rebuild") for server in members]
    readers += [_server_reader(server, "a new volume") for server in replicas]
    readers += cluster_set_readers([member.cluster_set for member in members])
    if archiving:
        readers.append(archive_reader(archived, [member.executed for member in members]))
    return BinlogUsage(members, readers, archive_error)


def archive_reader(archived: GtidSet | None, positions: Sequence[GtidSet | None]) -> Reader:
    """Return the archive as a reader. `positions` are those of the members, and were read after `archived`."""
    if archived is None:
        return Reader("the archive", None, "has no current history. Check the runs of archive-binlogs")
    unmatched = archived
    for position in filter(None, positions):
        unmatched -= position
    if unmatched and None not in positions:
        # The group has lost transactions and will reuse their GTIDs, so equal GTIDs do not mean equal transactions.
        return Reader("the archive", None, "has transactions that no member has. Check the runs of archive-binlogs")
    return Reader("the archive", archived)


def cluster_set_readers(views: Sequence[ClusterSet]) -> list[Reader]:
    """Return a reader for the other replica clusters, if there are any. The metadata does not have their positions."""
    if not any(view.clusters > (2 if view.is_replica else 1) for view in views):
        return []
    explanation = (
        "has replica clusters whose positions are unknown. If clusterSet.status() in MySQL Shell shows that they lag "
        f"less than keep, set accept={CLUSTER_SET}. A replica cluster that lacks purged transactions must be recreated"
    )
    return [Reader("the ClusterSet", None, explanation, CLUSTER_SET)]


def _server_reader(server: Server, repair: str) -> Reader:
    if server.executed is not None:
        return Reader(server.pod, server.executed)
    explanation = (
        f"does not respond, so its position is unknown. accept={UNREACHABLE} purges anyway; it may then need {repair}"
    )
    return Reader(server.pod, None, explanation, UNREACHABLE)


@short_time_limits()
def _archived(cluster: Cluster) -> GtidSet | None:
    """Return the transactions that the archiver will not request again, or None if it has no current history."""
    with closing(Bucket.from_environment()) as bucket:
        for archive in archives_of(bucket, cluster.namespace, cluster.name):
            if archive.history.is_of_cluster(cluster.created_at):
                return None if archive.history.ended_by else archive.extent().last.known
    return None


def _read_position(kube: Kube, server: Server) -> None:
    if not server.address:
        server.error = "the pod does not exist or has no address"
        return
    try:
        with server.session() as connection:
            server.uuid, executed, datadir, index = query(connection, _STATE_SQL)[0]
            server.executed = GtidSet.parse(executed)
            server.cluster_set = read_cluster_set(connection)
        server.volume = LogVolume(kube, server.pod, str(datadir), str(index))
    except StepError as error:
        server.error = str(error)


def _read_files(server: Server) -> None:
    if server.volume is None:
        return
    try:
        server.listing = listing = server.volume.listing()
        try:
            with server.session() as connection:
                headers = {each.name: _query_header(connection, each.name) for each in listing.entries if each.size}
        except Temporary:
            # A purge or a rotation that waits for space holds the lock of the index, which the query needs.
            headers = dict(server.volume.headers())
        files: list[LogFile] = []
        for entry in reversed(listing.entries):
            if not entry.size:
                # The transactions of a missing file count as part of the file before it, which can only keep more.
                headers[entry.name] = (files[-1].previous if files else server.executed or GtidSet(), 0)
            if (header := headers.get(entry.name)) is None:
                raise StepError(f"the header of {entry.name} cannot be read")
            files.append(LogFile(entry.name, entry.size, listing.now - entry.modified, *header))
        server.files = files[::-1]
    except StepError as error:
        server.error = str(error)


def _query_header(connection: Connection, name: str) -> tuple[GtidSet, int] | None:
    events = query(connection, "SHOW BINLOG EVENTS IN %s LIMIT 2", [name])
    return next(((GtidSet.parse(event[5]), int(event[4])) for event in events if event[2] == "Previous_gtids"), None)

"""Connects to a cluster's members through the Kubernetes API, to read their own binlogs."""

from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from functools import cached_property

from steps.clients.kube.errors import ApiError, Forbidden
from steps.clients.kube.pods import name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.mysql.binlog.events import BinlogReader, Transaction
from steps.clients.mysql.binlog.files import start_of_file
from steps.clients.mysql.binlog.scanner import Scanner
from steps.clients.mysql.binlog.stream import request_binlog
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import wait_for_gtids
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import query_view
from steps.core.errors import StepError
from steps.core.timestamps import EPOCH, from_microseconds
from tiphys.binlogs.screening import Passed
from tiphys.clients.mysql_login import forwarded_root_login
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError

CATCH_UP_SECONDS = 2
_STATE_SQL = (
    "SELECT @@global.gtid_executed, @@global.gtid_purged, TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))"
)


class BinlogServer:
    """A server pod and its state at the time `now`, by its own clock. Methods raise StepError."""

    def __init__(self, api: UserClient, pod: str, credentials: Credentials) -> None:
        self._api, self.pod, self._credentials = api, pod, credentials
        with self.session() as connection:
            view = query_view(connection)
            executed, purged, microseconds = query(connection, _STATE_SQL)[0]
        self.online = any(member.id == view.own_id and member.is_online for member in view.members)
        self.primary = self.online and view.writable
        self.executed, self.purged = GtidSet.parse(executed), GtidSet.parse(purged)
        self.now = from_microseconds(microseconds)

    @contextmanager
    def session(self) -> Iterator[Connection]:
        try:
            with (
                forward(self._api, self.pod, SERVER_PORT) as port,
                session(LOOPBACK, port, self._credentials, what=f"pod {self.pod}", timeout=10) as connection,
            ):
                yield connection
        except ToolError, ApiError:
            raise
        except StepError as error:
            raise ToolError(f"cannot read the binlogs of {self.pod}: {error}") from error

    def read(self, after: GtidSet, until: GtidSet) -> Generator[tuple[Transaction, BinlogReader]]:
        """Yield the transactions that are in `until` but not in `after`."""
        return self.select(after, until, Scanner.transactions)

    def select[Item: Transaction | Passed](
        self, after: GtidSet, until: GtidSet, items_of: Callable[[Scanner], Iterator[Item]]
    ) -> Generator[tuple[Item, BinlogReader]]:
        """Like `read`, with a function that yields an item for each transaction of a log."""
        missing = until - after
        if not (remaining := len(missing)):
            return
        with self.session() as connection:
            # The caller may stop reading for a long time, while it looks up a table definition.
            query(connection, "SET net_write_timeout = 3600")
            stream = request_binlog(connection, after, wait=False)
            with stream.long_timeout():
                for transaction in items_of(stream.reader):
                    if transaction.gtid in missing:
                        yield transaction, stream.reader
                        if not (remaining := remaining - 1):
                            return

    def start_of_file(self, is_too_late: Callable[[GtidSet], bool]) -> GtidSet:
        with self.session() as connection:
            return start_of_file(connection, is_too_late)

    def first_commit(self, after: GtidSet) -> datetime:
        """Return the commit time of the first transaction that is not in `after`, or `now` if there is none."""
        with closing(self.read(after, self.executed)) as transactions:
            return next((transaction.committed for transaction, _ in transactions), self.now)

    @cached_property
    def begin(self) -> datetime:
        """The time since which the binlogs are complete."""
        return self.first_commit(self.purged) if self.purged else EPOCH

    def catches_up(self, primary: BinlogServer) -> bool:
        """Wait briefly for the transactions that the primary had, and return whether this member has them."""
        with self.session() as connection:
            if not wait_for_gtids(connection, primary.executed, CATCH_UP_SECONDS):
                return False
        self.executed |= primary.executed
        return True


def online_members(api: UserClient, resource: Cluster) -> list[BinlogServer]:
    """Return the ONLINE members that respond. Raise StepError if there are none, or if a permission is missing."""
    credentials, members, problems = forwarded_root_login(api, resource), [], []
    for pod in api.servers(resource.name):
        try:
            members.append(BinlogServer(api, name_of(pod), credentials))
        except Forbidden:
            raise
        except StepError as error:
            problems.append(str(error))
    if not (online := [member for member in members if member.online]):
        raise ToolError(problems[0] if problems else f"{resource.name} has no ONLINE member. Run check-cluster.")
    return online


def choose(members: list[BinlogServer], shortfall: Callable[[BinlogServer], float]) -> BinlogServer:
    """Return the member whose binlogs lack the least. Prefer the primary, as a secondary's GTIDs may be shifted."""
    primary = next((member for member in members if member.primary), None)
    ranked = sorted(members, key=lambda member: (shortfall(member), not member.primary, member.pod))
    return next(member for member in ranked if primary is None or member is primary or member.catches_up(primary))

"""Searches the binlog archive, and the cluster's own binlogs for the transactions that the archive lacks."""

import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial

import click

from steps.backups.binlogs.archive.commit_times import DISORDER, is_ahead
from steps.backups.mirror.location import Location
from steps.clients.kube.errors import ApiError
from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.binlog.scanner import Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.own_keys import effective_labels
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from steps.core.terminal import unescaped
from tiphys.binlogs.cascades import CascadeWarnings
from tiphys.binlogs.ddl_log import Place
from tiphys.binlogs.definitions import Definitions
from tiphys.binlogs.live import LiveServer
from tiphys.binlogs.member_ddl import MemberDdl
from tiphys.binlogs.members import BinlogServer, choose, online_members
from tiphys.binlogs.reading import ArchiveReader, has_ddl
from tiphys.binlogs.row_search import LayoutFinder, RowSearch
from tiphys.binlogs.screening import Passed, screened
from tiphys.binlogs.summary import Summary, summarize
from tiphys.binlogs.table_layout import Layout
from tiphys.binlogs.window import Window
from tiphys.clients.location import open_location
from tiphys.clients.s3 import bucket_of
from tiphys.clients.user import UserClient, safe
from tiphys.errors import ToolError

MAX_LAG = timedelta(minutes=1)
"""An archive that ends longer ago than this is behind."""


@contextmanager
def open_sources(
    api: UserClient, name: str, endpoint: str | None, live: LiveServer | None, location: Location | None
) -> Iterator[Sources]:
    """Yield the sources of a cluster's transactions. Raise ToolError if neither of them can be read."""
    if location and location.parameters:
        with open_location(api, location, endpoint) as bucket:
            yield _ArchiveOnly(api, name, ArchiveReader(api, bucket, name, live, location.namespace))
        return
    with ExitStack() as stack:
        try:
            archive = ArchiveReader(api, stack.enter_context(bucket_of(api, endpoint)), name, live)
        except (ToolError, ApiError) as error:
            sources = Sources(api, name, None, str(error))
        else:
            sources = Sources(api, name, archive)
        yield sources


class Sources:
    """The archive, if it can be read, and the live cluster, which is contacted only if the archive is not enough.

    Attributes:
        end: The latest time that the sources cover.
        damage: Errors for the unreadable objects of the archive found so far.
    """

    def __init__(self, api: UserClient, name: str, archive: ArchiveReader | None, archive_problem: str = "") -> None:
        self._api, self._name, self._archive, self._archive_problem = api, name, archive, archive_problem
        self._cluster_problem, self._finders = "", dict[str, LayoutFinder]()
        self.damage = archive.damage if archive else []
        self.cascades = CascadeWarnings(lambda: self._members)
        if archive:
            archive.fallback = self._live_layout
        self._is_behind = True
        if archive and datetime.now(UTC) - archive.end <= MAX_LAG:
            self._is_behind = bool(self._resource and effective_labels(self._resource).get(BINLOGS_LABEL) != "on")
        if self._is_behind and self._members:
            self.end = max(member.now for member in self._members)
        elif archive:
            self.end = archive.end
        else:
            raise ToolError(f"{archive_problem.rstrip('.')}. {self._cluster_problem}")

    @cached_property
    def _resource(self) -> Cluster | None:
        try:
            return Cluster(self._api.get("innodbclusters", safe(self._name, "cluster")))
        except StepError as error:
            self._note_problem(error)
            return None

    @cached_property
    def _members(self) -> list[BinlogServer]:
        try:
            return online_members(self._api, self._resource) if self._resource else []
        except StepError as error:
            self._note_problem(error)
            return []

    def _note_problem(self, error: StepError) -> None:
        self._cluster_problem = f"The cluster's own binlogs cannot be read: {error}"

    def search(
        self, window: Window, found: Callable[[Summary], None], rows: RowSearch | None, screen: Screen | None = None
    ) -> list[str]:
        """Call `found` with the summary of each transaction in a time range, and return warnings.

        If `rows` is given, it receives each transaction's row events before `found` is called. If `screen` is
        given, the ordinary transactions that it does not show may be left out.
        """
        archive, begin, end = self._archive, window.begin, window.end
        if archive:
            begin = begin if begin < archive.begin else max(begin, archive.end - DISORDER)
            end = end if self._is_behind else min(end, archive.begin)
        if begin > end or not self._members:
            assert archive
            warnings = archive.warnings(window)
            archive.search(window, found, rows, screen)
            warnings += archive.disorder
            return warnings + [self._cluster_problem] * bool(self._resource and self._cluster_problem)
        warnings = []
        if archive and archive.overlaps(window):
            warnings = archive.gap_warnings(window)
            archive.search(window, found, rows, screen)
            warnings += archive.disorder
        member = choose(self._members, lambda member: max(member.begin, begin).timestamp())
        self._search_member(member, Window(begin, end, window.focus), found, rows, screen)
        if member.begin > begin and not (archive and archive.begin <= begin and member.begin <= archive.end):
            warnings.append(f"The cluster's own binlogs begin at {window.format(member.begin)}; older ones are purged.")
        if not member.primary:
            warnings.append(f"The GTIDs are those of {member.pod}, and could not be confirmed on the primary.")
        if not archive:
            warnings.append(f"Only the binlogs of {member.pod} were searched: {self._archive_problem}")
        return warnings

    def _search_member(
        self,
        member: BinlogServer,
        window: Window,
        found: Callable[[Summary], None],
        rows: RowSearch | None,
        screen: Screen | None,
    ) -> None:
        start = member.start_of_file(lambda preceding: member.first_commit(preceding) > window.begin - DISORDER)
        count, quiet, may_be_altered = len(member.executed - start), not sys.stderr.isatty(), True
        items_of = partial(screened, window=window, screen=screen)
        with (
            closing(member.select(start, member.executed, items_of)) as transactions,
            click.progressbar(
                transactions, count, label="Reading", file=unescaped(sys.stderr), hidden=quiet, update_min_steps=1000
            ) as bar,
        ):
            for transaction, reader in bar:
                gtid, committed = transaction.gtid, transaction.committed
                if is_ahead(committed, window.end) and not is_ahead(committed, member.now):
                    break
                if not window.begin <= committed <= window.end or (
                    self._archive and self._archive.has(gtid, committed)
                ):
                    may_be_altered = True
                    continue
                if isinstance(transaction, Passed):
                    continue
                if rows:
                    if may_be_altered:
                        rows.forget_layouts()
                    rows.begin(self._finder(member), Place(0, 0, gtid))
                found(summary := summarize(transaction, reader, LIVE_HISTORY, rows))
                may_be_altered = has_ddl(summary)

    def transaction(self, gtid: Gtid, rows: RowSearch, history: str | None) -> Summary:
        """Read one transaction. `history` selects the source if the GTID is ambiguous."""
        archive = None if history == LIVE_HISTORY else self._archive
        if archive and (history or archive.has(gtid) or not any(gtid in item.executed for item in self._members)):
            return archive.transaction(gtid, rows, history)
        if not self._members:
            raise ToolError(self._cluster_problem)
        member = choose(self._members, lambda member: gtid in member.purged or gtid not in member.executed)
        if gtid in member.purged:
            if archive:
                return archive.transaction(gtid, rows, history)
            raise ToolError(f"the cluster has purged {gtid} from its binlogs. See docs/which-recovery.md.")
        wanted = GtidSet.of([gtid]) & member.executed
        with closing(member.read(member.executed - wanted, member.executed)) as transactions:
            for transaction, reader in transactions:
                rows.begin(self._finder(member), Place(0, 0, gtid))
                return summarize(transaction, reader, LIVE_HISTORY, rows)
        raise ToolError(f"{self._name} has not executed {gtid}. Copy the GTID from `tiphys binlogs list`.")

    def _live_layout(self, name: Name, logged: Layout, place: Place) -> Layout:
        members = [member for member in self._members if place.gtid in member.executed - member.purged]
        if not members:
            return logged
        return self._finder(min(members, key=lambda member: not member.primary))(name, logged, place)

    def _finder(self, member: BinlogServer) -> LayoutFinder:
        if member.pod not in self._finders:
            self._finders[member.pod] = Definitions(MemberDdl(member), lambda *_: None).layout
        return self._finders[member.pod]


class _ArchiveOnly(Sources):
    """An archive from elsewhere. A local cluster with the same name may be unrelated to it."""

    @cached_property
    def _resource(self) -> Cluster | None:
        self._cluster_problem = "With --from-bucket or --from-namespace, only the archive is read."
        return None

"""Reads a cluster's binlog archive from the user's machine. The cluster does not need to exist."""

import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from functools import cached_property, partial
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from steps.backups.binlogs.archive.bundles import Fetched
from steps.backups.binlogs.archive.commit_times import own_time, steps_back
from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive, Piece, iso
from steps.backups.binlogs.archive.incomplete import lenient_archives_of
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.piece_file import open_file, open_piece
from steps.backups.binlogs.archive.prefetch import fetch_pieces
from steps.backups.binlogs.time_search import TimeSearch
from steps.backups.catalog.listing import finished_backups
from steps.backups.encryption import Keyring, plain_refusal
from steps.backups.key_policy import accepted
from steps.clients.mysql.binlog.scanner import Screen
from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from steps.clients.s3.bucket import Bucket
from steps.core.terminal import unescaped
from tiphys.binlogs.ddl_log import DdlLog, Place
from tiphys.binlogs.definitions import Definitions
from tiphys.binlogs.filters import ROW_KINDS
from tiphys.binlogs.live import LiveServer
from tiphys.binlogs.row_search import LayoutFinder, RowSearch
from tiphys.binlogs.screening import Passed, screened
from tiphys.binlogs.summary import Summary, summarize
from tiphys.binlogs.table_layout import Layout
from tiphys.binlogs.window import Window
from tiphys.clients.keyring import read_keyring, uses_key
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError

HOW_TO_ARCHIVE = 'To archive a cluster\'s binlogs, add the label tiphys.dev/binlogs: "on".'
_LONG_SEARCH_PIECES = 1000
"""Number of extra pieces from which it pays to read the backups, in order to limit a search."""


def archived_clusters(bucket: Bucket, namespace: str) -> list[str]:
    return sorted(bucket.folders(f"{FOLDER}/{namespace}/"))


def read_extents(bucket: Bucket, namespace: str, cluster: str) -> tuple[list[Extent], list[str]]:
    """Return a cluster's readable binlog histories, newest first, and the errors from any damaged histories."""
    extents, damage = [], list[str]()
    with _collecting_damage(damage):
        for archive in lenient_archives_of(bucket, namespace, cluster, damage):
            with _collecting_damage(damage):
                extents.append(archive.extent())
    return extents, damage + [problem for extent in extents for problem in (extent.damage, extent.shortfall) if problem]


def no_archive(bucket: Bucket, namespace: str, cluster: str) -> ToolError:
    others = ", ".join(name for name in archived_clusters(bucket, namespace) if name != cluster) or "none"
    return ToolError(f"{namespace}/{cluster} has no binlog archive; clusters that have one: {others}. {HOW_TO_ARCHIVE}")


class ArchiveReader:
    """Reads all binlog histories that are archived under one cluster name.

    Damaged files in the archive are skipped, so that the rest can still be searched.

    Attributes:
        begin: The earliest time that the archive covers.
        end: The latest time that the archive covers.
        damage: Errors for the unreadable objects found so far.
        disorder: A warning about the first jump of the commit times that the last search passed, if any.
        fallback: Looks up the column names that the current history and the backups lack.
    """

    def __init__(
        self, api: UserClient, bucket: Bucket, cluster: str, live: LiveServer | None = None, namespace: str = ""
    ) -> None:
        namespace = namespace or api.namespace
        if cluster not in archived_clusters(bucket, namespace):
            raise no_archive(bucket, namespace, cluster)
        extents, self.damage = read_extents(bucket, namespace, cluster)
        if not extents:
            raise ToolError(self.damage[0]) if self.damage else no_archive(bucket, namespace, cluster)
        self._api, self._extents = api, extents[::-1]
        # A history that stops early is complete up to there, so a search only warns about it.
        self._shortfalls = [extent.shortfall for extent in extents if extent.shortfall]
        self.damage = [problem for problem in self.damage if problem not in self._shortfalls]
        self._definitions = {
            extent.archive.history.id: Definitions(DdlLog(extent, self._keyring_for), self._keyring_of, live)
            for extent in extents
        }
        self.disorder: list[str] = []
        self._bucket = bucket
        self.fallback: LayoutFinder | None = None
        self.begin = min(extent.begin for extent in extents)
        self.end = max(extent.complete_until for extent in extents)

    def warnings(self, window: Window) -> list[str]:
        """Return warnings about the parts of a time range that the binlog archive does not cover."""
        warnings = self.gap_warnings(window)
        if not any(extent.begin <= window.begin and window.end <= extent.complete_until for extent in self._extents):
            warnings.append(f"The archive covers only {self._coverage(window)}.")
        return warnings

    def gap_warnings(self, window: Window) -> list[str]:
        return self._shortfalls + [
            f"The archive has a gap: {gap}."
            for extent in self._overlapping(window)
            for gap in extent.last.gaps
            if gap.after <= window.end and gap.found >= window.begin
        ]

    def overlaps(self, window: Window) -> bool:
        return any(extent.begin <= window.end and window.begin <= _latest_date(extent) for extent in self._extents)

    def has(self, gtid: Gtid, committed: datetime | None = None) -> bool:
        """Return whether a transaction is archived. Its commit time excludes the histories that had ended by then."""
        return any(
            gtid in extent.last.known
            and gtid not in extent.first.before
            and not any(gtid in gap.gtids for gap in extent.last.gaps)
            for extent in self._extents
            if committed is None or committed <= _latest_date(extent)
        )

    def search(
        self,
        window: Window,
        found: Callable[[Summary], None],
        rows: RowSearch | None = None,
        screen: Screen | None = None,
    ) -> None:
        """Call `found` with the summary of each transaction in a time range, in commit order.

        If `rows` is given, it receives each transaction's row events before `found` is called. If `screen` is
        given, the ordinary transactions that it does not show may be left out.
        """
        expected = None
        for archive, (piece, content) in self._pieces(window):
            keyring = self._keyring_for(piece)
            history = archive.history.id
            count = len(piece.gtids)
            with _collecting_damage(self.damage), open_piece(archive.bucket, piece, keyring, content) as reader:
                for position, transaction in enumerate(screened(reader, window, screen)):
                    if not window.begin <= transaction.committed <= window.end:
                        expected = None
                        continue
                    follows = expected in ((history, piece.number, position > 0), (history, piece.number - 1, False))
                    if rows and not follows:
                        # Discard the cached table layouts, because DDL may have run since they were read.
                        rows.forget_layouts()
                    is_last = position + 1 == count
                    if isinstance(transaction, Passed):
                        expected = (history, piece.number, not is_last)
                        continue
                    if rows:
                        rows.begin(partial(self._layout, archive), Place(piece.number, position, transaction.gtid))
                    found(summary := summarize(transaction, reader, history, rows))
                    expected = None if has_ddl(summary) else (history, piece.number, not is_last)

    def transaction(self, gtid: Gtid, rows: RowSearch, history: str | None = None) -> Summary:
        """Read one transaction from the archive, using a binary search of the binlog files' manifests to find it.

        Raises:
            ToolError: The transaction is not archived, or it is in several binlog histories and `history` is not set.
        """
        extent = self._extent_with(gtid, history)
        archive = extent.archive
        piece = archive.piece(extent.find(lambda piece: gtid in piece.known))
        if gtid not in piece.gtids:
            # `find` can return the wrong binlog file if the manifest of the preceding file is damaged.
            # Read the manifest of the preceding binlog file, so that any damage to it raises an error.
            archive.piece(piece.number - 1)
            raise ToolError(f"the manifest that lists {gtid} is damaged. Run `tiphys binlogs status`.")
        with open_piece(archive.bucket, piece, self._keyring_for(piece)) as reader:
            for position, transaction in enumerate(reader.transactions()):
                if transaction.gtid == gtid:
                    rows.begin(partial(self._layout, archive), Place(piece.number, position, gtid))
                    return summarize(transaction, reader, archive.history.id, rows)
        raise ToolError(f"{piece.file} does not contain {gtid}, although its manifest lists it")

    def _layout(self, archive: Archive, name: Name, logged: Layout, place: Place) -> Layout:
        layout = self._definitions[archive.history.id].layout(name, logged, place)
        is_current = archive is self._extents[-1].archive and not archive.history.ended_by
        if not layout.source and self.fallback and is_current and (live := self.fallback(name, logged, place)).source:
            return live
        return layout

    def _extent_with(self, gtid: Gtid, history: str | None) -> Extent:
        extents = {extent.archive.history.id: extent for extent in self._extents}
        if history is not None and history not in extents:
            raise ToolError(f"there is no binlog history {history}. The histories are: {', '.join(extents)}.")
        extents = {history: extents[history]} if history else extents
        gaps = {name: gap for name, extent in extents.items() for gap in extent.last.gaps if gtid in gap.gtids}
        holders = [name for name, item in extents.items() if gtid in item.last.known - item.first.before]
        holders = [name for name in holders if name not in gaps]
        if len(holders) == 1:
            return extents[holders[0]]
        if holders:
            raise ToolError(f"{gtid} is in the binlog histories {' and '.join(holders)}. Select one with --history.")
        if gaps:
            raise ToolError(f"{gtid} was never archived. The archive has a gap: {next(iter(gaps.values()))}.")
        if older := next((extent for extent in extents.values() if gtid in extent.first.before), None):
            raise ToolError(f"{gtid} is older than the archive, which begins at {iso(older.begin)}.")
        raise ToolError(
            f"{gtid} is not in the archive, which ends at {iso(self.end)}. If it was just committed, try again in a "
            "few seconds. Otherwise check the cluster name, and copy the GTID from `tiphys binlogs list`."
        )

    def export(self, window: Window, folder: Path) -> list[Piece]:
        """Write the archived binlog files that overlap a time range to `folder`, with names that sort in commit order.

        Raises:
            ToolError: The folder is not empty or not writable. No exported files are left in it.
        """
        exported: dict[Path, Piece] = {}
        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            if any(folder.iterdir()):
                raise ToolError(f"{folder} is not empty. Specify a new or empty folder.")
            with TemporaryDirectory(dir=folder, prefix="incomplete-") as staging:
                for archive, (piece, content) in self._pieces(window):
                    path = Path(staging, Path(f"{archive.history.id}-{piece.number:010d}.binlog").name)
                    path.touch(0o600)
                    keyring = self._keyring_for(piece)
                    with _collecting_damage(self.damage), open_file(archive.bucket, piece, keyring, content) as source:
                        with path.open("wb") as target:
                            shutil.copyfileobj(source, target)
                        exported[path] = piece
                for path in exported:
                    path.rename(folder / path.name)
        except OSError as error:
            raise ToolError(f"cannot write to {folder}: {error.strerror}. Specify a different folder.") from error
        return list(exported.values())

    def _overlapping(self, window: Window) -> list[Extent]:
        extents = [
            extent for extent in self._extents if extent.begin <= window.end and window.begin <= _latest_date(extent)
        ]
        if not extents:
            problem = (
                f"nothing is archived from {window}. Check the time zone. The archive covers {self._coverage(window)}."
            )
            raise ToolError(" ".join([problem, *self._shortfalls, *self.damage]))
        return extents

    def _coverage(self, window: Window) -> str:
        return " and ".join(str(Window(extent.begin, extent.complete_until, window.focus)) for extent in self._extents)

    def _pieces(self, window: Window) -> Iterator[tuple[Archive, Fetched]]:
        def overlaps(piece: Piece) -> bool:
            return bool(piece.first_commit and piece.first_commit <= window.end and own_time(piece) >= window.begin)

        self.disorder = []
        for extent in self._overlapping(window):
            numbers = self._numbers(extent, window)
            quiet = not sys.stderr.isatty()
            previous = None
            with (
                closing(fetch_pieces(extent.archive, numbers, overlaps)) as fetched,
                click.progressbar(
                    fetched, len(numbers), label="Reading", file=unescaped(sys.stderr), hidden=quiet
                ) as bar,
            ):
                for item in bar:
                    if isinstance(item, DamagedArchive):
                        self.damage.append(str(item))
                        continue
                    if previous and steps_back(previous, item.piece) and not self.disorder:
                        self.disorder.append(
                            f"The commit times of {previous.gtids | item.piece.gtids} are out of order. A transaction "
                            "is listed under its recorded time, so use `tiphys binlogs show` for these."
                        )
                    previous = item.piece
                    if overlaps(item.piece):
                        yield extent.archive, item

    def _numbers(self, extent: Extent, window: Window) -> range:
        # Include the last binlog file before the time range, so that a damaged manifest there is reported.
        first = max(extent.find(lambda piece: piece.newest >= window.begin) - 1, extent.first.number)
        last = min(extent.find(lambda piece: piece.newest > window.end), extent.last.number)
        furthest = last
        with suppress(DamagedArchive):
            furthest = max(last, _last_after_jump(extent, last, window.end))
        if furthest - last < _LONG_SEARCH_PIECES:
            return range(first, furthest + 1)
        limits = TimeSearch(extent, finished_backups(self._bucket, extent.archive.history.cluster)).numbers(
            window.begin, window.end
        )
        return range(max(first, limits.start), min(furthest + 1, max(last + 1, limits.stop)))

    def _keyring_for(self, piece: Piece) -> Keyring | None:
        return self._keyring_of(f"The binlog {piece.file}", bool(piece.stored.get("encryption")))

    def _keyring_of(self, name: str, is_encrypted: bool) -> Keyring | None:
        """Return the keys for a binlog or a backup. Raise Refused if it is not encrypted, but must be."""
        if is_encrypted:
            return self._keyring
        if self._refuses_plain:
            raise plain_refusal(name, "Choose a later period. If you trust it, add --accept unencrypted.")
        return None

    @cached_property
    def _refuses_plain(self) -> bool:
        return not accepted() and uses_key(self._api)

    @cached_property
    def _keyring(self) -> Keyring | None:
        return read_keyring(self._api, "the archive is encrypted")


def _latest_date(extent: Extent) -> datetime:
    return max(extent.complete_until, extent.last.newest)


def _last_after_jump(extent: Extent, first_late: int, end: datetime) -> int:
    """Return the last piece that can be from before `end`, if `first_late` is later only because a clock jumped."""
    archive = extent.archive
    jumped_after = archive.piece(first_late - 1).newest if first_late > extent.first.number else archive.history.created
    jumped_to = archive.piece(first_late).newest
    return min(extent.find(lambda piece: piece.newest - jumped_to > end - jumped_after), extent.last.number)


def has_ddl(summary: Summary) -> bool:
    return any(change.kind not in ROW_KINDS for change in summary.changes)


@contextmanager
def _collecting_damage(damage: list[str]) -> Iterator[None]:
    try:
        yield
    except DamagedArchive as error:
        damage.append(str(error))

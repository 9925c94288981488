"""One history in the bucket, below ``binlogs/NAMESPACE/CLUSTER/ID/``.

    history.json                              whose it is
    status.json                               the archiver's last word
    start.json                                the first piece that pruning has kept; older ones do not count
    pieces/0000012/345.json                   manifest of piece 12345; a piece exists once this does
    files/0000012/345-RANDOM.binlog.zst       its events
    bundles/0000012/300.json.zst              a copy of the manifests and small files of pieces 12300 to 12399

A manifest is written only where there is none yet, so of two archivers one wins each number.
"""

from __future__ import annotations

import re
import secrets
from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from steps.binlogs.documents import FOLDER, DamagedArchive, Document, History, Piece, Status, T, decode, encode
from steps.dumps.encryption import Cipher
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.inventory import list_page
from steps.s3.parallel import map_ahead
from steps.s3.retry import ObjectArchived

HISTORY, STATUS, START = "history.json", "status.json", "start.json"
_PIECES_PER_FOLDER = 1000
_RECENT_PIECES = 100
_TIME_LENGTH = len("YYYYMMDD-HHMMSS")
_PIECE_KEY = re.compile(r".*/\d{7}/\d{3}(\.json|-[0-9a-f]+\.binlog\.zst)")


class Start(NamedTuple):
    """How far a history is pruned.

    Attributes:
        piece: The first piece that counts.
        deleted_before: The objects of all pieces before this one are deleted.
    """

    piece: int = 0
    deleted_before: int = 0


@dataclass(frozen=True)
class Archive:
    """Reads and writes the objects of one history."""

    bucket: Bucket
    history: History

    @property
    def prefix(self) -> str:
        """What all its keys begin with."""
        return f"{FOLDER}/{self.history.name}/"

    def key_prefix(self, kind: str, number: int) -> str:
        """Return how a piece's key in the folder `kind` begins. The keys of earlier pieces sort before it."""
        return f"{self.prefix}{kind}/{_path(number)}"

    def manifest_key(self, number: int) -> str:
        """Return the key of a piece's manifest."""
        return f"{self.key_prefix('pieces', number)}.json"

    def new_file_key(self, number: int) -> str:
        """Return a key for a piece's file that no other archiver takes."""
        return f"{self.key_prefix('files', number)}-{secrets.token_hex(4)}.binlog.zst"

    def save_history(self) -> None:
        """Make the history known to readers; its first piece must be there."""
        self.bucket.put(self.prefix + HISTORY, encode(self.history.document()))

    def save_status(self, status: Status) -> None:
        """Write the archiver's status."""
        self.bucket.put(self.prefix + STATUS, encode(status.document()))

    def save_start(self, number: int, deleted_before: int = 0) -> None:
        """Make readers ignore the pieces before this one, so that those can be deleted in any order."""
        self.bucket.put(self.prefix + START, encode({"piece": number, "deletedBefore": deleted_before}))

    def append(self, piece: Piece, cipher: Cipher | None = None) -> None:
        """Write a piece's manifest.

        Raises:
            ObjectExists: another archiver has written a piece of this number.
        """
        content = encode(piece.document())
        self.bucket.put_new(self.manifest_key(piece.number), cipher.seal_manifest(content) if cipher else content)

    def piece(self, number: int) -> Piece:
        """Return a piece's manifest.

        Raises:
            DamagedArchive: it is missing, damaged or in an archive storage class.
        """
        key = self.manifest_key(number)
        try:
            return _read(self.bucket, key, Piece.parse)
        except ObjectNotFound:
            raise DamagedArchive(
                f"The binlog archive lacks {key}: put it back from a copy of the bucket, or make a new backup."
            ) from None

    def pieces(self, numbers: range) -> Iterator[Piece]:
        """Yield manifests in order, reading several at a time."""
        return map_ahead(self.piece, numbers)

    def extent(self) -> Extent:
        """Return how far the history goes now; this takes a few requests however long it is.

        Unreadable manifests at its beginning are left out, so that they affect only the backups that need them.
        """
        status = self.status()  # first, so that the pieces hold all that it promises
        while True:
            start = self.start().piece
            try:
                last = self.piece(self.last_number(max(start, status.piece if status else 0)))
                first, damage = self.first_readable(start, last.number)
            except DamagedArchive as error:
                if self.start().piece == start:  # otherwise it was pruned meanwhile
                    raise DamagedArchive(f"{error} A new archive begins once {self.prefix} is moved away.") from error
            else:
                if first.number == start or self.start().piece == start:
                    return Extent(self, first, last, status, damage)

    def start(self) -> Start:
        """Return how far the history is pruned; not at all if that is unknown."""
        with suppress(ObjectNotFound, DamagedArchive):
            return _read(
                self.bucket, self.prefix + START, lambda one: Start(int(one["piece"]), int(one.get("deletedBefore", 0)))
            )
        return Start()

    def status(self) -> Status | None:
        """Return the archiver's status; None if it is missing or damaged, in which case the archiver replaces it."""
        with suppress(ObjectNotFound, DamagedArchive):
            return _read(self.bucket, self.prefix + STATUS, Status.parse)
        return None

    def last_number(self, at_least: int) -> int:
        """Return the number of the newest piece, given one that is known to have been written."""
        prefix = f"{self.prefix}pieces/"
        # From there on only: in a versioned bucket, pruning leaves delete markers that a listing has to skip.
        page = list_page(self.bucket, prefix, self.manifest_key(at_least), _RECENT_PIECES)
        if len(page) == _RECENT_PIECES:
            return max([at_least, *self._numbers_in(sorted(self.bucket.folders(prefix), reverse=True))])
        return max([at_least, *(piece_number(one.key) for one in page if is_piece_key(one.key))])

    def first_readable(self, start: int, last: int) -> tuple[Piece, str]:
        """Return the first readable manifest from `start` on, and the error of one before it that is still stored.

        Raises:
            DamagedArchive: none up to `last` can be read.
        """

        def is_readable(number: int) -> bool:
            with suppress(DamagedArchive):
                return bool(self.piece(number))
            return False

        with suppress(DamagedArchive):
            return self.piece(start), ""
        page = list_page(self.bucket, f"{self.prefix}pieces/", self.key_prefix("pieces", start), 1)
        stored = next((piece_number(one.key) for one in page if is_piece_key(one.key)), start)
        try:
            return self.piece(stored), ""
        except DamagedArchive as error:
            return self.piece(gallop(range(stored, last), is_readable)), str(error)

    def _numbers_in(self, folders: list[str]) -> list[int]:
        """Return the pieces of the first folder that has any."""
        listings = (self.bucket.keys(f"{self.prefix}pieces/{folder}/") for folder in folders)
        return next(filter(None, ([piece_number(key) for key in keys if is_piece_key(key)] for keys in listings)), [])


@dataclass(frozen=True)
class Extent:
    """A history as it was at one look: its oldest and newest piece, and the archiver's status.

    Attributes:
        damage: Why pieces before `first` cannot be read; empty if there are none.
    """

    archive: Archive
    first: Piece
    last: Piece
    status: Status | None
    damage: str = ""

    @property
    def begin(self) -> datetime:
        """The earliest moment that the archive reaches."""
        return self.first.first_commit or self.first.newest

    @property
    def complete_until(self) -> datetime:
        """The latest moment that the archive reaches."""
        return max(self.last.newest, self.status.complete_until) if self.status else self.last.newest

    def find(self, reached: Callable[[Piece], bool]) -> int:
        """Return the number of the first piece from which on `reached` holds; one beyond the last if it never does.

        A damaged manifest counts as its predecessor, so that it is only in the way of those who need that piece.
        """

        def probe(number: int) -> bool:
            for readable in range(number, self.first.number, -1):
                with suppress(DamagedArchive):
                    return reached(self.archive.piece(readable))
            return reached(self.first)

        return bisect_left(range(self.last.number + 1), True, lo=self.first.number, key=probe)


def archives_of(bucket: Bucket, namespace: str, cluster: str, damage: list[str] | None = None) -> list[Archive]:
    """Return the histories of a cluster's name, the newest first.

    An older history whose description cannot be read is left out, and its error is appended to `damage`.

    Raises:
        DamagedArchive: the newest one's description cannot be read. An older history must not pass for the current one.
    """
    found: list[Archive] = []
    for folder in sorted(bucket.folders(prefix := f"{FOLDER}/{namespace}/{cluster}/"), reverse=True):
        try:
            found.append(read_archive(bucket, f"{prefix}{folder}/"))
        except ObjectNotFound:
            pass  # it is being begun, or removed
        except DamagedArchive as error:
            # A folder's name begins with the time of its creation.
            if not any(one.history.id[:_TIME_LENGTH] > folder[:_TIME_LENGTH] for one in found):
                raise
            if damage is not None:
                damage.append(str(error))
    return sorted(found, key=lambda archive: archive.history.created, reverse=True)


def read_archive(bucket: Bucket, prefix: str) -> Archive:
    """Return the history in a folder.

    Raises:
        ObjectNotFound: it is being begun, or removed.
        DamagedArchive: its description cannot be read.
    """
    return Archive(bucket, _read(bucket, prefix + HISTORY, History.parse))


def gallop(numbers: range, reached: Callable[[int], bool]) -> int:
    """Return the first number from which on `reached` holds, else `numbers.stop`.

    Unlike a bisection, its cost depends only on how far that number is from the start.
    """
    low, step = numbers.start, 1
    while (probe := low + step - 1) < numbers.stop and not reached(probe):
        low, step = probe + 1, 2 * step
    return low + bisect_left(range(low, min(probe, numbers.stop)), True, key=reached)


def is_piece_key(key: str) -> bool:
    """Tell a piece's manifest or file from what somebody else put beside it."""
    return _PIECE_KEY.fullmatch(key) is not None


def piece_number(key: str) -> int:
    """Return which piece a manifest or a file belongs to."""
    *_, folder, name = key.split("/")
    return int(folder) * _PIECES_PER_FOLDER + int(name[:3])


def _read(bucket: Bucket, key: str, parse: Callable[[Document], T]) -> T:
    try:
        return decode(key, bucket.get(key), parse)
    except ObjectArchived as error:
        raise DamagedArchive(str(error)) from error


def _path(number: int) -> str:
    return "{:07d}/{:03d}".format(*divmod(number, _PIECES_PER_FOLDER))

"""One history in the bucket, below ``binlogs/NAMESPACE/CLUSTER/ID/``.

    history.json                              whose it is
    status.json                               the archiver's last word
    start.json                                the first piece that pruning has kept; older ones do not count
    pieces/0000012/345.json                   manifest of piece 12345; a piece exists once this does
    files/0000012/345-RANDOM.binlog.zst       its events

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

from steps.binlogs.documents import FOLDER, DamagedArchive, History, Piece, Status, decode, encode
from steps.dumps.encryption import Cipher
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.parallel import map_ahead

HISTORY, STATUS, START = "history.json", "status.json", "start.json"
_PIECES_PER_FOLDER = 1000
_PIECE_KEY = re.compile(r".*/\d{7}/\d{3}(\.json|-[0-9a-f]+\.binlog\.zst)")


@dataclass(frozen=True)
class Archive:
    """Reads and writes the objects of one history."""

    bucket: Bucket
    history: History

    @property
    def prefix(self) -> str:
        """What all its keys begin with."""
        return f"{FOLDER}/{self.history.name}/"

    def manifest_key(self, number: int) -> str:
        """Return the key of a piece's manifest."""
        return f"{self.prefix}pieces/{_path(number)}.json"

    def new_file_key(self, number: int) -> str:
        """Return a key for a piece's file that no other archiver takes."""
        return f"{self.prefix}files/{_path(number)}-{secrets.token_hex(4)}.binlog.zst"

    def save_history(self) -> None:
        """Make the history known to readers; its first piece must be there."""
        self.bucket.put(self.prefix + HISTORY, encode(self.history.document()))

    def save_status(self, status: Status) -> None:
        """Write the archiver's status."""
        self.bucket.put(self.prefix + STATUS, encode(status.document()))

    def save_start(self, number: int) -> None:
        """Make readers ignore the pieces before this one, so that those can be deleted in any order."""
        self.bucket.put(self.prefix + START, encode({"piece": number}))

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
            DamagedArchive: it is missing or damaged.
        """
        key = self.manifest_key(number)
        try:
            return decode(key, self.bucket.get(key), Piece.parse)
        except ObjectNotFound:
            raise DamagedArchive(
                f"The binlog archive lacks {key}: put it back from a copy of the bucket, or make a new backup."
            ) from None

    def pieces(self, numbers: range) -> Iterator[Piece]:
        """Yield manifests in order, reading several at a time."""
        return map_ahead(self.piece, numbers)

    def extent(self) -> Extent:
        """Return how far the history goes now; this takes a few requests however long it is."""
        while True:
            start = self._start()
            try:
                return self._extent_from(start)
            except DamagedArchive as error:
                if self._start() == start:  # otherwise it was pruned meanwhile
                    raise DamagedArchive(f"{error} A new archive begins once {self.prefix} is moved away.") from error

    def _start(self) -> int:
        key = self.prefix + START
        try:
            return decode(key, self.bucket.get(key), lambda document: int(document["piece"]))
        except (ObjectNotFound, DamagedArchive):
            return 0

    def _extent_from(self, start: int) -> Extent:
        status, key = None, self.prefix + STATUS
        # First, so that the pieces hold all that it promises. The archiver replaces a damaged one.
        with suppress(ObjectNotFound, DamagedArchive):
            status = decode(key, self.bucket.get(key), Status.parse)
        folders = sorted(self.bucket.folders(f"{self.prefix}pieces/"))
        first = max(start, min(self._numbers_in(folders), default=0))
        last = max([*self._numbers_in(folders[::-1]), status.piece if status else 0])
        return Extent(self, self.piece(first), self.piece(last), status)

    def _numbers_in(self, folders: list[str]) -> list[int]:
        """Return the pieces of the first folder that has any."""
        listings = (self.bucket.keys(f"{self.prefix}pieces/{folder}/") for folder in folders)
        return next(filter(None, ([piece_number(key) for key in keys if is_piece_key(key)] for keys in listings)), [])


@dataclass(frozen=True)
class Extent:
    """A history as it was at one look: its oldest and newest piece, and the archiver's status."""

    archive: Archive
    first: Piece
    last: Piece
    status: Status | None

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


def archives_of(bucket: Bucket, namespace: str, cluster: str) -> list[Archive]:
    """Return the histories of a cluster's name, the newest first."""
    found = []
    for folder in bucket.folders(prefix := f"{FOLDER}/{namespace}/{cluster}/"):
        with suppress(ObjectNotFound):  # it is being begun, or removed
            found.append(read_archive(bucket, f"{prefix}{folder}/"))
    return sorted(found, key=lambda archive: archive.history.created, reverse=True)


def read_archive(bucket: Bucket, prefix: str) -> Archive:
    """Return the history in a folder.

    Raises:
        ObjectNotFound: it is being begun, or removed.
        DamagedArchive: its description cannot be read.
    """
    return Archive(bucket, decode(prefix + HISTORY, bucket.get(prefix + HISTORY), History.parse))


def is_piece_key(key: str) -> bool:
    """Tell a piece's manifest or file from what somebody else put beside it."""
    return _PIECE_KEY.fullmatch(key) is not None


def piece_number(key: str) -> int:
    """Return which piece a manifest or a file belongs to."""
    *_, folder, name = key.split("/")
    return int(folder) * _PIECES_PER_FOLDER + int(name[:3])


def _path(number: int) -> str:
    return "{:07d}/{:03d}".format(*divmod(number, _PIECES_PER_FOLDER))

"""Storage layout of one binlog history, under ``binlogs/NAMESPACE/CLUSTER/ID/`` in the bucket.

    history.json                              the cluster that the history belongs to
    status.json                               the archiver's latest status
    start.json                                the first piece that pruning kept; older pieces are ignored
    pieces/0000012/345.json                   manifest of piece 12345; a piece exists once its manifest does
    files/0000012/345-RANDOM.binlog.zst       events of piece 12345
    bundles/0000012/300.json.zst              a copy of the manifests and small files of pieces 12300 to 12399
    history.json.continued                    only under a prefix: the earlier pieces were stored without the prefix

Manifests are never overwritten, so if two archivers run, only one of them can write each piece number.
"""

import re
import secrets
from bisect import bisect_left
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from steps.backups.binlogs.archive.commit_times import archive_end, archived_by, is_ahead
from steps.backups.binlogs.archive.documents import (
    FOLDER,
    DamagedArchive,
    Document,
    History,
    MissingManifest,
    Piece,
    Status,
    decode,
    encode,
    iso,
)
from steps.backups.encryption import Cipher
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_page
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectArchived, ObjectNotFound
from steps.clients.s3.upload import Upload

HISTORY, STATUS, START = "history.json", "status.json", "start.json"
CONTINUED = f"{HISTORY}.continued"
"""Name of the object that marks a binlog history as started outside the bucket's key prefix and continued under it.

The name begins with `history.json`, so a single S3 listing finds both that file and the marker.
"""
_PIECES_PER_FOLDER = 1000
_RECENT_PIECES = 100
_TIME_LENGTH = len("YYYYMMDD-HHMMSS")
_PIECE_KEY = re.compile(r".*/\d{7}/\d{3}(\.json|-[0-9a-f]+\.binlog\.zst)")


class Start(NamedTuple):
    """The pruning position of a binlog history.

    Attributes:
        piece: Number of the first retained piece.
        deleted_before: The objects of all pieces before this number have been deleted.
    """

    piece: int = 0
    deleted_before: int = 0


@dataclass(frozen=True)
class Archive:
    """Reads and writes the objects of one binlog history."""

    bucket: Bucket
    history: History

    @property
    def prefix(self) -> str:
        return f"{FOLDER}/{self.history.name}/"

    def key_prefix(self, kind: str, number: int) -> str:
        """Return the start of a binlog piece's S3 key in the folder `kind`. Keys sort in the order of piece numbers."""
        return f"{self.prefix}{kind}/{_path(number)}"

    def manifest_key(self, number: int) -> str:
        return f"{self.key_prefix('pieces', number)}.json"

    def new_file_key(self, number: int) -> str:
        """Return a key for a binlog piece's file, with a random suffix so that concurrent archivers do not collide."""
        return f"{self.key_prefix('files', number)}-{secrets.token_hex(4)}.binlog.zst"

    def save_history(self) -> None:
        """Make the binlog history visible to readers. Its first binlog piece must already have been written."""
        self.bucket.put(self.prefix + HISTORY, encode(self.history.document()))

    def save_status(self, status: Status) -> None:
        self.bucket.put(self.prefix + STATUS, encode(status.document()))

    def save_start(self, number: int, deleted_before: int = 0) -> None:
        """Record `number` as the first retained binlog piece.

        Readers then ignore all earlier pieces, which can therefore be deleted in any order.
        """
        content = encode({"piece": number, "deletedBefore": deleted_before})
        self.bucket.holder(self.prefix + HISTORY).put(self.prefix + START, content)

    def continue_under_prefix(self) -> None:
        """Prepare to continue a binlog history under the bucket's configured key prefix.

        This applies only to a history that was written without the prefix. Its `history.json` and its newest binlog
        piece are copied under the prefix. The copies form a valid history even if the unprefixed objects become
        inaccessible.
        """
        bucket = self.bucket
        if bucket.unprefixed is None or self.prefix + HISTORY in bucket.own.keys(self.prefix + HISTORY):
            return
        last = self.extent().last
        if last.file:
            # Skip copying the newest binlog file if it is missing or inaccessible, so that archiving can continue.
            with suppress(ObjectNotFound, ObjectArchived):
                _copy_to_prefix(bucket, last.file)
        _copy_to_prefix(bucket, self.manifest_key(last.number))
        bucket.put(self.prefix + CONTINUED, b"")
        _copy_to_prefix(bucket, self.prefix + HISTORY)

    def append(self, piece: Piece, cipher: Cipher | None = None) -> None:
        """Write a binlog piece's manifest. Raise ObjectExists if another archiver has already used its number."""
        content = encode(piece.document())
        self.bucket.put_new(self.manifest_key(piece.number), cipher.seal_manifest(content) if cipher else content)

    def piece(self, number: int) -> Piece:
        """Return a binlog piece's manifest. Raise DamagedArchive if it is missing, damaged or in archival storage."""
        key = self.manifest_key(number)
        try:
            return _read(self.bucket, key, Piece.parse)
        except ObjectNotFound:
            raise MissingManifest(
                f"The binlog archive is missing {key}. Restore it from a copy of the bucket, or create a new backup."
            ) from None

    def pieces(self, numbers: range) -> Iterator[Piece]:
        """Yield manifests in order, reading several at a time."""
        return map_ahead(self.piece, numbers)

    def extent(self) -> Extent:
        """Return the range of pieces and times that the binlog history covers. This takes only a few S3 requests.

        Unreadable manifests at the start are skipped, so that they affect only the backups that need them.
        """
        # Read the archiver's status before the manifests, so that the status is never newer than the last manifest.
        status = self.status()
        while True:
            start = self.start().piece
            try:
                last = self.piece(self.last_number(max(start, status.piece if status else 0)))
                first, damage = self.first_readable(start, last.number)
            except DamagedArchive as error:
                # A manifest may be missing only because a concurrent prune run has just deleted it.
                # If pruning has moved the start of the archive, retry instead of failing.
                if self.start().piece == start:
                    raise DamagedArchive(
                        f"{error} To start a new archive, move {self.prefix} to another location."
                    ) from error
            else:
                if first.number == start or self.start().piece == start:
                    return Extent(self, first, last, status, damage)

    def start(self) -> Start:
        """Return the position up to which the archive has been pruned.

        If `start.json` is missing or damaged, assume that nothing has been pruned.
        """
        with suppress(ObjectNotFound, DamagedArchive):
            return _read(
                self.bucket,
                self.prefix + START,
                lambda stored: Start(int(stored["piece"]), int(stored.get("deletedBefore", 0))),
            )
        return Start()

    def status(self) -> Status | None:
        """Return the archiver's status, or None if the status object is missing or damaged."""
        with suppress(ObjectNotFound, DamagedArchive):
            return _read(self.bucket, self.prefix + STATUS, Status.parse)
        return None

    def last_number(self, at_least: int) -> int:
        """Return the number of the newest binlog piece. `at_least` is the number of a piece that is known to exist."""
        prefix = f"{self.prefix}pieces/"
        # Once a binlog history has moved under the bucket's key prefix, later writes outside the prefix are ignored.
        # List manifests only in the location that contains history.json, whether under the key prefix or outside it.
        layer = self.bucket.holder(self.prefix + HISTORY)
        # Start listing at piece `at_least`. In a versioned bucket, listing the delete markers of pruned pieces is slow.
        page = list_page(layer, prefix, self.manifest_key(at_least), _RECENT_PIECES)
        if len(page) == _RECENT_PIECES:
            return max([at_least, *self._numbers_in(layer, sorted(layer.folders(prefix), reverse=True))])
        return max([at_least, *(piece_number(entry.key) for entry in page if is_piece_key(entry.key))])

    def first_readable(self, start: int, last: int) -> tuple[Piece, str]:
        """Return the first readable manifest among the binlog pieces `start` to `last`, and an error message.

        The message is empty unless an unreadable manifest was skipped.

        Raises:
            DamagedArchive: No manifest up to `last` can be read.
        """

        def is_readable(number: int) -> bool:
            with suppress(DamagedArchive):
                return bool(self.piece(number))
            return False

        with suppress(DamagedArchive):
            return self.piece(start), ""
        page = list_page(self.bucket, f"{self.prefix}pieces/", self.key_prefix("pieces", start), 1)
        stored = next((piece_number(entry.key) for entry in page if is_piece_key(entry.key)), start)
        try:
            return self.piece(stored), ""
        except DamagedArchive as error:
            return self.piece(gallop(range(stored, last), is_readable)), str(error)

    def _numbers_in(self, layer: Bucket, folders: list[str]) -> list[int]:
        """Return the binlog piece numbers from the first non-empty folder in `folders`."""
        listings = (layer.keys(f"{self.prefix}pieces/{folder}/") for folder in folders)
        return next(filter(None, ([piece_number(key) for key in keys if is_piece_key(key)] for keys in listings)), [])


@dataclass(frozen=True)
class Extent:
    """The first and last piece (archived binlog segment) of a binlog history, and the archiver's status.

    If unreadable pieces precede `first`, `damage` contains the error message. If the status names pieces after `last`
    that are missing, `shortfall` says where the archive stops. Only `LenientArchive` returns such an extent.
    """

    archive: Archive
    first: Piece
    last: Piece
    status: Status | None
    damage: str = ""
    shortfall: str = ""

    @property
    def begin(self) -> datetime:
        """The earliest time that the archive covers."""
        return self.first.first_commit or self.first.newest

    @property
    def complete_until(self) -> datetime:
        """The latest time that the archive covers."""
        return archive_end(self.last, self.status, self.archive.history.created, datetime.now(UTC))

    @property
    def newest(self) -> datetime:
        """The latest commit time, limited to the end of the archive."""
        return min(self.last.newest, self.complete_until)

    @property
    def clock_warning(self) -> str:
        """Describes a commit time that is ahead of the archiver's clock. Empty if there is none."""
        if not is_ahead(self.last.newest, archived_by(self.last, self.status, datetime.now(UTC))):
            return ""
        return f"a commit is dated {iso(self.last.newest)}, ahead of the archiver's clock"

    def find(self, reached: Callable[[Piece], bool]) -> int:
        """Binary search for the first binlog piece for which `reached` is true, and return its number.

        If there is no such piece, return the last piece's number plus 1. If a manifest is damaged, the search tests the
        nearest readable manifest before it instead. The damage then affects only callers that need the damaged piece.
        """

        def probe(number: int) -> bool:
            for readable in range(number, self.first.number, -1):
                with suppress(DamagedArchive):
                    return reached(self.archive.piece(readable))
            return reached(self.first)

        return bisect_left(range(self.last.number + 1), True, lo=self.first.number, key=probe)


def archives_of(bucket: Bucket, namespace: str, cluster: str, damage: list[str] | None = None) -> list[Archive]:
    """Return the binlog histories stored under a cluster name, newest first.

    An older history with an unreadable history.json is skipped, and its error is appended to `damage`.

    Raises:
        DamagedArchive: The newest history.json is unreadable. Skipping it would make an older history look current.
    """
    found: list[Archive] = []
    for folder in sorted(bucket.folders(prefix := f"{FOLDER}/{namespace}/{cluster}/"), reverse=True):
        try:
            found.append(read_archive(bucket, f"{prefix}{folder}/"))
        except ObjectNotFound:
            pass  # Skip a binlog history that is being created or deleted.
        except DamagedArchive as error:
            # Skip a damaged binlog history only if a newer history exists.
            # Their ages are compared by folder name, which begins with the creation time.
            if not any(newer.history.id[:_TIME_LENGTH] > folder[:_TIME_LENGTH] for newer in found):
                raise
            if damage is not None:
                damage.append(str(error))
    return sorted(found, key=lambda archive: archive.history.created, reverse=True)


def read_archive(bucket: Bucket, prefix: str) -> Archive:
    """Return the binlog history stored under `prefix`.

    Raises:
        ObjectNotFound: The history is being created or deleted.
        DamagedArchive: Its history.json cannot be read.
    """
    # If a binlog history was started under the bucket's key prefix, read it only from there.
    # A folder of the same name outside the key prefix may belong to another cluster, whose files must not be mixed in.
    if bucket.unprefixed is not None and list(bucket.own.keys(prefix + HISTORY)) == [prefix + HISTORY]:
        bucket = bucket.own
    return Archive(bucket, _read(bucket, prefix + HISTORY, History.parse))


def gallop(numbers: range, reached: Callable[[int], bool]) -> int:
    """Return the first number for which `reached` is true, or `numbers.stop` if there is none.

    This is an exponential search, so its cost depends only on the distance of the result from the start.
    """
    low, step = numbers.start, 1
    while (probe := low + step - 1) < numbers.stop and not reached(probe):
        low, step = probe + 1, 2 * step
    return low + bisect_left(range(low, min(probe, numbers.stop)), True, key=reached)


def is_piece_key(key: str) -> bool:
    """Return whether a key names a binlog piece's manifest or file, as opposed to an unrelated object in the folder."""
    return _PIECE_KEY.fullmatch(key) is not None


def piece_number(key: str) -> int:
    """Extract a binlog piece's number from the S3 key of its manifest or file."""
    *_, folder, name = key.split("/")
    return int(folder) * _PIECES_PER_FOLDER + int(name[:3])


def _read[T](bucket: Bucket, key: str, parse: Callable[[Document], T]) -> T:
    try:
        return decode(key, bucket.get(key), parse)
    except ObjectArchived as error:
        raise DamagedArchive(str(error)) from error


def _copy_to_prefix(bucket: Bucket, key: str) -> None:
    upload = Upload(bucket, key)
    try:
        for block in bucket.stream(key):
            upload.write(block)
        upload.finish()
    except BaseException:
        upload.abort()
        raise


def _path(number: int) -> str:
    return "{:07d}/{:03d}".format(*divmod(number, _PIECES_PER_FOLDER))

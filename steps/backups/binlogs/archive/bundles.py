"""Reads and writes bundles. A bundle is one object with copies of the manifests and small files of 100 binlog pieces.

Bundles only reduce the number of S3 requests. Readers fall back to the original objects if a bundle is missing, damaged
or incomplete. Manifests and files are copied byte for byte, so writing a bundle needs no encryption key, and readers
verify the copies in the same way as the originals.
"""

import base64
import hashlib
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

import zstandard

from steps.backups.binlogs.archive.documents import DamagedArchive, Document, Piece, decode, encode
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.archive.piece_file import download
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable

BUNDLES = "bundles"
BUNDLE_PIECES = 100
BUNDLED_BYTES = 16 << 10
"""Maximum size of a binlog file that is copied into a bundle (one object that combines many small files).

Bundling larger files would gain little, because their replay takes longer than their download.
"""
_WRITER_THREADS = 4
_BUNDLE_KEY = re.compile(r".*/\d{7}/\d00\.json\.zst")


class Fetched(NamedTuple):
    """A binlog piece's manifest, and the stored bytes of its file if they were downloaded too."""

    piece: Piece
    content: bytes | None = None


def bundle_starts(numbers: range) -> range:
    """Return the starting piece numbers of the bundles that overlap the range of binlog pieces `numbers`."""
    return range(numbers.start - numbers.start % BUNDLE_PIECES, numbers.stop, BUNDLE_PIECES) if numbers else range(0)


def pieces_of_bundle(start: int) -> range:
    return range(start, start + BUNDLE_PIECES)


def bundle_key(archive: Archive, start: int) -> str:
    return f"{archive.key_prefix(BUNDLES, start)}.json.zst"


def is_bundle_key(key: str) -> bool:
    """Return whether a key names a bundle, as opposed to an unrelated object in the folder."""
    return _BUNDLE_KEY.fullmatch(key) is not None


def write_bundle(archive: Archive, start: int, first: int = 0) -> None:
    """Write the bundle (a combined copy of consecutive binlog pieces) that begins at piece `start`.

    All of its pieces must already have been archived. Damaged pieces and pieces numbered below `first` are omitted.
    """

    def fetch(number: int) -> Fetched | None:
        found = None
        with suppress(DamagedArchive):
            found = Fetched(piece := archive.piece(number))
            if 0 < piece.size <= BUNDLED_BYTES and _matches(piece, content := download(archive.bucket, piece)):
                found = Fetched(piece, content)
        return found

    fetched = map_ahead(fetch, range(max(start, first), start + BUNDLE_PIECES), _WRITER_THREADS)
    store_bundle(archive, start, filter(None, fetched))


def store_bundle(archive: Archive, start: int, pieces: Iterable[Fetched]) -> None:
    """Write a bundle of pieces that the caller has read and checked."""

    def entry(piece: Piece, file: bytes | None) -> Document:
        return {"manifest": piece.stored, **({"file": base64.b64encode(file).decode()} if file else {})}

    content = encode({"pieces": [entry(*each) for each in pieces]})
    archive.bucket.put(bundle_key(archive, start), zstandard.ZstdCompressor(write_checksum=True).compress(content))


def read_bundle(archive: Archive, start: int) -> dict[int, Fetched]:
    """Return the binlog pieces in a bundle by number. The result is empty if the bundle is missing or unreadable."""
    key = bundle_key(archive, start)
    with suppress(ObjectNotFound, ObjectUnreadable, DamagedArchive, zstandard.ZstdError):
        # Decompress as a stream, because `decompress()` would allocate whatever size a damaged header specifies.
        stream = zstandard.ZstdDecompressor().decompressobj()
        content = stream.decompress(archive.bucket.get(key))
        if stream.eof:
            return decode(key, content, _parse)
    return {}


def _parse(document: Document) -> dict[int, Fetched]:
    found = {}
    for entry in document["pieces"]:
        piece, content = Piece.parse(entry["manifest"]), base64.b64decode(entry.get("file", ""))
        found[piece.number] = Fetched(piece, content if _matches(piece, content) else None)
    return found


def _matches(piece: Piece, content: bytes) -> bool:
    return hashlib.sha256(content).hexdigest() == piece.sha256

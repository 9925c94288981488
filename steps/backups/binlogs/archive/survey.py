"""Checks that all binlog pieces of a recovery exist, without downloading large files."""

from __future__ import annotations

from contextlib import closing

from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.archive.piece_file import cipher_of
from steps.backups.binlogs.archive.prefetch import fetch_pieces
from steps.backups.encryption import Keyring
from steps.clients.mysql.gtid import GtidSet
from steps.core.log import progress


def survey(archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None) -> tuple[int, Piece | None]:
    """Check that the archive has the `wanted` transactions, and that their files exist.

    Returns the size of the largest transaction in those files, and the manifest of the last file.

    Raises:
        DamagedArchive: A manifest cannot be read, or a file is missing or has the wrong size.
        StepError: A piece's key is not in the keyring, or its manifest was modified.
    """
    missing, largest, last = wanted, 0, None
    listed, sizes = "", dict[str, int]()
    with (
        progress("binlog manifests", len(numbers), "pieces") as bar,
        closing(fetch_pieces(archive, numbers, lambda _: False)) as fetched,
    ):
        for item in fetched:
            if isinstance(item, DamagedArchive):
                raise item
            piece, content = item
            if piece.gtids & wanted:
                cipher_of(piece, keyring)
                if content is None and listed != (folder := piece.file.rpartition("/")[0] + "/"):
                    listed, sizes = folder, archive.bucket.keys(folder)
                if content is not None or sizes.get(piece.file) == piece.size:
                    missing, largest, last = missing - piece.gtids, max(largest, piece.largest), piece
            bar.advance(1)
    if missing:
        raise DamagedArchive(
            f"The files with {missing} are missing or truncated in {archive.prefix}. Nothing was changed. Restore "
            "them from a copy of the bucket, or choose an earlier target or a later backup."
        )
    return largest, last

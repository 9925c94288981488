"""Turns a physical backup into a data directory, as ``CLONE ... DATA DIRECTORY`` would, but without a server."""

import os
import shutil
import struct
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from steps.backups.physical import protocol
from steps.backups.physical.frames import object_name
from steps.backups.physical.protocol import Block, DataFile, Stage
from steps.backups.physical.stored import DDL, DROPPED, FILES, DataObject, PhysicalBackup
from steps.clients.mysql.version import version_or_zero
from steps.core.errors import Refused, StepError

_STAGES = (Stage.FILE_COPY, Stage.PAGE_COPY, Stage.REDO_COPY)
_OPERATOR_DATA_DIRECTORY = "/var/lib/mysql"
"""The data directory to assume for a backup that did not record it."""
_MIB = 1 << 20
_NO_TABLESPACE = 0xFFFFFFFF
_FIRST_UNDO_SPACE = 0xFFFFFFEF - 127 * 400_000
_NEW_UNDO_BYTES, _NEW_TABLESPACE_PAGES = 16 * _MIB, 7


@dataclass(slots=True)
class _File:
    """A file to write to the data directory.

    Attributes:
        name: The file's path at the end of the backup. DDL can rename a file while the backup runs.
        is_new: Whether DDL created the file during the backup.
    """

    name: str
    size: int
    space: int
    space_flags: int
    is_new: bool

    def page_size(self, default: int) -> int:
        shift = self.space_flags >> 1 & 15
        return 512 << shift if shift else default


_Files = dict[tuple[bool, int], _File]
"""The files to write, keyed by `(is_redo_log, file_number)`."""


def unpack(backup: PhysicalBackup, target: Path, parallel: int, advance: Callable[[int], None]) -> int:
    """Write a data directory, and return the number of files. After a failure, the directory is empty.

    Raises:
        Refused: The target is not empty, or the backup has encrypted tablespaces or files outside the data directory.
        StepError: An object is damaged, or the target cannot be written.
    """
    backup.check_listing()
    files = _final_files(backup)
    try:
        if target.exists() and any(target.iterdir()):
            raise Refused(f"{target} is not empty, so nothing was written. Empty it or choose another destination.")
        target.mkdir(mode=0o700, parents=True, exist_ok=True)
        try:
            _write(backup, files, target, parallel, advance)
        except BaseException:
            for path in target.iterdir():
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            raise
    except OSError as error:
        raise StepError(
            f"Cannot write to {target}: {error}. Choose a writable directory with about "
            f"{backup.recording.disk_bytes / 1e6:,.0f} MB of free space."
        ) from error
    return len(files)


def _descriptors(backup: PhysicalBackup) -> Iterator[tuple[str, bool, DataFile]]:
    for stage in _STAGES:
        for part in (DDL, FILES, DROPPED):
            for frame in backup.frames(object_name(stage, part)):
                for payload in protocol.payloads(frame):
                    yield part, stage == Stage.REDO_COPY and part == FILES, DataFile.parse(payload)


def _final_files(backup: PhysicalBackup) -> _Files:
    """Return the files that existed at the end of the backup, after the renames and drops that happened during it."""
    files: _Files = {}
    dropped = set()
    for part, is_redo, file in _descriptors(backup):
        if backup.recording.encrypted_tablespaces or file.flags & (protocol.ENCRYPTED | protocol.HAS_KEY):
            raise Refused(
                f"{backup.manifest.name} has encrypted tablespaces, which need a server with a keyring. Run "
                "`step serve-backup`, and let such a server clone the backup (see docs/physical-backups.md)."
            )
        key, name = (is_redo, file.number), f"#innodb_redo/#ib_redo{file.number}" if is_redo else file.name
        entry = files.setdefault(key, _File(name, file.size, file.space, file.space_flags, part == DDL))
        if file.flags & protocol.DELETED:
            dropped.add(key)
        elif file.flags & protocol.RENAMED:
            entry.name, entry.size = name, max(entry.size, file.size)
    files = {key: file for key, file in files.items() if key not in dropped}
    directory = backup.manifest.settings.data_directory or _OPERATOR_DATA_DIRECTORY
    for entry in files.values():
        # The server reports an absolute path if the tablespace was created with one, even in the data directory.
        if (path := PurePosixPath(entry.name)).is_relative_to(directory):
            entry.name = str(path.relative_to(directory))
        if entry.name.startswith("/") or ".." in PurePosixPath(entry.name).parts:
            raise Refused(
                f"{backup.manifest.name} has the file {entry.name}, which is outside the data directory. Restore it "
                "through a server instead (see docs/physical-backups.md)."
            )
    return files


def _write(backup: PhysicalBackup, files: _Files, target: Path, parallel: int, advance: Callable[[int], None]) -> None:
    settings = backup.recording.settings
    page_size = int(settings["innodb_page_size"])
    for file in files.values():
        _create_file(target / file.name, file, page_size, settings)
    _copy_blocks(backup, files, target, parallel, advance)
    for file in files.values():
        _complete_file(target / file.name, file, page_size)
    _mark_as_clone(target)


def _create_file(path: Path, file: _File, page_size: int, settings: Mapping[str, str]) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as output:
        if file.is_new:
            # The backup may have no page of this file. Crash recovery needs its header to apply the redo log to it.
            page = _first_page(file, page_size, settings["version"])
            output.write(page)
            is_undo = file.space >= _FIRST_UNDO_SPACE
            output.truncate(_NEW_UNDO_BYTES if is_undo else _NEW_TABLESPACE_PAGES * len(page))


def _copy_blocks(
    backup: PhysicalBackup, files: _Files, target: Path, parallel: int, advance: Callable[[int], None]
) -> None:
    def copy(item: DataObject) -> None:
        for frame in backup.frames(item.name):
            _write_frame(frame, files, target)
            advance(len(frame))

    with ThreadPoolExecutor(parallel) as pool:
        for stage in _STAGES:  # Write the stages in order, because each one overwrites pages from the one before.
            list(pool.map(copy, (item for item in backup.recording.objects if item.stage == stage)))


def _complete_file(path: Path, file: _File, page_size: int) -> None:
    """Extend a file to its final size, and flush it to the disk."""
    with open(path, "r+b") as output:
        written = output.seek(0, os.SEEK_END)
        output.truncate(_final_size(file, written, page_size))
        os.fsync(output.fileno())


def _final_size(file: _File, written: int, page_size: int) -> int:
    """Return the size of a file whose blocks end at `written`. It is never less than that."""
    if written < file.size:
        return file.size  # The donor has announced more than it sent.
    if file.space_flags == _NO_TABLESPACE:
        return written
    extent = file.page_size(page_size) * max(64, _MIB // page_size)
    if written <= extent:
        return written  # InnoDB extends a small tablespace by single pages.
    # InnoDB extends a large tablespace by whole extents, so the size is rounded up.
    extents = (written + extent - 1) // extent
    return extents * extent


def _mark_as_clone(target: Path) -> None:
    """Create the marker files that make the server treat the directory as a clone."""
    (target / "#clone").mkdir(mode=0o700)
    for marker in ("#status_fix", "#replace_files"):
        (target / "#clone" / marker).touch(mode=0o600)
    # Create the `mysql` directory last, so that a server cannot start on an incomplete data directory.
    (target / "mysql").mkdir(mode=0o700, exist_ok=True)


def _write_frame(frame: bytes, files: _Files, target: Path) -> None:
    packets = protocol.payloads(frame)
    for descriptor, data in zip(packets, packets, strict=True):
        block = Block.parse(descriptor)
        if file := files.get((block.stage == Stage.REDO_COPY, block.file)):
            with open(target / file.name, "r+b") as output:
                output.seek(block.offset)
                output.write(data[1:])
            if block.stage == Stage.PAGE_COPY and block.offset == 0:
                file.size = max(file.size, block.file_size)


def _first_page(file: _File, page_size: int, version: str) -> bytearray:
    """Build the first page of a new tablespace, filling in only its header.

    Crash recovery rebuilds the rest of the page from the redo log.
    """
    page = bytearray(file.page_size(page_size))
    struct.pack_into(">II", page, 8, version_or_zero(version).number, 1)
    struct.pack_into(">II", page, 34, file.space, file.space)
    struct.pack_into(">I", page, 54, file.space_flags)
    if file.space_flags >> 1 & 15:  # InnoDB uses a different checksum formula for ROW_FORMAT=COMPRESSED pages.
        page[:4] = (_crc32c(page[4:16]) ^ _crc32c(page[24:26]) ^ _crc32c(page[34:])).to_bytes(4, "big")
    else:
        page[:4] = page[-8:-4] = (_crc32c(page[4:26]) ^ _crc32c(page[38:-8])).to_bytes(4, "big")
    return page


def _crc32c(content: bytearray) -> int:
    """Return InnoDB's page checksum. It is computed for only a few pages, so speed does not matter."""
    crc = 0xFFFFFFFF
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF

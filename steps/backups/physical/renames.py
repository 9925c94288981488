"""Makes a recipient create the directories into which tables were moved during a physical backup.

A recipient creates a missing directory when it creates a file, but not when it renames one (`Clone_Handle::apply_ddl`
in MySQL 9.7). A clone therefore fails with error 1025 if a table moved to a schema that had no file yet. To prevent
that, such a file is announced in its final directory, under a temporary name that its last rename replaces.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from steps.backups.physical import protocol
from steps.backups.physical.protocol import DataFile, Stage
from steps.backups.physical.stored import DDL, PhysicalBackup, object_name


def file_list(backup: PhysicalBackup, stage: int, part: str) -> Iterator[bytes]:
    """Yield the frames of a list of file descriptors, in which each file is in the directory of its last rename."""
    directories = _later_directories(backup, stage)
    for frame in backup.frames(object_name(stage, part)):
        yield b"".join(_moved(payload, directories) for payload in protocol.payloads(frame)) if directories else frame


def _later_directories(backup: PhysicalBackup, stage: int) -> dict[int, str]:
    """Return the last directory of each file that is renamed after the start of `stage`, by file number."""
    files = (
        DataFile.parse(payload)
        for later in range(stage + 1, Stage.DONE)
        for frame in backup.frames(object_name(later, DDL))
        for payload in protocol.payloads(frame)
    )
    return {
        file.number: posixpath.dirname(file.name)
        for file in files
        if file.flags & protocol.RENAMED and not file.flags & protocol.DELETED
    }


def _moved(payload: memoryview, directories: dict[int, str]) -> bytes:
    file = DataFile.parse(payload)
    directory = directories.get(file.number)
    if directory is None or directory == posixpath.dirname(file.name):
        return protocol.packet(bytes(payload))
    # No table's file has this name, because MySQL encodes a hyphen in a table name as @002d.
    return protocol.packet(protocol.with_file_name(payload, posixpath.join(directory, f"moving-{file.number}.ibd")))

"""An undo journal for the files of versitygw, which never calls fsync.

versitygw replaces a file instead of changing it, so a hard link preserves the previous version of an object.
"""

import hashlib
import os
import shutil
from contextlib import suppress
from pathlib import Path

from steps.core.log import log


class Journal:
    """Makes writes atomic and durable. Each `path` has the form BUCKET/KEY, and needs one writer at a time."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.entries, self.objects, self.metadata = root / "journal", root / "buckets", root / "metadata"

    def begin(self, path: str) -> None:
        """Record how to undo a write."""
        if exists := os.path.isfile(self.objects / path):
            os.link(self.objects / path, self._entry(path, ".old"))
        record = self._entry(path, ".replace" if exists else ".create")
        record.write_bytes(path.encode())
        _sync(record, self.entries)

    def commit(self, path: str) -> None:
        """Make the current state of an object durable, and then forget how to undo it."""
        attributes = self.metadata / path / "meta"
        files = [self.objects / path, *(attributes.iterdir() if os.path.isdir(attributes) else ())]
        _sync(*files, *{folder for file in files for folder in file.parents if folder.is_relative_to(self.root)})
        for suffix in (".create", ".replace", ".old"):
            self._entry(path, suffix).unlink(missing_ok=True)
        _sync(self.entries)

    def recover(self, bucket: str) -> None:
        """Undo the writes that were not committed, and create the bucket. This can itself be interrupted."""
        for record in [*self.entries.glob("*.create"), *self.entries.glob("*.replace")]:
            path = record.read_bytes().decode(errors="replace")
            if record == self._entry(path, record.suffix):  # If the record is damaged, the write had not started.
                self._undo(path, is_new=record.suffix == ".create")
        # The parts of open multipart uploads were never synced, so those uploads must not be completed.
        for folder in (self.entries, self.objects / bucket / ".sgwtmp", self.metadata / bucket / ".sgwtmp"):
            with suppress(FileNotFoundError):
                shutil.rmtree(folder)
        self.entries.mkdir(parents=True)
        if not self.objects.exists():
            try:
                os.setxattr(self.entries, "user.probe", b"1")
            except OSError:  # The gateway uses this folder instead of extended attributes if it exists.
                self.metadata.mkdir(exist_ok=True)
        (self.objects / bucket / ".sgwtmp").mkdir(parents=True)
        _sync(self.root, self.root.parent)

    def _undo(self, path: str, *, is_new: bool) -> None:
        file, attributes = self.objects / path, self.metadata / path / "meta"
        shutil.rmtree(attributes, ignore_errors=True)
        with suppress(FileNotFoundError):
            if not is_new:
                self._entry(path, ".old").replace(file)
            elif os.path.isfile(file):
                file.unlink()
        if os.path.isfile(file) and self.metadata.exists():  # Conditional writes need an ETag.
            attributes.mkdir(parents=True)
            (attributes / "etag").write_text(f'"{os.urandom(16).hex()}-1"')
        self.commit(path)
        log("volume-write-undone", key=path)

    def _entry(self, path: str, suffix: str) -> Path:
        return self.entries / (hashlib.sha256(path.encode()).hexdigest() + suffix)


def _sync(*paths: Path) -> None:
    for path in filter(os.path.exists, paths):
        with suppress(FileNotFoundError):  # Another request may have just removed an empty folder.
            descriptor = os.open(path, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)

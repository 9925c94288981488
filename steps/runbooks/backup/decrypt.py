"""The decrypt-backup step, which writes an unencrypted copy of a backup for MySQL Shell and compatible tools."""

import hashlib
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Protocol

import click

from steps.backups.dump_format.layout import DONE, backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, File, Manifest
from steps.backups.dump_format.source import S3Source, Source, read_all
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.upload import Upload
from steps.core.declare import option, parameter, step
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import progress
from steps.core.parameters import OBJECT_NAME, Text

PLACE = Text("a directory path or a bucket prefix", "A-Za-z0-9_./~-", 500)
READ_BYTES = 1 << 20


@dataclass(frozen=True)
class DecryptBackupOutputs:
    place: str = parameter("Location of the decrypted files.")
    files: int = parameter("Number of files written.")
    bytes: int = parameter("Total size of the files, in bytes.")


@step("decrypt-backup")
@option("--backup", required=True, type=OBJECT_NAME, help="Name of the backup.")
@option(
    "--to",
    required=True,
    type=PLACE,
    help="Destination: a prefix in the bucket, or a local directory that starts with ./ or /.",
)
@option("--parallel", type=click.IntRange(1, 32), default=4, help="Number of files to decrypt in parallel.")
def decrypt_backup(backup: str, to: str, parallel: int) -> DecryptBackupOutputs:
    """Write an unencrypted copy of a backup, which MySQL Shell's util.loadDump() can read.

    The copy is never removed automatically. Delete it when you no longer need it.
    """
    with closing(Bucket.from_environment(connections=2 * parallel + 2)) as bucket:
        source = S3Source(bucket, backup_prefix(backup))
        in_folder = to.startswith(("/", "./"))
        target: PlainCopy = FolderTarget(Path(to)) if in_folder else PrefixTarget(bucket, to.strip("/") + "/")
        manifest = decrypt_files(source, target, parallel)
    return DecryptBackupOutputs(target.place, len(manifest.files) + 1, manifest.size)


class Sink(Protocol):
    """A file that is being written."""

    def write(self, content: bytes, /) -> object: ...

    def finish(self) -> None: ...

    def abort(self) -> None:
        """Discard the partial file."""
        ...


class PlainCopy(Protocol):
    """A destination for decrypted files."""

    place: str

    def empty(self) -> bool: ...

    def file(self, name: str) -> Sink: ...


class PrefixTarget:
    """A destination under a prefix in the bucket.

    The prefix must be outside the backups folder, so that the copy is not mistaken for a backup.
    """

    def __init__(self, bucket: Bucket, prefix: str) -> None:
        if bucket.full_key(prefix).startswith(bucket.full_key(f"{FOLDER}/")):
            raise BadParameters(
                f"--to is {prefix}, which is inside the backups folder. Use another prefix, such as plain/NAME, or a "
                "local directory, such as ./NAME."
            )
        self.bucket, self.prefix, self.place = bucket.own, prefix, bucket.url(prefix)

    def empty(self) -> bool:
        return not self.bucket.keys(self.prefix)

    def file(self, name: str) -> Sink:
        return Upload(self.bucket, self.prefix + name)


class FolderTarget:
    """A local directory that only its owner can read."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.place = folder, str(folder)

    def empty(self) -> bool:
        return not (self.folder.exists() and any(self.folder.iterdir()))

    def file(self, name: str) -> Sink:
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        return _File(self.folder / name)


class _File:
    def __init__(self, path: Path) -> None:
        self.path = path
        self._file: IO[bytes] = os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")

    def write(self, content: bytes, /) -> int:
        return self._file.write(content)

    def finish(self) -> None:
        self._file.close()

    def abort(self) -> None:
        self._file.close()
        with suppress(OSError):
            self.path.unlink()


def decrypt_files(source: Source, target: PlainCopy, parallel: int = 4) -> Manifest:
    """Write a decrypted copy of a dump, and return the manifest of the copy.

    The completion markers are written last, so that an interrupted copy is not mistaken for a complete one.

    Raises:
        StepError: The dump is not encrypted or is incomplete, or its key is not available.
        Refused: The target is not empty.
    """
    sizes = source.files()
    if MANIFEST not in sizes:
        raise StepError(f"{source.place} has no {MANIFEST}. The backup does not exist or was never finished.")
    manifest = Manifest.parse(read_all(source, MANIFEST))
    if not manifest.encryption:
        raise StepError(f"{source.place} is not encrypted. MySQL Shell can read it directly.")
    if not target.empty():
        raise Refused(f"{target.place} is not empty, so nothing was written. Empty it or choose another destination.")
    names = [name for name in manifest.files if name != DONE]
    with progress(f"decrypt {manifest.name}", manifest.size, "bytes") as bar, ThreadPoolExecutor(parallel) as pool:

        def copy_file(name: str) -> tuple[str, File]:
            copied = _copy(source, target, name, manifest.files[name])
            return name, copied

        files = {}
        for name, copied in pool.map(copy_file, names):
            files[name] = copied
            bar.advance(manifest.files[name].size)
    if DONE in manifest.files:
        files[DONE] = _copy(source, target, DONE, manifest.files[DONE])
    plain = replace(manifest, files=files, packs={}, encryption=None)
    _write(target, MANIFEST, lambda write: write(plain.dump()))
    return plain


def _copy(source: Source, target: PlainCopy, name: str, file: File) -> File:
    stream, size, sha256 = source.open(name), 0, hashlib.sha256()

    def fill(write: Callable[[bytes], object]) -> None:
        nonlocal size
        while part := stream.read(READ_BYTES):
            write(part)
            sha256.update(part)
            size += len(part)

    try:
        _write(target, name, fill)
    finally:
        stream.close()
    return replace(file, size=size, sha256=sha256.hexdigest(), position=None)


def _write(target: PlainCopy, name: str, fill: Callable[[Callable[[bytes], object]], object]) -> None:
    sink = target.file(name)
    try:
        fill(sink.write)
        sink.finish()
    except BaseException:
        sink.abort()
        raise

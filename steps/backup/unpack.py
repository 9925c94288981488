"""The `unpack-backup` step, which turns a physical backup into a data directory. It does not use Kubernetes."""

from __future__ import annotations

import threading
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

import click

from steps.backup.decrypt import PLACE
from steps.declare import option, parameter, step
from steps.dumps.layout import backup_prefix
from steps.dumps.source import FolderSource, S3Source, Source
from steps.log import progress
from steps.physical.stored import PhysicalBackup
from steps.physical.unpack import unpack
from steps.s3.bucket import Bucket
from steps.termination import fail_on_sigterm


@dataclass(frozen=True)
class UnpackBackupOutputs:
    place: str = parameter("The data directory.")
    files: int = parameter("Number of data and redo log files written.")
    version: str = parameter("MySQL version of the source.")


@step("unpack-backup")
@option(
    "--backup",
    required=True,
    type=PLACE,
    help="Name of the backup, or a local copy of its folder that starts with ./ or /.",
)
@option("--to", required=True, type=PLACE, help="Destination: a local directory that is empty or does not exist.")
@option("--parallel", type=click.IntRange(1, 32), default=4, help="Number of objects to read in parallel.")
def unpack_backup(backup: str, to: str, parallel: int) -> UnpackBackupOutputs:
    """Write a physical backup as a data directory, on which a mysqld of the same series can start.

    The directory is not encrypted and is never removed automatically. Delete it when you no longer need it.
    """
    target, lock = Path(to).expanduser(), threading.Lock()
    with fail_on_sigterm(), ExitStack() as stack:
        source: Source
        if "/" in backup:
            source = FolderSource(Path(backup).expanduser())
        else:
            bucket = stack.enter_context(closing(Bucket.from_environment(connections=parallel + 2)))
            source = S3Source(bucket, backup_prefix(backup))
        stored = PhysicalBackup(source)
        with progress(f"unpack {stored.manifest.name}", stored.data_bytes, "bytes") as bar:

            def advance(size: int) -> None:
                with lock:
                    bar.advance(size)

            files = unpack(stored, target, parallel, advance)
    return UnpackBackupOutputs(str(target), files, stored.manifest.server_version)

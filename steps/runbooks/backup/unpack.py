"""The steps `unpack-backup` and `serve-backup`, which restore a physical backup without Kubernetes."""

import math
import os
import threading
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

import click

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import FolderSource, S3Source
from steps.backups.physical.donor import PORT, serve
from steps.backups.physical.stored import PhysicalBackup
from steps.backups.physical.unpack import unpack
from steps.clients.mysql.connection import Credentials
from steps.clients.s3.bucket import Bucket
from steps.core.declare import option, parameter, step
from steps.core.errors import BadParameters, Temporary
from steps.core.log import log, progress
from steps.core.polling import poll
from steps.core.termination import fail_on_sigterm
from steps.runbooks.backup.decrypt import PLACE

PASSWORD = "TIPHYS_DONOR_PASSWORD"

_backup = option(
    "--backup",
    required=True,
    type=PLACE,
    help="Name of the backup, or the path to a local copy of its folder. A path must start with ./ or /.",
)


@dataclass(frozen=True)
class UnpackBackupOutputs:
    place: str = parameter("The data directory.")
    files: int = parameter("Number of data and redo log files written.")
    version: str = parameter("MySQL version of the source.")


@step("unpack-backup")
@_backup
@option("--to", required=True, type=PLACE, help="Destination: a local directory that is empty or does not exist.")
@option("--parallel", type=click.IntRange(1, 32), default=4, help="Number of objects to read in parallel.")
def unpack_backup(backup: str, to: str, parallel: int) -> UnpackBackupOutputs:
    """Write a physical backup as a data directory, on which a mysqld of the same series can start.

    The directory is not encrypted and is never removed automatically. Delete it when you no longer need it.
    """
    target, lock = Path(to).expanduser(), threading.Lock()
    with fail_on_sigterm(), ExitStack() as stack:
        stored = _open(stack, backup, parallel + 2)
        with progress(f"unpack {stored.manifest.name}", stored.data_bytes, "bytes") as bar:

            def advance(size: int) -> None:
                with lock:
                    bar.advance(size)

            files = unpack(stored, target, parallel, advance)
    return UnpackBackupOutputs(str(target), files, stored.manifest.server_version)


@step("serve-backup")
@_backup
@option("--host", default="127.0.0.1", help="IPv4 address to listen on.")
@option("--port", type=click.IntRange(1, 65535), default=PORT, help="Port to listen on.")
def serve_backup(backup: str, host: str, port: int) -> None:
    """Act as the donor for CLONE INSTANCE until one server has received a physical backup.

    The server logs in as root, with the password in the environment variable TIPHYS_DONOR_PASSWORD. Unlike
    unpack-backup, this works for encrypted tablespaces, if the server has a writable keyring.
    """
    if not (password := os.environ.get(PASSWORD)):
        raise BadParameters(f"{PASSWORD} is not set. Set it to a new password, and use that in CLONE INSTANCE.")
    with fail_on_sigterm(), ExitStack() as stack:
        stored = _open(stack, backup, 16)
        try:
            donor = stack.enter_context(serve(stored, host, port, Credentials("root", password)))
        except OSError as error:
            raise BadParameters(f"Cannot listen on {host}:{port}: {error}. Set another --host or --port.") from error
        log("clone-offered", backup=stored.manifest.name, donor=f"{host}:{port}", bytes=donor.total)
        with progress(f"clone {stored.manifest.name}", donor.total, "bytes") as bar:
            for _ in poll(math.inf, interval=0.5):
                if change := donor.sent - bar.done:
                    bar.advance(change)
                # Keep serving until the clone's recipient disconnects, so that it learns whether the clone succeeded.
                # Also keep serving after a temporary S3 failure, because the recipient reconnects and resumes.
                if not donor.links and not isinstance(donor.failure, Temporary):
                    donor.check()
                    if donor.completed:
                        break


def _open(stack: ExitStack, backup: str, connections: int) -> PhysicalBackup:
    if "/" in backup:
        return PhysicalBackup(FolderSource(Path(backup).expanduser()))
    bucket = stack.enter_context(closing(Bucket.from_environment(connections=connections)))
    return PhysicalBackup(S3Source(bucket, backup_prefix(backup)))

"""Reader leases, which prevent a backup from being deleted while it is in use.

Each reader periodically rewrites an object outside the backup's folder (``readers/NAME/…``). A reader writes its lease
and then checks that the backup exists. Pruning deletes ``tiphys.json`` and then checks for leases. In any interleaving,
either the reader sees the deletion or pruning sees the lease.

A recovery continues without a lease if the bucket refuses writes. It fails if pruning then deletes one of its files,
but loses nothing, because it replaces live tables only after it has loaded and verified all rows.
"""

import json
import os
import re
import secrets
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_objects
from steps.clients.s3.refusals import WRITE_REFUSALS, ReadOnlyBucket, optional_write
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.threads import in_background

FOLDER = "readers"
REMOVING = "removing"
"""Bucket folder that has one marker object for each backup whose deletion has started."""
RENEW_SECONDS = 60.0
EXPIRES_AFTER = timedelta(hours=1)
"""Time after which a lease expires unless it is renewed.

Without expiry, a lease would last forever if its reader was killed or kept the lease for a later step.
"""
HELD_FOR = timedelta(days=3)
"""Lifetime of a lease that waits for a person, who must approve a run or repeat a failed one."""


@contextmanager
def read_lease(
    bucket: Bucket,
    name: str,
    run: str = "",
    *,
    lingers: bool = False,
    beat_seconds: float = RENEW_SECONDS,
    resumable: bool = True,
    required: bool = True,
) -> Iterator[None]:
    """Protect a backup from deletion while the block runs.

    Enter the block before listing the backup's files.

    Args:
        name: Name of the backup.
        run: Name of the reading workflow, for messages.
        lingers: Whether to keep the lease after the block ends. It then protects the backup for another
            `EXPIRES_AFTER`, so that a later step or attempt can continue reading. If an earlier step of the run has
            left such a lease, it is renewed in any case.
        beat_seconds: Interval between renewals.
        resumable: Whether a failure holds the backup for `HELD_FOR`. A refusal never does, nor does a lingering lease.
        required: If false, a full or read-only bucket causes only a warning, and each renewal tries again.

    Raises:
        Temporary: S3 is unavailable when the lease is first written. Failed renewals are logged and retried.
    """
    stem, content = _lease(name, run)
    earlier = bucket.own.keys(stem)
    is_kept = lingers or stem + "lingers" in earlier
    key = stem + ("lingers" if is_kept else f"{os.getpid()}-{secrets.token_hex(4)}")
    _write(bucket, name, key, content, required)

    def renew(ended: threading.Event) -> None:
        while not ended.wait(beat_seconds):
            try:
                _write(bucket, name, key, content, required)
            except StepError as error:
                log("lease-not-renewed", backup=name, why=str(error))

    try:
        with in_background(renew, wait_seconds=None):
            yield
    except BaseException as error:
        if resumable and not lingers and not isinstance(error, Refused):
            with suppress(StepError):
                hold_backup(bucket, name, run)
        raise
    else:
        if stem + "held" in earlier:
            with suppress(StepError):
                bucket.delete(stem + "held")
    finally:
        if not is_kept:
            with suppress(StepError):
                bucket.delete(key)


def hold_backup(bucket: Bucket, name: str, run: str, *, required: bool = True) -> None:
    """Protect a backup for `HELD_FOR`, or until a `read_lease` block of the same run succeeds."""
    stem, content = _lease(name, run)
    _write(bucket, name, stem + "held", content, required)


def _write(bucket: Bucket, name: str, key: str, content: bytes, required: bool) -> None:
    warning = f"The lease on {name} was not written, so pruning could delete that backup while it is read."
    with optional_write(warning, (ReadOnlyBucket,) if required else WRITE_REFUSALS):
        bucket.put(key, content)


def _lease(name: str, run: str) -> tuple[str, bytes]:
    """Return the beginning of the keys of a run's leases on a backup, and their content."""
    run = re.sub(r"[^A-Za-z0-9.-]", "-", run or socket.gethostname())[:100]
    return f"{FOLDER}/{name}/{run}.", json.dumps({"backup": name, "run": run}).encode()


def active_leases(bucket: Bucket, at: datetime, name: str | None = None) -> tuple[dict[str, list[str]], list[str]]:
    """Return the runs that hold a lease, by backup name, and the keys of the expired leases.

    Args:
        at: Current time according to the S3 server.
        name: If set, consider only the leases of this backup.
    """
    active: dict[str, list[str]] = {}
    expired = []
    for lease in list_objects(bucket, f"{FOLDER}/{name}/" if name else f"{FOLDER}/"):
        parts = lease.key.split("/")
        if at - lease.modified > (HELD_FOR if lease.key.endswith(".held") else EXPIRES_AFTER):
            expired.append(lease.key)
        elif len(parts) == 3:
            active.setdefault(parts[1], []).append(parts[2].rpartition(".")[0])
    return active, expired

"""Reader leases, which prevent a backup from being deleted while it is in use.

Each reader periodically rewrites an object outside the backup's folder (``readers/NAME/…``). A reader writes its lease
and then checks that the backup exists. Pruning deletes ``tiphys.json`` and then checks for leases. In any interleaving,
either the reader sees the deletion or pruning sees the lease.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime, timedelta

from steps.errors import StepError
from steps.log import log
from steps.s3.bucket import Bucket
from steps.s3.inventory import list_objects

FOLDER = "readers"
RENEW_SECONDS = 60.0
EXPIRES_AFTER = timedelta(hours=1)
"""Time after which a lease expires unless it is renewed.

Without expiry, a lease would last forever if its reader was killed or kept the lease for a later step.
"""


@contextmanager
def read_lease(
    bucket: Bucket, name: str, run: str = "", *, lingers: bool = False, beat_seconds: float = RENEW_SECONDS
) -> Iterator[None]:
    """Protect a backup from deletion while the block runs.

    Enter the block before listing the backup's files.

    Args:
        name: Name of the backup.
        run: Name of the reading workflow, for messages.
        lingers: Whether to keep the lease after the block succeeds. It then protects the backup for another
            `EXPIRES_AFTER`, so that a later step can continue reading.
        beat_seconds: Interval between renewals.

    Raises:
        Temporary: S3 is unavailable when the lease is first written. Failed renewals are logged and retried.
    """
    run = re.sub(r"[^A-Za-z0-9.-]", "-", run or socket.gethostname())[:100]
    key = f"{FOLDER}/{name}/{run}.{'lingers' if lingers else f'{os.getpid()}-{secrets.token_hex(4)}'}"
    content = json.dumps({"backup": name, "run": run}).encode()
    bucket.put(key, content)
    ended = threading.Event()

    def renew() -> None:
        while not ended.wait(beat_seconds):
            try:
                bucket.put(key, content)
            except StepError as error:
                log("lease-not-renewed", backup=name, why=str(error))

    thread = threading.Thread(target=renew, name=f"reading {name}", daemon=True)
    thread.start()
    try:
        yield
    except BaseException:
        lingers = False  # Do not keep the lease after a failure. If Argo retries the step, it takes a new one.
        raise
    finally:
        ended.set()
        thread.join()
        if not lingers:
            with suppress(StepError):
                bucket.delete(key)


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
        if at - lease.modified > EXPIRES_AFTER:
            expired.append(lease.key)
        elif len(parts) == 3:
            active.setdefault(parts[1], []).append(parts[2].rpartition(".")[0])
    return active, expired

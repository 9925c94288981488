"""Reads the results that backup verifications store in the bucket."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from steps.backups.documents import InvalidDump, dumps, loads
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import CONCURRENCY, list_objects
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.core.log import log
from steps.core.threads import map_in_threads
from steps.core.timestamps import require_time

VERIFICATIONS = "verifications"
"""Bucket folder for verification results, which are stored as ``verifications/NAME/RUN.json``."""

PASS, FAIL = "PASS", "FAIL"


@dataclass(frozen=True, kw_only=True)
class Timing:
    """How long a verification took to load `amount` bytes, or to replay `amount` transactions.

    `start_seconds` is the time before a load, in which the cluster started.
    """

    at: datetime
    amount: int
    seconds: float
    start_seconds: float = 0.0


@dataclass(frozen=True)
class Verification:
    """The result of one verification of a backup.

    Attributes:
        verdict: PASS, FAIL or another verdict of the verification.
        at: Time when the verification finished.
        rto_seconds: Duration of the restore, or None if it did not finish.
        rpo_seconds: Seconds of writes that a recovery would have lost. Without a verified binlog archive, this is the
            backup's age when it was verified.
        report: Key of the report in the bucket.
        full: Whether the backup was restored. Otherwise only its files were checked.
        sound: Whether the backup itself was intact. This can be true despite a FAIL, for example if the restore
            exceeded its time limit.
        loads: The loads that this and the other verifications of the backup have timed.
        replays: The same for replays of the binlog archive.
    """

    verdict: str
    at: datetime
    rto_seconds: float | None
    rpo_seconds: float | None
    run: str
    report: str
    full: bool = True
    sound: bool = False
    loads: tuple[Timing, ...] = ()
    replays: tuple[Timing, ...] = ()


def read_verifications(
    bucket: Bucket, refused: set[str] | None = None, keys: list[str] | None = None
) -> dict[str, Verification]:
    """Return the latest verification of each backup, by backup name.

    A files-only verification that found no damage does not supersede an earlier full verification. If S3 refuses to
    return a record, the name of its backup is added to `refused`. If `keys` is given, only those records are read.
    """
    if keys is None:
        keys = [item.key for item in list_objects(bucket, f"{VERIFICATIONS}/") if item.key.endswith(".json")]
    refused = set() if refused is None else refused
    records = map_in_threads(lambda key: _verification(bucket, key, refused), keys, CONCURRENCY)
    latest: dict[str, Verification] = {}
    for key, item in zip(keys, records, strict=True):
        name = key.split("/")[1]
        if item:
            latest[name] = _merged(latest[name], item) if name in latest else item
    return latest


def latest_of(first: Mapping[str, Verification], second: Mapping[str, Verification]) -> dict[str, Verification]:
    """Merge two results of `read_verifications`, keeping one verification per backup."""
    shared = {name: _merged(first[name], second[name]) for name in first.keys() & second.keys()}
    return {**first, **second, **shared}


def record_damage(bucket: Bucket, backup: str, namespace: str, run: str) -> None:
    """Store a failed verification for a base whose damage a run has found through one of its differentials."""
    record = {"verdict": FAIL, "at": datetime.now(UTC).isoformat(), "mode": "objects", "namespace": namespace}
    bucket.put(f"{VERIFICATIONS}/{backup}/{run or 'backup'}.json", dumps(record | {"run": run}))


def _merged(first: Verification, second: Verification) -> Verification:
    """Return the verification that counts, with the timings of both, because it may have measured less."""
    latest = max(first, second, key=_precedence)
    return replace(latest, loads=first.loads + second.loads, replays=first.replays + second.replays)


def _timings(stored: Any, unit: str, at: datetime) -> tuple[Timing, ...]:
    """Parse an optional timing. An invalid one is ignored, so that it cannot hide the verdict from pruning."""
    try:
        amount = int(stored[unit])
        seconds = float(stored["seconds"])
        start_seconds = float(stored.get("startSeconds", 0))
    except KeyError, TypeError, ValueError, OverflowError:
        return ()
    is_valid = all(0 <= value < math.inf for value in (amount, seconds, start_seconds))
    return (Timing(at=at, amount=amount, seconds=seconds, start_seconds=start_seconds),) if is_valid else ()


def _precedence(verification: Verification) -> tuple[bool, datetime]:
    return verification.full or (verification.verdict != PASS and not verification.sound), verification.at


def _verification(bucket: Bucket, key: str, refused: set[str]) -> Verification | None:
    try:
        document = loads(key, bucket.get(key))
        rto, rpo = (document.get(key) for key in ("rtoSeconds", "rpoSeconds"))
        at = require_time(str(document["at"]))
        return Verification(
            verdict=str(document["verdict"]),
            at=at,
            rto_seconds=None if rto is None else float(rto),
            rpo_seconds=None if rpo is None else float(rpo),
            run=str(document.get("run") or ""),
            report=str(document.get("report") or ""),
            full=document.get("mode", "full") == "full",
            sound=bool(document.get("sound", False)),
            loads=_timings(document.get("load"), "bytes", at),
            replays=_timings(document.get("replay"), "transactions", at),
        )
    except (ObjectNotFound, ObjectUnreadable, InvalidDump, KeyError, TypeError, ValueError) as error:
        if isinstance(error, ObjectUnreadable):
            refused.add(key.split("/")[1])
        log("verification-unreadable", key=key, why=str(error))
        return None

"""The records that verifications leave in the bucket."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime

from steps.dumps.layout import InvalidDump, loads
from steps.log import log
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.inventory import CONCURRENCY, list_objects
from steps.s3.retry import ObjectUnreadable

VERIFICATIONS = "verifications"
"""Folder of the bucket: what each verification of a backup found, ``verifications/NAME/RUN.json``."""

PASS, FAIL = "PASS", "FAIL"


@dataclass(frozen=True)
class Verification:
    """What the last verification of a backup found.

    Attributes:
        verdict: PASS, FAIL or what else the verification says.
        at: when it ended.
        rto_seconds: how long the restore took, None where it did not come to its end.
        rpo_seconds: age of the backup when it was verified.
        run: name of the workflow.
        report: key of its report in the bucket.
        full: whether it was restored; otherwise its files were read and no more.
        sound: whether nothing was wrong with the backup; a FAIL may also be a budget that was broken.
    """

    verdict: str
    at: datetime
    rto_seconds: float | None
    rpo_seconds: float | None
    run: str
    report: str
    full: bool = True
    sound: bool = False


def parse_time(text: str) -> datetime:
    """Return an ISO time; UTC where it names no zone."""
    made = datetime.fromisoformat(text)
    return made if made.tzinfo else made.replace(tzinfo=UTC)


def read_verifications(bucket: Bucket, refused: set[str] | None = None) -> dict[str, Verification]:
    """Return the last verification of each backup that has one, by its name.

    One that only read the files, and found nothing wrong with them, does not hide one that restored it. The names of
    backups with a record that S3 refuses to return are added to `refused`.
    """
    keys = [one.key for one in list_objects(bucket, f"{VERIFICATIONS}/") if one.key.endswith(".json")]
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        made = list(pool.map(lambda key: _verification(bucket, key, set() if refused is None else refused), keys))
    found: dict[str, Verification] = {}
    for key, one in zip(keys, made, strict=True):
        name = key.split("/")[1]
        if one and (name not in found or _precedence(one) > _precedence(found[name])):
            found[name] = one
    return found


def _precedence(one: Verification) -> tuple[bool, datetime]:
    return one.full or (one.verdict != PASS and not one.sound), one.at


def _verification(bucket: Bucket, key: str, refused: set[str]) -> Verification | None:
    try:
        document = loads(key, bucket.get(key))
        rto, rpo = (document.get(key) for key in ("rtoSeconds", "rpoSeconds"))
        return Verification(
            verdict=str(document["verdict"]),
            at=parse_time(str(document["at"])),
            rto_seconds=None if rto is None else float(rto),
            rpo_seconds=None if rpo is None else float(rpo),
            run=str(document.get("run") or ""),
            report=str(document.get("report") or ""),
            full=document.get("mode", "full") == "full",
            sound=bool(document.get("sound", False)),
        )
    except (ObjectNotFound, ObjectUnreadable, InvalidDump, KeyError, TypeError, ValueError) as error:
        if isinstance(error, ObjectUnreadable):
            refused.add(key.split("/")[1])
        log("verification-unreadable", key=key, why=str(error))
        return None

"""Which backups there are: finished, unfinished and unreadable ones, and how each was last verified.

Reads the head of each ``tiphys.json`` only, several at a time: a whole one of a large backup has megabytes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from steps.dumps.json_head import head_of
from steps.dumps.layout import DONE, FOLDER, INSTANCE, InvalidDump, backup_prefix, loads
from steps.dumps.manifest import FORMAT, FORMATS, MANIFEST
from steps.dumps.source import S3Source
from steps.dumps.verifications import FAIL, PASS, VERIFICATIONS, Verification, parse_time, read_verifications
from steps.errors import BadParameters, StepError, Temporary
from steps.log import log
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.inventory import CONCURRENCY, OpenUpload, list_objects, list_uploads, server_time
from steps.s3.retry import ObjectUnreadable, with_retries

__all__ = [
    "BACKUP_NAME",
    "FAIL",
    "HEAD_BYTES",
    "OPERATOR_REQUESTS",
    "PASS",
    "VERIFICATIONS",
    "Backup",
    "Catalog",
    "UnfinishedBackup",
    "Verification",
    "find_backup",
    "finished_backups",
    "parse_backup",
    "parse_time",
    "read_catalog",
    "read_head",
    "read_verifications",
]

OPERATOR_REQUESTS = "asked"
"""Folder of the bucket: an object for each dump that we asked the operator for and that is not finished."""

HEAD_BYTES = 16 * 1024
"""Bytes of a tiphys.json that are read first; what a list shows stands in front of tables and files."""

BACKUP_NAME = re.compile(r"(?P<cluster>[a-z]([a-z0-9-]*[a-z0-9])?)-\d{8}-\d{6}")
"""Name of a backup that this program made."""


@dataclass(frozen=True)
class Backup:
    """One finished backup.

    Attributes:
        name: its folder's name.
        cluster: where it was made.
        namespace: of that cluster.
        begin: the moment that it holds.
        end: when it was finished.
        rows: None where its maker did not count them.
        size: of all objects, in bytes.
        method: who made it: tiphys or operator.
        encryption: how it is encrypted, None where it is not.
        server_version: of the source.
        gtid_executed: the transactions that it holds.
        verification: the last one, None where there was none.
        include: patterns of what was wanted only; empty for everything.
        exclude: patterns of what was left out.
        omitted: broken views, which are not in it.
        verification_unreadable: S3 refuses to return one of its verification records, so its verdict may be another.
    """

    name: str
    cluster: str
    namespace: str
    begin: datetime
    end: datetime
    rows: int | None
    size: int
    method: str
    encryption: Mapping[str, Any] | None
    server_version: str
    gtid_executed: str
    verification: Verification | None = None
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    omitted: tuple[str, ...] = ()
    verification_unreadable: bool = False

    @property
    def selection(self) -> str:
        """What of the cluster it holds, in the words that it was asked for with; empty for all."""
        parts = {"include": self.include, "exclude": self.exclude}
        return " ".join(f"{name}={','.join(sorted(found))}" for name, found in parts.items() if found)

    @property
    def verdict(self) -> str:
        """What the last verification says of the backup itself: PASS, FAIL, or empty where it proves neither."""
        found = self.verification
        if found is None or (found.verdict == PASS and not found.full) or (found.verdict == FAIL and found.sound):
            return ""
        return found.verdict


@dataclass(frozen=True)
class UnfinishedBackup:
    """A folder without a tiphys.json: a backup that is being made, one that was killed, or somebody else's dump.

    Attributes:
        name: of the folder.
        newest: when its newest object or upload was begun.
        size: bytes of its objects.
        keys: its objects.
        uploads: its open multipart uploads.
        ours: whether this program began it; a dump of MySQL Shell or the operator is not ours to remove.
    """

    name: str
    newest: datetime
    size: int
    keys: tuple[str, ...] = ()
    uploads: tuple[OpenUpload, ...] = ()
    ours: bool = True


@dataclass(frozen=True)
class Catalog:
    """What the bucket holds.

    Attributes:
        at: when it was looked at, by the server's clock.
        backups: the finished ones, the newest moment first.
        unfinished: the others, the newest first.
        unreadable: name, and why its tiphys.json cannot be read: damaged, archived, denied, or of a newer version.
    """

    at: datetime
    backups: list[Backup]
    unfinished: list[UnfinishedBackup] = field(default_factory=list)
    unreadable: dict[str, str] = field(default_factory=dict)

    def of(self, cluster: str, namespace: str) -> list[Backup]:
        """Return the finished backups of one cluster, the newest moment first."""
        return [one for one in self.backups if (one.cluster, one.namespace) == (cluster, namespace)]

    def latest(self, cluster: str, namespace: str) -> list[Backup]:
        """Return those of one cluster that `latest` may mean: no copy of a table or two, where there are others."""
        made = self.of(cluster, namespace)
        return [one for one in made if not one.include] or made


def read_catalog(bucket: Bucket, *, leftovers: bool = True) -> Catalog:
    """Read what the bucket holds.

    Args:
        bucket: the bucket.
        leftovers: look at the unfinished ones as well, which costs a request for each and one for all uploads.

    Raises:
        Temporary: S3 is away.
        StepError: it refuses the listing, or denies access to every backup.
    """
    at, refused = server_time(bucket), set[str]()
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        verified = pool.submit(read_verifications, bucket, refused)
        folders = bucket.folders(f"{FOLDER}/")
        heads = list(pool.map(lambda name: _head_or_error(bucket, name), folders))
        documents = {name: head for name, head in zip(folders, heads, strict=True) if isinstance(head, dict)}
        errors = {name: head for name, head in zip(folders, heads, strict=True) if isinstance(head, StepError)}
        if errors and not documents and all(type(error) is ObjectUnreadable for error in errors.values()):
            raise next(iter(errors.values()))  # the credentials lack a permission
        unreadable = {name: str(error) for name, error in errors.items()}
        made = []
        for name, document in documents.items():
            try:
                backup = parse_backup(name, document, verified.result().get(name))
                made.append(replace(backup, verification_unreadable=name in refused))
            except InvalidDump as error:
                unreadable[name] = str(error)
        unfinished: list[UnfinishedBackup] = []
        if leftovers:
            without = [name for name, head in zip(folders, heads, strict=True) if head is None]
            unfinished = _unfinished(bucket, pool, without, set(folders))
    made.sort(key=lambda one: (one.begin, one.name), reverse=True)
    return Catalog(at, made, unfinished, unreadable)


def finished_backups(bucket: Bucket) -> list[Backup]:
    """Return the finished backups, the newest moment first."""
    return read_catalog(bucket, leftovers=False).backups


_REQUIRED = ("format", "name", "cluster", "namespace", "serverVersion", "gtidExecuted", "begin", "end", "rows", "bytes")


def read_head(bucket: Bucket, name: str) -> dict[str, Any]:
    """Return the leading fields of a backup's tiphys.json.

    Raises:
        ObjectNotFound: it has none.
        InvalidDump: it is damaged.
    """
    key = backup_prefix(name) + MANIFEST

    def act() -> dict[str, Any]:
        answer = bucket.client.get_object(Bucket=bucket.name, Key=key, Range=f"bytes=0-{HEAD_BYTES - 1}")
        return head_of(answer["Body"].read())

    found = with_retries(f"read {key}", bucket.name, act)
    return found if all(field in found for field in _REQUIRED) else loads(MANIFEST, bucket.get(key))


def _head_or_error(bucket: Bucket, name: str) -> dict[str, Any] | StepError | None:
    try:
        return read_head(bucket, name)
    except ObjectNotFound:
        return None
    except (InvalidDump, ObjectUnreadable) as error:
        return error
    except Temporary:
        raise
    except StepError as error:
        if "InvalidRange" in str(error):  # an object without a byte
            return InvalidDump(f"{MANIFEST} is empty")
        raise


def parse_backup(name: str, document: Mapping[str, Any], verification: Verification | None = None) -> Backup:
    """Return what the head of a tiphys.json tells.

    Args:
        name: of the folder.
        document: the head.
        verification: the backup's last one.

    Raises:
        InvalidDump: it is damaged, of a newer version, or of another backup.
    """
    if document.get("format") not in FORMATS:
        raise InvalidDump(f"{MANIFEST} has format {document.get('format')!r}, this program reads up to {FORMAT}")
    if document.get("name") != name:
        raise InvalidDump(f"{MANIFEST} is of the backup {document.get('name')!r:.80}: was the folder renamed?")
    try:
        rows = document["rows"]
        return Backup(
            name=name,
            cluster=str(document["cluster"]),
            namespace=str(document["namespace"]),
            begin=parse_time(str(document["begin"])),
            end=parse_time(str(document["end"])),
            rows=None if rows is None else int(rows),
            size=int(document["bytes"]),
            method=str(document.get("method") or "tiphys"),
            encryption=document.get("encryption") or None,
            server_version=str(document["serverVersion"]),
            gtid_executed=str(document["gtidExecuted"]),
            verification=verification,
            include=tuple(str(each) for each in document.get("include") or ()),
            exclude=tuple(str(each) for each in document.get("exclude") or ()),
            omitted=tuple(str(each) for each in document.get("omitted") or ()),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise InvalidDump(f"{MANIFEST} is damaged: {type(error).__name__} {error}") from error


def _unfinished(
    bucket: Bucket, pool: ThreadPoolExecutor, without: Sequence[str], folders: set[str]
) -> list[UnfinishedBackup]:
    """Return the folders without a tiphys.json; an upload may be all that there is of one, and then it is no folder."""
    open_uploads: dict[str, list[OpenUpload]] = {}
    for upload in list_uploads(bucket, f"{FOLDER}/"):
        open_uploads.setdefault(upload.key.split("/")[1], []).append(upload)
    names = sorted({*without, *(set(open_uploads) - folders)})
    found = pool.map(lambda name: _unfinished_one(bucket, name, tuple(open_uploads.get(name, ()))), names)
    return sorted((one for one in found if one), key=lambda one: one.newest, reverse=True)


def _unfinished_one(bucket: Bucket, name: str, lost: tuple[OpenUpload, ...]) -> UnfinishedBackup | None:
    objects = list_objects(bucket, backup_prefix(name))
    keys = tuple(one.key for one in objects)
    if backup_prefix(name) + MANIFEST in keys or not (objects or lost):
        return None  # finished, or removed, while we looked
    newest = max([*(one.modified for one in objects), *(one.begun for one in lost)])
    return UnfinishedBackup(name, newest, sum(one.size for one in objects), keys, lost, _is_ours(bucket, name, keys))


def _is_ours(bucket: Bucket, name: str, keys: Sequence[str]) -> bool:
    """Tell whether this program began a folder, or had the operator begin it.

    Its ``@.json`` says so, or has not been written and the name fits; of the operator's dumps, an object of ours does.
    """
    if f"{OPERATOR_REQUESTS}/{name}" in bucket.keys(f"{OPERATOR_REQUESTS}/{name}"):
        return True
    try:
        if backup_prefix(name) + INSTANCE in keys:
            return str(loads(INSTANCE, bucket.get(backup_prefix(name) + INSTANCE)).get("dumper", "")).startswith(
                "tiphys "
            )
    except (ObjectNotFound, ObjectUnreadable, InvalidDump):
        return False
    return BACKUP_NAME.fullmatch(name) is not None and backup_prefix(name) + DONE not in keys


def find_backup(bucket: Bucket, backup: str, cluster: str, namespace: str) -> S3Source:
    """Return the source of a backup by its name, or of a cluster's newest one for ``latest``.

    The newest is that of the newest moment, of the same cluster in the same namespace; one that was told to `include`
    a part only, where all were.

    Raises:
        BadParameters: there is none of this name.
        StepError: it is not finished, or the cluster has none.
    """
    if backup == "latest":
        catalog = read_catalog(bucket, leftovers=False)
        for name, why in catalog.unreadable.items():
            log("backup-unreadable", backup=name, why=why)
        if made := catalog.latest(cluster, namespace):
            return S3Source(bucket, backup_prefix(made[0].name))
        raise StepError(
            f"s3://{bucket.name}/{FOLDER}/ holds no finished backup of {namespace}/{cluster}. Name a backup of another "
            "cluster (backup=NAME), or make one."
        )
    keys = bucket.keys(backup_prefix(backup))
    if not keys:
        raise BadParameters(
            f"s3://{bucket.name}/ has no backup {backup}. {_suggest_backups(bucket, cluster, namespace)}"
        )
    if backup_prefix(backup) + MANIFEST not in keys and _is_ours(bucket, backup, list(keys)):
        raise StepError(
            f"{backup} was never finished, or is being removed: it has no {MANIFEST}, and may lack anything. "
            f"{_suggest_backups(bucket, cluster, namespace)}"
        )
    return S3Source(bucket, backup_prefix(backup))


def _suggest_backups(bucket: Bucket, cluster: str, namespace: str) -> str:
    made = read_catalog(bucket, leftovers=False)
    names = [one.name for one in made.of(cluster, namespace)[:3]]
    if names:
        return f"The newest of {namespace}/{cluster}: {', '.join(names)}."
    names = [one.name for one in made.backups[:3]]
    others = f"; the newest of all: {', '.join(names)}" if names else ", and nobody has"
    return f"{namespace}/{cluster} has no finished one{others}."

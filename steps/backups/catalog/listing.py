"""The catalog of finished, unfinished and unreadable backups, with the latest verification of each.

Manifests are read concurrently. Only the start of each ``tiphys.json`` is read, because the file can be megabytes long.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any, NamedTuple

from steps.backups.catalog.bases import with_base_problems
from steps.backups.catalog.earlier_clusters import warn_of_earlier_clusters
from steps.backups.catalog.json_head import head_of
from steps.backups.catalog.keep import Keep, read_keeps, released_key
from steps.backups.catalog.missing_files import from_first_intact
from steps.backups.catalog.model import Backup, Catalog, UnfinishedBackup
from steps.backups.catalog.origin import (
    NAMESPACE_FIELD,
    OWNER_FIELD,
    cluster_of,
    origin_of,
    read_origin,
)
from steps.backups.catalog.shared_ca import likely_own_backups
from steps.backups.catalog.verifications import VERIFICATIONS, Verification, latest_of, read_verifications
from steps.backups.documents import InvalidDump, loads
from steps.backups.dump_format import freshness
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import (
    FORMATS,
    KNOWN_FORMATS,
    MANIFEST,
    PHYSICAL,
    BaseReference,
    NotADump,
    check_name,
    is_physical_manifest,
)
from steps.backups.dump_format.owner import parse_owner
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import HOW_TO_ACCEPT, plain_refusal
from steps.backups.key_policy import requires_encryption
from steps.clients.kube.installation import installation_id, may_be_same
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.inventory import CONCURRENCY, OpenUpload, list_objects, list_uploads, server_time
from steps.clients.s3.retry import InvalidRange, ObjectNotFound, ObjectUnreadable, is_denied
from steps.core.advice import manual
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.timestamps import require_time

HEAD_BYTES = 16 * 1024
"""Size of the first read of tiphys.json. The summary fields precede the tables and files."""
MAX_HEAD_BYTES = 64 * 2**20
"""The summary fields must end within this size. Up to 0.7.0, the row counts of all tables preceded some of them."""


def read_catalog(
    bucket: Bucket, cluster: str = "", *, leftovers: bool = True, installation: str | None = None
) -> Catalog:
    """List the backups in a bucket.

    If the same name exists both under the bucket's key prefix and outside it, only the prefixed backup is listed.

    Args:
        cluster: If given, the backups that are named after other clusters are neither read nor listed.
        leftovers: Whether to include unfinished backups. This takes one extra request per unfinished backup, and one to
            list the multipart uploads.
        installation: ID of our installation. The default is that of the running step.

    Raises:
        Temporary: S3 is unavailable.
        StepError: S3 refused the listing, or denied access to every backup.
    """
    installation = installation_id() if installation is None else installation
    catalog = Catalog(server_time(bucket), [], installation=installation, cluster=cluster)
    refused, own = set[str](), bucket.own
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        verified = pool.submit(_read_records, own, catalog, refused)
        folders = _folders(own, catalog)
        backups, unreadable, without_manifest = _read_manifests(own, pool, folders, _is_refused)
        catalog.backups.extend(_verified(backups, verified.result(), refused) if backups else [])
        catalog.unreadable.update(unreadable)
        if leftovers:
            catalog.unfinished.extend(_unfinished(own, catalog, pool, without_manifest, set(folders)))
        if older := bucket.unprefixed:
            with bucket.tolerating_denial(older):
                names = [name for name in _folders(older, catalog) if name not in folders]
                backups, unreadable, without_manifest = _read_manifests(older, pool, names, is_denied)
                catalog.backups.extend(_verified_unprefixed(bucket, older, backups, verified.result(), refused))
                catalog.unreadable.update(unreadable)
                if leftovers:
                    unfinished = _unfinished(older, catalog, pool, without_manifest, {*folders, *names})
                    catalog.unfinished.extend(replace(backup, unprefixed=True) for backup in unfinished)
    catalog.backups.sort(key=lambda item: (item.begin, item.name), reverse=True)
    catalog.unfinished.sort(key=lambda item: item.newest, reverse=True)
    marked = _mark_foreign(with_base_problems(bucket, catalog.backups), installation)
    return replace(catalog, backups=marked, refuses_plain=requires_encryption(os.environ))


def whole_catalog(bucket: Bucket, catalog: Catalog) -> Catalog:
    """Return the catalog of all clusters. It is read only if `catalog` is that of one cluster."""
    return read_catalog(bucket, installation=catalog.installation) if catalog.cluster else catalog


def _covers(catalog: Catalog, name: str) -> bool:
    """Return whether a backup's name may belong to the catalog's cluster. Other tools use names without a cluster."""
    return not catalog.cluster or cluster_of(name) in (catalog.cluster, "")


def _folders(layer: Bucket, catalog: Catalog) -> list[str]:
    return [name for name in layer.folders(f"{FOLDER}/") if _covers(catalog, name)]


def _mark_foreign(backups: list[Backup], installation: str) -> list[Backup]:
    """Set `foreign` on all backups of each cluster except those that are most likely ours.

    Those are the backups that record our installation, or else those under our prefix, or else all. Backups without an
    owner under our prefix count like ours, unless another installation has written there too.
    """
    by_cluster: dict[tuple[str, str], list[Backup]] = {}
    for backup in backups:
        by_cluster.setdefault((backup.namespace, backup.cluster), []).append(backup)
    preferred: set[str] = set()
    for group in by_cluster.values():
        ours = likely_own_backups(group, installation)
        inside = [backup for backup in group if not backup.unprefixed]
        if {backup.owner for backup in inside if backup not in ours} <= {""}:
            ours += inside
        preferred.update(backup.name for backup in ours or inside or group)
    return [backup if backup.name in preferred else replace(backup, foreign=True) for backup in backups]


def _read_manifests(
    layer: Bucket, pool: ThreadPoolExecutor, names: Sequence[str], is_fatal: Callable[[StepError], bool]
) -> tuple[list[Backup], dict[str, str], list[str]]:
    """Read the manifests of the named backups.

    Return the finished backups, the error for each unreadable backup, and the names of the backups that have no
    manifest. If no manifest is readable and `is_fatal` is true for every error, raise the first error instead.
    """
    heads = dict(zip(names, pool.map(lambda name: _head_or_error(layer, name), names), strict=True))
    documents = {name: head for name, head in heads.items() if isinstance(head, dict)}
    errors = {name: head for name, head in heads.items() if isinstance(head, StepError)}
    if errors and not documents and all(map(is_fatal, errors.values())):
        # No manifest could be read, which suggests that the credentials lack a permission.
        raise next(iter(errors.values()))
    backups, unreadable = [], {name: str(error) for name, error in errors.items()}
    for name, document in documents.items():
        try:
            backups.append(parse_backup(name, document))
        except InvalidDump as error:
            unreadable[name] = str(error)
    return backups, unreadable, [name for name, head in heads.items() if head is None]


def _is_refused(error: StepError) -> bool:
    return type(error) is ObjectUnreadable


class _Records(NamedTuple):
    catalog: Catalog
    verifications: Mapping[str, Verification]
    keeps: dict[str, Keep]
    keys: set[str]


def _read_records(layer: Bucket, catalog: Catalog, refused: set[str]) -> _Records:
    keys = [item.key for item in list_objects(layer, f"{VERIFICATIONS}/") if _covers(catalog, item.key.split("/")[1])]
    verifications = read_verifications(layer, refused, [key for key in keys if key.endswith(".json")])
    return _Records(catalog, verifications, read_keeps(layer, keys, catalog.at, refused), set(keys))


def _verified(backups: list[Backup], records: _Records, refused: set[str]) -> list[Backup]:
    return [
        replace(
            backup,
            verification=records.verifications.get(backup.name),
            verification_unreadable=backup.name in refused,
            keep=records.keeps.get(backup.name),
            is_released=released_key(backup.name) in records.keys,
        )
        for backup in backups
    ]


def _verified_unprefixed(
    bucket: Bucket, layer: Bucket, backups: list[Backup], newer: _Records, refused: set[str]
) -> list[Backup]:
    """Attach verification results to backups that are stored outside the bucket's configured key prefix.

    The results themselves may be stored inside or outside the prefix.
    """
    backups = [replace(backup, unprefixed=True) for backup in backups]
    with bucket.tolerating_denial(layer):
        older = _read_records(layer, newer.catalog, refused) if backups else newer
        verifications = latest_of(older.verifications, newer.verifications)
        merged = _Records(newer.catalog, verifications, older.keeps | newer.keeps, older.keys | newer.keys)
        return _verified(backups, merged, refused)
    return _verified(backups, newer, {backup.name for backup in backups})


def finished_backups(bucket: Bucket, cluster: str = "") -> list[Backup]:
    """Return the finished backups, newest snapshot first. `cluster` limits them as in `read_catalog`."""
    return read_catalog(bucket, cluster, leftovers=False).backups


_REQUIRED = ("format", "name", "cluster", "namespace", "serverVersion", "gtidExecuted", "begin", "end", "rows", "bytes")
_LAST_LISTED = ("method", "encryption")
"""Every release writes the optional fields of a `Backup` before the later of these. Up to 0.7.0, the tables too."""


def read_head(bucket: Bucket, name: str) -> dict[str, Any]:
    """Return the leading fields of a backup's tiphys.json.

    Raises:
        ObjectNotFound: The backup has no tiphys.json.
        InvalidDump: The file is damaged.
    """
    key = backup_prefix(name) + MANIFEST
    size = HEAD_BYTES
    while True:
        content = bucket.head(key, size)
        head = head_of(content)
        if all(field in head for field in (*_REQUIRED, *_LAST_LISTED)):
            return head
        if len(content) < size:
            return loads(MANIFEST, content)
        is_object = content.lstrip()[:1] in (b"{", b"")
        if not is_object or size >= MAX_HEAD_BYTES:
            raise InvalidDump(f"{MANIFEST} is damaged: its first {size:,} bytes do not describe a backup")
        size *= 8


def _head_or_error(bucket: Bucket, name: str) -> dict[str, Any] | StepError | None:
    try:
        return read_head(bucket, name)
    except ObjectNotFound:
        return None
    except (InvalidDump, ObjectUnreadable) as error:
        return error
    except InvalidRange:  # S3 rejects a range request for an empty object.
        return InvalidDump(f"{MANIFEST} is empty")


def parse_backup(name: str, document: Mapping[str, Any], verification: Verification | None = None) -> Backup:
    """Build a `Backup` from its folder name and the leading fields of its tiphys.json.

    Raises:
        InvalidDump: The manifest is damaged, has a newer format, or belongs to another backup.
    """
    is_physical = is_physical_manifest(document)
    if document.get("format") not in FORMATS and not is_physical:
        raise InvalidDump(f"{MANIFEST} has format {document.get('format')!r}, but Tiphys reads only {KNOWN_FORMATS}")
    check_name(document, backup_prefix(name))
    try:
        rows = document["rows"]
        return Backup(
            name=name,
            cluster=str(document["cluster"]),
            namespace=str(document["namespace"]),
            begin=require_time(str(document["begin"])),
            end=require_time(str(document["end"])),
            rows=None if rows is None else int(rows),
            size=int(document["bytes"]),
            method=PHYSICAL if is_physical else str(document.get("method") or "tiphys"),
            encryption=document.get("encryption") or None,
            server_version=str(document["serverVersion"]),
            gtid_executed=str(document["gtidExecuted"]),
            verification=verification,
            include=tuple(str(item) for item in document.get("include") or ()),
            exclude=tuple(str(item) for item in document.get("exclude") or ()),
            omitted=tuple(str(item) for item in document.get("omitted") or ()),
            gtid_after=str(document.get("gtidAfter") or ""),
            owner=parse_owner(document),
            diverged=bool(document.get("diverged")),
            pod=str(document.get("pod") or ""),
            server=str(document.get("server") or ""),
            is_base=bool(document.get("baseReason")),
            base=BaseReference.of(document),
            complete_until=freshness.parse_complete_until(document),
        )
    except (KeyError, TypeError, ValueError, OverflowError, RecursionError) as error:
        raise InvalidDump(f"{MANIFEST} is damaged: {type(error).__name__} {error}") from error


def _unfinished(
    bucket: Bucket, catalog: Catalog, pool: ThreadPoolExecutor, without_manifest: Sequence[str], folders: set[str]
) -> list[UnfinishedBackup]:
    """Return the unfinished backups, including those that have only an incomplete upload and no objects yet."""
    open_uploads: dict[str, list[OpenUpload]] = {}
    for upload in list_uploads(bucket, f"{FOLDER}/"):
        open_uploads.setdefault(upload.key.split("/")[1], []).append(upload)
    names = sorted({*without_manifest, *(name for name in open_uploads.keys() - folders if _covers(catalog, name))})
    backups = pool.map(lambda name: _read_unfinished(bucket, name, tuple(open_uploads.get(name, ()))), names)
    return [backup for backup in backups if backup]


def _read_unfinished(bucket: Bucket, name: str, uploads: tuple[OpenUpload, ...]) -> UnfinishedBackup | None:
    objects = list_objects(bucket, backup_prefix(name))
    keys = tuple(item.key for item in objects)
    if backup_prefix(name) + MANIFEST in keys or not (objects or uploads):
        return None  # The backup was finished or deleted after the bucket was listed.
    known_times = [*(item.modified for item in objects), *(item.begun for item in uploads if item.is_dated)]
    newest = max(known_times) if known_times else uploads[0].begun
    ours, fields = read_origin(bucket, name, keys)
    namespace, owner = (str(fields.get(key) or "") for key in (NAMESPACE_FIELD, OWNER_FIELD))
    size = sum(item.size for item in objects)
    return UnfinishedBackup(name, newest, size, keys, uploads, ours, namespace, owner=owner)


def find_backup(
    bucket: Bucket, backup: str, cluster: str, namespace: str, *, physical: bool = False, intact: bool = False
) -> S3Source:
    """Return the source for a named backup, or for the cluster's newest backup if the name is ``latest``.

    ``latest`` selects the newest snapshot of the cluster in this namespace. Partial backups (made with `include`) are
    considered only if the cluster has no full backup. Unless `physical` is true, ``latest`` skips physical backups, and
    a physical backup that is requested by name is refused. If `intact` is true, ``latest`` also skips backups that lack
    files. A verification does not set it, because it must report the missing files.

    Raises:
        BadParameters: The backup does not exist.
        StepError: The backup is unfinished, or the cluster has no backups.
    """
    if backup == "latest":
        name = _choose_latest(bucket, cluster, namespace, physical=physical, intact=intact)
        return S3Source(bucket, backup_prefix(name))
    _check_named(bucket, backup, cluster, namespace, physical=physical)
    return S3Source(bucket, backup_prefix(backup))


def _choose_latest(bucket: Bucket, cluster: str, namespace: str, *, physical: bool, intact: bool) -> str:
    """Return the name of the backup that ``latest`` stands for, and log what could make that choice surprising."""
    catalog = read_catalog(bucket, cluster, leftovers=False)
    for name, reason in catalog.unreadable.items():
        log("backup-unreadable", backup=name, why=reason)
    warn_of_earlier_clusters(catalog, cluster, namespace)

    candidates = catalog.latest(cluster, namespace, physical=physical)
    if not candidates:
        raise _why_no_latest(bucket, catalog, cluster, namespace)
    if intact:
        candidates = from_first_intact(bucket, candidates)

    chosen = candidates[0]
    if skipped := [each.name for each in _refused(catalog, cluster, namespace) if each.begin > chosen.begin]:
        log("warning-given", message=f"`latest` skips the newer backup {skipped[0]}, because it is not encrypted.")
    owners_are_known = chosen.owner and catalog.installation
    if owners_are_known and not may_be_same(chosen.owner, catalog.installation):
        # This is expected after a reinstallation, but it could also be an unrelated cluster with the same name.
        log("warning-given", message=f"`latest` is a backup of installation {chosen.owner}, as this one has none.")
    return chosen.name


def _refused(catalog: Catalog, cluster: str, namespace: str) -> list[Backup]:
    return [backup for backup in catalog.of(cluster, namespace) if catalog.is_refused(backup)]


def _why_no_latest(bucket: Bucket, catalog: Catalog, cluster: str, namespace: str) -> StepError:
    """Return the error for a cluster without a usable backup. If ``latest`` has skipped one, the error names it."""
    if skipped := catalog.latest(cluster, namespace, physical=True):
        # The cluster has only physical backups, and the caller needs a dump.
        return NotADump(skipped[0].name)
    backups = catalog.of(cluster, namespace)
    if refused := _refused(catalog, cluster, namespace):
        return plain_refusal(f"The backup {refused[0].name}", HOW_TO_ACCEPT)
    if without_base := [item for item in backups if item.base and item.base_problem]:
        return StepError(f"`latest` has no backup to choose. {without_base[0].describe_base_problem()}.")
    if unreadable := max((name for name in catalog.unreadable if cluster_of(name) == cluster), default=""):
        return StepError(
            f"`latest` has no backup to choose. {unreadable} cannot be read: {catalog.unreadable[unreadable]}"
        )
    if diverged := [item.name for item in backups if item.diverged]:
        return StepError(f"`latest` skips backups of diverged members. To use one anyway, set backup={diverged[0]}.")
    return StepError(
        f"{bucket.url(FOLDER)}/ contains no finished backup of {namespace}/{cluster}. Set backup=NAME to "
        "use a backup of another cluster, or create a backup first.",
        advice=[manual(f"List the backups:\ntiphys backups list -n {namespace}", f"{cluster} has no backup.")],
    )


def _check_named(bucket: Bucket, backup: str, cluster: str, namespace: str, *, physical: bool) -> None:
    """Raise an error if a backup is missing or unfinished, or if it is physical and `physical` is false."""
    prefix = backup_prefix(backup)
    holder = bucket.holder(prefix)
    has_manifest = prefix + MANIFEST in holder.keys(prefix + MANIFEST)
    keys = {} if has_manifest else holder.keys(prefix)
    if not (has_manifest or keys):
        cluster = cluster_of(backup) or cluster
        raise BadParameters(f"{bucket.url()} has no backup {backup}. {_suggest_backups(bucket, cluster, namespace)}")

    if not has_manifest:
        # Tiphys writes the manifest last. A dump that another tool has written never has one, and is accepted.
        is_ours, _ = origin_of(bucket, backup, list(keys))
        if is_ours:
            raise StepError(
                f"{backup} has no {MANIFEST}, so it was never finished or is being deleted, and its data may be "
                f"incomplete. {_suggest_backups(bucket, cluster, namespace)}"
            )
    elif not physical:
        # An unreadable manifest is not an error here, because the caller reports it when it reads the backup.
        head = _head_or_error(bucket, backup)
        if isinstance(head, dict) and is_physical_manifest(head):
            raise NotADump(backup)


def _suggest_backups(bucket: Bucket, cluster: str, namespace: str) -> str:
    catalog = read_catalog(bucket, cluster, leftovers=False)
    names = [backup.name for backup in catalog.of(cluster, namespace)[:3]]
    if names:
        return f"The newest backups of {namespace}/{cluster} are: {', '.join(names)}."
    names = [backup.name_in(namespace) for backup in whole_catalog(bucket, catalog).backups[:3]]
    others = f"The newest backups of other clusters are: {', '.join(names)}" if names else "The bucket has none at all"
    return f"{namespace}/{cluster} has no finished backup. {others}."

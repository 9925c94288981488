"""Checks the size and SHA-256 of every file that is listed in tiphys.json."""

import hashlib
import threading
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.verifications import record_damage
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, BaseReference, File, Manifest
from steps.backups.dump_format.source import stored_manifest
from steps.backups.scratch.records import Damage, ObjectsResult, VerificationRequest
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound
from steps.clients.s3.upload import SMALL_BYTES
from steps.core.log import Progress, log
from steps.core.threads import map_in_threads

READ_BYTES = 1024 * 1024
"""Size of each read, in bytes. Every object that is being read uses one buffer of this size."""


def verify_objects(request: VerificationRequest) -> ObjectsResult:
    """Read every file of the backup and compare it with tiphys.json. No MySQL server is needed."""
    if request.problem:
        result = ObjectsResult(0, 0, 0.0, (Damage(MANIFEST, request.problem),))
    else:
        with (
            closing(request.location.open(request.parallel + 4)) as bucket,
            read_lease(bucket, request.backup, request.run, lingers=True),
        ):
            manifest = stored_manifest(bucket, backup_prefix(request.backup))
            result = check_objects(bucket, backup_prefix(request.backup), manifest, request.parallel)
            if manifest.base:
                result = _with_base(result, bucket, manifest.base, request)
    for damage in result.damaged:
        log("file-damaged", file=damage.what, why=damage.why)
    log("objects-checked", files=result.files, bytes=result.bytes, damaged=len(result.damaged), seconds=result.seconds)
    return result


def _with_base(own: ObjectsResult, bucket: Bucket, base: BaseReference, request: VerificationRequest) -> ObjectsResult:
    """Add the files of a differential's base. If they are damaged, record that for its other differentials."""
    folder = backup_prefix(base.name)
    try:
        manifest = stored_manifest(bucket, folder)
    except ObjectNotFound, InvalidDump:
        manifest = None
    if manifest is None or not base.matches(manifest.encryption):
        return replace(own, damaged=(*own.damaged, Damage(f"the base {base.name}", "is missing, damaged or replaced")))
    found = check_objects(bucket, folder, manifest, request.parallel)
    if found.damaged:
        with closing(Bucket.from_environment()) as home:
            record_damage(request.location.verdict_store(home, bucket), base.name, request.namespace, request.run)
    damaged = (*own.damaged, *(Damage(f"{each.what} of the base {base.name}", each.why) for each in found.damaged))
    seconds = round(own.seconds + found.seconds, 3)
    return replace(own, files=own.files + found.files, bytes=own.bytes + found.bytes, seconds=seconds, damaged=damaged)


def check_objects(bucket: Bucket, folder: str, manifest: Manifest, parallel: int) -> ObjectsResult:
    """Compare a backup's S3 objects with its manifest.

    Args:
        folder: The backup's key prefix, with a trailing slash.

    Raises:
        Temporary: S3 is unavailable.
    """
    started = time.monotonic()
    sizes = {key.removeprefix(folder): size for key, size in bucket.keys(folder).items()}
    objects = manifest.objects
    bar, lock = Progress("objects", manifest.size, "bytes"), threading.Lock()

    def advance(size: int) -> None:
        with lock:
            bar.advance(size)

    def check_file(name: str) -> Damage | None:
        return check_object(bucket, folder, name, objects[name], sizes.get(name), advance)

    # Start with the largest files, so that all threads finish at about the same time.
    names = sorted(objects, key=lambda name: objects[name].size, reverse=True)
    large = [name for name in names if objects[name].size > SMALL_BYTES]
    results = map_in_threads(check_file, large, parallel)
    results += map_ahead(check_file, names[len(large) :])  # Small files mostly wait for the response.
    damaged = [damage for damage in results if damage]
    bar.finish()
    unlisted = sorted(set(sizes) - set(objects) - {MANIFEST})
    seconds = round(time.monotonic() - started, 3)
    return ObjectsResult(len(names), bar.done, seconds, tuple(sorted(damaged, key=lambda d: d.what)), tuple(unlisted))


def check_object(
    bucket: Bucket, folder: str, name: str, expected: File, size: int | None, advance: Callable[[int], None]
) -> Damage | None:
    """Read a whole object and describe how it is damaged. Return None if it is intact.

    Args:
        size: The size in the S3 listing, or None if the object is not listed.
        advance: Called with the number of bytes after each read.
    """
    if size is None:
        return Damage(name, f"is missing from the bucket; {MANIFEST} lists it with {expected.size} bytes")
    if size != expected.size:
        return Damage(name, f"has {size} bytes, but {MANIFEST} lists {expected.size}")
    sha256, read = hashlib.sha256(), 0
    stream = ObjectStream(bucket, folder + name)
    try:
        while part := stream.read(READ_BYTES):
            sha256.update(part)
            read += len(part)
            advance(len(part))
    except ObjectNotFound:
        return Damage(name, "was removed while it was read")
    finally:
        stream.close()
    if read != expected.size:
        return Damage(name, f"returned {read} bytes, but {MANIFEST} lists {expected.size}")
    if sha256.hexdigest() != expected.sha256:
        return Damage(
            name,
            f"is damaged: its SHA-256 is {sha256.hexdigest()[:12]}… instead of {expected.sha256[:12]}…",
        )
    return None

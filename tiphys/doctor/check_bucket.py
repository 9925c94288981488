"""Sends each kind of request that backups and recoveries need, under a temporary prefix."""

import os
import secrets
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.conditional import NO_OVERWRITES
from steps.clients.s3.inventory import delete_objects, list_page, list_uploads
from steps.clients.s3.settings import CONFIG_MAP, Settings
from steps.clients.s3.upload import Upload
from steps.core.errors import StepError, Temporary
from tiphys.clients.objects import ObjectClient
from tiphys.clients.s3 import open_bucket
from tiphys.doctor.check_s3 import settings_to_check
from tiphys.doctor.findings import ERROR, OK, Finding
from tiphys.install.credentials import S3

CHECK = "s3-requests"
_REQUESTS = "writes, multipart uploads, reads, listings and deletions"
_CONTENT = os.urandom(1024)
_WRITE_SETTINGS = {
    "StorageClass": "s3-storage-class",
    "SSEKMSKeyId": "s3-kms-key-id",
    "ServerSideEncryption": "s3-server-side-encryption",
}


def check(kube: ObjectClient, s3: S3 | None) -> Iterator[Finding]:
    """Yield nothing if the bucket cannot be opened, because the check `s3` reports that."""
    with suppress(StepError):
        yield from exercise(settings_to_check(kube, s3))


def exercise(settings: Settings) -> Iterator[Finding]:
    if settings.access_key is None:
        text = f"{_REQUESTS} were not tested, because only the pods have their identity"
        yield Finding(CHECK, OK, text, ("to test them, run the runbooks backup and verify-backup",))
        return
    folder = f"runs/.doctor-{secrets.token_hex(6)}/"
    with open_bucket(settings) as opened:
        bucket = opened.own
        try:
            failures = list(_failures(settings, bucket, folder))
        finally:
            leftovers = list(_remove(bucket, folder))
    yield from [*failures, *leftovers] or [Finding(CHECK, OK, f"{_REQUESTS} work")]


def _failures(settings: Settings, bucket: Bucket, folder: str) -> Iterator[Finding]:
    try:
        _write(bucket, folder)
    except StepError as error:
        cure = () if isinstance(error, Temporary) else _working_setting(settings, folder)
        yield Finding(CHECK, ERROR, str(error), cure)
        return
    for test in (_read, _overwrite, _list):
        try:
            test(bucket, folder)
        except StepError as error:
            yield Finding(CHECK, ERROR, str(error))


def _write(bucket: Bucket, folder: str) -> None:
    bucket.put(f"{folder}whole", _CONTENT)
    bucket.part_bytes = len(_CONTENT)  # The only part of an upload may be small.
    upload = Upload(bucket, f"{folder}parts")
    try:
        upload.write(_CONTENT)
        upload.finish()
    except BaseException:
        upload.abort()
        raise


def _working_setting(settings: Settings, folder: str) -> tuple[str, ...]:
    """Try other settings, because servers use the same few error codes for any header that they reject."""
    checksum = "none" if settings.checksum else "crc32"
    trials = {f"set s3-checksum to {checksum}": replace(settings, checksum=not settings.checksum)}
    write = dict(settings.write)
    for argument, name in _WRITE_SETTINGS.items():
        if write.pop(argument, None):
            trials[f"correct or remove {name}"] = replace(settings, write=dict(write))
    for number, (cure, trial) in enumerate(trials.items()):
        with suppress(StepError), open_bucket(trial) as bucket:
            _write(bucket, f"{folder}{number}/")
            return (f"{cure} in ConfigMap {CONFIG_MAP}",)
    return ()


def _read(bucket: Bucket, folder: str) -> None:
    _require(bucket.get(f"{folder}parts") == _CONTENT, "returns other bytes than were uploaded")
    _require(bucket.head(f"{folder}whole", 10) == _CONTENT[:10], "ignores the range of a read")


def _overwrite(bucket: Bucket, folder: str) -> None:
    key = f"{folder}whole"
    try:
        bucket.put(key, b"second")
    except Temporary:
        raise
    except StepError as error:
        raise StepError(NO_OVERWRITES) from error
    with suppress(ObjectExists):
        bucket.put_new(key, b"third")
    _require(bucket.get(key) == b"second", "returns an old version of an object, or breaks a conditional write")


def _list(bucket: Bucket, folder: str) -> None:
    listed = [each.key for each in list_page(bucket, folder, f"{folder}parts", 1)]
    _require(listed == [f"{folder}whole"], "does not list a new object at once")
    list_uploads(bucket, folder)


def _remove(bucket: Bucket, folder: str) -> Iterator[Finding]:
    try:
        delete_objects(bucket, bucket.keys(folder))
        _require(not bucket.keys(folder), "still lists deleted objects")
    except StepError as error:
        yield Finding(CHECK, ERROR, str(error), (f"then delete the test objects in {bucket.url(folder)}",))


def _require(condition: bool, fault: str) -> None:
    if not condition:
        raise StepError(f"The server {fault}. Set `endpoint` to the S3 server itself, and not to a cache.")

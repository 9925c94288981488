"""Listing and deleting objects and incomplete multipart uploads. Timestamps use the S3 server's clock.

If a key prefix is configured, object listings also include objects that were stored without the prefix. Deletions and
operations on multipart uploads apply only to keys under the prefix.
"""

from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from email.utils import parsedate_to_datetime
from itertools import islice
from typing import Any

from steps.clients.s3.bucket import MAX_KEYS, Bucket
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound, error_code, is_unsupported, with_retries
from steps.core.documents import lookup
from steps.core.errors import StepError, Temporary
from steps.core.log import log

CONCURRENCY = 16
"""Maximum number of concurrent single-object deletions."""
_FIRST_YEAR = 2020


@dataclass(frozen=True)
class StoredObject:
    """An object's key, size in bytes and modification time."""

    key: str
    size: int
    modified: datetime
    etag: str = field(compare=False)


@dataclass(frozen=True)
class OpenUpload:
    """A multipart upload that is neither completed nor aborted. Its parts use storage but are not listed as objects.

    Attributes:
        is_dated: Whether the server gave a time for the upload or a part. If not, `begun` is the time of the listing.
    """

    key: str
    id: str
    begun: datetime
    is_dated: bool


def list_objects(bucket: Bucket, prefix: str) -> list[StoredObject]:
    """Return the objects under `prefix`, sorted by key."""
    return _list(bucket, prefix, "", 0)


def list_page(bucket: Bucket, prefix: str, after: str, limit: int = MAX_KEYS) -> list[StoredObject]:
    """Return up to `limit` objects under `prefix` that follow the key `after`. A shorter list marks the end."""
    limit = min(limit, MAX_KEYS)
    return _list(bucket, prefix, after, limit)[:limit]


def _list(bucket: Bucket, prefix: str, after: str, limit: int) -> list[StoredObject]:
    def in_layer(layer: Bucket) -> list[StoredObject]:
        return [
            StoredObject(
                layer.relative_key(each["Key"], prefix), int(each["Size"]), each["LastModified"], each.get("ETag", "")
            )
            for each in layer.entries(prefix, after, limit)
        ]

    by_key = {stored.key: stored for listing in bucket.each_layer(prefix, in_layer) for stored in listing}
    return [by_key[key] for key in sorted(by_key)]


def server_time(bucket: Bucket) -> datetime:
    """Return the current time on the S3 server's clock, for comparison with object timestamps."""
    arguments = {"Bucket": bucket.name, "Prefix": bucket.prefix, "MaxKeys": 1}
    response = with_retries("list", bucket.name, lambda: bucket.client.list_objects_v2(**arguments))
    return parsedate_to_datetime(response["ResponseMetadata"]["HTTPHeaders"]["date"])


def list_uploads(bucket: Bucket, prefix: str) -> list[OpenUpload]:
    """Return the incomplete multipart uploads under `prefix`, whether they are abandoned or still in progress."""

    def attempt() -> list[OpenUpload]:
        paginator = bucket.client.get_paginator("list_multipart_uploads")
        full_prefix = bucket.full_key(prefix)
        pages = list(paginator.paginate(Bucket=bucket.name, Prefix=full_prefix))
        if lookup(pages[0], "ResponseMetadata", "HTTPHeaders", "server") == "MinIO":  # It takes a prefix for a key.
            pages = list(paginator.paginate(Bucket=bucket.name))
        items = (item for page in pages for item in page.get("Uploads", []))
        return [_open_upload(bucket, item, prefix) for item in items if item["Key"].startswith(full_prefix)]

    with _housekeeping():
        return with_retries(f"list uploads of {prefix}", bucket.name, attempt)
    return []


@contextmanager
def _housekeeping() -> Iterator[None]:
    """Ignore that an upload does not exist, or that the server lacks a request for uploads."""
    try:
        yield
    except StepError as error:
        # rclone also answers a listing with NoSuchUpload, until its first multipart upload.
        is_missing = error_code(error) == "NoSuchUpload" or isinstance(error, ObjectNotFound)
        if not is_missing and not is_unsupported(error):
            raise


def _open_upload(bucket: Bucket, item: Any, prefix: str) -> OpenUpload:
    key = bucket.relative_key(item["Key"], prefix)
    begun = item.get("Initiated")
    if begun is None or begun.year < _FIRST_YEAR:  # SeaweedFS omits the field, and moto sends a constant.
        begun = _time_of_parts(bucket, item)
    return OpenUpload(key, str(item["UploadId"]), begun or server_time(bucket), is_dated=begun is not None)


def _time_of_parts(bucket: Bucket, item: Any) -> datetime | None:
    request = {"Bucket": bucket.name, "Key": item["Key"], "UploadId": item["UploadId"]}
    with suppress(StepError):  # The upload may have ended, and the bucket policy need not allow this request.
        page = with_retries(f"list parts of {item['Key']}", bucket.name, lambda: bucket.client.list_parts(**request))
        times: list[datetime] = [part["LastModified"] for part in page.get("Parts", []) if "LastModified" in part]
        return max(times, default=None)
    return None


def abort_upload(bucket: Bucket, upload: OpenUpload) -> None:
    """Abort a multipart upload and discard its parts. An upload that no longer exists is not an error."""
    request = {"Bucket": bucket.name, "Key": bucket.full_key(upload.key), "UploadId": upload.id}
    with _housekeeping():
        with_retries(
            f"abort the upload of {upload.key}", bucket.name, lambda: bucket.client.abort_multipart_upload(**request)
        )


def delete_objects(bucket: Bucket, keys: Iterable[str]) -> None:
    """Delete objects in batches, ignoring those that do not exist. `keys` is consumed lazily.

    If the server does not confirm the deletion of a key, that key is retried in a separate request, so that any error
    is reported.
    """
    remaining, refused = iter(keys), False

    def delete_batch(batch: list[str]) -> list[str]:
        nonlocal refused
        if refused or len(batch) <= CONCURRENCY:  # Small batches are deleted with concurrent single-object requests.
            return batch
        request = {"Bucket": bucket.name, "Delete": {"Objects": [{"Key": bucket.full_key(key)} for key in batch]}}
        try:
            response = with_retries(
                f"delete from {batch[0]}", bucket.name, lambda: bucket.client.delete_objects(**request)
            )
        except Temporary:
            raise
        except StepError as error:
            # Delete the objects one by one. Some servers lack DeleteObjects, or need a checksum that boto3 omits.
            refused = True
            log("batch-deletion-refused", reason=str(error))
            return batch
        deleted = {item["Key"] for item in response.get("Deleted", [])}
        return [key for key in batch if bucket.full_key(key) not in deleted]

    batches = iter(lambda: list(islice(remaining, MAX_KEYS)), [])
    with closing(map_ahead(delete_batch, batches, 2)) as results, ThreadPoolExecutor(CONCURRENCY) as pool:
        for unconfirmed in results:
            list(pool.map(bucket.delete, unconfirmed))

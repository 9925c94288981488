"""What lies in the bucket, with its age: objects, and uploads that nobody finished. Ages are by the server's clock."""

from __future__ import annotations

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from email.utils import parsedate_to_datetime
from itertools import islice

from steps.errors import StepError, Temporary
from steps.log import log
from steps.s3.bucket import Bucket
from steps.s3.parallel import map_ahead
from steps.s3.retry import with_retries

CONCURRENCY = 16
"""Requests at the same time, at most."""
MAX_KEYS = 1000
"""S3 lists or deletes at most this many keys in one request."""


@dataclass(frozen=True)
class StoredObject:
    """One object: its key, its bytes, and when it was written."""

    key: str
    size: int
    modified: datetime


@dataclass(frozen=True)
class OpenUpload:
    """A multipart upload that was begun and neither finished nor aborted: its parts cost storage and are no object."""

    key: str
    id: str
    begun: datetime


def list_objects(bucket: Bucket, prefix: str) -> list[StoredObject]:
    """Return the objects whose keys begin with `prefix`, by key."""

    def act() -> list[StoredObject]:
        pages = bucket.client.get_paginator("list_objects_v2").paginate(Bucket=bucket.name, Prefix=prefix)
        found = [one for page in pages for one in page.get("Contents", [])]
        return [StoredObject(str(one["Key"]), int(one["Size"]), one["LastModified"]) for one in found]

    return with_retries(f"list {prefix}", bucket.name, act)


def list_page(bucket: Bucket, prefix: str, after: str, limit: int = MAX_KEYS) -> list[StoredObject]:
    """Return the next objects of `prefix` after the key `after`: at most `limit`, and none only at the end."""
    arguments = {"Bucket": bucket.name, "Prefix": prefix, "StartAfter": after, "MaxKeys": min(limit, MAX_KEYS)}
    while True:
        page = with_retries(f"list {prefix}", bucket.name, lambda: bucket.client.list_objects_v2(**arguments))
        if (found := page.get("Contents", [])) or not page.get("IsTruncated"):
            return [StoredObject(str(one["Key"]), int(one["Size"]), one["LastModified"]) for one in found]
        arguments["ContinuationToken"] = page["NextContinuationToken"]  # a page can be empty and still not the last


def server_time(bucket: Bucket) -> datetime:
    """Return the time by the S3 server's clock, to compare the times of objects with."""
    answer = with_retries("list", bucket.name, lambda: bucket.client.list_objects_v2(Bucket=bucket.name, MaxKeys=1))
    return parsedate_to_datetime(answer["ResponseMetadata"]["HTTPHeaders"]["date"])


def list_uploads(bucket: Bucket, prefix: str) -> list[OpenUpload]:
    """Return the multipart uploads that are open below `prefix`: lost ones, and those of backups that are written."""

    def act() -> list[OpenUpload]:
        pages = bucket.client.get_paginator("list_multipart_uploads").paginate(Bucket=bucket.name, Prefix=prefix)
        found = [one for page in pages for one in page.get("Uploads", [])]
        return [OpenUpload(str(one["Key"]), str(one["UploadId"]), one["Initiated"]) for one in found]

    return with_retries(f"list uploads of {prefix}", bucket.name, act)


def abort_upload(bucket: Bucket, upload: OpenUpload) -> None:
    """Throw an open upload's parts away; one that is gone already is no error."""
    from botocore.exceptions import ClientError

    def act() -> None:
        try:
            bucket.client.abort_multipart_upload(Bucket=bucket.name, Key=upload.key, UploadId=upload.id)
        except ClientError as error:
            if error.response.get("Error", {}).get("Code") not in ("NoSuchUpload", "404"):
                raise

    with_retries(f"abort the upload of {upload.key}", bucket.name, act)


def delete_objects(bucket: Bucket, keys: Iterable[str]) -> None:
    """Delete objects in batches, ignoring those that do not exist. `keys` is read as the batches are sent.

    Keys whose deletion the server does not confirm are deleted with one request each, which reports any error.
    """
    remaining, refused = iter(keys), False

    def delete_batch(batch: list[str]) -> list[str]:
        nonlocal refused
        if refused or len(batch) <= CONCURRENCY:  # so few take one round of single requests
            return batch
        request = {"Bucket": bucket.name, "Delete": {"Objects": [{"Key": key} for key in batch]}}
        try:
            answer = with_retries(
                f"delete from {batch[0]}", bucket.name, lambda: bucket.client.delete_objects(**request)
            )
        except Temporary:
            raise
        except StepError as error:  # some servers lack DeleteObjects, or want a checksum that boto3 no longer sends
            refused = True
            log("batch-deletion-refused", reason=str(error))
            return batch
        deleted = {one["Key"] for one in answer.get("Deleted", [])}
        return [key for key in batch if key not in deleted]

    batches = iter(lambda: list(islice(remaining, MAX_KEYS)), [])
    with closing(map_ahead(delete_batch, batches, 2)) as results, ThreadPoolExecutor(CONCURRENCY) as pool:
        for unconfirmed in results:
            list(pool.map(bucket.delete, unconfirmed))

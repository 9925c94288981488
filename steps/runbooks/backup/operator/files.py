"""Measures and cleans up the files of a dump that the operator writes."""

from contextlib import suppress

from steps.backups.catalog.origin import OPERATOR_REQUESTS
from steps.backups.dump_format.layout import DONE, backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import abort_upload, delete_objects, list_uploads
from steps.clients.s3.retry import translate_errors
from steps.core.errors import StepError
from steps.core.log import log


def bytes_written(bucket: Bucket, name: str) -> int:
    """Return the size of a dump in the bucket, including the parts of uploads in progress."""
    parts = 0
    for upload in list_uploads(bucket, backup_prefix(name)):
        # Listing the parts fails if the upload has just completed. The finished object is then counted instead.
        with suppress(StepError), translate_errors(f"list parts of {upload.key}", bucket.name):
            pages = bucket.client.get_paginator("list_parts").paginate(
                Bucket=bucket.name, Key=bucket.full_key(upload.key), UploadId=upload.id
            )
            parts += sum(int(part["Size"]) for page in pages for part in page.get("Parts", []))
    return sum(bucket.keys(backup_prefix(name)).values()) + parts


def is_finished(bucket: Bucket, name: str) -> bool:
    """Return whether MySQL Shell wrote its completion marker, regardless of the Job's status."""
    return backup_prefix(name) + DONE in bucket.keys(backup_prefix(name))


def remove_files(bucket: Bucket, name: str) -> int:
    """Delete the files of an unfinished dump, and return the number deleted.

    This is safe even if the operator's Job is being retried, because MySQL Shell does not start a new dump until the
    folder is empty.
    """
    keys, uploads = bucket.keys(backup_prefix(name)), list_uploads(bucket, backup_prefix(name))
    for upload in uploads:
        abort_upload(bucket, upload)
    delete_objects(bucket, keys)
    return len(keys)


def remove_unfinished(bucket: Bucket, name: str) -> str:
    """Delete a dump if it is unfinished, otherwise keep it. Return a message that describes the outcome."""
    if is_finished(bucket, name):
        return leave_finished(bucket, name)
    try:
        removed = remove_files(bucket, name)
        bucket.delete(f"{OPERATOR_REQUESTS}/{name}")
    except StepError as error:
        return f"Its files could not be deleted ({error}). prune-backups removes them after a day."
    log("unfinished-dump-removed", backup=name, files=removed)
    return f"The {removed} files of its unfinished dump were deleted." if removed else "It left no files."


def leave_finished(bucket: Bucket, name: str) -> str:
    """Keep a dump that the operator finished, and return a message with its location."""
    # Remove the marker that flags the dump as unfinished. Otherwise prune-backups would delete the dump as abandoned.
    bucket.delete(f"{OPERATOR_REQUESTS}/{name}")
    sizes = bucket.keys(backup_prefix(name)).values()
    log("dump-kept", backup=name, files=len(sizes), bytes=sum(sizes))
    return (
        f"The dump does not count as a backup without {MANIFEST}, but its {len(sizes)} files ({sum(sizes)} bytes) "
        f"were kept in {bucket.url(backup_prefix(name))}. Inspect them, and delete them manually when they "
        "are no longer needed."
    )

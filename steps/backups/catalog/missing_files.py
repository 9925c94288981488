"""Keeps `backup=latest` from choosing a backup whose files are not all in the bucket.

Tiphys writes the manifest last, but a copy of the bucket can receive it first. The check takes a listing and a download
of the manifest, so it is made only for backups that are about to be chosen.
"""

from collections.abc import Sequence
from typing import Protocol

from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, BaseReference
from steps.backups.dump_format.source import S3Source, stored_manifest
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import StepError
from steps.core.log import log


class _Named(Protocol):
    @property
    def name(self) -> str: ...


def lacking_files(bucket: Bucket, name: str) -> str:
    """Describe the files that a backup needs and that are not stored with the right size, or return an empty string.

    For a differential, these include the files of its base. The catalog compares only a base's total size, in which
    another object can hide a loss.
    """
    source = S3Source(bucket, backup_prefix(name))
    lacking, base = _compare_with_manifest(source)
    if lacking or base is None:
        return lacking
    try:
        lacking, _ = _compare_with_manifest(source.beside(base.name))
    except ObjectNotFound:
        return f"its base {base.name}"
    return f"a complete base, because {base.name} lacks {lacking}" if lacking else ""


def _compare_with_manifest(source: S3Source) -> tuple[str, BaseReference | None]:
    """Describe which of its own files a backup lacks, and return its base too."""
    try:
        manifest = stored_manifest(source.bucket, source.prefix)
    except InvalidDump:
        return f"an intact {MANIFEST}", None  # The catalog reads only its start.
    files, sizes = manifest.objects, source.objects()
    lacking = ""
    if missing := [file for file, entry in files.items() if sizes.get(file) != entry.size]:
        lacking = f"{len(missing)} of its {len(files)} files, such as {missing[0]} (missing or of the wrong size)"
    return lacking, manifest.base


def has_all_files(bucket: Bucket, name: str) -> bool:
    """Return whether every file of a backup is stored with the right size. If not, log that the backup is skipped."""
    if lacking := lacking_files(bucket, name):
        log("backup-passed-over", backup=name, why=f"It lacks {lacking}.")
    return not lacking


def from_first_intact[B: _Named](bucket: Bucket, backups: Sequence[B]) -> list[B]:
    """Return `backups`, which must not be empty, without the leading ones that lack files.

    Raises:
        StepError: All of the backups lack files.
    """
    for index, backup in enumerate(backups):
        if has_all_files(bucket, backup.name):
            return list(backups[index:])
    raise StepError(
        f"Every backup that `latest` could choose lacks files: {', '.join(backup.name for backup in backups[:3])}"
        f"{', ...' if backups[3:] else ''}. If {bucket.url()} is a copy, finish copying it. Otherwise, create a backup."
    )

"""Determines whether Tiphys started an unfinished backup, and in which namespace and installation."""

import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from steps.backups.documents import InvalidDump, loads
from steps.backups.dump_format.layout import DONE, INSTANCE, backup_prefix
from steps.backups.encryption import MAGIC
from steps.clients.kube.installation import installation_id
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable

OPERATOR_REQUESTS = "asked"
"""Bucket folder with one marker object for each unfinished backup that is encrypted or made by the operator."""

NAMESPACE_FIELD = "tiphysNamespace"
"""The JSON field that holds an unfinished backup's namespace, in its marker object or in ``@.json``."""

OWNER_FIELD = "tiphysOwner"
"""The JSON field beside `NAMESPACE_FIELD` that holds the installation ID."""

BACKUP_NAME = re.compile(r"(?P<cluster>[a-z]([a-z0-9-]*[a-z0-9])?)-\d{8}-\d{6}")
"""Matches the names of backups that Tiphys creates."""


def cluster_of(name: str) -> str:
    """Extract the cluster name from a backup name. Return an empty string if it is not a Tiphys backup name."""
    found = BACKUP_NAME.fullmatch(name)
    return found["cluster"] if found else ""


def time_of(name: str) -> datetime | None:
    """Extract the start time from a backup name. Return None if it is not a Tiphys backup name."""
    with suppress(ValueError):
        return datetime.strptime(name, f"{cluster_of(name)}-%Y%m%d-%H%M%S").replace(tzinfo=UTC)
    return None


def origin_fields(namespace: str) -> dict[str, str]:
    """Return the fields that identify a new backup's origin until its manifest is written."""
    owner = installation_id()
    return {NAMESPACE_FIELD: namespace, **({OWNER_FIELD: owner} if owner else {})}


def origin_of(bucket: Bucket, name: str, keys: Sequence[str]) -> tuple[bool, str]:
    """Return whether Tiphys started a backup, and the namespace that it was started in (empty if unknown)."""
    ours, fields = read_origin(bucket, name, keys)
    return ours, str(fields.get(NAMESPACE_FIELD) or "")


def read_origin(bucket: Bucket, name: str, keys: Sequence[str]) -> tuple[bool, dict[str, Any]]:
    """Return whether Tiphys started a backup, and the document that has its `origin_fields` (empty if there is none).

    Tiphys writes a marker object for operator backups and, in recent releases, for encrypted backups. If there is no
    marker, the answer is taken from ``@.json``. If that file is missing too, the backup's name must have the format
    that Tiphys uses.
    """
    marker = f"{OPERATOR_REQUESTS}/{name}"
    if marker in bucket.keys(marker):
        # Older releases wrote empty marker objects, which are not valid JSON.
        with suppress(ObjectNotFound, ObjectUnreadable, InvalidDump):
            return True, loads(marker, bucket.get(marker))
        return True, {}
    try:
        if backup_prefix(name) + INSTANCE in keys:
            content = bucket.get(backup_prefix(name) + INSTANCE)
            # An encrypted @.json proves that Tiphys started the backup, because no other tool encrypts that file.
            # The namespace in an encrypted @.json is unreadable until tiphys.json, which has the data key, is written.
            if content.startswith(MAGIC):
                return True, {}
            instance = loads(INSTANCE, content)
            return str(instance.get("dumper", "")).startswith("tiphys "), instance
    except ObjectNotFound, ObjectUnreadable, InvalidDump:
        return False, {}
    return BACKUP_NAME.fullmatch(name) is not None and backup_prefix(name) + DONE not in keys, {}

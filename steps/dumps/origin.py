"""Determines whether Tiphys started an unfinished backup, and in which namespace."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress

from steps.dumps.encryption import MAGIC
from steps.dumps.layout import DONE, INSTANCE, InvalidDump, backup_prefix, loads
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.retry import ObjectUnreadable

OPERATOR_REQUESTS = "asked"
"""Bucket folder with one marker object for each unfinished backup that is encrypted or made by the operator."""

NAMESPACE_FIELD = "tiphysNamespace"
"""The JSON field that holds an unfinished backup's namespace, in its marker object or in ``@.json``."""

BACKUP_NAME = re.compile(r"(?P<cluster>[a-z]([a-z0-9-]*[a-z0-9])?)-\d{8}-\d{6}")
"""Matches the names of backups that Tiphys creates."""


def origin_of(bucket: Bucket, name: str, keys: Sequence[str]) -> tuple[bool, str]:
    """Return whether Tiphys started a backup, and the namespace that it was started in (empty if unknown).

    Tiphys writes a marker object for operator backups and, in recent releases, for encrypted backups. If there is no
    marker, the answer is taken from ``@.json``. If that file is missing too, the backup's name must have the format
    that Tiphys uses.
    """
    marker = f"{OPERATOR_REQUESTS}/{name}"
    if marker in bucket.keys(marker):
        # Older releases wrote empty marker objects, which are not valid JSON.
        with suppress(ObjectNotFound, ObjectUnreadable, InvalidDump):
            return True, str(loads(marker, bucket.get(marker)).get(NAMESPACE_FIELD) or "")
        return True, ""
    try:
        if backup_prefix(name) + INSTANCE in keys:
            content = bucket.get(backup_prefix(name) + INSTANCE)
            # An encrypted @.json proves that Tiphys started the backup, because no other tool encrypts that file.
            # The namespace in an encrypted @.json is unreadable until tiphys.json, which has the data key, is written.
            if content.startswith(MAGIC):
                return True, ""
            instance = loads(INSTANCE, content)
            return str(instance.get("dumper", "")).startswith("tiphys "), str(instance.get(NAMESPACE_FIELD) or "")
    except (ObjectNotFound, ObjectUnreadable, InvalidDump):
        return False, ""
    return BACKUP_NAME.fullmatch(name) is not None and backup_prefix(name) + DONE not in keys, ""

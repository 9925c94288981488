"""Validation of the setting ``s3-prefix``, which names the folder of a shared bucket that a namespace uses."""

import re

RESERVED = ("asked", "backups", "binlogs", "history", "readers", "removing", "runs", "verifications")
"""Top-level folders that Tiphys uses if no key prefix is set.

A key prefix must not start with one of these folders, or its objects would be mistaken for unprefixed data.
"""

MAX_LENGTH = 200
"""Maximum prefix length. It leaves room for long table names within S3's limit of 1,024 bytes per key."""

_FOLDER = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.=-]*")


def parse_prefix(text: str) -> str:
    """Return a prefix with one trailing slash, or an empty string for no prefix.

    `workflows.building.pack.REPORT_FOLDER` must normalize the setting in the same way.

    Raises:
        ValueError: The prefix is invalid. The message describes the expected value.
    """
    prefix = text.strip().strip("/")
    if not prefix:
        return ""
    folders = prefix.split("/")
    if "://" in prefix:
        raise ValueError("a folder such as team-a, without the scheme and the bucket")
    if not all(_FOLDER.fullmatch(folder) for folder in folders):
        raise ValueError(
            "a folder such as team-a or prod/team-a, whose names contain only letters, digits and _ . = -, and begin "
            "with a letter, a digit or _"
        )
    if folders[0] in RESERVED:
        raise ValueError(f"a folder outside {folders[0]}/, where Tiphys stores data that has no prefix")
    if len(prefix) > MAX_LENGTH:
        raise ValueError(f"at most {MAX_LENGTH} characters")
    return f"{prefix}/"

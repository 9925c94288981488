"""Protects the artifacts that a later step reads, because other people may be able to write to the bucket.

The step that writes such a file also writes its SHA-256 as a global output. That output is stored in the Workflow, and
the template passes it to the readers as an environment variable.
"""

import hashlib
import os

from steps.core.errors import Refused


def digest_of(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def digest_variable(file: str) -> str:
    return f"TIPHYS_DIGEST_{file.partition('.')[0].upper()}"


def was_written(file: str) -> bool:
    """Return whether a step of this run has written the file. Outside a workflow, every file counts as written."""
    return os.environ.get(digest_variable(file)) not in ("", "false")


def require_unchanged(file: str, content: bytes) -> None:
    """Raise Refused unless `content` is what an earlier step has written. Outside a workflow, nothing is checked."""
    expected = os.environ.get(digest_variable(file))
    if expected is not None:
        require_digest(file, content, expected)


def require_digest(file: str, content: bytes, expected: str) -> None:
    if digest_of(content) != expected:
        raise Refused(
            f"{file} in the bucket is not the file that this run has written. Find out who else writes to the run's "
            "folder, and start a new run."
        )

"""The folder in the bucket that holds the artifacts of the current run.

Argo uploads a step's artifacts only after the step has ended. A step uploads a file itself if that could be too late.
"""

import os
from contextlib import closing
from pathlib import Path

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import BadParameters

VARIABLE = "TIPHYS_ARTIFACT_FOLDER"


def run_folder() -> str:
    """Return the folder's key, or an empty string outside a workflow."""
    return os.environ.get(VARIABLE, "")


def upload(path: Path) -> None:
    """Store a file under its name. Raise BadParameters outside a workflow, or if no bucket is configured."""
    if not run_folder():
        raise BadParameters(f"{VARIABLE} is not set, so {path.name} cannot be uploaded.")
    with closing(Bucket.from_environment(connections=1)) as bucket:
        bucket.put(f"{run_folder()}/{path.name}", path.read_bytes())


def download(name: str) -> bytes | None:
    """Return the content of a file, or None if it was not uploaded."""
    if not run_folder():
        return None
    try:
        with closing(Bucket.from_environment(connections=1)) as bucket:
            return bucket.get(f"{run_folder()}/{name}")
    except ObjectNotFound, BadParameters:  # Nothing can have been uploaded without the bucket's settings.
        return None

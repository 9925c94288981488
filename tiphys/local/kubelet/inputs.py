"""Download a step pod's input artifacts from S3 into its root directory before the first container starts."""

import json
from pathlib import Path
from typing import Any

from tiphys.local.api.object_store import fetch
from tiphys.local.process.launch import LaunchError
from tiphys.local.process.settings import Settings

ANNOTATION = "tiphys.dev/input-artifacts"
_DONE = "inputs-fetched"


async def fetch_inputs(pod: dict[str, Any], settings: Settings, folder: Path) -> None:
    """Download the artifacts listed in the pod's annotation, unless that has already been done.

    Raises:
        LaunchError: The annotation is invalid or a download failed. The kubelet retries.
    """
    text = (pod["metadata"].get("annotations") or {}).get(ANNOTATION)
    if not text or (folder / _DONE).exists():
        return
    try:
        artifacts = json.loads(text)
    except ValueError as error:
        raise LaunchError(f"annotation {ANNOTATION} is not valid JSON: {error}") from error
    for artifact in artifacts:
        target = folder / "root" / str(artifact["path"]).lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        try:
            await fetch(settings.home, artifact, target)
        except Exception as error:
            url = f"s3://{artifact.get('bucket')}/{artifact.get('key')}"
            raise LaunchError(
                f"failed to download input artifact {url} to {artifact['path']}: {error}", "Init:Error"
            ) from error
    (folder / _DONE).touch()

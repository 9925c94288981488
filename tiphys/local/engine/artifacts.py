"""Collection of a finished pod's output parameters and artifacts."""

import json
import logging
from pathlib import Path
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.object_store import ArtifactError, Report, log_only, read_store, upload
from tiphys.local.engine.model import OUTPUTS, PodOutputs
from tiphys.local.process.settings import POD_VOLUMES

log = logging.getLogger(__name__)

LARGEST_PARAMETER = 256 * 1024
"""Maximum size of an output parameter file in bytes. This matches Argo's limit for outputs in the status."""


def inside(root: Path, path: str) -> Path:
    """Map a container path to a host path under the pod's root directory or its volumes.

    Raises:
        ArtifactError: The path resolves to a location outside the pod's root directory and volumes.
    """
    file, resolved_root = root / path.lstrip("/"), root.resolve()
    if not any(
        file.resolve().is_relative_to(folder) for folder in (resolved_root, resolved_root.with_name(POD_VOLUMES))
    ):
        raise ArtifactError(f"{path} resolves to a location outside the pod's file system")
    return file


def read_parameters(root: Path, declared: Object, succeeded: bool) -> tuple[dict[str, str], str]:
    """Read a finished pod's output parameters.

    Returns:
        The values by name, each without its trailing newline, and an error message. The message is empty unless the
        pod succeeded and a required parameter could not be read.
    """
    values: dict[str, str] = {}
    problem = ""
    for item in declared.get("parameters") or []:
        source = item.get("valueFrom") or {}
        if "path" not in source:
            continue
        try:
            file = inside(root, source["path"])
            if file.stat().st_size > LARGEST_PARAMETER:
                raise ArtifactError(f"the file is larger than {LARGEST_PARAMETER} bytes")
            values[item["name"]] = file.read_text().removesuffix("\n")
        except (OSError, UnicodeDecodeError, ArtifactError) as error:
            if "default" not in source and succeeded and not problem:
                problem = f"output parameter '{item['name']}' could not be read from {source['path']}: {error}"
    return values, problem


async def collect(kube: Any, pod: Object, folder: Path, report: Report = log_only) -> PodOutputs:
    """Read a finished pod's output parameters and upload its artifacts.

    Args:
        folder: The pod's directory on the host.
        report: Called with a status message if an upload has to wait for S3.
    """
    meta = pod["metadata"]
    declared = json.loads((meta.get("annotations") or {}).get(OUTPUTS) or "{}")
    root, succeeded = folder / "root", (pod.get("status") or {}).get("phase") == "Succeeded"
    values, problem = read_parameters(root, declared, succeeded)
    stored: list[Object] = []
    for artifact in declared.get("artifacts") or []:
        try:
            if await _store(kube, meta["namespace"], root, artifact, report):
                stored.append(
                    {key: artifact[key] for key in ("name", "path", "s3", "archive", "globalName") if key in artifact}
                )
            elif not artifact.get("optional") and succeeded and not problem:
                problem = f"output artifact '{artifact['name']}': file {artifact['path']} does not exist"
        except ArtifactError as error:
            log.warning(
                "artifact-upload-failed", extra={"pod": meta["name"], "artifact": artifact["name"], "error": str(error)}
            )
            problem = problem or f"output artifact '{artifact['name']}' could not be uploaded: {error}"
    termination_log = {"name": "reason", "valueFrom": {"path": "/dev/termination-log"}}
    reason = read_parameters(root, {"parameters": [termination_log]}, False)[0].get("reason", "")
    return PodOutputs(values, tuple(stored), problem, reason)


async def _store(kube: Any, namespace: str, root: Path, artifact: Object, report: Report) -> bool:
    """Upload one artifact, which may be a directory. Return False if it does not exist."""
    path = inside(root, artifact["path"])
    if not (path.is_file() or path.is_dir()):
        return False
    location = artifact["s3"]
    store = await read_store(kube, namespace, report=report)
    suffixes = [f"/{each.relative_to(path)}" for each in path.rglob("*") if each.is_file()] if path.is_dir() else [""]
    for suffix in suffixes:
        file = inside(root, artifact["path"] + suffix)
        await upload(store, file, location.get("bucket", ""), location["key"] + suffix, report=report)
    return True

"""Leaves out a step's reports if the bucket cannot store them.

Argo ends a step with Error if an upload fails, even that of an optional artifact. It ignores an optional artifact whose
file is missing (`saveArtifact` in workflow/executor/executor.go).
"""

import dataclasses
import os
from pkgutil import resolve_name
from typing import Any

from steps.core.advice import Advice, manual
from steps.core.outputs import outputs_folder
from steps.core.report.reading import read_report

VARIABLE = "TIPHYS_OPTIONAL_REPORTS"
"""Environment variable that a template sets if no later step reads the artifacts of this one."""
_PROBE = "steps.clients.s3.write_probe:can_store_reports"


def discard_unstorable_reports(declared: type | None) -> bool:
    """Delete the artifacts of the outputs class `declared` if a test write fails, and return whether it has failed."""
    if not (declared and os.environ.get(VARIABLE) and os.environ.get("S3_BUCKET")):
        return False
    paths = [outputs_folder() / file for file in _files(declared).values()]
    written = [path for path in paths if path.exists()]
    if not written or resolve_name(_PROBE)(sum(path.stat().st_size for path in written)):
        return False
    for path in written:
        path.unlink()
    return True


def without_reports(outputs: Any) -> Any:
    """Return the outputs without artifacts, and without the report's location in the bucket."""
    if outputs is None:
        return None
    if hasattr(outputs, "report"):
        outputs = dataclasses.replace(outputs, report="")
    return dataclasses.replace(outputs, **dict.fromkeys(_files(type(outputs))))


def without_report_command(entry: Advice, namespace: str) -> Advice:
    if entry == read_report(os.environ["TIPHYS_WORKFLOW"], namespace, entry.reason):
        return manual("Read the output `summary`.", entry.reason)
    return entry


def _files(declared: type) -> dict[str, str]:
    return {field.name: field.metadata["file"] for field in dataclasses.fields(declared) if "file" in field.metadata}

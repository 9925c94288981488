"""Writes a step's output parameters and artifacts to the folder from which Argo collects them."""

import dataclasses
import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from steps.core import advice
from steps.core.digests import digest_of
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import as_text
from steps.core.substitution import escape_tags

OUTPUTS = "/tmp/outputs"
INTERNAL_PREFIX = "internal_"
"""Prefix of the global outputs with which the steps of a run inform each other. They are not shown to users."""
UNCHANGED = f"{INTERNAL_PREFIX}unchanged"
"""Output that is true if the run has failed before its first change, so that the exit handler has nothing to do."""
PLAN = f"{INTERNAL_PREFIX}plan"
"""Output of a step with the plan that it has started to apply, for the run's record."""
SUMMARY = "summary"
"""Output that states the result of a run. Each step replaces that of the step before it."""


@dataclasses.dataclass(frozen=True)
class OutputsWithRisk:
    """Base class of outputs that say what a dry run's plan can cost, for the advice to run it.

    Attributes:
        risk: It is not an output of the step. None stands for the worst that the runbook can do.
    """

    risk: advice.Risk | None = dataclasses.field(default=None, kw_only=True, compare=False, metadata={"hidden": True})


def output_fields(outputs: Any) -> list[dataclasses.Field[Any]]:
    """Return the fields of a dataclass, or of an instance, that are output parameters or artifacts."""
    return [field for field in dataclasses.fields(outputs) if "hidden" not in field.metadata]


def outputs_folder() -> Path:
    """Return the folder for output parameters and artifacts (``STEP_OUTPUTS``), creating it if needed."""
    folder = Path(os.environ.get("STEP_OUTPUTS", OUTPUTS))
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def printable_outputs(outputs: Any) -> dict[str, str]:
    """Return the output parameters as strings, by name. Artifacts are not included."""
    if outputs is None:
        return {}
    fields = output_fields(outputs)
    pairs = ((f.name.replace("_", "-"), getattr(outputs, f.name)) for f in fields if "file" not in f.metadata)
    return {name: as_text(value) for name, value in pairs}


def write_outputs(outputs: Any) -> None:
    """Write one file per output parameter to the outputs folder, and copy the artifacts there."""
    if outputs is None:
        return
    folder = outputs_folder()
    for name, value in printable_outputs(outputs).items():
        write_output(name, value)
    for field in output_fields(outputs):
        if "file" in field.metadata and (source := getattr(outputs, field.name)) is not None:
            target = folder / field.metadata["file"]
            if Path(source).resolve() != target.resolve():
                shutil.copyfile(source, target)
            if field.metadata["is_input"]:
                write_output(digest_output(target.name), digest_of(target.read_bytes()))


def digest_output(file: str) -> str:
    """Return the name of the global output with the digest of an artifact."""
    return f"{INTERNAL_PREFIX}digest_{file.partition('.')[0]}"


def write_output(name: str, value: str) -> None:
    """Write an output parameter. It may have text from a bucket or a server, which Argo must not evaluate."""
    (outputs_folder() / name).write_text(escape_tags(value))


def write_next(entries: Sequence[advice.Advice], outputs: Any = None) -> None:
    """Log advice and write the output `next`, unless a custom step's `outputs` have a field of that name."""
    if hasattr(outputs, advice.NEXT):
        return
    if entries:
        log("advice-given", next=[each.as_json() for each in advice.ranked(entries)])
    if os.environ.get("TIPHYS_WORKFLOW") or os.environ.get("STEP_OUTPUTS"):
        write_output(advice.NEXT, advice.dumps(entries))


def write_missing_summary(outputs: Any, failure: str = "") -> None:
    """Write the failure as the summary of a step that has none, or else its plan, which is the result of a dry run."""
    values = printable_outputs(outputs)
    fallback = failure or values.get("plan")
    if fallback and not values.get(SUMMARY):
        write_output(SUMMARY, fallback)


def report_unchanged() -> None:
    """Record that the run fails without having changed anything. Outside a workflow, this does nothing."""
    if os.environ.get("TIPHYS_WORKFLOW"):
        write_output(UNCHANGED, "true")


@contextmanager
def reporting_unchanged(unless: Callable[[], bool] = lambda: False) -> Iterator[None]:
    """Surround code that precedes the run's first change, and call `report_unchanged` if it ends the run.

    Args:
        unless: Returns whether an earlier attempt may have changed something.
    """
    try:
        yield
    except StepError as error:
        if not isinstance(error, Temporary) and not unless():
            report_unchanged()
        raise

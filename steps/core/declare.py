"""Decorators that turn a typed function into a step: a click command with typed outputs.

Example::

    @dataclass(frozen=True)
    class Greeted:
        greeting: str = parameter("The greeting.")

    @step("greet")
    @option("--name", required=True, type=OBJECT_NAME, help="Name to greet.")
    def greet(name: str) -> Greeted:
        '''Print a greeting.'''
        return Greeted(f"Hello {name}")

The command writes each field of the returned dataclass to ``$STEP_OUTPUTS/<field>``, and converts errors to the exit
codes in :mod:`steps.core.errors`.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import shutil
import sys
import time
import traceback
import typing
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

import click

from steps.core.errors import StepError
from steps.core.log import log, set_step
from steps.core.parameters import (
    CLUSTER_NAME,
    NAMESPACE_NAME,
    InputFile,
    Parameter,
    as_text,
    declared_default,
    describe,
)

OUTPUTS = "/tmp/outputs"
INPUTS = "/tmp/inputs"
SCRATCH_VOLUME = "tiphys-scratch"
"""Name of the emptyDir volume mounted at /tmp in a step's pod."""
INTERNAL = ("namespace", "workflow")
"""Options that are filled in from the workflow's metadata and are never template parameters."""
TERMINATION_LOG = Path(os.environ.get("STEP_TERMINATION_LOG", "/dev/termination-log"))
"""File that the kubelet mounts into each container. Argo shows its content as the message of a failed step."""
MAX_REASON_LENGTH = 1000
"""Maximum length of a termination message. The kubelet cuts off the start of messages over 4,096 bytes."""


def outputs_folder() -> Path:
    """Return the folder for output parameters and artifacts (``STEP_OUTPUTS``), creating it if needed."""
    folder = Path(os.environ.get("STEP_OUTPUTS", OUTPUTS))
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def parameter(help: str, *, is_global: bool = False, default: Any = dataclasses.MISSING) -> Any:
    """Declare an output parameter. A global parameter also appears in the workflow's ``status.outputs.parameters``."""
    return dataclasses.field(default=default, metadata={"help": help, "global": is_global})


def artifact(help: str, file: str) -> Any:
    """Declare an output artifact: a `Path` field whose file is named `file` in the outputs folder."""
    return dataclasses.field(metadata={"help": help, "file": file})


class StepOption(click.Option):
    """An option that treats an empty string as omitted, because an Argo parameter cannot be absent."""

    def type_cast_value(self, ctx: click.Context, value: Any) -> Any:
        """Normalize the value, and replace an empty string with the default."""
        if isinstance(value, str):
            typed, value = value, describe(self).normalize(value)
            if self.name == "cluster" and typed != value:
                # Reject a cluster name with surrounding whitespace, because Argo has already named a mutex after it.
                # A mutex with the untrimmed name would not block other runs on the same cluster.
                raise click.BadParameter(
                    f"{typed[:60]!r} has leading or trailing whitespace. Use {value[:60]!r}", ctx, self
                )
        if value == "" and not self.required:
            value = declared_default(self)
        return super().type_cast_value(ctx, value)


def option(name: str, **attributes: Any) -> Callable[[Any], Any]:
    """Declare a step option, like `click.option`. Flags and counters are not supported."""
    return click.option(name, cls=StepOption, show_default=True, **attributes)


def input_file(name: str, file: str, help: str, *, needed: bool = True) -> Callable[[Any], Any]:
    """Declare an input artifact as the option `name`, which defaults to `file` in ``$STEP_INPUTS``.

    If `needed` is false, templates do not pass the artifact, and the value is None if the file does not exist.
    """
    default = functools.partial(_input_path, file, needed=needed)
    options: dict[str, Any] = {"cls": InputOption, "type": InputFile(), "needed": needed}
    return click.option(name, default=default, show_default=file, help=help, **options)


def _input_path(file: str, *, needed: bool) -> str | None:
    path = Path(os.environ.get("STEP_INPUTS", INPUTS)) / file
    return str(path) if needed or path.is_file() else None


class InputOption(click.Option):
    """The command-line option for an input artifact."""

    def __init__(self, *arguments: Any, needed: bool, **attributes: Any) -> None:
        super().__init__(*arguments, **attributes)
        self.needed = needed

    @property
    def file(self) -> str:
        """Name of the artifact's file in ``$STEP_INPUTS``."""
        return str(self.show_default)


def target_options(function: Any) -> Any:
    """Add the required options `--namespace` and `--cluster`."""
    function = option(
        "--cluster",
        required=True,
        type=CLUSTER_NAME,
        help="Name of the InnoDBCluster.",
    )(function)
    return option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the cluster.")(function)


class StepCommand(click.Command):
    """A click command that runs as a workflow step.

    Attributes:
        function: The undecorated function, for Python callers.
        outputs: The dataclass that the function returns, or None.
    """

    function: Callable[..., Any]
    outputs: type | None

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the options. If one is invalid, write the error to the termination message."""
        try:
            return super().parse_args(ctx, args)
        except click.UsageError as error:
            _record_reason(error.format_message())
            raise

    @property
    def parameters(self) -> list[Parameter]:
        """The options that are exposed as workflow parameters, in declaration order."""
        return [
            describe(param)
            for param in self.params
            if isinstance(param, StepOption) and describe(param).name not in INTERNAL
        ]

    @property
    def internal(self) -> list[str]:
        """Names of the options that the template fills in from the workflow's metadata."""
        names = [describe(param).name for param in self.params if isinstance(param, StepOption)]
        return [name for name in names if name in INTERNAL]

    @property
    def input_files(self) -> list[str]:
        """File names of the input artifacts that the step needs."""
        return [param.file for param in self.params if isinstance(param, InputOption) and param.needed]


def step(name: str) -> Callable[[Callable[..., Any]], StepCommand]:
    """Return a decorator that turns a typed function into a step. See the module docstring for an example."""

    def declare(function: Callable[..., Any]) -> StepCommand:
        @functools.wraps(function)
        def run(**values: Any) -> None:
            _run(name, function, values)

        command = click.command(name, cls=StepCommand, context_settings={"max_content_width": 100})(run)
        returned = typing.get_type_hints(function).get("return")
        command.function = function
        command.outputs = returned if dataclasses.is_dataclass(returned) else None  # type: ignore[assignment]
        return command

    return declare


def _run(name: str, function: Callable[..., Any], values: dict[str, Any]) -> None:
    set_step(name)
    started = time.monotonic()
    log("step-started", **{key: value for key, value in values.items() if "password" not in key})
    try:
        outputs = None if _stops_for_approval(function, values) else function(**values)
    except StepError as error:
        exit_with_error(error, seconds=round(time.monotonic() - started, 3))
    except Exception as error:
        _record_reason(f"{type(error).__name__}: {error}")
        log("step-crashed", error=type(error).__name__, message=str(error))
        traceback.print_exc()
        sys.exit(1)
    write_outputs(outputs)
    log("step-finished", **{"seconds": round(time.monotonic() - started, 3), **printable_outputs(outputs)})


def _stops_for_approval(function: Callable[..., Any], values: dict[str, Any]) -> bool:
    """Return whether the step must wait for approval, if its template has marked it as one that changes a cluster."""
    if "TIPHYS_CAN_ASK" not in os.environ:
        return False
    from steps.cluster.policy.protection import stops_for_approval

    return stops_for_approval(values, typing.get_type_hints(function).get("return"))


def exit_with_error(error: StepError, seconds: float = 0.0) -> NoReturn:
    """Log a failure, write the outputs and the termination message, and exit with the error's exit code."""
    _record_reason(str(error))
    write_outputs(error.outputs)
    failure = {
        "error": type(error).__name__,
        "exit_code": error.exit_code,
        "message": str(error),
        "seconds": seconds,
    }
    log("step-failed", **{**failure, **printable_outputs(error.outputs), **failure})
    if not sys.stderr.isatty():
        click.echo(f"Error: {error}", err=True)
    sys.exit(error.exit_code)


def _record_reason(reason: str) -> None:
    """Write the container's termination message. Outside a pod the file does not exist, and is not created."""
    line = " ".join(reason.split())
    if len(line) > MAX_REASON_LENGTH:
        line = f"{line[:MAX_REASON_LENGTH]}..."
    with contextlib.suppress(OSError), TERMINATION_LOG.open("r+", encoding="utf-8", errors="replace") as file:
        file.write(line)
        file.truncate()


def printable_outputs(outputs: Any) -> dict[str, str]:
    """Return the output parameters as strings, by name. Artifacts are not included."""
    if outputs is None:
        return {}
    fields = dataclasses.fields(outputs)
    pairs = ((f.name.replace("_", "-"), getattr(outputs, f.name)) for f in fields if "file" not in f.metadata)
    return {name: as_text(value) for name, value in pairs}


def write_outputs(outputs: Any) -> None:
    """Write one file per output parameter to the outputs folder, and copy the artifacts there."""
    if outputs is None:
        return
    folder = outputs_folder()
    for name, value in printable_outputs(outputs).items():
        (folder / name).write_text(value)
    for field in dataclasses.fields(outputs):
        if "file" in field.metadata and (source := getattr(outputs, field.name)) is not None:
            target = folder / field.metadata["file"]
            if Path(source).resolve() != target.resolve():
                shutil.copyfile(source, target)

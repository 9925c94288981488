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

A step with many options declares them as the fields of a dataclass (see :func:`option_field`), and takes that object as
its only parameter.

The command writes each field of the returned dataclass to ``$STEP_OUTPUTS/<field>``, and converts errors to the exit
codes in :mod:`steps.core.errors`.
"""

import dataclasses
import functools
import os
import typing
from collections.abc import Callable
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, Literal

import click

from steps.core.outputs import (
    report_unchanged,
)
from steps.core.parameters import (
    CLUSTER_NAME,
    NAMESPACE_NAME,
    InputFile,
    Parameter,
    declared_default,
    describe,
)
from steps.core.step_result import record_usage_error

INPUTS = "/tmp/inputs"
SCRATCH_VOLUME = "tiphys-scratch"
"""Name of the emptyDir volume mounted at /tmp in a step's pod."""
INTERNAL = ("namespace", "workflow")
"""Options that are filled in from the workflow's metadata and are never template parameters."""

Role = Literal["preflight", "change"]
"""A step that precedes the run's first change and only reads, or the step that makes the change."""

MUTEXES = "TIPHYS_MUTEXES"
"""Environment variable with the mutexes for which the run has queued, as named in its declaration."""
ON_STANDBY = "TIPHYS_ON_STANDBY"
"""Environment variable that passes a custom runbook's `on_standby` to its steps."""
_RUNNER = "steps.orchestration.frame.step_runner:run_step"
"""Runs a step's command. It is loaded by name, because every layer declares steps, and its guards need a cluster."""


def parameter(help: str, *, is_global: bool = False, default: Any = dataclasses.MISSING) -> Any:
    """Declare an output parameter. A global parameter also appears in the workflow's ``status.outputs.parameters``."""
    return dataclasses.field(default=default, metadata={"help": help, "global": is_global})


def artifact(help: str, file: str, *, is_input: bool = False, default: Any = dataclasses.MISSING) -> Any:
    """Declare an output artifact: a `Path` field whose file is named `file` in the outputs folder.

    Set `is_input` if a later step reads the file, so that it can check the file's digest.
    """
    return dataclasses.field(default=default, metadata={"help": help, "file": file, "is_input": is_input})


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
        elif isinstance(value, str) and (problem := describe(self).number_problem(value)):
            raise click.BadParameter(problem, ctx, self)
        return super().type_cast_value(ctx, value)


def option(name: str, **attributes: Any) -> Callable[[Any], Any]:
    """Declare a step option, like `click.option`. Flags and counters are not supported."""
    return click.option(name, cls=StepOption, show_default=True, **attributes)


def option_field(shared: Callable[[Any], Any] | None = None, /, **attributes: Any) -> Any:
    """Declare a field of a step's options object, which must be a dataclass with `kw_only=True`.

    Args:
        shared: An existing result of :func:`option`.
        attributes: Otherwise, the arguments of :func:`option`. The option is named after the field.
    """
    [declared] = (shared or option("--unnamed", **attributes))(click.Command(None)).params
    default = dataclasses.MISSING if declared.required else declared_default(declared)
    return dataclasses.field(default=default, metadata={"shared": shared, "attributes": attributes})


def _options_type(function: Callable[..., Any]) -> type | None:
    """Return the dataclass that is a function's only parameter, or None if it takes its options one by one."""
    types = [each for name, each in typing.get_type_hints(function).items() if name != "return"]
    if len(types) == 1 and isinstance(types[0], type) and dataclasses.is_dataclass(types[0]):
        return types[0]
    return None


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


_namespace = option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the cluster.")
_cluster = option("--cluster", required=True, type=CLUSTER_NAME, help="Name of the InnoDBCluster.")


def target_options(function: Any) -> Any:
    """Add the required options `--namespace` and `--cluster`."""
    return _namespace(_cluster(function))


class _FrameOptions:
    """The options that the frame of a change reads, with their values for a step that does not declare them."""

    workflow: str | None = None
    dry_run: bool = False
    measure: bool = False
    app_url: str | None = None
    app_verify_tls: bool | None = None
    accept: str | None = None


@dataclasses.dataclass(frozen=True, kw_only=True)
class TargetOptions(_FrameOptions):
    """The base class for the options of a step that acts on one cluster."""

    namespace: str = option_field(_namespace)
    cluster: str = option_field(_cluster)


class StepCommand(click.Command):
    """A click command that runs as a workflow step.

    Attributes:
        function: The undecorated function, for Python callers.
        outputs: The dataclass that the function returns, or None.
        options: The dataclass that the function takes, or None if it takes its options one by one.
    """

    function: Callable[..., Any]
    outputs: type | None
    options: type | None = None
    role: Role | None = None
    first_check: Callable[[dict[str, Any]], None] | None = None

    def call(self, **values: Any) -> Any:
        """Call the function with the values of its options."""
        return self.function(self.options(**values)) if self.options else self.function(**values)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the options. If one is invalid, write the error to the termination message."""
        try:
            return super().parse_args(ctx, args)
        except click.UsageError as error:
            record_usage_error(error.format_message())
            if self.role:
                report_unchanged()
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


def step(
    name: str, role: Role | None = None, *, first_check: Callable[[dict[str, Any]], None] | None = None
) -> Callable[[Callable[..., Any]], StepCommand]:
    """Return a decorator that turns a typed function into a step. See the module docstring for an example.

    Args:
        first_check: Called with the options before the checks that all steps share, such as that of the approval.
    """

    def declare(function: Callable[..., Any]) -> StepCommand:
        @functools.wraps(function)
        def run(**values: Any) -> None:
            resolve_name(_RUNNER)(command, values)

        options = _options_type(function)
        for each in reversed(dataclasses.fields(options)) if options else ():
            flag = f"--{each.name.replace('_', '-')}"
            (each.metadata["shared"] or option(flag, **each.metadata["attributes"]))(run)
        command = click.command(name, cls=StepCommand, context_settings={"max_content_width": 100})(run)
        returned = typing.get_type_hints(function).get("return")
        command.function = function
        command.outputs = returned if dataclasses.is_dataclass(returned) else None  # type: ignore[assignment]
        command.options = options
        command.role = role
        command.first_check = first_check
        return command

    return declare

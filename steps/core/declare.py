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

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import sys
import time
import traceback
import typing
from collections.abc import Callable
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, Literal, NoReturn

import click

from steps.core import advice
from steps.core.caveats import take_caveats
from steps.core.digests import require_unchanged
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log, set_step
from steps.core.optional_reports import discard_unstorable_reports, without_report_command, without_reports
from steps.core.outputs import (
    printable_outputs,
    report_unchanged,
    reporting_unchanged,
    write_missing_summary,
    write_next,
    write_outputs,
)
from steps.core.own_pod import own_pod
from steps.core.parameters import (
    CLUSTER_NAME,
    NAMESPACE_NAME,
    InputFile,
    Parameter,
    declared_default,
    describe,
)
from steps.core.runbook import declarations
from steps.core.terminal import escape_controls

INPUTS = "/tmp/inputs"
SCRATCH_VOLUME = "tiphys-scratch"
"""Name of the emptyDir volume mounted at /tmp in a step's pod."""
INTERNAL = ("namespace", "workflow")
"""Options that are filled in from the workflow's metadata and are never template parameters."""
TERMINATION_LOG = Path(os.environ.get("STEP_TERMINATION_LOG", "/dev/termination-log"))
"""File that the kubelet mounts into each container. Argo shows its content as the message of a failed step."""
MAX_REASON_LENGTH = 1000
"""Maximum length of a termination message. The kubelet cuts off the start of messages over 4,096 bytes."""

Role = Literal["preflight", "change"]
"""A step that precedes the run's first change and only reads, or the step that makes the change."""

_APPROVAL_CHECK = "steps.cluster.model.policy.protection:stops_for_approval"
"""The check that a template can request for any step. It is loaded by name, because it needs a Kubernetes client."""
MUTEXES = "TIPHYS_MUTEXES"
"""Environment variable with the mutexes for which the run has queued, as named in its declaration."""
_ROLLBACK_WAIT = "steps.cluster.locks.queue:wait_for_rollback"
_DEAD_SESSIONS = "steps.cluster.operations.dead_sessions:prepare_successor"
RUNBOOK = "TIPHYS_RUNBOOK"
"""Environment variable with the name of the runbook whose output `next` the step writes."""
ON_STANDBY = "TIPHYS_ON_STANDBY"
"""Environment variable that passes a custom runbook's `on_standby` to its steps."""
_STANDBY_CHECK = "steps.cluster.model.standby_role:refuse_standby"
_FOLLOW_UP = "steps.orchestration.diagnosis.follow_up:follow_up"
_HEARTBEAT = "steps.clients.kube.heartbeat:heartbeat"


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
            _record_reason(error.format_message())
            _summarize_run(None, error.format_message())
            if RUNBOOK in os.environ:
                write_next([_correction(error.format_message())])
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
            with _heartbeat():
                _run(command, values)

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


def _heartbeat() -> contextlib.AbstractContextManager[None]:
    pod = own_pod()
    return resolve_name(_HEARTBEAT)(pod) if pod else contextlib.nullcontext()


def _run(command: StepCommand, values: dict[str, Any]) -> None:
    set_step(str(command.name))
    started = time.monotonic()
    advice.take_offered()
    advice.take_risk()
    take_caveats()
    log("step-started", **{key: value for key, value in values.items() if "password" not in key})
    try:
        with reporting_unchanged(unless=lambda: command.role != "preflight"):
            _check_input_files(command, values)
            if command.first_check:
                command.first_check(values)
            _wait_for_rollback(values)
            _end_dead_sessions(command, values)
            _refuse_standby(values)
            outputs = None if _stops_for_approval(command, values) else command.call(**values)
    except StepError as error:
        error.outputs, error.advice = _conclude(command, values, error.outputs, error)
        exit_with_error(error, seconds=round(time.monotonic() - started, 3))
    except Exception as error:
        reason = f"{type(error).__name__}: {error}"
        _record_reason(reason)
        _summarize_run(None, reason)
        log("step-crashed", error=type(error).__name__, message=str(error))
        sys.stderr.write(escape_controls(traceback.format_exc()))
        sys.exit(1)
    outputs, entries = _conclude(command, values, outputs)
    write_outputs(outputs)
    _summarize_run(outputs)
    write_next(entries, outputs)
    log("step-finished", **{"seconds": round(time.monotonic() - started, 3), **printable_outputs(outputs)})


def _summarize_run(outputs: Any, failure: str = "") -> None:
    if RUNBOOK in os.environ:
        write_missing_summary(outputs, _one_line(failure))


def _check_input_files(command: StepCommand, values: dict[str, Any]) -> None:
    for param in command.params:
        if isinstance(param, InputOption) and (path := values.get(str(param.name))):
            require_unchanged(param.file, path.read_bytes())


def _conclude(
    command: StepCommand, values: dict[str, Any], outputs: Any, error: StepError | None = None
) -> tuple[Any, list[advice.Advice]]:
    """Return a step's final outputs and advice. Neither refers to a report that cannot be stored."""
    entries = _advice_after(command, values, error)
    if discard_unstorable_reports(command.outputs):
        outputs = without_reports(outputs)
        entries = [without_report_command(each, values.get("namespace", "")) for each in entries]
    return outputs, [*entries, *take_caveats()]


def _advice_after(command: StepCommand, values: dict[str, Any], error: StepError | None = None) -> list[advice.Advice]:
    """Return the advice that a step has given, or else the default for the way in which it has ended."""
    offered, cluster = advice.take_offered(), values.get("cluster") or ""
    given = [*(error.advice if error else ()), *(offered or ())]
    if given or (offered is not None and not error):
        return given
    if error and not isinstance(error, Refused | BadParameters):
        own = "" if command.name == "check-cluster" else cluster
        return [dataclasses.replace(advice.check_cluster(own, _one_line(str(error))), generic=True)]
    runbook = os.environ.get(RUNBOOK)
    is_last = command.name == runbook or values.get("dry_run") or (error and command.role)
    if runbook and cluster and "namespace" in values and is_last and not isinstance(error, BadParameters):
        given = resolve_name(_FOLLOW_UP)(runbook, values, is_refused=bool(error))
    return given or ([_correction(str(error))] if error else [])


def _correction(error: str) -> advice.Advice:
    return advice.Advice(reason=_one_line(error), manual=advice.CORRECT_THE_REQUEST, generic=True)


def _one_line(reason: str) -> str:
    line = escape_controls(" ".join(reason.split()))
    return f"{line[:MAX_REASON_LENGTH]}..." if len(line) > MAX_REASON_LENGTH else line


def _wait_for_rollback(values: dict[str, Any]) -> None:
    """Wait for the rollback of the run before this one, if the template has marked the step as one that queues."""
    mutexes = os.environ.get(MUTEXES)
    if mutexes and not values.get("dry_run"):
        resolve_name(_ROLLBACK_WAIT)(values["namespace"], values["cluster"], mutexes.split(","))


def _end_dead_sessions(command: StepCommand, values: dict[str, Any]) -> None:
    """Release what earlier steps on a lost node still hold in MySQL, if this step runs in a pod and has a cluster."""
    has_cluster = values.get("namespace") and values.get("cluster")
    if own_pod() and has_cluster and not values.get("dry_run"):
        resolve_name(_DEAD_SESSIONS)(command.name, values["namespace"], values["cluster"])


def _refuse_standby(values: dict[str, Any]) -> None:
    """Refuse a fenced cluster, unless the runbook declares that it works on one. Exit handlers are not checked."""
    runbook = os.environ.get(RUNBOOK)
    if not (runbook and values.get("namespace") and values.get("cluster")) or ON_STANDBY in os.environ:
        return
    if not (runbook in declarations() and declarations()[runbook].on_standby):
        resolve_name(_STANDBY_CHECK)(values["namespace"], values["cluster"], runbook)


def _stops_for_approval(command: StepCommand, values: dict[str, Any]) -> bool:
    """Return whether the step must wait for approval, if its template has marked it as one that changes a cluster."""
    can_ask = os.environ.get("TIPHYS_CAN_ASK")
    if can_ask is None:
        return False
    if can_ask == "true" and command.role:
        return False  # The step asks by itself, once it has a plan to show.
    return bool(resolve_name(_APPROVAL_CHECK)(values, command.outputs))


def exit_with_error(error: StepError, seconds: float = 0.0) -> NoReturn:
    """Log a failure, write the outputs and the termination message, and exit with the error's exit code."""
    _record_reason(str(error))
    write_outputs(error.outputs)
    _summarize_run(error.outputs, str(error))
    write_next(error.advice, error.outputs)
    failure = {
        "error": type(error).__name__,
        "exit_code": error.exit_code,
        "message": str(error),
        "seconds": seconds,
    }
    log("step-failed", **{**failure, **printable_outputs(error.outputs), **failure})
    if not sys.stderr.isatty():
        click.echo(escape_controls(f"Error: {error}"), err=True)
    sys.exit(error.exit_code)


def _record_reason(reason: str) -> None:
    """Write the container's termination message. Outside a pod the file does not exist, and is not created."""
    with contextlib.suppress(OSError), TERMINATION_LOG.open("r+", encoding="utf-8", errors="replace") as file:
        file.write(_one_line(reason))
        file.truncate()

"""The options --kubeconfig and --context, and their repetition in the commands that Tiphys suggests.

Many suggestions come from steps, which do not know these options. They are therefore added when a text is printed.
"""

import functools
import re
import shlex
import sys
from collections.abc import Callable, Mapping
from contextlib import redirect_stderr, redirect_stdout
from typing import Any, TextIO

import click

from steps.core.errors import StepError
from steps.core.terminal import EscapingStream, unescaped

_INHERITED = "tiphys.inherited-options"
_TIPHYS_VERBS = (
    "runbooks|templates|submit|trigger|import|runs|wait|logs|report|resume|stop|terminate|clusters|sessions|history|"
    "backups|binlogs|token|undelivered|notify|doctor|install|uninstall"
)
_OTHER_VERBS = (
    "-n|annotate|apply|auth|cordon|create|delete|describe|drain|edit|exec|get|label|logs|patch|port-forward|rollout|"
    "scale|taint|uncordon|wait|upgrade|uninstall|resubmit|resume|retry"
)
_COMMAND = re.compile(
    # A command starts a line or a quotation, or follows a color, a shell operator or an introduction.
    r"(?P<before>(?:^ *|[`(]|\x1b\[[\d;]*m *|(?:[:;|&]|\b[Rr]un|\bsee|\bwith) +))"
    rf"(?P<program>tiphys(?= (?:{_TIPHYS_VERBS})\b)|(?:kubectl|helm|argo)(?= (?:{_OTHER_VERBS})\b))"
    r"(?![^`\n]* --(?:kubeconfig|context|kube-context) )",
    re.MULTILINE,
)


def inherited(context: click.Context, option: click.Parameter, value: str | None) -> None:
    """Keep an option that precedes the subcommand, where kubectl also accepts it."""
    context.meta.setdefault(_INHERITED, {})[option.name] = value


def _given(context: click.Context, option: click.Parameter, value: str | None) -> str | None:
    if value is None:
        value = context.meta.get(_INHERITED, {}).get(option.name)
    if value == "":  # The default could be another cluster.
        raise click.BadParameter("the value is empty; is a shell variable unset?")
    return value


def kubeconfig_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add both options to a command."""

    @click.option(
        "--kubeconfig",
        type=click.Path(dir_okay=False),
        callback=_given,
        help="Kubeconfig file. [default: $KUBECONFIG, else the local platform]",
    )
    @click.option("--context", callback=_given, help="Context in the kubeconfig. [default: the current one]")
    @functools.wraps(function)
    def command(*args: Any, **kwargs: Any) -> Any:
        options = {name: kwargs[name] for name in ("kubeconfig", "context") if kwargs.get(name)}
        if not options:
            return function(*args, **kwargs)
        add = functools.partial(with_options, options=options)
        stdout = sys.stdout if _prints_stored_data(kwargs) else _rewriting(sys.stdout, add)
        try:
            with redirect_stdout(stdout), redirect_stderr(_rewriting(sys.stderr, add)):
                return function(*args, **kwargs)
        except click.ClickException as error:
            # Click prints the error after this block. Its type must stay, because callers may catch it.
            vars(error).update(message=add(error.message))
            raise
        except StepError as error:
            error.args = (add(error.plain_message),)
            error.sequels = tuple(map(add, error.sequels))
            raise

    return command


def with_options(text: str, options: Mapping[str, str]) -> str:
    """Add the options to each command in a text that has neither of them."""

    def add(command: re.Match[str]) -> str:
        spellings = {"context": "kube-context"} if command["program"] == "helm" else {}
        words = [f"--{spellings.get(name, name)} {shlex.quote(value)}" for name, value in options.items()]
        return " ".join([command[0], *words])

    return _COMMAND.sub(add, text)


def _prints_stored_data(options: Mapping[str, Any]) -> bool:
    """Return whether stdout will have documents or rows, which must not change."""
    is_document = options.get("output") in ("json", "yaml") or any(map(options.get, ("as_json", "raw", "diff")))
    # These two add the options to their own suggestions.
    return is_document or click.get_current_context().command_path.endswith(("binlogs list", "binlogs show"))


def _rewriting(stream: Any, rewrite: Callable[[str], str]) -> Any:
    """Apply `rewrite` below any `EscapingStream`, so that it also covers text with colors."""
    rewritten: Any = stream and _RewritingStream(unescaped(stream), rewrite)
    return EscapingStream(rewritten) if isinstance(stream, EscapingStream) else rewritten


class _RewritingStream:
    def __init__(self, stream: TextIO, rewrite: Callable[[str], str]) -> None:
        self._stream = stream
        self._rewrite = rewrite

    def write(self, text: str) -> int:
        self._stream.write(self._rewrite(text))
        return len(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

"""Results of the `tiphys doctor` checks."""

import re
import shutil
import textwrap
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from typing import IO, Any

OK, WARNING, ERROR = "ok", "warning", "error"
EXIT_CODES = {OK: 0, WARNING: 30, ERROR: 31}
"""Exit code for each severity level. `check-cluster` uses the same codes."""
_FIX_INDENT = " " * 9
_COMMAND = re.compile(r"(?:^|(?<=: ))(?:kubectl |tiphys |docker |AWS_|  )")


@dataclass(frozen=True)
class Finding:
    """The result of one check.

    Attributes:
        check: Stable identifier of the check.
        level: `OK`, `WARNING` (Tiphys works with limitations) or `ERROR` (something will not work).
        fix: Lines of advice or commands. Empty if no action is needed.
        blocks: Whether the problem prevents an install.
    """

    check: str
    level: str
    text: str
    fix: tuple[str, ...] = ()
    blocks: bool = False

    def lines(self, width: int = 0) -> list[str]:
        """Format the finding as lines wrapped at `width` columns. A `width` of 0 disables wrapping."""
        head = f"{self.level:<8} {self.check:<20} "
        if not width:
            return [head + self.text, *(_FIX_INDENT + line for line in self.fix)]
        fix = [wrapped for line in self.fix for wrapped in _wrap_fix(line, width)]
        return [*_wrap(self.text, width, head, " " * len(head)), *fix]

    def for_namespace(self, namespace: str) -> Finding:
        """Return the finding with `-n NAMESPACE` added to the `tiphys install` commands that it suggests.

        Without the option, these commands would create a second installation in the default namespace.
        """
        return replace(
            self, fix=tuple(re.sub(r"(?<=tiphys install )(?=--)", f"-n {namespace} ", line) for line in self.fix)
        )

    def values(self) -> dict[str, Any]:
        return {**asdict(self), "fix": list(self.fix)}


def terminal_width(stream: IO[str]) -> int:
    """Return the width of the terminal, or 0 if the stream goes to a file or a pipe."""
    return shutil.get_terminal_size().columns if stream.isatty() else 0


def _wrap(text: str, width: int, first: str, rest: str) -> list[str]:
    return textwrap.wrap(
        text, width, initial_indent=first, subsequent_indent=rest, break_long_words=False, break_on_hyphens=False
    )


def _wrap_fix(line: str, width: int) -> list[str]:
    """Wrap a line of advice. A command is continued with backslashes, so that it can still be pasted."""
    if len(_FIX_INDENT + line) <= width:
        return [_FIX_INDENT + line]
    start = match.start() if (match := _COMMAND.search(line)) else len(line)
    command = _wrap(line[start:], width - 2, _FIX_INDENT, _FIX_INDENT + "  ")
    continued = [f"{part} \\" for part in command[:-1]]
    return [*_wrap(line[:start], width, _FIX_INDENT, _FIX_INDENT), *continued, *command[-1:]]


def worst(findings: Sequence[Finding]) -> str:
    return max((finding.level for finding in findings), key=lambda level: EXIT_CODES[level], default=OK)

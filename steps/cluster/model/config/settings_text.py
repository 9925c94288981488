"""The parser for server settings that users type, shared by deploy-cluster and set-config."""

import re

from steps.clients.mysql import option_file
from steps.clients.mysql.option_file import Line
from steps.core.errors import BadParameters

EXAMPLE = "max_connections=300; wait_timeout=900"

_NAME = re.compile(r"[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)?")
"""Matches a variable name, with an optional component prefix as in `validate_password.length`."""
_SEPARATOR = re.compile(r"""('[^'\n]*'|"[^"\n]*")|[^\S\n]*;[^\S\n]*""")
"""Matches a separating semicolon. Quoted values match as group 1, so that semicolons inside them can be skipped."""

_MISTAKES = (
    (r".*\S\s+[\w.-]+\s*=.*", f"separate settings with semicolons, as in {EXAMPLE}"),
    (r"[+-]?\d+([,_' ]\d+)+(\.\d+)?[kmgtpe]?", "write numbers without separators, as in 1500 or 0.5"),
    (r"\d*\.\d+ *[kmgtpe](i?b|i)?", "write a size as a whole number, as in 1536M"),
    (r"\d*\.?\d+ *(ms|s|secs?|mins?|h|d|(second|minute|hour|day)s?|%)", "write the number without a unit"),
    (r"(\d*\.?\d+[kmgtpe]?|on|off|true|false)[\s,]+[a-z].*", f"write one value per setting, as in {EXAMPLE}"),
    (r"=.*", "write a single equals sign"),
)
"""Pairs of a pattern and advice for the user. Each pattern matches unquoted values that mysqld rejects at startup."""


def parse_settings(text: str, parameter: str) -> list[Line]:
    """Parse ``name=value`` pairs separated by semicolons, commas or line breaks, or a fragment of an option file.

    Names are case-insensitive, as in SQL. Only the syntax is checked, because only a server knows which variables exist
    and which values they accept.

    Args:
        parameter: Name of the parameter that holds the text, for error messages.

    Returns:
        One line per setting, in the order given. Comments, blank lines and section headings are omitted.

    Raises:
        BadParameters: A setting is malformed, or is in a section that mysqld does not read.
    """
    parts = _SEPARATOR.sub(lambda match: match[1] or "\n", text).split("\n")
    lines = option_file.read("\n".join(line for part in parts for line in option_file.split_settings(part)), "mysqld")
    for line in lines:
        if problem := _problem(line):
            raise BadParameters(f"{parameter}: {problem}.")
    return [line for line in lines if line.name]


def _problem(line: Line) -> str:
    if not line.is_for_server:
        return f"the server does not read section [{line.section}]; specify only settings of [mysqld]"
    raw = line.raw.strip()
    is_setting = bool(line.name) or line.value is not None or raw.startswith("!")
    if is_setting and not _NAME.fullmatch(line.name):
        return f"{raw[:60]!r} is not a setting; write name=value, as in {EXAMPLE}"
    is_quoted = raw.partition("=")[2].lstrip().startswith(("'", '"'))
    # Do not mistake a list of numbers, as in `log_error_suppression_list`, for a number with thousands separators.
    is_list = line.name.endswith("_list") and " " not in line.written
    if line.value is None or is_quoted or is_list:
        return ""
    advice = next((advice for pattern, advice in _MISTAKES if re.fullmatch(pattern, line.value, re.IGNORECASE)), "")
    return f"{line.value[:60]!r} is not a valid value for {line.name}; {advice}" if advice else ""

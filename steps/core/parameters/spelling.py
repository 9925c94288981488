"""Normalization of the parameter values that users enter, and error messages for ambiguous values.

`sensors/normalize.lua` and `sensors/filter.lua` implement the same rules for webhooks. One test checks both
implementations against the same cases.
"""

import re
from collections.abc import Callable
from functools import partial

RELEASES = {"8.4": "8.4.13", "9.7": "9.7.4"}
"""The release that each LTS series resolves to, unless the operator accepts only an older one."""

NUMBER_UNITS = {"seconds": 1, "minutes": 60, "hours": 3600, "days": 86400}
"""Seconds per unit. A numeric parameter whose name ends in one of these units also accepts a duration."""

EXAMPLES = {
    "duration": "1h30m",
    "gtids": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42",
    "patterns": "shop.*,crm",
    "size": "5Gi",
    "time": "2026-12-18T10:00:00Z",
    "version": "9.7.4",
}
"""An example of a valid value for each form (such as a duration or a size), shown in error messages."""

_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
_TIME_UNIT = r"s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?"
_NUMBER = r"[0-9]+\.?[0-9]*"
_DURATION = r"([0-9]+[smhd])+"
_SPACE = " \t\r\n"
TRUE = ("true", "t", "yes", "y", "on", "1")
_BOOLEANS = dict.fromkeys(TRUE, "true")
_BOOLEANS |= dict.fromkeys(("false", "f", "no", "n", "off", "0"), "false")


def normalize(form: str, value: str) -> str:
    """Return the standard spelling of a value. If `form` is empty, only surrounding whitespace is removed.

    An unrecognized value is returned as it is, so that validation can reject it. A non-empty value is never normalized
    to an empty string, because an empty parameter often means "everything".
    """
    return _FORMS[form](value.strip(_SPACE)) or value


def problem(form: str, value: str) -> str:
    """Return why a normalized duration, size or version is invalid and how to fix it, or an empty string."""
    if form == "duration" and value != "0" and not re.fullmatch(_DURATION, value):
        if re.fullmatch(_NUMBER, value):
            return f"the unit is missing: write {value}s, {value}m, {value}h or {value}d"
        if re.fullmatch(f"{_NUMBER} *M", value):
            return "M could be minutes or months: write m for minutes, or d for days"
        return "write numbers with s, m, h or d, such as 90s or 1h30m"
    if form == "size" and not re.fullmatch(f"{_NUMBER}([KMGTPE]i|[kMGTPE]|[eE][0-9]+)|[0-9]{{7,}}", value):
        if found := re.fullmatch(f"({_NUMBER}) *([MGTPE])B?", value.upper()):
            size = found[1] + found[2]
            return f"write {size}i (powers of 1024) or {size} (powers of 1000)"
        return "write a number with Mi, Gi or Ti, such as 5Gi"
    if form == "version" and value not in RELEASES and not re.fullmatch(r"[0-9]+(\.[0-9]+){2,3}", value):
        if re.fullmatch(r"[0-9]+\.[0-9]+", value):
            return f"specify a release of that series: {value}.N"
        return "write three numbers, such as 9.7.4, or an LTS series, such as 9.7"
    return ""


def duration_seconds(text: str) -> int | None:
    """Convert a normalized duration such as 1h30m to seconds. Return None if the text is not a duration."""
    if not re.fullmatch(_DURATION, text):
        return None
    return sum(int(number) * _SECONDS[unit] for number, unit in re.findall(r"([0-9]+)([smhd])", text))


def _duration(text: str) -> str:
    part = f"({_NUMBER}) *([a-z]+),? *"
    if len(text) > 60 or re.fullmatch(f"{_NUMBER} *M", text) or re.sub(part, "", text.lower()):
        return text
    result = ""
    for number, word in re.findall(part, text.lower()):
        if not re.fullmatch(_TIME_UNIT, word):
            return text
        if number.isdecimal() and word[0] != "w":
            result += number + word[0]
            continue
        seconds = float(number) * _SECONDS[word[0]]
        if abs(seconds - round(seconds)) > 1e-6:
            return text
        unit = next(unit for unit in "dhms" if round(seconds) % _SECONDS[unit] == 0)
        result += f"{round(seconds) // _SECONDS[unit]}{unit}"
    return result


def _number(text: str) -> str:
    return re.sub(r"^\.(?=[0-9])", "0.", re.sub(r"^\+(?=[0-9])", "", text))


def _number_of(unit: int, text: str) -> str:
    seconds = duration_seconds(_duration(text))
    return _number(text) if seconds is None or seconds % unit else str(seconds // unit)


def _size(text: str) -> str:
    if found := re.fullmatch(f"({_NUMBER}) *([KMGTPE])IB?", text.upper()):
        return f"{found[1]}{found[2]}i"
    # A lowercase "m" is not converted, because it means milli in Kubernetes.
    found = re.fullmatch(f"({_NUMBER}) *([MGTPgtp])", text)
    return found[1] + found[2].upper() if found else text


def _time(text: str) -> str:
    text = re.sub(r"^([0-9-]+) +([0-9])", r"\1T\2", text.upper())
    return re.sub(r" +([Z+-])", r"\1", re.sub(r"UTC$", "Z", text))


def _gtids(text: str) -> str:
    """Strip the quotes, SQL, table borders and escaped line breaks that MySQL's clients print around a GTID set."""
    text = re.sub(r"""/\*[^*]*\*/|\\[nr]|['"`|;]""", " ", text)
    text = re.sub(r"(?i)^\s*SET\s[\w@. ]*=", "", text)
    return ",".join(part.strip(_SPACE) for part in text.split(","))


def _list(text: str) -> str:
    return re.sub(f"(`[^`]*`)|[{_SPACE}]*,[{_SPACE}]*", lambda found: found[1] or ",", text).removesuffix(",")


def _names(text: str) -> str:
    return re.sub(r"[^.,]+", lambda found: re.sub(r"^`([A-Za-z0-9_$-]+)`\Z", r"\1", found[0]), _list(text))


_FORMS: dict[str, Callable[[str], str]] = {
    "": str,
    "boolean": lambda text: _BOOLEANS.get(text.lower(), text),
    "choice": str.lower,
    "choices": lambda text: _list(text).lower(),
    "drills": lambda text: re.sub(r" ?([:;=]) ?", r"\1", " ".join(text.split())),
    "duration": _duration,
    "gtids": _gtids,
    "names": _names,
    "number": _number,
    "patterns": _list,
    "settings": lambda text: re.sub(r"[\r\n]+", ";", text.removeprefix("[mysqld]").lstrip()),
    "size": _size,
    "time": _time,
    "version": lambda text: re.sub(r"^[vV](?=[0-9])", "", text),
    **{name: partial(_number_of, unit) for name, unit in NUMBER_UNITS.items()},
}

"""Removes inline values that may be secret from an InnoDBCluster's spec. References to Secrets are kept."""

import re
from typing import Any

from steps.clients.mysql import option_file

_PUBLIC_VARIABLE = re.compile(
    r"TZ|LANG|LC_\w+|MALLOC_\w+|LD_PRELOAD|GOMAXPROCS|GOMEMLIMIT|(\w+_)?(LOG_LEVEL|PORT|REGION)"
)
"""Environment variables that are known not to be secret. The inline values of all other variables are removed."""
_FREE_TEXT = ("command", "args", "httpHeaders", "rawConfig")
"""Spec fields that are always removed, because they contain free text in which a password cannot be detected."""
_INDIVISIBLE = ("livenessProbe", "readinessProbe", "startupProbe", "lifecycle", "options", "bootstrapOptions")
"""Fields that are kept or removed as a whole, because removing a part would invalidate them or change their meaning."""
_USER_MAPS = ("podAnnotations", "annotations", "volumeAttributes", "options")

_WORDS = r"pass(word|wd|phrase)?|pwd?|secret|token|credentials?|(api|access|private|license)[-_.]?key|authorization|dsn"
_SECRET_KEY = re.compile(rf"(?<![a-z])({_WORDS}|auth|key)(?![a-z])|password|secret|token|apikey", re.IGNORECASE)
_SECRET_TEXT = re.compile(
    rf"({_WORDS})\\?[\"']?\s*[:=]|^--?[\w.-]*({_WORDS})$|[^\s/:@]+:[^\s/@]+@"
    r"|PRIVATE KEY|IDENTIFIED\s|Bearer\s",
    re.IGNORECASE,
)
_RANDOM_TEXT = re.compile(r"(?=[\w+=]*\d)[\w+=]{20,}")
_SECRET_SETTING = re.compile(
    r"(.*[_.])?(password\d?|passwd|pwd|passphrase|pin|secret|(secret|role)_id|token|(access|api|secret)_key)"
)
_SWITCHES = ("", "on", "off", "true", "false", "yes", "no", "0", "1", "force", "force_plus_permanent")
_COMMENT = re.compile(r"""('[^']*'|"[^"]*")|\s*#.*""")


def without_secrets(spec: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """Return a copy of a spec without potentially secret values, and the paths of the removed values."""
    withheld: list[str] = []
    kept: dict[str, Any] = _clean({key: value for key, value in spec.items() if key != "mycnf"}, "", withheld)
    if spec.get("mycnf"):
        kept["mycnf"] = _clean_option_file(spec["mycnf"], withheld)
    return kept, withheld


def _clean(value: Any, path: str, withheld: list[str]) -> Any:
    """Return a copy of `value` without potentially secret parts, or None if the whole value must be removed."""
    field = path.rpartition(".")[2]
    inner: list[str] = []
    result = value
    if isinstance(value, dict):
        result = {}
        for key, item in value.items():
            item_path = f"{path}.{key}" if path else key
            if field in _USER_MAPS and _is_secret_entry(key, item):
                inner.append(item_path)
            elif (cleaned := _clean(item, item_path, inner)) is not None:
                result[key] = cleaned
    elif isinstance(value, list):
        result = []
        for index, item in enumerate(value):
            item_path = f"{path}[{item.get('name', index) if isinstance(item, dict) else index}]"
            if field == "env" and _is_secret_variable(item):
                inner.append(item_path)
            elif (cleaned := _clean(item, item_path, inner)) is not None:
                result.append(cleaned)
    is_secret = isinstance(value, str) and field not in ("image", "imageRepository") and _SECRET_TEXT.search(value)
    if is_secret or (field in _FREE_TEXT and value) or (field in _INDIVISIBLE and inner):
        withheld.append(path)
        return None
    withheld += inner
    return result


def _is_secret_entry(key: str, value: Any) -> bool:
    text = str(value)
    return text.lower() not in _SWITCHES and bool(_SECRET_KEY.search(key) or _RANDOM_TEXT.search(text) or "\n" in text)


def _is_secret_variable(variable: Any) -> bool:
    if not isinstance(variable, dict):
        return True
    value = str(variable.get("value") or "")
    is_public = _PUBLIC_VARIABLE.fullmatch(str(variable.get("name"))) and not _SECRET_TEXT.search(value)
    return not is_public and value.lower() not in _SWITCHES


def _clean_option_file(text: str, withheld: list[str]) -> str:
    """Remove passwords from an option file. Comments are removed too, because they often contain former settings."""
    lines = []
    for line in option_file.read(text, "mysqld"):
        value = line.value or ""
        if value.lower() not in _SWITCHES and (_SECRET_SETTING.fullmatch(line.name) or _SECRET_TEXT.search(value)):
            withheld.append(f"mycnf[{line.name}]")
        elif not line.raw.lstrip().startswith(("#", ";")):
            lines.append(_COMMENT.sub(lambda match: match[1] or "", line.raw))
    return "\n".join(lines) + "\n"

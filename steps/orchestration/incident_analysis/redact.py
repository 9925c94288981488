"""Removes secrets from text and from Kubernetes objects."""

import base64
import json
import re
from collections.abc import Iterable
from typing import Any
from urllib.parse import quote

from steps.clients.kube.api import Object
from steps.cluster.model.operator.diagnostics import STATE_ANNOTATIONS, public_status
from steps.cluster.model.spec.secrets import without_secrets
from steps.core.documents import walk

REMOVED = "[removed]"
SHORT = 8
"""Secrets shorter than this are redacted only as whole words, so that they do not match parts of ordinary words."""

_PUBLIC_KEY = re.compile(r"(?i).*(user(name)?|host|region|endpoint(_?url)?|\.crt)|(ca|crl)\.pem")
_WORD = r"(?:pass(?:word|wd|phrase)\d?|pwd|secret|token|credentials?|(?:api|access|private|secret)[-_.]?key)"
# The closing quote is optional, because the server truncates long statements in its log.
_QUOTED = r"""(?:'(?:[^'\\\n]|\\.|'')*'?|"(?:[^"\\\n]|\\.|"")*"?)"""
_PATTERNS = [
    re.compile(pattern, re.IGNORECASE | re.MULTILINE)
    for pattern in (
        r"(-----BEGIN [A-Z ]*PRIVATE KEY-----)[\s\S]*?(?=-----END|\Z)",
        # Redact the rest of the line, because the statement may continue with REPLACE 'old password' or more accounts.
        r"(\bIDENTIFIED\s+(?:WITH\s+\S+\s+)?(?:BY|AS)\s+).*",
        r"(\bSET\s+PASSWORD\b[^=\n]{0,200}=\s*).*",
        r"(://[^\s/:@]*:)\S{1,500}(?=@)",
        r"((?<![\w.:/-])[\w.-]{1,64}:)[^\s@]{1,500}(?=@(?:tcp|unix)?\()",
        r"(\b(?:Bearer|Authorization\W{1,4}Basic)\s+)[\w.~+/=-]+",
        r"([?&](?:X-Amz-(?:Signature|Credential|Security-Token)|sig|Signature)=)[^\s&\"']+",
        r"(\bmysql(?:admin|dump|sh)?\s[^\n]{0,300}?\s-p)\S+",
        rf"""({_WORD}\\["']\s*:\s*)\\"(?:[^\\\n]|\\[^"])*(?:\\")?""",
        rf"""((?<!using ){_WORD}["']?[ \t]*[:=][ \t]*)(?!\[removed\]|\\")(?:{_QUOTED}|\S+)""",
    )
]
_SECRET_NAME = re.compile(_WORD, re.IGNORECASE)
_KEPT_ANNOTATIONS = re.compile(rf"{STATE_ANNOTATIONS}|kubectl\.kubernetes\.io/restartedAt")
"""Annotations whose values are kept in the report.

The values of all other annotations are removed, because kubectl, the operator and the Tiphys lock may store a copy of
the spec in them.
"""


class Redactor:
    """Redacts known secret values, including their common encodings, and any text that looks like a secret."""

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        forms = {form for secret in secrets if secret.strip() for form in _forms(secret)}
        alternatives = [
            re.escape(form) if len(form) >= SHORT else rf"(?<![A-Za-z0-9]){re.escape(form)}(?![A-Za-z0-9])"
            for form in sorted(forms, key=len, reverse=True)
        ]
        self._known = re.compile("|".join(alternatives)) if alternatives else None

    def text(self, text: str) -> str:
        if self._known:
            text = self._known.sub(REMOVED, text)
        for pattern in _PATTERNS:
            text = pattern.sub(rf"\1{REMOVED}", text)
        return text

    def data(self, value: Any) -> Any:
        """Return a copy of JSON-like data with every string redacted."""
        if isinstance(value, dict):
            return {key: self.data(item) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return [self.data(item) for item in value]
        return self.text(value) if isinstance(value, str) else value

    def manifest(self, obj: Object) -> Object:
        """Return a Kubernetes object without secrets. The added field `removed` lists the omitted spec fields."""
        metadata = {key: value for key, value in obj["metadata"].items() if key != "managedFields"}
        if annotations := metadata.get("annotations"):
            metadata["annotations"] = {
                key: value if _KEPT_ANNOTATIONS.fullmatch(key) else REMOVED for key, value in annotations.items()
            }
        cleaned = {**obj, "metadata": metadata}
        if "spec" in obj:
            cleaned["spec"], cleaned["removed"] = without_secrets(obj["spec"])
        if "status" in obj:
            cleaned["status"] = public_status(obj["status"] or {})
        result: Object = self.data(cleaned)
        return result


def _forms(secret: str) -> set[str]:
    encoded = base64.b64encode(secret.encode()).decode()
    escaped = {secret.replace("'", "''"), secret.replace("\\", "\\\\").replace("'", "\\'"), json.dumps(secret)[1:-1]}
    return {secret, secret.strip(), quote(secret, safe=""), encoded, *escaped}


def secret_values(secret: Object) -> set[str]:
    """Return a Secret's values, except for user names, hosts and certificates.

    For a multi-line value, such as a credentials file, each long line is also returned separately, without any `key=`
    prefix.
    """
    values = set()
    for key, encoded in (secret.get("data") or {}).items():
        if _PUBLIC_KEY.fullmatch(key):
            continue
        text = base64.b64decode(encoded).decode(errors="replace")
        values.add(text)
        if "\n" in text.strip():
            lines = (line.split("=", 1)[-1].strip() or line for line in text.splitlines() if "-----" not in line)
            values |= {line for line in lines if len(line) >= 2 * SHORT}
    return values


def inline_secrets(objects: Iterable[Object]) -> set[str]:
    """Return the values of environment variables whose names suggest a secret, so that logs can be redacted."""
    return {
        str(variable["value"])
        for obj in objects
        for path, variable in walk(obj.get("spec") or {})
        if path.endswith("env[]") and isinstance(variable, dict) and _SECRET_NAME.search(str(variable.get("name")))
        if len(str(variable.get("value") or "")) >= SHORT
    }

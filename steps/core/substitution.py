"""Keeps Argo from reading a parameter's value as part of a template.

Argo substitutes in several passes, so it evaluates a tag inside a value, even after the value's ``$`` signs have been
escaped for the kubelet. It also quotes values as Go strings inside JSON, which fails for most control characters.
"""

import re

_CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]")


def substitution_problem(value: str) -> str:
    """Return why Argo cannot pass a value on unchanged, or "". `check_text` in sensors/filter.lua mirrors this."""
    if "{{" in value:
        # The message has no braces, because it can become a step's message or output.
        return "contains two opening braces, which Argo would expand; use a literal value"
    return "contains a control character; remove it" if _CONTROL.search(value) else ""


def escape_tags(output: str) -> str:
    """Escape the start of each tag in a step's output. An output in JSON keeps its meaning."""
    return output.replace("{{", "\\u007b\\u007b")

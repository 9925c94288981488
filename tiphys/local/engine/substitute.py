"""Substitution of ``{{variable}}`` and ``{{=expression}}`` in templates.

Unlike in Argo, substituted values are intentionally not scanned again. If a value contains ``{{workflow.name}}``,
Argo substitutes that too, which lets a webhook caller inject variables into a container's arguments (observed with
Argo Workflows 4.1.2). This engine keeps such a value as literal text.
"""

import re
from collections.abc import Mapping
from typing import Any

from tiphys.local.engine.expression import evaluate, to_text
from tiphys.local.engine.tokens import ExpressionError

_TAG = re.compile(r"\{\{(.*?)\}\}", re.DOTALL)


class UnresolvedError(Exception):
    """A variable has no value, or an expression cannot be evaluated."""


def substitute(value: Any, variables: Mapping[str, Any]) -> Any:
    """Return a copy of a JSON value in which every ``{{...}}`` tag has been substituted. Keys are left unchanged.

    Raises:
        UnresolvedError: A tag cannot be resolved.
    """
    if isinstance(value, str):
        return _TAG.sub(lambda match: resolve(match.group(1), variables), value) if "{{" in value else value
    if isinstance(value, dict):
        return {key: substitute(item, variables) for key, item in value.items()}
    if isinstance(value, list):
        return [substitute(item, variables) for item in value]
    return value


def resolve(tag: str, variables: Mapping[str, Any]) -> str:
    """Return the replacement text for ``{{tag}}``. Raise UnresolvedError if the tag cannot be resolved to a string."""
    if tag.startswith("="):
        try:
            result = evaluate(tag[1:], variables)
        except ExpressionError as error:
            raise UnresolvedError(f"failed to evaluate expression {{{{{tag}}}}}: {error}") from error
        if result is None:
            raise UnresolvedError(f"failed to evaluate expression {{{{{tag}}}}}: the result is nil")
        return to_text(result)
    name = tag.strip()
    if name not in variables:
        raise UnresolvedError(f"failed to resolve {{{{{tag}}}}}")
    value = variables[name]
    if value is None:
        raise UnresolvedError(
            f"unable to substitute {{{{{tag}}}}}: the step was skipped and the output has no default. Set "
            "valueFrom.default on the output, or use an expression with the ?? operator."
        )
    if not isinstance(value, str):
        raise UnresolvedError(f"failed to resolve {{{{{tag}}}}} to a string")
    return value


def references(value: Any) -> list[str]:
    """Return the variable names in a JSON value's ``{{variable}}`` tags. Expression tags are ignored."""
    if isinstance(value, str):
        return [tag.strip() for tag in _TAG.findall(value) if not tag.startswith("=")]
    if isinstance(value, dict):
        return [name for item in value.values() for name in references(item)]
    if isinstance(value, list):
        return [name for item in value for name in references(item)]
    return []

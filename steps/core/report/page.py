"""Renders a report as a self-contained HTML file, with no external resources and all values escaped."""

import functools
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

lazy import jinja2
lazy from markupsafe import Markup, escape

from steps.core.own_pod import own_pod

_OWN_ORIGIN = "steps.cluster.model.origin:own_origin"
"""Loaded by name, because it needs a Kubernetes client."""


@dataclass(frozen=True)
class Tile:
    """A key figure shown at the top of a report.

    Attributes:
        value: The number with its unit.
        note: Context for the value, such as its budget.
        tone: CSS class: ``good``, ``bad`` or empty.
    """

    label: str
    value: str
    note: str
    tone: str = ""


def render(template: Path, context: Mapping[str, Any]) -> str:
    """Render a template that extends ``frame.html.j2``.

    The base template requires `verdict`, `mark`, `sentence`, `tiles` and `program` in `context`.
    """
    pod = own_pod()
    origin = resolve_name(_OWN_ORIGIN)(pod.namespace) if pod else ""
    return _environment(template.parent).get_template(template.name).render(context, run_origin=origin)


@functools.cache
def _environment(folder: Path) -> jinja2.Environment:
    """Return the environment for the templates in `folder`. It compiles a template again only if the file changes."""
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader([folder, Path(__file__).parent]),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["commands_as_code"] = _commands_as_code
    return environment


def _commands_as_code(text: str) -> str:
    """Escape a message, and set the commands that it has in backticks as code."""
    return Markup(re.sub(r"`((?:tiphys|kubectl) [^`]*)`", r"<code>\1</code>", escape(text)))

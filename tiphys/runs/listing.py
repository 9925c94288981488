"""Formats the output of `tiphys templates` and `tiphys runs`."""

import re
import textwrap
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL, OVER, outputs_of
from steps.cluster.model.origin import describe_person, trigger_of
from steps.cluster.model.people import people_of
from steps.core.text import WIDTH
from steps.core.timestamps import parse_time
from tiphys.argo.nodes import cause_of, compact_duration, phase_of, seconds_of, waits_for
from tiphys.argo.rules import describe_values, rules_by_parameter
from tiphys.clients.user import is_internal

ABOUT, LINE = "tiphys.dev/about", "workflows.argoproj.io/description"
TITLE = "workflows.argoproj.io/title"
NOTE_CHARACTERS = 240
"""Maximum length of a cause in the list of runs. `tiphys wait` prints all of it."""
_ITEM = re.compile(r"(?:[-*]|\d+\.) +")
_VERBATIM = ("|", "    ", "#")


def template_rows(templates: Sequence[Object]) -> list[dict[str, str]]:
    """Return the name and purpose of each template, sorted by name. Internal templates are omitted."""
    shown = [template for template in templates if not is_internal(template)]
    shown.sort(key=lambda template: name_of(template))
    return [{"name": name_of(template), "about": purpose(template)} for template in shown]


def purpose(template: Object) -> str:
    """Return a template's one-line summary, or its title if it has no summary."""
    annotations = Meta(template).annotations
    first = str(annotations.get(LINE) or "").strip().partition("\n")[0]
    return first.rstrip(".") or str(annotations.get(TITLE) or "")


def about(template: Object) -> str:
    """Return a template's full description in Markdown, or its summary if it has no description."""
    annotations = Meta(template).annotations
    return str(annotations.get(ABOUT) or annotations.get(LINE) or "").strip()


def parameter_rows(template: Object) -> list[dict[str, Any]]:
    """Return a template's parameters as plain values. A default of None means that the parameter is required."""
    return [
        {"name": rule.name, "default": rule.default, "expected": describe_values(rule), "help": rule.help}
        for rule in rules_by_parameter(template).values()
    ]


def template_page(template: Object) -> list[str]:
    """Return the lines that `tiphys templates NAME` prints: the description, parameters and an example command."""
    name = name_of(template)
    parameters = parameter_rows(template)
    lines = [*in_width(text), ""] if (text := about(template)) else []
    lines.append("Parameters:" if parameters else "It has no parameters.")
    for parameter in parameters:
        default = "required" if parameter["default"] is None else f"default {parameter['default'] or '(empty)'}"
        heading = f"{parameter['name']}  [{'; '.join(filter(None, (default, parameter['expected'])))}]".replace(
            "|", "| "
        )
        wrapped = textwrap.wrap(heading, WIDTH, initial_indent="  ", subsequent_indent="      ", break_on_hyphens=False)
        lines += [line.replace("| ", "|") for line in wrapped]
        lines += textwrap.wrap(parameter["help"], WIDTH, initial_indent="      ", subsequent_indent="      ")
    required = "".join(f" -p {parameter['name']}=..." for parameter in parameters if parameter["default"] is None)
    return [*lines, "", f"Run it: tiphys submit {name}{required} --wait"]


def in_width(text: str) -> list[str]:
    """Wrap Markdown paragraphs and list items to the terminal width, leaving tables and code unchanged."""
    lines: list[str] = []
    for block in text.split("\n\n"):
        parts: list[str] = []
        for line in block.splitlines():
            starts_part = bool(_ITEM.match(line)) or line.startswith(_VERBATIM)
            if parts and not starts_part and not parts[-1].startswith(_VERBATIM):
                parts[-1] += f" {line.strip()}"
            else:
                parts.append(line)
        for part in parts:
            if part.startswith(_VERBATIM):
                lines.append(part)
                continue
            indent = " " * len(item[0]) if (item := _ITEM.match(part)) else ""
            lines += textwrap.wrap(
                part, WIDTH, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False
            )
        lines.append("")
    return lines[:-1]


def run_rows(
    workflows: Sequence[Object], limit: int, waits: Mapping[str, str], now: datetime | None = None
) -> list[dict[str, str]]:
    """Return table rows for up to `limit` runs, newest first. Ages are relative to `now`.

    Args:
        waits: The reason of each run that waits, by name.
    """
    now = now or datetime.now(UTC)
    ordered = sorted(workflows, key=lambda run: str(run["metadata"].get("creationTimestamp") or ""), reverse=True)
    rows = []
    for run in ordered[:limit]:
        created = parse_time(run["metadata"].get("creationTimestamp"))
        action = waits_for(run)
        cause = waits.get(name_of(run)) or cause_of(run)
        people = people_of(run)
        rows.append(
            {
                "name": name_of(run),
                "template": _template_of(run),
                "phase": "Suspended" if action else phase_of(run),
                "age": compact_duration((now - created).total_seconds()) if created else "",
                "took": compact_duration(seconds_of(run, now)) if phase_of(run) in OVER else "",
                "verdict": outputs_of(run).get("verdict", ""),
                "note": action or textwrap.shorten(cause, NOTE_CHARACTERS, placeholder=" ..."),
                "by": describe_person(people.submitter) or trigger_of(run),
                "approver": describe_person(people.approver),
            }
        )
    return rows


def _template_of(workflow: Object) -> str:
    """Return the name of the CronWorkflow that started a run. For any other run, return its template's name."""
    reference = (workflow["spec"].get("workflowTemplateRef") or {}).get("name")
    labels = Meta(workflow).labels
    return str(labels.get(CRON_LABEL) or reference or "")


def template_list(rows: Sequence[dict[str, str]]) -> list[str]:
    """Format the result of `template_rows` as a table, wrapping long summaries."""
    width = max(len(row["name"]) for row in rows)
    lines = []
    for name, about in [("NAME", "ABOUT"), *((row["name"], row["about"]) for row in rows)]:
        wrapped = textwrap.wrap(about, max(WIDTH - width - 2, 20), break_on_hyphens=False) or [""]
        lines += [
            f"{left:<{width}}  {part}".rstrip()
            for left, part in zip([name, *[""] * len(wrapped)], wrapped, strict=False)
        ]
    return lines


def table(rows: Sequence[dict[str, str]], columns: Sequence[str]) -> list[str]:
    """Format rows as table lines. A column named "" has no heading and shows each row's "note" value."""
    cells = [[row.get(column or "note", "") for column in columns] for row in rows]
    cells.insert(0, [column.upper() for column in columns])
    widths = [max(len(line[index]) for line in cells) for index in range(len(columns))]
    return ["  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in cells]

"""Formats the result of a finished run for a terminal. Programs read the table of `following.summary` instead."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from rich.text import Text

from steps.clients.kube.api import Object
from steps.clients.kube.failures import next_of
from steps.core import advice
from steps.core.declare import CORRECT_THE_REQUEST
from steps.core.report.text import format_bytes, wrapped
from tiphys.runs.nodes import cause_of, compact_duration, outputs_of, phase_of
from tiphys.runs.reports import artifacts

STYLES = {"PASS": "bold green", "FAIL": "bold red", "INVALID": "bold yellow", "ABORTED": "bold yellow"}
FOR_PROGRAMS = ("checked-at", "cluster-metrics", "critical-findings")
"""Run outputs that are not displayed, because they only repeat the run's summary for metrics and notifications."""

_TEXTS = ("summary", "plan")
_COMPARED_CHARACTERS = 60
"""Argo and the step each shorten an error, so only its beginning is compared."""


def next_lines(workflow: Object, *, verbose: bool = True) -> list[Text]:
    """Return the run's advice. Unless `verbose`, it does not repeat the error that the failed step has shown."""
    entries = next_of(workflow)
    if not verbose and phase_of(workflow) != "Succeeded":
        cause = " ".join(cause_of(workflow).split())
        entries = [
            replace(each, reason="The run failed.") if each.reason[:_COMPARED_CHARACTERS] in cause else each
            for each in entries
            if each.manual != CORRECT_THE_REQUEST
        ]
    lines = advice.lines(entries, workflow["metadata"].get("namespace", "")) if entries else []
    return [Text("Next:", "bold"), *map(Text, lines)] if lines else []


def result(workflow: Object) -> list[Text]:
    """Return the result in words, then the other outputs with their units, the report's command, and the advice."""
    hidden = (*FOR_PROGRAMS, advice.NEXT, "report", "health-level")
    outputs = {name: value for name, value in outputs_of(workflow).items() if value and name not in hidden}
    verdict = outputs.pop("verdict", "")
    words = [Text(f"Verdict: {verdict}", STYLES.get(verdict, "bold"))] if verdict else []
    for text in filter(None, (outputs.pop(name, "") for name in _TEXTS)):
        # A text of several lines is already laid out, and may contain commands.
        words += map(Text, text.splitlines() if "\n" in text else wrapped(text))
    figures = sorted(_with_unit(name, value) for name, value in outputs.items())
    width = max((len(name) for name, _ in figures), default=0) + 2
    table = [Text(line, "dim") for name, value in figures for line in _figure(name.ljust(width), value)]
    meta = workflow["metadata"]
    command = f"tiphys report {meta['name']} -n {meta.get('namespace')} --open"
    report = [Text(f"Report: {command}")] if artifacts(workflow) and phase_of(workflow) == "Succeeded" else []
    blocks = (words, table, report, next_lines(workflow, verbose=False))
    return [line for block in blocks if block for line in (Text(), *block)]


def _figure(name: str, value: str) -> list[str]:
    return [name.rstrip(), *value.splitlines()] if "\n" in value else wrapped(value, name, indent=len(name))


def _with_unit(name: str, value: str) -> tuple[str, str]:
    """Turn an output such as ``downtime-seconds=75`` into ``downtime`` and ``1m15s``."""
    words = name.split("-")
    others = " ".join(word for word in words if word not in ("bytes", "seconds"))
    with suppress(ValueError, OverflowError):
        if "per" not in words and "bytes" in words:
            return others or "size", format_bytes(int(value))
        if "per" not in words and "seconds" in words:
            seconds = float(value)
            return others or "duration", compact_duration(seconds) if seconds >= 60 else f"{seconds:g} s"
    return " ".join(words), value

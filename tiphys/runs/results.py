"""Formats the result of a finished run for a terminal. Programs read the table of `following.summary` instead."""

import re
from contextlib import suppress
from dataclasses import replace

from rich.text import Text

from steps.clients.kube.api import Object
from steps.clients.kube.failures import failures_of, next_of
from steps.clients.kube.metadata import Meta
from steps.clients.kube.workflows import nodes_of, outputs_of
from steps.core import advice
from steps.core.errors import BadParameters, Refused
from steps.core.outputs import SUMMARY
from steps.core.text import format_bytes
from tiphys.argo.nodes import compact_duration, phase_of
from tiphys.runs.reports import artifacts
from tiphys.runs.sentences import is_dry_run, result_sentence
from tiphys.runs.wrapping import fitted

STYLES = {"PASS": "bold green", "FAIL": "bold red", "INVALID": "bold yellow", "ABORTED": "bold yellow"}
FOR_PROGRAMS = ("checked-at", "cluster-metrics", "critical-findings")
"""Run outputs that are not displayed, because they only repeat the run's summary for metrics and notifications."""

_ONLY_VERBOSE = frozenset(
    {
        *("change", "checked", "drills", "gtid", "gtids-taken", "next-command", "report", "comparison", "drift"),
        *("clusters", "findings", "critical", "warnings", "health-level", "rows-per-second", "seconds-applied"),
        *("servers-before", "servers-after", "routers-before", "routers-after", "drills-passed", "score"),
        "data-age-seconds",
    }
)
"""Outputs that repeat the result in words, or that only programs need."""
_IN_SENTENCES = (
    *("backup", "base", "base-choice", "behind", "rows", "bytes", "removed", "kept"),
    *("transactions", "lost-writes", "new-primary", "write-outages"),
)
_COMPARED_CHARACTERS = 60
"""Argo and the step each shorten an error, so only its beginning is compared."""


def next_lines(workflow: Object, *, verbose: bool = True) -> list[Text]:
    """Return the run's advice. Unless `verbose`, it shortens an error that the failed step has shown."""
    entries = next_of(workflow)
    if not verbose and phase_of(workflow) != "Succeeded":
        if _exit_codes(workflow) == {BadParameters.exit_code}:
            entries = [each for each in entries if each.runbook != "check-cluster"]
        entries = [_shortened(each) for each in entries if each.runbook or not each.generic]
    lines = advice.lines(entries, Meta(workflow).namespace) if entries else []
    return [Text("Next:", "bold"), *map(Text, lines)] if lines else []


def _exit_codes(workflow: Object) -> set[int | None]:
    return {each.code for each in failures_of(nodes_of(workflow).values())}


def _shortened(entry: advice.Advice) -> advice.Advice:
    first_sentence, *_ = re.split(r"(?<=\.) (?=[A-Z])", entry.reason)
    return replace(entry, reason=first_sentence) if entry.generic else entry


def _own_summary(workflow: Object) -> str:
    """Return the run's summary, unless it only repeats the error that the failed step has shown."""
    summary = outputs_of(workflow).get(SUMMARY, "")
    errors = {each.reason[:_COMPARED_CHARACTERS] for each in failures_of(nodes_of(workflow).values())}
    return "" if summary[:_COMPARED_CHARACTERS] in errors else summary


def is_listed(workflow: Object, refusal: str) -> bool:
    """Return whether a refused run's summary or plan lists the reasons that a step's message gives."""
    if _exit_codes(workflow) != {Refused.exit_code}:
        return False
    # A refusal can also follow a plan that has no reasons. It is hidden only if the same text is displayed.
    outputs = outputs_of(workflow)
    text = " ".join(f"{_own_summary(workflow)} {outputs.get('plan', '')}".split())
    reasons = refusal.partition(": ")[2]
    return bool(reasons) and reasons[:_COMPARED_CHARACTERS].rstrip(".") in text


def result(workflow: Object) -> list[Text]:
    """Return the result in words, then the other outputs with their units, the report's command, and the advice."""
    hidden = {*FOR_PROGRAMS, advice.NEXT, SUMMARY, *_ONLY_VERBOSE}
    outputs = {name: value for name, value in outputs_of(workflow).items() if value and name not in hidden}
    verdict, plan = (outputs.pop(name, "") for name in ("verdict", "plan"))
    summary = _own_summary(workflow)
    warning = [Text(line, "bold yellow") for line in fitted(outputs.pop("warning", ""), indent=0)]
    words = [Text(f"Verdict: {verdict}", STYLES.get(verdict, "bold"))] if verdict else []
    sentence = result_sentence(workflow)
    if not _plan_is_result(workflow, has_summary=bool(summary)):
        plan = ""
    if "differences" in outputs:
        summary = ""  # The error of compare-members has the same text.
    texts = [sentence] if sentence else [summary, plan]
    words += [Text(line) for text in dict.fromkeys(texts) for line in fitted(text, indent=2 if "\n" in text else 0)]
    figures = sorted(_with_unit(name, value) for name, value in outputs.items() if _is_news(name, value, sentence))
    width = max((len(name) for name, _ in figures), default=0) + 2
    table = [Text(line, "dim") for name, value in figures for line in _figure(name.ljust(width), value)]
    meta = workflow["metadata"]
    command = f"tiphys report {meta['name']} -n {meta.get('namespace')} --open"
    report = [Text(f"Report: {command}")] if artifacts(workflow) and phase_of(workflow) == "Succeeded" else []
    blocks = (warning, words, table, report, next_lines(workflow, verbose=False))
    return [line for block in blocks if block for line in (Text(), *block)]


def _plan_is_result(workflow: Object, *, has_summary: bool) -> bool:
    """Return whether the output `plan` says how the run ended. Any other plan is shown only with `--verbose`."""
    if is_dry_run(workflow):
        return True
    if phase_of(workflow) == "Succeeded":
        return not has_summary  # Older releases and custom runbooks may have nothing else to show.
    return _exit_codes(workflow) == {Refused.exit_code}  # The plan lists the reasons, to which `is_listed` refers.


def _is_news(name: str, value: str, sentence: str) -> bool:
    is_zero = value in ("0", "0.0") and name != "lost-writes"
    is_said = bool(sentence) and name in _IN_SENTENCES
    return not (is_zero or is_said)


def _figure(name: str, value: str) -> list[str]:
    return [name.rstrip(), *fitted(value)] if "\n" in value else fitted(value, name, indent=len(name))


def _with_unit(name: str, value: str) -> tuple[str, str]:
    """Turn an output such as ``downtime-seconds=75`` into ``downtime`` and ``1m15s``."""
    words = name.split("-")
    others = " ".join(word for word in words if word not in ("bytes", "seconds"))
    with suppress(ValueError, OverflowError):
        if "per" not in words and "bytes" in words:
            return others or "size", format_bytes(int(value))
        if "per" not in words and "seconds" in words:
            seconds = float(value)
            return others or "duration", compact_duration(seconds) if seconds >= 60 else f"{seconds:.3g} s"
    return " ".join(words), value

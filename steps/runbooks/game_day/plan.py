"""Parses and validates a game day's list of drills before any drill starts.

Entries are separated by commas or spaces. Each is a fault name, optionally followed by drill parameters, as in
``switchover, router-kill, drain-node:switchover-first=true;hold-seconds=5``.
"""

import functools
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import click

from steps.core.declare import StepOption
from steps.core.errors import BadParameters
from steps.core.parameters import as_text, describe
from steps.core.registry import find_step
from steps.drills.faults.drain import fault as drain
from steps.drills.faults.registry import FAULTS

MOST = 20
"""Maximum number of drills in a game day. Each takes a minute or more, during which the cluster is locked."""

OUTAGE = "allow-outage"
FIXED = ("namespace", "cluster", "workflow", "fault", "dry-run", "keep-ledger")
"""Drill parameters that users cannot set in a game day, because the game day sets them itself or does not use them."""

NOT_COMPARED = (
    "max-write-downtime-seconds",
    "max-lost-writes",
    "max-app-downtime-seconds",
    "transaction-seconds",
    "max-pause-seconds",
    "accept",
    "steady-seconds",
    "settle-seconds",
    "timeout-seconds",
    "eviction-seconds",
    "delete-emptydir-data",
    "force",
    "empty-dir",
    "unmanaged",
    "app-url",
    "app-verify-tls",
    OUTAGE,
)
"""Parameters that do not affect write downtime. Runs that differ only in these are comparable."""

NAME_LENGTH = 63


@dataclass(frozen=True)
class Entry:
    """One drill in a game day's list.

    Attributes:
        template: Name of the WorkflowTemplate that runs the drill.
        given: Parameters that the entry sets explicitly.
        like: Parameter values that must match for two runs of the fault to be comparable.
    """

    fault: str
    template: str
    given: Mapping[str, str] = field(default_factory=dict)
    like: Mapping[str, str] = field(default_factory=dict)

    @property
    def label(self) -> str:
        """The drill as written in the game day's list, such as ``freeze:hold-seconds=5``."""
        parameters = ";".join(f"{key}={value}" for key, value in self.given.items())
        return f"{self.fault}:{parameters}" if parameters else self.fault


@functools.cache
def _options(template: str) -> Mapping[str, click.Option]:
    """Return the command-line options of all steps in a drill's WorkflowTemplate, keyed by option name."""
    prefix = {"failover-drill": "drill", "node-drain-drill": "drain"}[template]
    return {
        describe(option).name: option
        for name in (f"{prefix}-preflight", f"{prefix}-measure", "drill-report", "drill-undo")
        for option in find_step(name).params
        if isinstance(option, StepOption)
    }


def template_of(fault: str) -> str:
    """Return the WorkflowTemplate that injects a fault."""
    return "node-drain-drill" if fault == drain.NAME else "failover-drill"


def known_faults() -> list[str]:
    """Return the names of all faults that a game day supports."""
    return [*FAULTS, drain.NAME]


def read(text: str, *, allow_outage: bool = False) -> list[Entry]:
    """Parse a list of drills, such as ``switchover, freeze:hold-seconds=5``.

    Args:
        allow_outage: Whether entries may request faults that remove quorum.

    Raises:
        BadParameters: The list is invalid. The message includes every error.
    """
    entry_texts = text.replace(",", " ").split()
    entries, errors = list[Entry](), list[str]()
    for number, entry_text in enumerate(entry_texts, 1):
        try:
            entries.append(_entry(entry_text, allow_outage))
        except BadParameters as error:
            errors.append(f"drill {number} ({entry_text[:60]!r}): {error}")
    if not entry_texts:
        errors.append(
            "the list of drills is empty; expected a list such as 'switchover, crash' (available faults: "
            f"{', '.join(known_faults())})"
        )
    if len(entry_texts) > MOST:
        errors.append(
            f"the list has {len(entry_texts)} drills, but the maximum is {MOST}: split it into several game days"
        )
    if errors:
        raise BadParameters("Nothing was started: " + "; ".join(errors) + ".")
    return entries


def _entry(text: str, allow_outage: bool) -> Entry:
    fault, colon, parameter_text = text.partition(":")
    if fault not in known_faults():
        raise BadParameters(f"unknown fault {fault!r}; expected one of {', '.join(known_faults())}")
    options = _options(template_of(fault))
    allowed = [name for name in options if name not in FIXED]
    parameters: dict[str, str] = {}
    for assignment in parameter_text.split(";") if colon else []:
        key, equals, value = assignment.partition("=")
        if not equals or key not in allowed:
            raise BadParameters(
                f"invalid parameter {assignment!r}; expected name=value, where name is one of {', '.join(allowed)}"
            )
        if key in parameters:
            raise BadParameters(f"{key} is set twice")
        parameters[key] = _value(options[key], value)
    if parameters.get(OUTAGE) == "true" and not allow_outage:
        raise BadParameters(f"this drill sets {OUTAGE}=true, which also requires {OUTAGE}=true on the game day")
    if needs_outage(fault) and parameters.get(OUTAGE) != "true":
        raise BadParameters(
            f"this fault removes quorum, so it must be allowed both in the entry ({fault}:{OUTAGE}=true) and on the "
            f"game day ({OUTAGE}=true)"
        )
    return Entry(fault, template_of(fault), parameters, comparison_key(fault, parameters))


def scope(cluster: str, entries: Sequence[Entry]) -> list[str]:
    """Return what an approval covers. It names no pod or node, because each drill can move the next one's target."""
    return [f"drill {number} ({entry.label}) on {cluster}" for number, entry in enumerate(entries, 1)]


def needs_outage(fault: str) -> bool:
    """Return whether a fault requires ``allow-outage``."""
    return fault in FAULTS and FAULTS[fault].outage


def _value(option: click.Option, text: str) -> str:
    try:
        value: Any = option.type(describe(option).normalize(text), param=option, ctx=None)
    except click.UsageError as error:
        raise BadParameters(error.format_message().rstrip(".")) from error
    return as_text(value)


def comparison_key(fault: str, parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the parameter values that must match for two runs to be comparable, with defaults filled in."""
    options = {name: describe(option) for name, option in _options(template_of(fault)).items()}
    return {
        name: parameters.get(name, description.default or "")
        for name, description in sorted(options.items())
        if name not in (*FIXED, *NOT_COMPARED) and not name.startswith("abort-")
    }


def are_comparable(fault: str, parameters: Mapping[str, str], other_parameters: Mapping[str, str]) -> bool:
    """Return whether two runs of a fault had comparable parameters, even if different Tiphys releases ran them.

    If an older run lacks a parameter that was added later, the parameter's default is assumed. Parameters that no
    longer exist are ignored.
    """
    defaults = comparison_key(fault, {})
    return all(parameters.get(name, value) == other_parameters.get(name, value) for name, value in defaults.items())


def child_name(game_day: str, number: int, fault: str) -> str:
    """Return a deterministic Workflow name for a drill, shortened if necessary to fit in a label value."""
    suffix = f"-{number:02d}-{fault}"
    if len(game_day) + len(suffix) <= NAME_LENGTH:
        return game_day + suffix
    digest = hashlib.sha256(game_day.encode()).hexdigest()[:6]
    return f"{game_day[: NAME_LENGTH - len(suffix) - 7].rstrip('-.')}-{digest}{suffix}"

"""The plan of a game day: its list of drills, parsed and checked in full before anything starts. Pure functions.

``switchover, router-kill, drain-node:switchover-first=true;hold-seconds=5``: entries are separated by commas or
blanks; each is a fault's name, optionally with parameters of its drill.
"""

from __future__ import annotations

import functools
import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import click

from steps.declare import StepCommand, StepOption
from steps.drills.report import drill_report
from steps.errors import BadParameters
from steps.failover_drill.measure import drill_measure
from steps.failover_drill.preflight import drill_preflight
from steps.faults.registry import FAULTS
from steps.node_drain_drill import fault as drain
from steps.node_drain_drill.measure import drain_measure
from steps.node_drain_drill.preflight import drain_preflight
from steps.parameters import as_text, describe
from steps.undo.step import drill_undo

MOST = 20
"""Drills of one game day: each takes a minute or more, and the cluster is locked all the time."""

OUTAGE = "allow-outage"
FIXED = ("namespace", "cluster", "workflow", "fault", "dry-run", "keep-ledger")
"""Parameters that an entry cannot set: the game day sets them, or they make no sense in one."""

NOT_COMPARED = (
    "max-write-downtime-seconds",
    "max-lost-writes",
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
"""Parameters that do not change how long writes stop: runs that differ in these can be compared."""

NAME_LENGTH = 63


@dataclass(frozen=True)
class Entry:
    """One drill of the list.

    Attributes:
        fault: its name.
        template: the WorkflowTemplate that runs it.
        given: parameters that the entry sets, by name.
        like: parameters, by name, that must be equal for two runs of the fault to be comparable.
    """

    fault: str
    template: str
    given: Mapping[str, str] = field(default_factory=dict)
    like: Mapping[str, str] = field(default_factory=dict)

    @property
    def label(self) -> str:
        """The entry as it was written."""
        parameters = ";".join(f"{key}={value}" for key, value in self.given.items())
        return f"{self.fault}:{parameters}" if parameters else self.fault


@functools.cache
def _options(template: str) -> Mapping[str, click.Option]:
    """Return the options of a drill's steps by name."""
    commands: dict[str, list[StepCommand]] = {
        "failover-drill": [drill_preflight, drill_measure, drill_report, drill_undo],
        "node-drain-drill": [drain_preflight, drain_measure, drill_report, drill_undo],
    }
    return {
        describe(option).name: option
        for command in commands[template]
        for option in command.params
        if isinstance(option, StepOption)
    }


def template_of(fault: str) -> str:
    """Return the WorkflowTemplate that injects a fault."""
    return "node-drain-drill" if fault == drain.NAME else "failover-drill"


def known_faults() -> list[str]:
    """Return every fault that a game day can have."""
    return [*FAULTS, drain.NAME]


def read(text: str, *, allow_outage: bool = False) -> list[Entry]:
    """Return the drills of a list.

    Args:
        text: the list; see the module for its format.
        allow_outage: whether entries may ask for faults that leave no majority.

    Raises:
        BadParameters: with every error in it.
    """
    entry_texts = text.replace(",", " ").split()
    entries, errors = list[Entry](), list[str]()
    for number, entry_text in enumerate(entry_texts, 1):
        try:
            entries.append(_entry(entry_text, allow_outage))
        except BadParameters as error:
            errors.append(f"drill {number} ({entry_text[:60]!r}): {error}")
    if not entry_texts:
        errors.append(f"the list is empty; expected for example 'switchover, crash', of {', '.join(known_faults())}")
    if len(entry_texts) > MOST:
        errors.append(f"{len(entry_texts)} drills are more than a game day may have ({MOST}): split the list")
    if errors:
        raise BadParameters("Nothing was started: " + "; ".join(errors) + ".")
    return entries


def _entry(text: str, allow_outage: bool) -> Entry:
    fault, colon, parameter_text = text.partition(":")
    if fault not in known_faults():
        raise BadParameters(f"there is no fault {fault!r}; expected one of {', '.join(known_faults())}")
    options = _options(template_of(fault))
    allowed = [name for name in options if name not in FIXED]
    parameters: dict[str, str] = {}
    for assignment in parameter_text.split(";") if colon else []:
        key, equals, value = assignment.partition("=")
        if not equals or key not in allowed:
            raise BadParameters(f"{assignment!r} is not name=value with one of {', '.join(allowed)}")
        if key in parameters:
            raise BadParameters(f"{key} is set twice")
        parameters[key] = _value(options[key], value)
    if parameters.get(OUTAGE) == "true" and not allow_outage:
        raise BadParameters(f"it sets {OUTAGE}=true, which the game day itself has to allow as well")
    if needs_outage(fault) and parameters.get(OUTAGE) != "true":
        raise BadParameters(
            f"it leaves the cluster without a majority, so both the entry ({fault}:{OUTAGE}=true) and the game day "
            f"({OUTAGE}=true) have to allow it"
        )
    return Entry(fault, template_of(fault), parameters, comparison_key(fault, parameters))


def needs_outage(fault: str) -> bool:
    """Tell whether a fault may only be injected with ``allow-outage``."""
    return fault in FAULTS and FAULTS[fault].outage


def _value(option: click.Option, text: str) -> str:
    try:
        value: Any = option.type(describe(option).normalize(text), param=option, ctx=None)
    except click.UsageError as error:
        raise BadParameters(error.format_message().rstrip(".")) from error
    return as_text(value)


def comparison_key(fault: str, parameters: Mapping[str, str]) -> dict[str, str]:
    """Return every parameter that runs must share to be comparable, with its value."""
    options = {name: describe(option) for name, option in _options(template_of(fault)).items()}
    return {
        name: parameters.get(name, description.default or "")
        for name, description in sorted(options.items())
        if name not in (*FIXED, *NOT_COMPARED) and not name.startswith("abort-")
    }


def are_comparable(fault: str, parameters: Mapping[str, str], other_parameters: Mapping[str, str]) -> bool:
    """Tell whether two runs of a fault, of whatever version of the pack, had parameters that make them comparable.

    A parameter that is missing in one of them, since a later version added it, has its default; one that was removed
    since does not count.
    """
    defaults = comparison_key(fault, {})
    return all(parameters.get(name, value) == other_parameters.get(name, value) for name, value in defaults.items())


def child_name(game_day: str, number: int, fault: str) -> str:
    """Return the name of a game day's drill: deterministic, and never too long for a label."""
    suffix = f"-{number:02d}-{fault}"
    if len(game_day) + len(suffix) <= NAME_LENGTH:
        return game_day + suffix
    digest = hashlib.sha256(game_day.encode()).hexdigest()[:6]
    return f"{game_day[: NAME_LENGTH - len(suffix) - 7].rstrip('-.')}-{digest}{suffix}"

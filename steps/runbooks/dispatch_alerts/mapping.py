"""Parses the ConfigMap tiphys-alerts, which maps alert names to runbooks."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

lazy import yaml

from steps.core.parameters import Parameter, spelling
from steps.core.yaml_limits import yaml_excess
from steps.core.yaml_mistakes import node_mistake, yaml_mistake
from steps.orchestration.incidents.start import QUIET, REPORT
from steps.runbooks.dispatch_alerts.rules import RULES, value_problem

MAPPING = "tiphys-alerts"

Rules = Mapping[str, Mapping[str, Parameter]]


@dataclass(frozen=True)
class Action:
    """The runbook that an alert starts, with its parameters other than `cluster`.

    Attributes:
        report: Whether the alert also starts an incident report.
    """

    runbook: str
    parameters: tuple[tuple[str, str], ...] = ()
    report: bool = False


@dataclass
class AlertSettings:
    """The valid parts of the ConfigMap tiphys-alerts, and an error message for each invalid part.

    Attributes:
        actions: The action for each alert name.
        quiet: Time after a run during which new alerts count as the same incident.
        problems: Error messages by alert name. Errors that affect all alerts have the key None.
    """

    actions: dict[str, Action] = field(default_factory=dict)
    quiet: timedelta = QUIET
    problems: dict[str | None, list[str]] = field(default_factory=dict)

    def reject(self, alert: str | None, problem: str) -> None:
        subject = "" if alert is None else f"the entry {alert!r:.80} of "
        self.problems.setdefault(alert, []).append(f"Correct {subject}ConfigMap {MAPPING}: {problem}.")


def parse_settings(data: Mapping[str, str], rules: Rules) -> AlertSettings:
    """Parse the data of the ConfigMap tiphys-alerts.

    Invalid entries are skipped. Their alerts get the default action, which is to start an incident report.
    """
    settings = AlertSettings()
    for key in sorted(set(data) - {"runbooks", "quiet-period"}):
        settings.reject(None, f"it has the key {key!r:.60}, expected runbooks or quiet-period")
    if period := data.get("quiet-period", "").strip():
        seconds = spelling.duration_seconds(spelling.normalize("duration", period))
        if seconds is None or not 1 <= seconds <= 86400:
            settings.reject(None, f"quiet-period is {period!r:.60}, expected a duration from 1s to 24h, such as 30m")
        else:
            settings.quiet = timedelta(seconds=seconds)
    for alert, entry in _entries(data.get("runbooks", ""), settings).items():
        try:
            settings.actions[alert] = _action(entry, rules)
        except ValueError as error:
            settings.reject(alert, str(error))
    return settings


def _entries(text: str, settings: AlertSettings) -> dict[str, Any]:
    if excess := yaml_excess(text):
        settings.reject(None, f"runbooks cannot be used, because {excess}")
        return {}
    try:
        # BaseLoader keeps every scalar as text, so that 9.10 and `no` stay as they were typed.
        entries = yaml.load(text, yaml.BaseLoader) or {}
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1}: {getattr(error, 'problem', '')})" if mark else ""
        cause = f" ({mistake})" if (mistake := yaml_mistake(text)) else where
        settings.reject(None, f"runbooks is not valid YAML{cause}")
        return {}
    if not isinstance(entries, dict):
        settings.reject(None, "runbooks must be a map with lines such as `ALERT: check-cluster`")
        return {}
    root = yaml.compose(text, yaml.BaseLoader)
    nodes = root.value if root and entries else []
    problems = {key.value: mistake for key, value in nodes if (mistake := node_mistake(value))}
    counts = Counter(key.value for key, _ in nodes)
    problems |= {name: "it occurs more than once" for name, count in counts.items() if count > 1}
    for name, problem in problems.items():
        settings.reject(name, problem)
    return {name: entry for name, entry in entries.items() if name not in problems}


def _action(entry: Any, rules: Rules) -> Action:
    """Return the action for one entry of the ConfigMap tiphys-alerts. Raise ValueError if the entry is invalid."""
    if isinstance(entry, str):
        entry = {"runbook": entry}
    if not isinstance(entry, dict) or set(entry) - {"runbook", "parameters", "report"}:
        raise ValueError("expected a runbook's name, or a map with the keys runbook, parameters and report")
    runbook, values = str(entry.get("runbook", "")).strip(), entry.get("parameters") or {}
    if runbook == REPORT:
        raise ValueError(f"{REPORT} is the default and takes no parameters from a mapping; remove the entry")
    if not rules:
        raise ValueError(f"the entry cannot be validated without ConfigMap {RULES}; apply the Tiphys manifests again")
    if runbook not in rules:
        raise ValueError(f"an alert cannot start {runbook!r:.60}; expected one of {', '.join(sorted(rules))}")
    report = spelling.normalize("boolean", str(entry.get("report", "false")))
    if report not in ("true", "false"):
        raise ValueError(f"report is {report!r:.60}, expected true or false")
    if not isinstance(values, dict) or not all(isinstance(value, str) for value in values.values()):
        raise ValueError("parameters must be a map of `name: value` lines")
    return Action(runbook, _parameters(runbook, values, rules[runbook]), report == "true")


def _parameters(runbook: str, values: dict[str, str], rules: Mapping[str, Parameter]) -> tuple[tuple[str, str], ...]:
    allowed = {name: parameter for name, parameter in rules.items() if name != "cluster"}
    if "cluster" in values:
        raise ValueError("a mapping cannot set cluster, because the cluster is taken from the alert's labels")
    normalized = {}
    for name, typed in sorted(values.items()):
        if name not in allowed:
            raise ValueError(
                f"the parameter {name!r:.60} of {runbook} is unknown or withheld from webhooks; a mapping can set: "
                f"{', '.join(allowed) or 'no parameters'}"
            )
        normalized[name] = allowed[name].normalize(typed)
        if problem := value_problem(allowed[name], normalized[name]):
            raise ValueError(f"{name} cannot be {typed!r:.60}: {problem}")
    if missing := [name for name, parameter in allowed.items() if parameter.default is None and name not in values]:
        raise ValueError(f"{runbook} needs the parameter {', '.join(missing)}")
    return tuple(normalized.items())

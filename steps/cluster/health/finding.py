"""Findings: the result of a check, with its severity, impact and recommended action."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from steps.core.advice import Advice, Risk
from steps.core.text import capitalized, join_names, sentence

OK, UNKNOWN, WARNING, CRITICAL = "ok", "unknown", "warning", "critical"
SEVERITIES = (OK, UNKNOWN, WARNING, CRITICAL)


@dataclass(frozen=True)
class Finding:
    """The result of one check.

    Attributes:
        check: Short name of the check.
        severity: ok, warning or critical, or unknown if the check could not run.
        seen: The observed state.
        means: Impact on the cluster's users. It is empty if the check passed.
        run: Recommended action. It is empty if the check passed, and is rendered from `advice` if that is given.
        advice: The recommended actions as data, best first. The default is `run`, as something that a person must do.
        waits: Whether `run` only asks a person to wait.
        needs_namespace: Whether `run` ends with a kubectl command that has no namespace yet.
        is_suggestion: Whether `seen` describes a weakness that does not affect the cluster's health.
        pod: The pod whose volume the finding is about, if any.
    """

    check: str
    severity: str
    seen: str
    means: str = ""
    run: str = ""
    advice: Sequence[Advice] = ()
    waits: bool = False
    needs_namespace: bool = False
    is_suggestion: bool = False
    pod: str = ""

    def __post_init__(self) -> None:
        if self.advice and not self.run:
            object.__setattr__(self, "run", _as_text(self.advice[0], ""))

    def in_namespace(self, namespace: str) -> Finding:
        """Return the finding with the namespace in its command."""
        if self.advice:
            return replace(self, run=_as_text(self.advice[0], namespace))
        if self.needs_namespace:
            return replace(self, run=f"{self.run} -n {namespace}", needs_namespace=False)
        return self

    def as_json(self) -> dict[str, str]:
        return {name: vars(self)[name] for name in ("check", "severity", "seen", "means", "run")}


def _as_text(advice: Advice, namespace: str) -> str:
    action = advice.action(namespace)
    return f"{advice.explanation} {action}" if advice.manual or advice.risk is Risk.DATA_LOSS else action


def advice_of(cluster: str, findings: Sequence[Finding]) -> list[Advice]:
    """Return the advice of all findings, in their order."""
    return [advice for each in findings for advice in each.advice or [_for_a_person(cluster, each)]]


def _for_a_person(cluster: str, finding: Finding) -> Advice:
    reason = f"{cluster}: {finding.seen}. {sentence(finding.means)}"
    return Advice(reason=reason, manual=capitalized(finding.run), waits=finding.waits, cluster=cluster)


def unknown(check: str, why: str, run: str = "", *, needs_namespace: bool = False) -> Finding:
    """Return a finding for a check that could not run."""
    means = "the result of this check is unknown"
    return Finding(check, UNKNOWN, f"could not be checked: {why}", means, run, needs_namespace=needs_namespace)


def health(findings: Sequence[Finding]) -> str:
    """Return the highest severity among the findings, ignoring unknown ones."""
    severities = [finding.severity for finding in findings if finding.severity != UNKNOWN]
    return max(severities, key=SEVERITIES.index, default=OK)


def first(items: Sequence[str], most: int = 5) -> str:
    """Format the first items of a list for a message, as in ``a, b and 3 more``."""
    return join_names(items, most)

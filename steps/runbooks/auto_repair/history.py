"""The record of a cluster's automatic cures, which limits further ones."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from steps.cluster.model.policy.auto_repair import PURGE, REPAIR, RESIZE, RepairPolicy
from steps.core.advice import Advice, Risk

RUNS_PER_HOUR = 3


@dataclass
class History:
    """It is stored before a cure starts, so that a killed step cannot exceed the limits.

    Attributes:
        started: Unix times of the latest cures.
        tried: The run of each cure since the cluster was last free of incidents, by `_key`.
        unreported: The name and reason of the run whose result has yet to be read, or nothing.
    """

    started: list[float] = field(default_factory=list)
    tried: dict[str, str] = field(default_factory=dict)
    unreported: list[str] = field(default_factory=list)

    def choose(self, advice: Sequence[Advice], policy: RepairPolicy) -> Advice:
        """Return the first entry, unless that is a purge that has already freed all that the policy allows."""
        is_purged = [each.runbook for each in advice[:2]] == [PURGE, RESIZE] and _key(advice[0], policy) in self.tried
        return advice[1] if is_purged and RESIZE in policy.runbooks else advice[0]

    def refusal(self, entry: Advice, policy: RepairPolicy, now: float) -> str:
        if entry.manual:
            return "the next step needs a person"
        if entry.risk is not Risk.NONE:
            return f"the next step, {entry.runbook}, has the risk {entry.risk}"
        if run := self.tried.get(_key(entry, policy)):
            return f"{run} did not help, so it is not repeated"
        if sum(now - each < 3600 for each in self.started) >= RUNS_PER_HOUR:
            return f"it has reached its limit of {RUNS_PER_HOUR} runs in an hour"
        return ""

    def add(self, entry: Advice, policy: RepairPolicy, run: str, now: float) -> None:
        self.started = [*self.started, now][-RUNS_PER_HOUR:]
        self.tried[_key(entry, policy)] = run
        self.unreported = [run, entry.reason]


def _key(entry: Advice, policy: RepairPolicy) -> str:
    """Identify a cure. A repair with other actions, or a purge or resize with a new limit, is not a repetition."""
    details = {REPAIR: re.sub(r"\d+", "", entry.reason), PURGE: policy.keep_seconds, RESIZE: policy.max_storage}
    return hashlib.sha256(f"{entry.runbook} {details.get(entry.runbook)}".encode()).hexdigest()[:12]

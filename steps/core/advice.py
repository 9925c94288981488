"""The next steps after a run, as data. Recommended commands are rendered from an `Advice`.

A step gives advice with :func:`offer`, or with the `advice` of its error. The list becomes the output `next`.
"""

import json
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from steps.core.substitution import escape_tags
from steps.core.text import WIDTH, wrapped

NEXT = "next"
"""Name of the output."""
HELP = "What to do next, as a JSON list, best first."
CLAIMED = {
    "fenced": "the members in `fenced` are stopped, or isolated from the clients and from all other members",
    "sync-paused": "the GitOps sync is paused until Git has the change",
    "clients-stopped": "no client can write to the source, now or when it returns",
    "not-promoted": "the standby is not promoted, and that no promote-standby is running",
}
"""The parameters that state something that only a person can know, each with what that person must check."""
CLAIMS = tuple(CLAIMED)
MAX_BYTES = 16_000
"""Size limit of the output. Argo stores each output three times in the Workflow object."""

CORRECT_THE_REQUEST = "Correct what the reason names, and start the run again."

_offered: list[Advice | None] = []


class Risk(StrEnum):
    """What following a piece of advice can cost."""

    NONE = "none"
    DOWNTIME = "downtime"
    DATA_LOSS = "data-loss"


@dataclass(frozen=True, kw_only=True)
class Advice:
    """One thing to do. Build it with :func:`steps.core.submission.submit` or :func:`manual`.

    Attributes:
        reason: Full sentences that say why. If the risk is a loss of data, they say what would be lost.
        runbook: The runbook to submit, or empty if a person must act.
        parameters: The parameters of that run, without placeholders. Those that have their default may be omitted.
        manual: What a person must do, or empty if a runbook does it.
        waits: Whether a person would only have to wait. None means no, and is left out of the output.
        cluster: The cluster that a person must attend to, if known. A run has it in `parameters`.
        generic: Whether the step had no advice of its own, so that `reason` only repeats its error.
    """

    reason: str
    risk: Risk = Risk.NONE
    runbook: str = ""
    parameters: Mapping[str, str] = field(default_factory=dict)
    manual: str = ""
    waits: bool | None = field(default=None, compare=False)
    cluster: str = field(default="", compare=False)
    generic: bool = field(default=False, compare=False)

    def command(self, namespace: str, *, wrap: bool = False) -> str:
        """Return the shell command that submits the runbook. With `wrap`, its lines fit a terminal if indented."""
        words = [f"-n {shlex.quote(namespace)}"] if namespace else []
        words += [f"-p {shlex.quote(f'{name}={value}')}" for name, value in self.parameters.items()]
        lines = [f"tiphys submit {shlex.quote(self.runbook)}"]
        for word in [*words, "--wait"]:
            if wrap and len(lines[-1]) + len(word) > WIDTH - 10:
                lines.append(word)
            else:
                lines[-1] += f" {word}"
        return " \\\n       ".join(lines)

    def action(self, namespace: str) -> str:
        """Return the command, or what a person must do."""
        return self.manual or self.command(namespace)

    @property
    def is_wait(self) -> bool:
        """Whether a person would only have to wait."""
        return bool(self.waits)

    def concerns(self, cluster: str) -> bool:
        """Return whether the advice is about a cluster."""
        if named := self.parameters.get("cluster") or self.cluster:
            return named == cluster
        # An entry of 0.4.0 names its cluster only in the text.
        return self.reason.startswith(f"{cluster}: ") or f"-p cluster={cluster} " in self.manual

    @property
    def explanation(self) -> str:
        """The reason, followed by the risk if there is one."""
        return self.reason if self.risk is Risk.NONE else f"{self.reason} Risk: {self.risk.replace('-', ' ')}."

    def as_json(self) -> dict[str, Any]:
        entry: dict[str, Any] = {"reason": self.reason, "risk": self.risk.value}
        if self.generic:
            entry["generic"] = True
        if self.runbook:
            return entry | {"runbook": self.runbook, "parameters": dict(self.parameters)}
        entry["manual"] = self.manual
        if self.waits is not None:
            entry["waits"] = self.waits
        if self.cluster:
            entry["cluster"] = self.cluster
        return entry


def manual(action: str, reason: str, risk: Risk = Risk.NONE) -> Advice:
    """Return advice that only a person can carry out."""
    return Advice(reason=reason, risk=risk, manual=action)


def check_cluster(cluster: str, reason: str = "The run did not finish.") -> Advice:
    """Return the advice for a cluster whose state is unknown. `cluster` is empty for a run that has none."""
    if not cluster:
        return manual("Read the logs of the run, remove the cause, and start the run again.", reason)
    return Advice(reason=reason, runbook="check-cluster", parameters={"cluster": cluster})


def offer(*advice: Advice) -> None:
    """Add advice to the output `next` of the running step."""
    _offered.extend(advice)


def offer_only(*advice: Advice) -> None:
    """Like `offer`, but a successful step gets no default advice even if there is none."""
    _offered.extend([*advice, None])


def take_offered() -> list[Advice] | None:
    """Return and forget what has been offered, or None if the step has given no advice."""
    taken = [each for each in _offered if each] if _offered else None
    _offered.clear()
    return taken


def ranked(advice: Iterable[Advice]) -> list[Advice]:
    """Remove repeated actions, and move advice that can lose data to the end."""
    unique: dict[str, Advice] = {}
    for each in advice:
        unique.setdefault(each.action(""), each)
    return sorted(unique.values(), key=lambda each: each.risk is Risk.DATA_LOSS)


def dumps(advice: Iterable[Advice]) -> str:
    """Return the value of the output. The last entries are dropped if it would exceed `MAX_BYTES`."""
    entries = [each.as_json() for each in ranked(advice)]
    while len(entries) > 1 and len(json.dumps(entries)) > MAX_BYTES:
        entries.pop()
    return escape_tags(json.dumps(entries))


def loads(text: str) -> list[Advice]:
    """Parse the output. Return nothing for any other text, such as a custom step's own output of that name."""
    try:
        return [_from_json(entry) for entry in json.loads(text)]
    except ValueError, TypeError, KeyError:
        return []


def _from_json(entry: dict[str, Any]) -> Advice:
    values = {**entry, "risk": Risk(entry["risk"])}
    if "cluster" in values:  # 0.5.0 added both keys, but omitted `waits` if it was false.
        values.setdefault("waits", False)
    elif str(entry.get("manual")).startswith("Wait "):  # 0.4.0 had only the text.
        values.setdefault("waits", True)
    values.setdefault("generic", entry.get("manual") == CORRECT_THE_REQUEST)  # 0.6.0 added the key.
    return Advice(**values)


def lines(advice: Iterable[Advice], namespace: str) -> list[str]:
    """Format advice as a numbered list for a terminal."""
    result = []
    for number, each in enumerate(advice, start=1):
        result += wrapped(each.explanation, f"{number:>3}. ", indent=5)
        if each.runbook:
            result += f"     {each.command(namespace, wrap=True)}".split("\n")
        else:
            # Further lines of a manual action are commands, which must stay in one piece to be copied.
            text, *commands = each.manual.splitlines() or [""]
            result += [*wrapped(text, " " * 5, indent=5), *(f"     {command}" for command in commands)]
    return result

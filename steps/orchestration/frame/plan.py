"""The plan of a change, which is also its dry run and the text of its approval."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self

from steps.core.advice import Advice, Risk
from steps.core.blocker import Blocker, Refusal, as_blockers
from steps.core.text import numbered, wrapped


@dataclass(kw_only=True)
class Plan[Found]:
    """The result of :meth:`Change.plan`.

    Attributes:
        actions: The actions in order, as the dry run lists them.
        refusals: The reasons to refuse. A `Blocker` can have its own advice, and is a warning if `accept` names it.
        scope: Short phrases for the actions, objects and kinds of loss that an approval covers, without any count or
            time that may change while the run waits. The default is `actions`.
        may_grow: The counts that can grow between the approval and the change, such as "the number of rows".
        text: The plan as shown after the first sentence of a dry run, if a list of `actions` is not enough.
        nothing_to_do: The summary of a run that ends here, because the cluster is already as requested.
        state: JSON values to store in the cluster lock, for a retry and for the rollback.
        seconds: Upper limit of the change's duration. Outside a workflow, the lock expires after it.
        advice: What to do instead, if the plan has refusals.
        found: What the plan has read, as an immutable value. A plan with refusals need not have it.
        details: Lines that are shown after the plan.
        measures: False if the change cannot affect the test clients of a `MeasuredChange`.
        waits_for_move: False if the change cannot disturb a move from another server, although its runbook could.
        switches: Whether the change switches the primary, so that the plan must name the sessions in its way.
        risk: What this plan can cost, for the advice after a dry run. The default is the worst that the runbook can do.
            It takes effect if the outputs derive from `OutputsWithRisk`.
        deletes_volumes: Whether the change deletes a volume. An event then needs an approval on a permanent cluster.
    """

    actions: Sequence[str] = ()
    refusals: Sequence[Refusal] = ()
    warnings: Sequence[str] = ()
    scope: Collection[str] | None = None
    may_grow: str = ""
    text: str = ""
    nothing_to_do: str = ""
    state: Mapping[str, Any] = field(default_factory=dict)
    seconds: float = 3600
    advice: Sequence[Advice] = ()
    found: Found | None = None
    details: Sequence[str] = ()
    measures: bool = True
    waits_for_move: bool = True
    switches: bool = False
    risk: Risk | None = None
    deletes_volumes: bool = False

    @property
    def blockers(self) -> list[Blocker]:
        return as_blockers(self.refusals)

    @property
    def reasons(self) -> list[str]:
        return [each.text for each in self.blockers]

    @property
    def approved_scope(self) -> Collection[str]:
        return self.actions if self.scope is None else self.scope

    def with_refusals(self, refusals: Sequence[Refusal]) -> Self:
        return replace(self, refusals=[*self.refusals, *refusals])

    def with_warnings(self, warnings: Sequence[str]) -> Self:
        text = "\n".join([self.text, *_warning_lines(warnings)]) if self.text else ""
        return replace(self, warnings=[*self.warnings, *warnings], text=text)

    def describe(self, cluster: str, heading: str = "") -> str:
        """Format the plan for a terminal. `heading` is the sentence that says that nothing was changed, if any."""
        if self.text:
            lines = [f"{heading} {self.text}"]
        elif self.details and not self.actions:
            lines = [heading]
        else:
            actions = numbered(self.actions or ["do nothing"])
            lines = [f"{heading} On cluster {cluster} this would:", *actions, *_warning_lines(self.warnings)]
        return "\n".join([*lines, *self.details]).lstrip()


@dataclass(frozen=True, kw_only=True)
class Decision[Found]:
    """The result of :meth:`Change.preflight`: whether the run continues, and the plan or the refusal as text."""

    text: str
    go: bool = False
    needs_approval: bool = False
    found: Found | None = None
    is_refused: bool = False


def _warning_lines(warnings: Sequence[str]) -> list[str]:
    return [line for warning in warnings for line in wrapped(f"warning: {warning}")]

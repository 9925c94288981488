"""Decides whether a run waits for an approval, and binds the run to the plan that was approved."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, auto

from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.policy import approved_plan, protection
from steps.cluster.model.policy.declared import read_declarations, with_declared
from steps.cluster.model.policy.event_hazards import Hazard, reason_to_ask
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.core.declare import TargetOptions, parameter
from steps.core.text import wrapped

AWAITS_APPROVAL = "Waiting for approval, nothing was changed."


class Asks(Enum):
    """The clusters on which a runbook's own form is shown. Each value includes those before it."""

    IF_PROTECTED = auto()
    IN_PRODUCTION = auto()
    ALWAYS = auto()


@dataclass(frozen=True)
class Approval:
    """Whether a step must end after its plan, so that its template can show the form.

    Attributes:
        event_reason: Why the run asks whatever the cluster's labels are, if an event has started a hazardous one.
    """

    is_needed: bool
    event_reason: str = ""

    @classmethod
    def of_change(cls, options: TargetOptions, hazard: Hazard | None = None) -> Approval:
        """For a step that asks on a protected cluster or for an event's hazard, and starts again after the answer."""
        if options.dry_run or not protection.can_ask():
            return cls(is_needed=False)
        reason = reason_to_ask(client.connect(options.namespace), hazard)
        return cls(protection.asks_for_approval(options.namespace, options.cluster, reason), reason)

    @classmethod
    def of_preflight(
        cls, kube: Kube, options: TargetOptions, asks: Asks = Asks.IN_PRODUCTION, hazard: Hazard | None = None
    ) -> Approval:
        """For the step before a runbook's own form. Raise Refused if the cluster may be declared as production."""
        cluster = kube.find_cluster(options.cluster) or Cluster(metadata={"name": options.cluster})
        if asks is Asks.IF_PROTECTED:
            applies = read_declarations(kube).may_protect(cluster)
        else:
            applies = is_production(with_declared(kube, cluster, strict=True).labels) or asks is Asks.ALWAYS
        if options.dry_run:
            return cls(is_needed=False)
        reason = reason_to_ask(kube, hazard)
        return cls(applies or bool(reason), reason)

    def bind(self, plan: str, scope: Collection[str], may_grow: str = "") -> str:
        """Record what the approval will cover, and return the text of the plan with those terms.

        Raises:
            Refused: The run has already been approved, and `scope` goes beyond that approval.
        """
        if not self.is_needed:
            approved_plan.require_covered(scope)
            return plan
        terms = approved_plan.request(scope, may_grow)
        if self.event_reason:
            terms = f"An approval is needed, because {self.event_reason}. {terms}"
        return "\n".join([plan, *wrapped(terms, indent=0)]).lstrip("\n")


@dataclass(frozen=True)
class ApprovalOutputs:
    """The outputs from which a template decides what follows its preflight."""

    go: bool = parameter("Whether the run continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the run waits for approval.")

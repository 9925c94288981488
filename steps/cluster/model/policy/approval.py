"""Decides whether a run waits for an approval, and binds the run to the plan that was approved."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, auto

from steps.cluster.model.client import Kube
from steps.cluster.model.policy import approved_plan, protection
from steps.cluster.model.policy.declared import read_declarations, with_declared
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
    """Whether a step must end after its plan, so that its template can show the form."""

    is_needed: bool

    @classmethod
    def of_change(cls, options: TargetOptions) -> Approval:
        """For a step that asks only on a protected cluster, and starts again after the answer."""
        return cls(not options.dry_run and protection.asks_for_approval(options.namespace, options.cluster))

    @classmethod
    def of_preflight(cls, kube: Kube, options: TargetOptions, asks: Asks = Asks.IN_PRODUCTION) -> Approval:
        """For the step before a runbook's own form. Raise Refused if the cluster may be declared as production."""
        cluster = kube.find_cluster(options.cluster) or Cluster(metadata={"name": options.cluster})
        if asks is Asks.IF_PROTECTED:
            applies = read_declarations(kube).may_protect(cluster)
        else:
            applies = is_production(with_declared(kube, cluster, strict=True).labels) or asks is Asks.ALWAYS
        return cls(applies and not options.dry_run)

    def bind(self, plan: str, scope: Collection[str], may_grow: str = "") -> str:
        """Record what the approval will cover, and return the text of the plan with those terms.

        Raises:
            Refused: The run has already been approved, and `scope` goes beyond that approval.
        """
        if not self.is_needed:
            approved_plan.require_covered(scope)
            return plan
        terms = approved_plan.request(scope, may_grow)
        return "\n".join([plan, *wrapped(terms, indent=0)]).lstrip("\n")


@dataclass(frozen=True)
class ApprovalOutputs:
    """The outputs from which a template decides what follows its preflight."""

    go: bool = parameter("Whether the run continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the run waits for approval.")

"""The plan of a resize, and its description."""

from contextlib import suppress
from dataclasses import dataclass, field

from steps.clients.kube.pods import is_terminating
from steps.cluster.health.storage import new_volume_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import read_topology
from steps.core.advice import Advice
from steps.core.errors import Refused, StepError
from steps.core.text import DRY_RUN, numbered, wrapped
from steps.runbooks.resize_storage import stateful_set
from steps.runbooks.resize_storage.claims import Claim, read_claims, request_size
from steps.runbooks.resize_storage.sizes import bytes_of, explained


@dataclass
class ResizePlan:
    """The changes that give a cluster's volumes the size `size`.

    Attributes:
        expand: The claims that are too small and can be expanded.
        fixed: The claims that are too small and cannot be expanded, each with the reason.
        template: Current size in the claim template, or empty if it needs no change.
        is_missing: Whether an interrupted run left the StatefulSet deleted.
        postponed: Reason why the template and the spec cannot be changed yet.
    """

    cluster: Cluster
    size: str
    expand: list[Claim] = field(default_factory=list)
    fixed: list[tuple[Claim, str]] = field(default_factory=list)
    template: str = ""
    is_missing: bool = False
    postponed: str = ""
    refusals: list[str] = field(default_factory=list)

    @property
    def changes_spec(self) -> bool:
        return not self.postponed and bytes_of(size_in_spec(self.cluster)) != bytes_of(self.size)

    def actions(self) -> list[str]:
        name = self.cluster.name
        actions = [f"create the missing StatefulSet {name} from its saved copy"] if self.is_missing else []
        actions += [f"expand {claim.name} from {claim.capacity or claim.requested}" for claim in self.expand]
        if self.template and not self.postponed:
            actions.append(
                f"replace StatefulSet {name}, whose claim template has {self.template}; its pods keep running"
            )
        if self.changes_spec:
            actions.append(f"change the size in the spec from {size_in_spec(self.cluster) or 'the default'}")
        if self.expand:
            actions.append("wait for the file systems, and restart a server only if its file system needs that")
        return actions

    def scope(self) -> list[str]:
        """Return the phrases that an approval covers. They omit the current sizes, which Kubernetes may be changing."""
        scope = [f"expand {claim.name} and restart its server if needed" for claim in self.expand]
        if self.is_missing or (self.template and not self.postponed):
            scope.append("replace the StatefulSet")
        if self.changes_spec:
            scope.append("change the size in the spec")
        return scope

    def describe(self) -> str:
        """Format the plan for a terminal. The first line leaves room for the heading of a dry run."""
        sentence = f"To resize {self.cluster.name} to {explained(self.size)}, this would:"
        first, *others = wrapped(sentence, " " * (len(DRY_RUN) + 1), indent=0)
        lines = [first.lstrip(), *others]
        return "\n".join([*lines, *numbered(self.actions() or ["do nothing"]), *self.remaining_work()])

    def remaining_work(self) -> list[str]:
        """Return the lines that describe what the user must do after the run."""
        lines = wrapped(self.postponed, indent=0)
        for claim, reason in self.fixed:
            lines += wrapped(f"{claim.name} stays at {claim.capacity or claim.requested}: {reason}.")
        if unused := [claim.name for claim, _ in self.fixed if not claim.in_use]:
            lines.append("If you do not need the data of removed servers, delete it before you scale up:")
            lines.append(f"  kubectl delete pvc -n {self.cluster.namespace} {' '.join(unused)}")
        return lines


def make_plan(kube: Kube, cluster: Cluster, size: str) -> ResizePlan:
    """Plan a resize. The API server checks each change in a dry run, and no MySQL server is contacted."""
    plan, claims = ResizePlan(cluster, size), read_claims(kube, cluster)
    if cluster.is_being_deleted:
        plan.refusals.append(f"cluster {cluster.name} is being deleted")
    plan.refusals += shrink_refusals(claims, size)
    if plan.refusals:
        return plan
    for claim in claims:
        if claim.holds(size):
            continue
        try:
            reason = request_size(kube, claim, size, dry_run=True)
        except Refused as error:
            plan.refusals.append(f"{error}: correct that, or choose another size")
            continue
        if reason:
            plan.fixed.append((claim, reason))
        else:
            plan.expand.append(claim)
    obstacles = _plan_template(kube, plan)
    if obstacles and plan.expand:  # A full volume cannot wait for the StatefulSet.
        plan.postponed = f"The claim template and the spec keep their size, because {'; '.join(obstacles)}."
    else:
        plan.refusals += obstacles
    return plan


def shrink_refusals(claims: list[Claim], size: str) -> list[str]:
    """Return a list with the refusal if a member's volume is larger than `size`.

    A request that was never fulfilled does not count, so that a mistyped size can be corrected. Neither does capacity
    beyond the request, because providers round sizes up.
    """
    sizes = [min(claim.requested, claim.capacity or claim.requested, key=bytes_of) for claim in claims if claim.in_use]
    largest = max(sizes, key=bytes_of, default="")
    if bytes_of(largest) <= bytes_of(size):
        return []
    return [
        f"volumes cannot shrink, and {explained(size)} is less than the current {explained(largest)}: "
        f"set storage to {largest} or more"
    ]


def _plan_template(kube: Kube, plan: ResizePlan) -> list[str]:
    """Plan the change of the claim template, and return the reasons why the StatefulSet cannot be replaced."""
    name = plan.cluster.name
    current = kube.find("statefulsets", name)
    if current is None or is_terminating(current):
        if (current := stateful_set.read_saved(kube, plan.cluster)) is None:
            return [
                f"StatefulSet {name} is missing or being deleted, and the operator creates one only for a new cluster: "
                "wait if the cluster is new, and otherwise create the StatefulSet from a copy of its manifest"
            ]
        plan.is_missing = True
    if bytes_of(stateful_set.template_size(current)) == bytes_of(plan.size):
        return []
    plan.template = stateful_set.template_size(current)
    if held := stateful_set.held_by_partition(current, kube.servers(name)):
        plan.postponed = (
            f"The claim template and the spec keep their size, because a paused rolling update holds back "
            f"{', '.join(held)}, and a new StatefulSet would lose the earlier pod template. Finish or revert that "
            "update."
        )
        return []
    return stateful_set.replacement_refusals(kube, current, plan.size)


def replacement_advice(kube: Kube, cluster: Cluster, pods: list[str]) -> list[Advice]:
    """Return the next runs that give `pods` new volumes from the claim template."""
    reason = f"A volume that does not grow needs a rebuild of its member ({', '.join(pods)})."
    primary = None
    with suppress(StepError):
        primary = read_topology(ClusterHandle(kube, cluster.name)).primary if pods else None
    return new_volume_advice(cluster, pods, primary.pod if primary else "", reason)

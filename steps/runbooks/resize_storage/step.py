"""The resize-storage step, which grows the claims, the StatefulSet's claim template and the size in the spec."""

from contextlib import suppress
from dataclasses import dataclass, replace

import click

from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.cluster.locks.queue import unfinished_rollback
from steps.cluster.locks.record import SUSPENDED, ClusterLock
from steps.cluster.model import options as shared
from steps.cluster.model.operator.data_volumes import spec_with_size
from steps.cluster.model.options import resubmit
from steps.cluster.model.policy.auto_repair import MAX_STORAGE
from steps.cluster.model.spec import gitops
from steps.cluster.model.spec.innodbcluster import QUANTITY
from steps.cluster.operations.restarts.refusals import outage_advice
from steps.cluster.operations.restarts.restart_plan import too_few_servers
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.rules import SwitchRules
from steps.core import advice
from steps.core.declare import option_field, parameter, step
from steps.core.errors import Incomplete, Refused, StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.polling import poll
from steps.core.text import wrapped
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.resize_storage import stateful_set
from steps.runbooks.resize_storage.claims import read_claims, request_size, resize_warnings
from steps.runbooks.resize_storage.growth import Growth
from steps.runbooks.resize_storage.plan import ResizePlan, make_plan, replacement_advice
from steps.runbooks.resize_storage.restarts import Restarts
from steps.runbooks.resize_storage.runbook import RUNBOOK
from steps.runbooks.resize_storage.sizes import bytes_of, explained, plain_size

NAME = RUNBOOK.name
RESTART_SECONDS = 720
"""Time allowed for each server's restart in the lock's expiry time, which applies only outside a workflow."""


@dataclass(frozen=True, kw_only=True)
class ResizeStorageOptions(shared.RunOptions):
    storage: str = option_field(
        type=QUANTITY,
        required=True,
        help="New size of each server's volume, such as 20Gi (powers of 1024) or 20G (powers of 1000).",
    )
    timeout_seconds: int = option_field(
        type=click.IntRange(1, 86400),
        default=900,
        help="Seconds to wait for the volumes to grow, not counting restarts.",
    )
    restart_after_seconds: int = option_field(
        type=click.IntRange(0, 86400),
        default=180,
        help="Restart a server if its claim reports FileSystemResizePending for this long. Most volume drivers grow "
        "the file system of a running server before that.",
    )
    allow_outage: bool = option_field(shared.allow_restart_outage)
    dry_run: bool = option_field(shared.dry_run)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    accept: str | None = option_field(switching.accept)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class ResizeStorageOutputs(OutputsWithRisk):
    summary: str = parameter(
        "The plan of a dry run, or the size of each volume and any remaining work.", is_global=True
    )
    restarted: str = parameter("Pods that were restarted, separated by commas.", is_global=True)
    needs_rebuild: str = parameter("Pods whose volumes cannot be expanded, separated by commas.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    size: str
    resize: ResizePlan
    suspended: ClusterLock | None
    git_change: str = ""


class ResizeStorage(Change[ResizeStorageOptions, ResizeStorageOutputs, _Found]):
    declaration = RUNBOOK
    polls_stop_reason = True
    growth: Growth | None = None

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options)

    def plan(self) -> Plan[_Found]:
        size = plain_size(self.options.storage)
        suspended = unfinished_rollback(self.kube, self.resource, self.workflow)
        resize = make_plan(self.kube, self.resource, size)
        log("plan-made", cluster=self.cluster, size=explained(size), plan="; ".join(resize.actions()))
        policy = self.automatic
        if policy and NAME in policy.runbooks and bytes_of(self.options.storage) > bytes_of(policy.max_storage):
            resize.refusals.append(f"{size} is more than the {policy.max_storage} that {MAX_STORAGE} allows")
        found = _Found(size=size, resize=resize, suspended=suspended)
        if not (resize.refusals or resize.postponed or self.lock_refusals(found)):
            found = replace(found, git_change=gitops.announce(self.resource, spec_with_size(size)))
        return Plan(
            found=found,
            refusals=resize.refusals,
            scope=resize.scope(),
            text=resize.describe(),
            state={"storage": size, SUSPENDED: suspended and suspended.stored()},
            seconds=600 + self.options.timeout_seconds + RESTART_SECONDS * self.resource.server_count,
            # Only the driver knows whether a file system needs a restart to grow.
            risk=advice.Risk.DOWNTIME if resize.expand else advice.Risk.NONE,
        )

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        return [] if found and found.suspended else super().lock_refusals(found)

    def apply(self, found: _Found) -> None:
        """Change the claims, which are the most urgent, and then the claim template and the spec."""
        kube, size = self.kube, found.size
        stateful_set.restore(kube, self.resource)
        try:
            for claim in found.resize.expand:
                if reason := request_size(kube, claim, size):
                    raise Refused(f"The claim {claim.name} can no longer be expanded, because {reason}")
                log("claim-expansion-requested", claim=claim.name, size=size)
        except Refused as error:
            # A quota can allow each claim in a dry run, but not all of them together.
            raise StepError(
                f"{error}. Other claims may already request {size}. Correct that and run {NAME} again."
            ) from error
        if found.resize.postponed:
            return
        if found.resize.template:
            self.verify(found)  # A pod that the StatefulSet adopts during its deletion would be deleted with it.
            stateful_set.replace(kube, self.resource, size)
        stateful_set.update_spec(kube, self.resource, size)

    def verify(self, found: _Found) -> None:
        """Wait until the StatefulSet has adopted its pods."""
        if found.resize.postponed:
            return
        for _ in poll(stateful_set.CONTROLLER_SECONDS, interval=0.2):
            pods = [pod for pod in self.handle.servers() if not is_terminating(pod)]
            orphans = [name_of(pod) for pod in pods if not Meta(pod).owners]
            if not orphans and (self.kube.get("statefulsets", self.cluster).get("status") or {}).get("updateRevision"):
                return
        raise Temporary(
            f"StatefulSet {self.cluster} has not adopted {', '.join(orphans) or 'its pods'}. Check its events and "
            "kube-controller-manager."
        )

    def conclude(self, found: _Found) -> None:
        """Wait for the volumes to grow. A failure leaves nothing to roll back, because a volume cannot shrink."""
        options, postponed = self.options, found.resize.postponed
        restarts = Restarts(self.handle, self.held, options.allow_outage, self.stop_reason, bool(self.automatic))
        skipped = [claim.name for claim, _ in found.resize.fixed]
        self.growth = Growth(self.handle, restarts, found.size, skipped, options.restart_after_seconds)
        try:
            self.growth.wait(options.timeout_seconds)
        except TimedOut as error:
            changed = "" if postponed else f" The claim template and the spec already have {found.size}."
            claims = read_claims(self.kube, self.resource)
            small = {claim.name: claim.pod for claim in claims if claim.in_use and not claim.holds(found.size)}
            events = "".join(f" Event: {each.rstrip('.')}." for each in resize_warnings(self.kube, small))
            servers = self.resource.server_count
            outage = [each for each in too_few_servers(servers) if each in restarts.refusals]
            inspect = advice.manual(
                f"Correct what the driver reports:\nkubectl describe pvc -n {options.namespace} {' '.join(small)}",
                "The volumes did not grow. Some drivers expand only volumes that no pod uses.",
            )
            rebuilds = [] if postponed else replacement_advice(self.kube, self.resource, list(small.values()))
            ways = outage_advice(NAME, options, outage, servers) or [inspect, *rebuilds]
            raise TimedOut(f"{error}{events}{changed}", advice=ways) from error
        fixed = [claim.pod for claim, _ in found.resize.fixed if claim.in_use]
        if not fixed and (found.resize.expand or self.interrupted):
            with suppress(StepError):  # The volumes have grown, whatever else keeps a server down.
                restarts.wait_for_servers()
        if postponed:
            retry = resubmit(NAME, options, "").command(options.namespace)
            raise StepError(postponed, advice=[advice.manual(f"Correct that, and run:\n{retry}", postponed)])
        if fixed:
            raise Incomplete(
                f"The volumes of {', '.join(fixed)} cannot be expanded, and have kept their size. Only new volumes get "
                f"{found.size}, so rebuild those members.",
                advice=replacement_advice(self.kube, self.resource, fixed),
            )

    def outputs(self, summary: str, found: _Found | None) -> ResizeStorageOutputs:
        assert found is not None
        return ResizeStorageOutputs(
            summary=summary or self._summary(found),
            restarted=",".join(self.growth.restarted) if self.growth else "",
            needs_rebuild=",".join(claim.pod for claim, _ in found.resize.fixed if claim.in_use),
            git_change=found.git_change,
        )

    def _summary(self, found: _Found) -> str:
        if self.growth is None:
            return ""  # The run failed before it had made all of its requests.
        lines = [f"{self.cluster}: requested {explained(found.size)}"]
        for claim, result in sorted(self.growth.results.items()):
            lines += wrapped(f"{claim} {result}", "  ", indent=4)
        if not found.resize.postponed:
            lines.append(f"  The claim template and the spec have {found.size}.")
        lines.append(f"  Restarted: {', '.join(self.growth.restarted) or 'none'}")
        return "\n".join(lines + found.resize.remaining_work())


@step(NAME, "change")
def resize_storage(options: ResizeStorageOptions) -> ResizeStorageOutputs:
    """Grow the data volumes of a cluster's servers, and give servers that are added or rebuilt later the same size.

    The cluster need not be healthy. A server is restarted only if its file system cannot grow while it is mounted.
    """
    return ResizeStorage(options).run()

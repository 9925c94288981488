"""The resize-storage step, which grows the claims, the StatefulSet's claim template and the size in the spec."""

from __future__ import annotations

from dataclasses import dataclass

import click

from steps.clients.kube.pods import is_terminating, name_of
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.locks.hold import HeldLock, hold_lock, lock_refusals
from steps.cluster.operator.data_volumes import spec_with_size
from steps.cluster.options import allow_restart_outage
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.spec import gitops
from steps.cluster.spec.innodbcluster import QUANTITY
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import Refused, StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import poll
from steps.core.report.text import wrapped
from steps.core.termination import refuse_if_stopped, stop_on_sigterm
from steps.runbooks.resize_storage import stateful_set
from steps.runbooks.resize_storage.claims import request_size
from steps.runbooks.resize_storage.growth import Growth
from steps.runbooks.resize_storage.plan import Plan, make_plan
from steps.runbooks.resize_storage.restarts import Restarts
from steps.runbooks.resize_storage.sizes import explained, plain_size

NAME = "resize-storage"
RESTART_SECONDS = 720
"""Time allowed for each server's restart in the lock's expiry time, which applies only outside a workflow."""


@dataclass(frozen=True)
class ResizeStorageOutputs:
    summary: str = parameter(
        "The plan of a dry run, or the size of each volume and any remaining work.", is_global=True
    )
    restarted: str = parameter("Pods that were restarted, separated by commas.", is_global=True)
    needs_rebuild: str = parameter("Pods whose volumes cannot be expanded, separated by commas.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True)


@step(NAME)
@target_options
@workflow_option
@option(
    "--storage",
    type=QUANTITY,
    required=True,
    help="New size of each server's volume, such as 20Gi (powers of 1024) or 20G (powers of 1000).",
)
@option(
    "--timeout-seconds",
    type=click.IntRange(1, 86400),
    default=900,
    help="Seconds to wait for the volumes to grow, not counting restarts.",
)
@option(
    "--restart-after-seconds",
    type=click.IntRange(0, 86400),
    default=180,
    help="Restart a server if its claim reports FileSystemResizePending for this long. Most volume drivers grow the "
    "file system of a running server before that.",
)
@allow_restart_outage
@dry_run_option
def resize_storage(
    namespace: str,
    cluster: str,
    workflow: str,
    storage: str,
    timeout_seconds: int,
    restart_after_seconds: int,
    allow_outage: bool,
    dry_run: bool,
) -> ResizeStorageOutputs:
    """Grow the data volumes of a cluster's servers, and give servers that are added or rebuilt later the same size.

    The cluster need not be healthy. A server is restarted only if its file system cannot grow while it is mounted.
    """
    stop_reason = stop_on_sigterm()
    kube, size = client.connect(namespace), plain_size(storage)
    resource = kube.cluster(cluster)
    plan = make_plan(kube, resource, size)
    plan.refusals += lock_refusals(resource, workflow)
    log("plan-made", cluster=cluster, size=explained(size), plan="; ".join(plan.actions()))
    if plan.refusals:
        raise Refused.because(plan.refusals, ResizeStorageOutputs(plan.describe(), "", "", "") if dry_run else None)
    git_change = "" if plan.postponed else gitops.announce(resource, spec_with_size(size))
    needs_rebuild = ",".join(claim.pod for claim, _ in plan.fixed if claim.in_use)
    if dry_run:
        return ResizeStorageOutputs(plan.describe(), "", needs_rebuild, git_change)
    refuse_if_stopped(stop_reason)
    expires_after = 600 + timeout_seconds + RESTART_SECONDS * resource.server_count
    with hold_lock(kube, cluster, workflow, NAME, state={"storage": size}, expires_after=expires_after) as held:
        _change(kube, plan, held)
        restarts = Restarts(kube, cluster, held, allow_outage, stop_reason)
        growth = Growth(kube, restarts, size, [claim.name for claim, _ in plan.fixed], restart_after_seconds)

        def outputs() -> ResizeStorageOutputs:
            return ResizeStorageOutputs(_summary(plan, growth), ",".join(growth.restarted), needs_rebuild, git_change)

        try:
            growth.wait(timeout_seconds)
        except TimedOut as error:
            changed = "" if plan.postponed else f" The claim template and the spec already have {size}."
            raise TimedOut(
                f"{error}{changed} For details, run: kubectl describe pvc -n {namespace}. Run {NAME} again to keep "
                "waiting. If the volumes cannot grow, replace them one at a time with rebuild-member.",
                outputs(),
            ) from error
        except StepError as error:
            error.outputs = outputs()
            raise
        if plan.postponed:
            raise StepError(plan.postponed, outputs())
    return outputs()


def _change(kube: Kube, plan: Plan, held: HeldLock) -> None:
    """Change the claims, which are the most urgent, and then the claim template and the spec."""
    cluster, size = plan.cluster, plan.size
    try:
        stateful_set.restore(kube, cluster)
        for claim in plan.expand:
            if reason := request_size(kube, claim, size):
                raise Refused(f"The claim {claim.name} can no longer be expanded, because {reason}")
            log("claim-expansion-requested", claim=claim.name, size=size)
        if plan.postponed:
            return
        if plan.template:
            # A pod that the StatefulSet adopts during its deletion would be deleted with it.
            _wait_for_adoption(kube, cluster.name)
            stateful_set.replace(kube, cluster, size)
        stateful_set.update_spec(kube, cluster, size)
    except Refused as error:
        # A quota can allow each claim in a dry run, but not all of them together.
        raise StepError(
            f"{error}. Other claims may already request {size}. Correct that and run {NAME} again."
        ) from error
    except StepError:
        held.keep()  # The StatefulSet may be missing. The exit handler and `reap` create it only if the lock remains.
        raise
    _wait_for_adoption(kube, cluster.name)


def _wait_for_adoption(kube: Kube, cluster: str) -> None:
    for _ in poll(stateful_set.CONTROLLER_SECONDS, interval=0.2):
        pods = [pod for pod in kube.servers(cluster) if not is_terminating(pod)]
        orphans = [name_of(pod) for pod in pods if not pod["metadata"].get("ownerReferences")]
        if not orphans and (kube.get("statefulsets", cluster).get("status") or {}).get("updateRevision"):
            return
    raise Temporary(
        f"StatefulSet {cluster} has not adopted {', '.join(orphans) or 'its pods'}. Check its events and "
        "kube-controller-manager."
    )


def _summary(plan: Plan, growth: Growth) -> str:
    lines = [f"{plan.cluster.name}: requested {explained(plan.size)}"]
    for claim, result in sorted(growth.results.items()):
        lines += wrapped(f"{claim} {result}", "  ", indent=4)
    if not plan.postponed:
        lines.append(f"  The claim template and the spec have {plan.size}.")
    lines.append(f"  Restarted: {', '.join(growth.restarted) or 'none'}")
    return "\n".join(lines + plan.remaining_work())

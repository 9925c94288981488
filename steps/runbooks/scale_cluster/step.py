"""The scale-cluster step, which adds or removes Routers and servers, one server at a time, and keeps the quorum."""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

import click

from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.mysql.connection import Credentials
from steps.cluster import client
from steps.cluster.client import CLUSTERS, Kube
from steps.cluster.config import partial_revokes
from steps.cluster.credentials import root_credentials
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.cluster_lock import locked_message
from steps.cluster.locks.hold import hold_lock, interrupted_run
from steps.cluster.operator.cloned_servers import ClonedServers
from steps.cluster.operator.old_volumes import OldVolumes, claim_of
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.restarts.election import applier_queues, election_weights
from steps.cluster.restarts.set_primary import move_primary
from steps.cluster.restarts.soundness import unsound_members
from steps.cluster.spec import gitops
from steps.cluster.spec.innodbcluster import pod_name
from steps.cluster.topology import Topology
from steps.cluster.waiting import ClusterSnapshot, read_cluster, read_settled_cluster, wait_until
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import now
from steps.runbooks.scale_cluster import removal
from steps.runbooks.scale_cluster.plan import Action, CurrentSize, Plan, describe, plan

NAME = "scale-cluster"
MEMBER_ACTIONS = ("add-server", "move-primary", "remove-server")


@dataclass(frozen=True)
class ScaleClusterOutputs:
    servers_before: int = parameter("Number of servers before scaling.", is_global=True)
    servers_after: int = parameter("Number of servers after scaling.", is_global=True)
    routers_before: int = parameter("Number of Routers before scaling.", is_global=True)
    routers_after: int = parameter("Number of Routers after scaling.", is_global=True)
    primary: str = parameter("Pod of the primary at the end of the run.", is_global=True)
    plan: str = parameter("The actions, separated by semicolons. A dry run adds refusals and warnings.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@step(NAME)
@target_options
@option(
    "--workflow",
    type=OBJECT_NAME,
    default=None,
    help="Name of the workflow, which owns the cluster lock. If empty, $TIPHYS_WORKFLOW is used, or else a generated "
    "name.",
)
@option(
    "--servers",
    type=click.IntRange(1, 9),
    default=None,
    help="New number of MySQL servers. If empty, the number is not changed.",
)
@option(
    "--routers",
    type=click.IntRange(0, 9),
    default=None,
    help="New number of Routers. If empty, the number is not changed.",
)
@option(
    "--delete-claims",
    type=click.BOOL,
    default=False,
    help="Delete the volumes of the servers that are no longer needed, with their data. Otherwise they are kept.",
)
@option(
    "--allow-outage",
    type=click.BOOL,
    default=False,
    help="Allow removing servers while some members are not ONLINE, or removing the last Router. The quorum "
    "is always kept.",
)
@dry_run_option
@option(
    "--timeout-seconds",
    type=click.IntRange(10, 7200),
    default=900,
    help="Seconds to wait for each server that is added or removed.",
)
def scale_cluster(
    namespace: str,
    cluster: str,
    servers: int | None,
    routers: int | None,
    delete_claims: bool,
    allow_outage: bool,
    dry_run: bool,
    timeout_seconds: int,
    workflow: str | None = None,
) -> ScaleClusterOutputs:
    """Change the number of servers and Routers of a cluster.

    Servers are added or removed one at a time. A new server must be ONLINE, and a removed one must have left the group,
    before the next change. If the primary is to be removed, another member becomes the primary first. Changes that
    would break the quorum are refused.
    """
    if servers is None and routers is None:
        raise BadParameters("Specify servers, routers or both.")
    workflow = workflow or os.environ.get("TIPHYS_WORKFLOW", "")
    kube = client.connect(namespace)
    credentials = root_credentials(kube, kube.cluster(cluster))
    before = read_settled_cluster(kube, cluster, credentials)
    current = _with_election_inputs(_current(kube, before), credentials, servers)
    scale_plan = plan(current, servers, routers, allow_outage=allow_outage, delete_claims=delete_claims)
    if any(action.kind in MEMBER_ACTIONS for action in scale_plan.actions):
        scale_plan = replace(scale_plan, refusals=(*before.pending.reasons(), *scale_plan.refusals))
    if any(action.kind == "move-primary" for action in scale_plan.actions):
        scale_plan = replace(scale_plan, refusals=(*before.cluster_set.switch_refusals(cluster), *scale_plan.refusals))
    removed = [action.pod for action in scale_plan.actions if action.kind == "remove-server"]
    data = removal.check(before, removed, credentials, delete_claims)
    scale_plan = replace(scale_plan, refusals=(*scale_plan.refusals, *data.refusals))
    lock = cluster_lock.read(before.cluster)
    # Refuse if a different runbook holds the cluster lock, even if that runbook runs in this workflow.
    # Taking over another runbook's lock and releasing it would discard the rollback state stored in the lock.
    if lock is not None and interrupted_run(before.cluster, workflow, NAME) is None:
        scale_plan = replace(scale_plan, refusals=(locked_message(cluster, lock), *scale_plan.refusals))
    _log_plan(scale_plan, cluster)
    if scale_plan.refusals:
        raise Refused.because(
            scale_plan.refusals, _outputs(kube, before, before, scale_plan, dry_run) if dry_run else None
        )
    git_change = gitops.announce(before.cluster, _spec_change(current, servers, routers))
    if dry_run:
        return replace(_outputs(kube, before, before, scale_plan, dry_run), git_change=git_change)
    with _locked(kube, cluster, workflow, expires_after=600 + timeout_seconds * len(scale_plan.actions)):
        for number, action in enumerate(scale_plan.actions, start=1):
            log("action-started", number=number, of=len(scale_plan.actions), what=str(action))
            if action.kind == "remove-server":
                _secure_data(kube, cluster, credentials, action, delete_claims, timeout_seconds)
                _check_again(kube, cluster, credentials, action, allow_outage)
            apply_action(kube, cluster, credentials, action, timeout_seconds)
    after = read_cluster(kube, cluster, credentials)
    return replace(_outputs(kube, before, after, scale_plan, dry_run), git_change=git_change)


def _spec_change(current: CurrentSize, servers: int | None, routers: int | None) -> dict[str, Any]:
    spec: dict[str, Any] = {}
    if servers not in (None, current.servers):
        spec["instances"] = servers
    if routers not in (None, current.routers):
        spec["router"] = {"instances": routers}
    return spec


@contextmanager
def _locked(kube: Kube, cluster: str, workflow: str, *, expires_after: float) -> Iterator[None]:
    """Hold the cluster lock during the block. Outside a workflow, a name is generated for the lock's owner."""
    owner = workflow or f"{NAME}-{secrets.token_hex(4)}"
    try:
        with hold_lock(kube, cluster, owner, NAME, expires_after=expires_after):
            yield
    except BaseException:
        # Outside a workflow, release the lock now, because the run cannot be resumed and has nothing to roll back.
        if not workflow:
            cluster_lock.try_to_release(kube, cluster, owner)
        raise


def _outputs(
    kube: Kube, before: ClusterSnapshot, after: ClusterSnapshot, scale_plan: Plan, dry_run: bool
) -> ScaleClusterOutputs:
    current, result = _current(kube, before), _current(kube, after)
    return ScaleClusterOutputs(
        servers_before=current.servers,
        servers_after=result.servers,
        routers_before=current.routers,
        routers_after=result.routers,
        primary=after.topology.primary.pod if after.topology.primary else "",
        plan=describe(scale_plan, dry_run=dry_run),
    )


def _current(kube: Kube, snapshot: ClusterSnapshot) -> CurrentSize:
    claims = _claim_uids(kube)
    annotations = snapshot.cluster.annotations
    return CurrentSize(
        servers=snapshot.cluster.server_count,
        routers=snapshot.cluster.router_count,
        topology=snapshot.topology,
        claims=list(claims),
        unchecked=[name for name, uid in claims.items() if annotations.get(removal.checked_annotation(name)) != uid],
        namespace=kube.namespace,
    )


def _claim_uids(kube: Kube) -> dict[str, str]:
    return {name_of(claim): str(claim["metadata"]["uid"]) for claim in kube.all("persistentvolumeclaims")}


def _with_election_inputs(current: CurrentSize, credentials: Credentials, servers: int | None) -> CurrentSize:
    """Return `current`, with weights, applier queues and unsound members added if the primary is to be removed.

    The primary is removed if its pod is not among the first `servers` pods.
    """
    topology = current.topology
    if servers is None or topology.primary is None:
        return current
    if topology.primary.pod not in [pod_name(topology.cluster, ordinal) for ordinal in range(servers, current.servers)]:
        return current
    weights = election_weights(topology, credentials)
    unsound = unsound_members(topology, credentials)
    return replace(current, weights=weights, queued=applier_queues(topology.primary, credentials), unsound=unsound)


def _log_plan(scale_plan: Plan, cluster: str) -> None:
    for warning in scale_plan.warnings:
        log("warning-given", message=warning)
    log("plan-made", cluster=cluster, plan=[str(action) for action in scale_plan.actions], refusals=scale_plan.refusals)


def apply_action(kube: Kube, cluster: str, credentials: Credentials, action: Action, timeout: float) -> None:
    """Apply one action of a plan and wait for it to complete. Raise TimedOut after `timeout` seconds."""
    deadline = now() + timeout

    def wait(unmet: Callable[[ClusterSnapshot], str], goal: str) -> ClusterSnapshot:
        def unmet_unless_reverted(snapshot: ClusterSnapshot) -> str:
            _require_count(snapshot, action)
            return unmet(snapshot)

        return wait_until(kube, cluster, credentials, unmet_unless_reverted, what=goal, deadline=deadline)

    match action.kind:
        case "set-routers":
            kube.patch_cluster(cluster, {"spec": {"router": {"instances": action.count}}})
            goal = f"{cluster}: {action.count} Routers ready"
            wait(lambda snapshot: _routers_unmet(snapshot, action.count), goal)
        case "add-server":
            kube.annotate(CLUSTERS, cluster, {removal.checked_annotation(action.pod): None})
            kube.patch_cluster(cluster, {"spec": {"instances": action.count}})
            old = OldVolumes.of(kube, kube.cluster(cluster), credentials, action.count)
            cloned = ClonedServers(kube, credentials)

            def unmet(snapshot: ClusterSnapshot) -> str:
                cloned.replace_forgotten(snapshot)
                missing = _join_unmet(snapshot, action.pod)
                return "; ".join(filter(None, [old.adopt(snapshot), missing])) if missing else ""

            goal = f"{cluster}: server {action.pod} ONLINE"
            joined = wait(unmet, goal)
            _copy_partial_revokes(joined.topology, action.pod, credentials)
        case "move-primary":
            move_primary(kube, cluster, action.pod, credentials)
        case "remove-server":
            kube.patch_cluster(cluster, {"spec": {"instances": action.count}})
            goal = f"{cluster}: server {action.pod} removed"
            wait(lambda snapshot: _removal_unmet(snapshot, action.pod, action.count), goal)
        case "delete-claim":
            try:
                kube.delete("persistentvolumeclaims", action.pod)
            except NotFound:
                log("claim-not-found", claim=action.pod)
            kube.annotate(CLUSTERS, cluster, {removal.checked_annotation(action.pod): None})
            # Deletion is asynchronous. The claim remains until the pod that uses it has been deleted.
            goal = f"{cluster}: claim {action.pod} deleted"
            wait_until(
                kube, cluster, credentials, lambda _: _claim_unmet(kube, action.pod), what=goal, deadline=deadline
            )


def _require_count(snapshot: ClusterSnapshot, action: Action) -> None:
    """Raise StepError if the spec no longer has the server or Router count that `action` set."""
    spec = snapshot.cluster.spec
    field, count = "spec.instances", spec.get("instances")
    if action.kind == "set-routers":
        field, count = "spec.router.instances", (spec.get("router") or {}).get("instances")
    if count == action.count:
        return
    manager = gitops.manager_of(snapshot.cluster)
    pause = f"pause the sync ({manager.pause})" if manager and manager.syncs else "stop the tool that changes it"
    raise StepError(
        f"{field} of {snapshot.topology.cluster} was changed from {action.count} to {count} during the action "
        f"'{action}', {f'probably by {manager}' if manager else 'by another client'}. Make the change in the "
        f"cluster's manifest, or {pause} and run {NAME} again."
    )


def _copy_partial_revokes(topology: Topology, pod: str, credentials: Credentials) -> None:
    """Enable `partial_revokes` on a new member if it is enabled on the primary, so that grants behave the same."""
    primary, added = topology.primary, topology.member_in_pod(pod)
    if primary and added and partial_revokes.is_enabled(primary.address, credentials):
        partial_revokes.enable(added.address, credentials)


def _check_again(kube: Kube, cluster: str, credentials: Credentials, action: Action, allow_outage: bool) -> None:
    """Repeat the safety checks before a server is removed, because the group may have changed since planning."""
    snapshot = read_settled_cluster(kube, cluster, credentials)
    current = _with_election_inputs(_current(kube, snapshot), credentials, action.count)
    new_plan = plan(current, action.count, None, allow_outage=allow_outage)
    if refusals := [*snapshot.pending.reasons(), *new_plan.refusals]:
        raise Refused(f"{cluster}: stopped before the action '{action}': {'; '.join(refusals)}.")
    for new_action in new_plan.actions:
        # If a failover promoted the server that is about to be removed, switch the primary first.
        if new_action.kind == "move-primary":
            move_primary(kube, cluster, new_action.pod, credentials)


def _secure_data(
    kube: Kube, cluster: str, credentials: Credentials, action: Action, delete_claims: bool, timeout: float
) -> None:
    """Wait until the other members have applied the transactions of the server to remove, and record the result.

    The record allows a retry or a later run to delete the server's claim.
    """
    pod, uid = action.pod, None
    data = removal.check(read_settled_cluster(kube, cluster, credentials), [pod], credentials, delete_claims)
    if data.refusals or (delete_claims and pod not in data.held):
        reasons = "; ".join(data.refusals) or "the group has lost its quorum; run check-cluster"
        raise Refused(f"{cluster}: stopped before the action '{action}': {reasons}.")
    if pod in data.held:
        wait_until(
            kube,
            cluster,
            credentials,
            lambda snapshot: removal.lagging(snapshot.topology, pod, data.held[pod], credentials),
            what=f"{cluster}: the other members have the data of {pod}",
            deadline=now() + timeout,
            advice=f"{pod} was not removed. Run check-cluster, and run {NAME} again when the members have caught up.",
        )
        uid = _claim_uids(kube).get(claim_of(pod))
    kube.annotate(CLUSTERS, cluster, {removal.checked_annotation(pod): uid})


def _routers_unmet(snapshot: ClusterSnapshot, count: int) -> str:
    if len(snapshot.routers) == count and snapshot.ready_routers == count:
        return ""
    return f"routers ready: {snapshot.ready_routers} of {count} ({len(snapshot.routers)} pods)"


def _join_unmet(snapshot: ClusterSnapshot, pod: str) -> str:
    member = snapshot.topology.member_in_pod(pod)
    if member is None or member.state != "ONLINE":
        return f"{pod} is {member.state if member else 'not in the group yet'}; {snapshot.topology.summary()}"
    ready = any(name_of(server) == pod and is_ready(server) for server in snapshot.servers)
    return "; ".join(snapshot.pending.reasons()) if ready else f"{pod} is ONLINE, but its pod is not ready yet"


def _removal_unmet(snapshot: ClusterSnapshot, pod: str, expected: int) -> str:
    if any(name_of(server) == pod for server in snapshot.servers):
        return f"pod {pod} still exists; {snapshot.topology.summary()}"
    if len(snapshot.topology.members) > expected:
        return f"{pod} is still in the group; {snapshot.topology.summary()}"
    return "" if snapshot.topology.primary else f"the group has no primary; {snapshot.topology.summary()}"


def _claim_unmet(kube: Kube, claim: str) -> str:
    exists = any(name_of(item) == claim for item in kube.all("persistentvolumeclaims"))
    return f"claim {claim} still exists; check whether a pod uses it" if exists else ""

"""The scale-cluster step, which adds or removes Routers and servers, one server at a time, and keeps the quorum."""

import os
import secrets
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from typing import Any

import click

from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, name_of
from steps.cluster.destruction.removal_record import RemovalRecord, removed_gtids, write_removal
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.hold import interrupted_run
from steps.cluster.model import options as shared
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import is_claim_of
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import gitops
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.model.unconfigured import unconfigured_annotation, unconfigured_servers
from steps.cluster.operations.creation.old_volumes import claim_of
from steps.cluster.operations.election import applier_queues, election_weights
from steps.cluster.operations.new_servers import JoiningServers, advising_completion, configure_server, growth_patch
from steps.cluster.operations.restarts.set_primary import move_primary
from steps.cluster.operations.restarts.soundness import unsound_members
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.candidates import ranked_pods, unready_members, unready_refusals
from steps.cluster.operations.switching.pending import pending_action
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.topology import Member
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster, read_settled_cluster, wait_until
from steps.core.advice import Risk
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import now
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.scale_cluster import removal
from steps.runbooks.scale_cluster.plan import Action, CurrentSize, ScalingPlan, describe, describe_actions, plan
from steps.runbooks.scale_cluster.runbook import RUNBOOK

NAME = RUNBOOK.name
STALL_SECONDS = 900
MEMBER_ACTIONS = ("add-server", "move-primary", "remove-server")
_Wait = Callable[[Callable[[ClusterSnapshot], str], str], ClusterSnapshot]


@dataclass(frozen=True, kw_only=True)
class ScaleClusterOptions(TargetOptions):
    workflow: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Name of the workflow, which owns the cluster lock. If empty, $TIPHYS_WORKFLOW is used, or else a "
        "generated name.",
    )
    servers: int | None = option_field(
        type=click.IntRange(1, 9),
        default=None,
        help="New number of MySQL servers. If empty, the number is not changed.",
    )
    routers: int | None = option_field(
        type=click.IntRange(0, 9), default=None, help="New number of Routers. If empty, the number is not changed."
    )
    delete_claims: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Delete the volumes of the servers that are no longer needed, with their data. Otherwise they are kept.",
    )
    allow_outage: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Allow removing an ONLINE server while others are not ONLINE, or removing the last Router. The quorum "
        "is always kept.",
    )
    dry_run: bool = option_field(shared.dry_run)
    timeout_seconds: int | None = option_field(
        type=click.IntRange(10, 7200),
        default=None,
        help="Seconds to wait for each server that is added or removed. If empty, the wait ends after "
        f"{STALL_SECONDS} s without progress.",
    )
    transaction_seconds: int | None = option_field(switching.optional_transaction_seconds)
    accept: str | None = option_field(switching.accept)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class ScaleClusterOutputs(OutputsWithRisk):
    servers_before: int = parameter("Number of servers before scaling.", is_global=True)
    servers_after: int = parameter("Number of servers after scaling.", is_global=True)
    routers_before: int = parameter("Number of Routers before scaling.", is_global=True)
    routers_after: int = parameter("Number of Routers after scaling.", is_global=True)
    primary: str = parameter("Pod of the primary at the end of the run.", is_global=True)
    plan: str = parameter("The actions, separated by semicolons. A dry run adds refusals and warnings.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")
    summary: str = parameter(
        "Ended sessions, long pauses and interruptions. If there were none, the plan.", is_global=True, default=""
    )


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    scaling: ScalingPlan
    git_change: str = ""


class ScaleCluster(Change[ScaleClusterOptions, ScaleClusterOutputs, _Found]):
    declaration = RUNBOOK
    adds_servers = True

    def __init__(self, options: ScaleClusterOptions) -> None:
        super().__init__(options)
        workflow = options.workflow or os.environ.get("TIPHYS_WORKFLOW")
        self.seconds = options.timeout_seconds or STALL_SECONDS
        self.stall_seconds = 0 if options.timeout_seconds else STALL_SECONDS
        self.can_resume = bool(workflow)
        self.workflow = workflow or f"{NAME}-{secrets.token_hex(4)}"

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        """Also refuse another runbook's lock in this workflow, because releasing it would lose its rollback state."""
        lock = cluster_lock.read(self.resource)
        if lock is None or interrupted_run(self.resource, self.workflow, NAME):
            return []
        return [cluster_lock.locked_message(self.cluster, lock, self.kube.namespace)]

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options)

    def plan(self) -> Plan[_Found]:
        options = self.options
        servers, routers = options.servers, options.routers
        if servers is None and routers is None and not (unconfigured_servers(self.resource) or self.interrupted):
            raise BadParameters("Specify servers, routers or both.")
        current = self._current_size(self.snapshot, servers)
        scaling = plan(
            current, servers, routers, allow_outage=options.allow_outage, delete_claims=options.delete_claims
        )
        actions = scaling.actions
        refusals = self._refusals(current, scaling)
        all_refusals = refusals + self.lock_refusals()
        log("plan-made", cluster=self.cluster, plan=[str(action) for action in actions], refusals=all_refusals)
        git_change = "" if all_refusals else gitops.announce(self.resource, _spec_change(current, servers, routers))
        # A server or Router that is removed drops its clients' connections.
        removes_servers = any(action.kind == "remove-server" for action in actions)
        removes_routers = routers is not None and routers < current.routers
        return Plan(
            found=_Found(scaling=scaling, git_change=git_change),
            refusals=refusals,
            warnings=scaling.warnings,
            # The new primary depends on the applier queues, so an approval does not fix it.
            scope=["switch the primary" if action.kind == "move-primary" else str(action) for action in actions],
            text=describe(scaling),
            seconds=600 + self.seconds * len(actions),
            switches=any(action.kind == "move-primary" for action in actions),
            risk=Risk.DOWNTIME if removes_servers or removes_routers else Risk.NONE,
            deletes_volumes=any(action.kind == "delete-claim" for action in actions),
        )

    def apply(self, found: _Found) -> None:
        actions = found.scaling.actions
        try:
            for number, action in enumerate(actions, start=1):
                log("action-started", number=number, of=len(actions), what=str(action))
                if action.kind == "remove-server":
                    self._secure_data(action)
                    self._check_again(action)
                if action.kind == "move-primary":
                    self._move_primary(action.pod)
                    continue
                with self._advising(action):
                    apply_action(self.handle, action, self.seconds, self.stall_seconds)
                with self.history_store.updating() as history:
                    history.actions.append(str(action))
        except BaseException:
            if not self.can_resume and not pending_action(self.handle):
                cluster_lock.try_to_release(self.handle, self.workflow)
            raise

    def verify(self, found: _Found) -> None:
        """Do nothing, because `apply_action` waits until the cluster shows the result of each action."""

    def outputs(self, summary: str, found: _Found | None) -> ScaleClusterOutputs:
        assert found is not None
        before = self.snapshot
        after = before if summary else read_cluster(self.handle)
        return ScaleClusterOutputs(
            servers_before=before.cluster.server_count,
            servers_after=after.cluster.server_count,
            routers_before=before.cluster.router_count,
            routers_after=after.cluster.router_count,
            primary=after.topology.primary_pod,
            plan=summary or describe_actions(found.scaling),
            git_change=found.git_change,
        )

    def _advising(self, action: Action) -> AbstractContextManager[None]:
        if action.kind in ("add-server", "configure-server"):
            return advising_completion(self.handle, self.options.servers)
        return nullcontext()

    def _current_size(self, snapshot: ClusterSnapshot, servers: int | None) -> CurrentSize:
        """Return the input for a plan. It includes the data for an election if the primary is to be removed."""
        cluster, topology = snapshot.cluster, snapshot.topology
        checked, unchecked = _own_claims(self.kube, cluster)
        current = CurrentSize(
            servers=cluster.server_count,
            routers=cluster.router_count,
            topology=topology,
            claims=[*checked, *unchecked],
            unchecked=unchecked,
            namespace=self.options.namespace,
            unconfigured=list(unconfigured_servers(cluster)),
        )
        removed = [pod_name(self.cluster, ordinal) for ordinal in range(servers or current.servers, current.servers)]
        if topology.primary is None or topology.primary.pod not in removed:
            return current
        return replace(
            current,
            weights=election_weights(topology, self.credentials),
            queued=applier_queues(topology.primary, self.credentials),
            unsound=unsound_members(topology, self.credentials, self.switch_rules().accepted),
        )

    def _refusals(self, current: CurrentSize, scaling: ScalingPlan) -> list[str]:
        snapshot, actions = self.snapshot, scaling.actions
        kinds = {action.kind for action in actions}
        refusals, sound = [], []
        if "move-primary" in kinds:
            refusals += snapshot.cluster_set.switch_refusals(self.cluster)
            sound = [member.pod for member in snapshot.topology.secondaries if member.pod not in current.unsound]
            refusals += self._successor_refusals(current)
        if kinds.intersection(MEMBER_ACTIONS):
            # The run waits for a server that an earlier run has added, so the operator may still be busy with it.
            awaited = [action.pod for action in actions if action.kind == "configure-server"]
            refusals += snapshot.pending.without(awaited).reasons()
        removed = [action.pod for action in actions if action.kind == "remove-server"]
        data = removal.check(snapshot, removed, self.credentials, self.options.delete_claims, sound)
        return [*refusals, *scaling.refusals, *data.refusals]

    def _successors(self, current: CurrentSize) -> list[Member]:
        """Return the sound secondaries that remain after the scaling."""
        remaining = {pod_name(self.cluster, ordinal) for ordinal in range(self.options.servers or current.servers)}
        return [each for each in current.topology.secondaries if each.pod in remaining - current.unsound.keys()]

    def _successor_refusals(self, current: CurrentSize) -> list[str]:
        assert current.topology.primary is not None
        successors = self._successors(current)
        unready = unready_members(successors, current.topology.primary, self.credentials)
        return unready_refusals(unready) if len(unready) == len(successors) else []

    def _move_primary(self, pod: str) -> None:
        current = self._current_size(read_cluster(self.handle), self.options.servers)
        others = ranked_pods(self._successors(current), current.weights, current.queued)
        rules = self.switch_rules()
        seconds = min(rules.wait_seconds, self.seconds)
        rules = replace(rules, wait_seconds=seconds, workflow=self.workflow)
        move_primary(self.handle, pod, rules=rules, alternatives=others)

    def _secure_data(self, action: Action) -> None:
        """Wait until the other members have applied the transactions of the server to remove, and record the result.

        The record allows a retry or a later run to delete the server's claim.
        """
        kube, cluster, credentials = self.kube, self.cluster, self.credentials
        pod, delete_claims = action.pod, self.options.delete_claims
        settled = read_settled_cluster(self.handle)
        data = removal.check(settled, [pod], credentials, delete_claims)
        if data.refusals or (delete_claims and pod not in data.held):
            reasons = "; ".join(data.refusals) or "the group has lost its quorum; run check-cluster"
            raise Refused(f"{cluster}: stopped before the action '{action}': {reasons}.")
        record = None
        if pod in data.held:
            wait_until(
                self.handle,
                lambda snapshot: removal.lagging(snapshot.topology, pod, data.held[pod], credentials),
                what=f"{cluster}: the other members have the data of {pod}",
                deadline=now() + self.seconds,
                advice=f"{pod} was not removed. Run check-cluster, and run {NAME} again when the members have caught "
                "up.",
                joining=settled.topology.online_pods - {pod},
                stall_seconds=self.stall_seconds,
            )
            if uid := _claim_uids(kube).get(claim_of(pod)):
                record = RemovalRecord(uid, data.held[pod])
        write_removal(self.handle, pod, record)

    def _check_again(self, action: Action) -> None:
        """Repeat the safety checks before a server is removed, because the group may have changed since planning."""
        snapshot = read_settled_cluster(self.handle)
        current = self._current_size(snapshot, action.count)
        new_plan = plan(current, action.count, None, allow_outage=self.options.allow_outage)
        if refusals := [*snapshot.pending.reasons(), *new_plan.refusals]:
            raise Refused(f"{self.cluster}: stopped before the action '{action}': {'; '.join(refusals)}.")
        for new_action in new_plan.actions:
            # If a failover promoted the server that is about to be removed, switch the primary first.
            if new_action.kind == "move-primary":
                self._move_primary(new_action.pod)


@step(NAME, "change")
def scale_cluster(options: ScaleClusterOptions) -> ScaleClusterOutputs:
    """Change the number of servers and Routers of a cluster.

    Servers are added or removed one at a time. A new server must be ONLINE, and a removed one must have left the group,
    before the next change. If the primary is to be removed, another member becomes the primary first. Changes that
    would break the quorum are refused. A server that an earlier run has left without the members' settings gets them.
    """
    return ScaleCluster(options).run()


def _spec_change(current: CurrentSize, servers: int | None, routers: int | None) -> dict[str, Any]:
    spec: dict[str, Any] = {}
    if servers not in (None, current.servers):
        spec["instances"] = servers
    if routers not in (None, current.routers):
        spec["router"] = {"instances": routers}
    return spec


def _own_claims(kube: Kube, cluster: Cluster) -> tuple[list[str], list[str]]:
    """Return the claims whose data a removal has compared with the group's, and the cluster's other claims."""
    checked = []
    unchecked = []
    for claim in kube.all("persistentvolumeclaims"):
        name = name_of(claim)
        if removed_gtids(cluster, Meta(claim)) is not None:
            checked.append(name)
        elif is_claim_of(claim, cluster.name):
            unchecked.append(name)
    return checked, unchecked


def _claim_uids(kube: Kube) -> dict[str, str]:
    return {name_of(claim): Meta(claim).uid for claim in kube.all("persistentvolumeclaims")}


def apply_action(cluster: ClusterHandle, action: Action, timeout: float, stall_seconds: float) -> None:
    """Apply one action of a plan and wait for it. Raise TimedOut after `timeout`, unless `stall_seconds` extends it."""
    deadline = now() + timeout

    def wait(unmet: Callable[[ClusterSnapshot], str], goal: str) -> ClusterSnapshot:
        def unmet_unless_reverted(snapshot: ClusterSnapshot) -> str:
            _require_count(snapshot, action)
            return unmet(snapshot)

        return wait_until(
            cluster,
            unmet_unless_reverted,
            what=goal,
            deadline=deadline,
            joining=[action.pod],
            stall_seconds=stall_seconds,
        )

    match action.kind:
        case "set-routers":
            cluster.patch({"spec": {"router": {"instances": action.count}}})
            goal = f"{cluster}: {action.count} Routers ready"
            wait(lambda snapshot: _routers_unmet(snapshot, action.count), goal)
        case "add-server":
            write_removal(cluster, action.pod, None)
            cluster.patch(growth_patch(cluster.read(), action.count))
            _complete_server(cluster, action, wait)
        case "configure-server":
            _complete_server(cluster, action, wait)
        case "move-primary":
            move_primary(cluster, action.pod)
        case "remove-server":
            cluster.patch({"spec": {"instances": action.count}})
            goal = f"{cluster}: server {action.pod} removed"
            wait(lambda snapshot: _removal_unmet(snapshot, action.pod, action.count), goal)
            cluster.kube.annotate(CLUSTERS, cluster.name, {unconfigured_annotation(action.pod): None})
        case "delete-claim":
            removal.delete_claim(cluster, action.pod)
            # Deletion is asynchronous. The claim remains until the pod that uses it has been deleted.
            goal = f"{cluster}: claim {action.pod} deleted"
            wait_until(cluster, lambda _: _claim_unmet(cluster.kube, action.pod), what=goal, deadline=deadline)


def _complete_server(cluster: ClusterHandle, action: Action, wait: _Wait) -> None:
    """Wait until a recorded server has joined, and configure it."""
    joining = JoiningServers(cluster.kube, cluster.read(), cluster.credentials, action.count)

    def unmet(snapshot: ClusterSnapshot) -> str:
        missing = _join_unmet(snapshot, action.pod)
        return "; ".join(filter(None, [joining.assist(snapshot), missing])) if missing else ""

    joined = wait(unmet, f"{cluster}: server {action.pod} ONLINE")
    configure_server(cluster.kube, joined.topology, action.pod, cluster.credentials)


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


def _routers_unmet(snapshot: ClusterSnapshot, count: int) -> str:
    if len(snapshot.routers) == count and snapshot.ready_routers == count:
        return ""
    return f"routers ready: {snapshot.ready_routers} of {count} ({len(snapshot.routers)} pods)"


def _join_unmet(snapshot: ClusterSnapshot, pod: str) -> str:
    member = snapshot.topology.member_in_pod(pod)
    if member is None or not member.is_online:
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
    return f"claim {claim} still exists; check whether a pod uses it" if claim in _claim_uids(kube) else ""

"""Carry out the actions from `decide`, which add and remove group members and release deleted pods."""

from collections.abc import Sequence, Set
from functools import partial

from steps.clients.kube.api import Object
from tiphys.local.innodbcluster import names
from tiphys.local.operator import group
from tiphys.local.operator.abandoned_pods import AbandonedPods
from tiphys.local.operator.context import ClusterContext
from tiphys.local.operator.decide import AllowDeletion, AllowShutdown, Errant, Join, Leave, SetSeeds, decide
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.publish import add_finalizer, remove_finalizers
from tiphys.local.operator.registration import join_error


class MemberActions:
    """Starts a task for each action that a cluster's members need."""

    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._abandoned = AbandonedPods()

    def start(  # noqa: C901
        self,
        cluster: Object,
        pods: Sequence[Object],
        members: Sequence[ObservedServer],
        diagnosis: Diagnosis,
        deleting: bool,
        due: Set[str],
    ) -> None:
        """Start tasks for the actions that `decide` returns, skipping any that are running or must wait.

        Args:
            deleting: Whether the InnoDBCluster is being deleted.
            due: UIDs of the pods whose creation or restart the operator handles in this reconcile.
        """
        context = self._context
        by_uid = {pod["metadata"]["uid"]: pod for pod in pods}
        for action in decide(self._abandoned.leave_out(members, diagnosis), diagnosis, deleting):
            member = action.member
            pod = by_uid[member.uid]
            match action:
                case Join() | Errant() if member.uid not in due:
                    pass
                case Join() if refusal := context.channels.reason(member):
                    work = partial(context.reporter.record_event, cluster, "CannotJoin", refusal, "Warning")
                    context.start_task("channel", work)
                case Join():
                    if not self._is_busy(members, diagnosis) and context.rejoins.may_begin(member):
                        context.start_task(member.uid, partial(self._join, cluster, pod, action, diagnosis))
                case Leave():
                    context.start_task(member.uid, partial(self._leave, cluster, member))
                case AllowShutdown():
                    work = partial(remove_finalizers, context.kube, "pods", pod, names.FINALIZER_MEMBER)
                    context.start_task(f"allow-shutdown {member.uid}", work)
                case AllowDeletion():
                    work = partial(remove_finalizers, context.kube, "pods", pod, names.FINALIZER_KOPF)
                    context.start_task(f"allow-deletion {member.uid}", work)
                case SetSeeds():
                    context.start_task(f"set-seeds {member.uid}", partial(self._set_seeds, member, action.seeds))
                case Errant():
                    text = (
                        f"{member.name} cannot join because it has {action.count} transactions that the group does "
                        "not have. To rebuild it from the group's data, run rebuild-member"
                    )
                    work = partial(context.reporter.record_event, cluster, "ErrantTransactions", text, "Warning")
                    context.start_task("errant", work)

    def _is_busy(self, members: Sequence[ObservedServer], diagnosis: Diagnosis) -> bool:
        """Return whether a join must wait, because the operator adds only one member at a time."""
        tasks = self._context.tasks
        working = any(member.uid in tasks for member in members)
        return working or self._context.registrations.awaits(diagnosis)

    async def _join(self, cluster: Object, pod: Object, action: Join, diagnosis: Diagnosis) -> None:
        context, member = self._context, action.member
        assert diagnosis.group is not None and member.view is not None
        admin, recovery = await context.admin_account(), await context.recovery_account()
        peers = [peer.address for peer in diagnosis.group.peers if peer.state == "ONLINE"]
        clone = member.view.empty and await context.in_thread(group.data_bytes, peers[0], admin) > group.CLONE_BYTES
        reason, verb = ("Rejoin", "Rejoining") if action.rejoin else ("Join", "Joining")
        method = " by cloning" if clone else ""
        await context.reporter.record_event(cluster, reason, f"{verb} {member.name} to cluster{method}")
        await add_finalizer(context.kube, "pods", pod, names.FINALIZER_MEMBER)
        if error := join_error(member, diagnosis):
            context.rejoins.note_failure(member)
            raise group.GroupError(error)
        context.reporter.expect_member(member.uid)
        if not action.rejoin:
            context.registrations.joins(member.view.uuid, diagnosis.primary)
        await context.in_thread(context.rejoins.join, member, admin, recovery, peers, clone)

    async def _leave(self, cluster: Object, member: ObservedServer) -> None:
        context = self._context
        text = f"Removing {member.name} from the group because its pod is being deleted"
        await context.reporter.record_event(cluster, "Leave", text)
        await context.in_thread(group.leave, member.address, await context.admin_account())
        await context.in_thread(group._finish_removal, member.address, await context.admin_account())

    async def _set_seeds(self, member: ObservedServer, seeds: str) -> None:
        await self._context.in_thread(group.set_seeds, member.address, await self._context.admin_account(), seeds)

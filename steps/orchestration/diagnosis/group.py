"""Turns the plan of a repair into advice. All functions are pure."""

from collections.abc import Container, Mapping, Sequence
from dataclasses import replace

from steps.clients.mysql.gtid import with_uuids
from steps.cluster.model.unconfigured import ADDED
from steps.cluster.operations.repair import fence
from steps.cluster.operations.repair.plan import (
    Action,
    Kind,
    Outsider,
    RepairPlan,
    Request,
    make_plan,
    replaced,
    unfenced,
)
from steps.cluster.operations.repair.state import Survey
from steps.cluster.operations.switching.rules import UNCOMPARED
from steps.cluster.state.facts.outage import OVERDUE_MINUTES
from steps.cluster.state.topology import RECOVERING
from steps.core.advice import Advice, Risk, check_cluster, manual
from steps.core.submission import submit
from steps.core.text import join_names, sentence
from steps.orchestration.diagnosis.causes import then_check, wait_then_check
from steps.orchestration.diagnosis.resources import Resources


def is_futile(action: Action, to_rebuild: Container[str | None]) -> bool:
    return action.kind in (Kind.REJOIN, Kind.WAIT) and action.pod in to_rebuild


def repair_advice(
    survey: Survey, request: Request, plan: RepairPlan, resources: Resources, namespace: str
) -> list[Advice]:
    """Return the ways to a running group, or nothing if `plan` has nothing to do."""
    if fence.is_fenced(survey) and not request.lifts_fence:
        request = replace(request, lifts_fence=True)
        plan = make_plan(survey, request)
    return _ways_to_repair(survey, request, plan, resources, namespace)


def _ways_to_repair(
    survey: Survey, request: Request, plan: RepairPlan, resources: Resources, namespace: str
) -> list[Advice]:
    if not plan.refusals:
        is_stuck = any(status.rejects_members for status in survey.servers.values())
        return [run_advice(survey, request, plan, namespace)] if plan.actions or is_stuck else []
    if survey.groups and any(status.cluster_set.is_replica for status in survey.servers.values()):
        return []
    first = _wait_or_bring_back(survey, survey.absent, resources, namespace)
    if resources.unexplained or (survey.absent and not resources.absent):
        return first
    decided = replace(request, fenced=request.fenced | set(unfenced(survey, plan.source)))
    options = []
    for winner in [request.winner] if plan.source or request.winner else survey.servers:
        for accepts in (request.accept_unreachable, True):
            choice = replace(decided, winner=winner, accept_unreachable=accepts)
            if not (result := make_plan(survey, choice)).refusals:
                options.append((_is_disputable(survey, choice, result), run_advice(survey, choice, result, namespace)))
                break
    reason = sentence(plan.situation)
    if not options:
        return [*first, manual(sentence("; ".join(plan.refusals)), reason, Risk.DATA_LOSS)]
    if not request.winner and all(is_disputable for is_disputable, _ in options):
        action = "Compare the servers' data, decide which one is right, and then run the repair that starts from it."
        first.append(manual(action, f"{reason} The members' histories conflict."))
    cause = "".join(f"{resources.absent[pod]}. " for pod in sorted(resources.damaged))
    return first + [replace(each, reason=cause + each.reason) for _, each in sorted(options, key=lambda pair: pair[0])]


def _is_disputable(survey: Survey, request: Request, plan: RepairPlan) -> bool:
    """Return whether a choice of the source spreads errant transactions, or discards any that a group committed."""
    if not request.winner:
        return False
    kept = survey.servers[request.winner]
    discards = any(with_uuids(each.held - kept.held, kept.group_uuids) for each in survey.servers.values())
    return bool(discards or plan.spreads or survey.diverged or survey.groups)


def run_advice(survey: Survey, request: Request, plan: RepairPlan, namespace: str) -> Advice:
    """Return the advice to carry out a plan that has no refusals."""
    losses = () if plan.is_running else plan.losses
    # The text of an action can quote a setting, which must not be sent to chat.
    actions = [each.text.partition(" (")[0] for each in plan.actions if each.kind is not Kind.WAIT]
    if later := sorted({name for status in survey.servers.values() for name in status.later_lockouts}):
        actions.append(f"turn off {join_names(later)}")
    parts = [plan.situation, f"the repair will {', then '.join(actions) or 'wait for the group'}"]
    if losses:
        parts.append(f"could be lost: {'; '.join(losses)}")
    if plan.spreads:
        parts.append(f"spreads to all members: {'; '.join(plan.spreads)}")
    accepted = ["unreachable"] if request.accept_unreachable else []
    if request.lifts_fence:
        accepted.append(fence.ACCEPT)
        parts.append("the cluster may be fenced on purpose, because another one has taken over its writes")
    advice = submit(
        "repair-cluster",
        " ".join(map(sentence, parts)),
        Risk.DATA_LOSS if losses or plan.spreads else Risk.NONE,
        cluster=survey.cluster,
        from_=request.winner or None,
        accept=",".join(accepted) or None,
        dry_run=False,
    )
    if request.lifts_fence and not request.fenced:
        action = "Make sure that no other cluster takes the application's writes"
        return manual(f"{action}. Then run:\n{advice.command(namespace)}", advice.reason, advice.risk)
    if not request.fenced:
        return advice
    fenced = sorted(request.fenced)
    command = replace(advice, parameters={**advice.parameters, "fenced": ",".join(fenced)}).command(namespace)
    action = f"Power off the node of {join_names(fenced)}, or isolate the server from clients and the other members"
    return manual(f"{action} until it has restarted. Then run:\n{command}", advice.reason, advice.risk)


def outsider_advice(survey: Survey, plan: RepairPlan, resources: Resources, namespace: str) -> list[Advice]:
    """Return the advice for the first server that a repair cannot bring into the running group."""
    for each in plan.outsiders:
        status, reason = survey.servers.get(each.pod), f"{each.pod} is not in the group: {each.reason}."
        if status is None:
            first = _wait_or_bring_back(survey, [each.pod], resources, namespace)
            if each.pod not in resources.absent or resources.unexplained:
                return first
            if each.pod in resources.lost_nodes:
                return first  # A rebuild could not delete the pod.
            return [*first, rebuild_advice(survey.cluster, replace(each, reason=resources.absent[each.pod]))]
        if status.channels or status.peers:
            return [then_check("Remove that cause", reason, survey.cluster, namespace)]
        if status.has_move_channel and survey.is_standby:
            return [
                submit(
                    "schedule-binlogs-once", f"The operator refuses {each.pod} until a follower removes its channel."
                )
            ]
        if status.has_move_channel and survey.move_uuids:
            return [submit("reap-once", f"The operator refuses {each.pod} until the channel of the move is removed.")]
        is_new = status.uptime < 60 * OVERDUE_MINUTES and each.pod not in replaced(survey, plan.source)
        if survey.pods[each.pod].terminating or (is_new and not (each.accept and status.registered)):
            return [wait_then_check("Wait for the operator", reason, survey.cluster, namespace)]
        return [rebuild_advice(survey.cluster, each)]
    return _wait_for_joins(survey, plan, namespace)


def _wait_for_joins(survey: Survey, plan: RepairPlan, namespace: str) -> list[Advice]:
    if restarted := _awaiting_expulsion(survey, plan):
        reason = f"{join_names(restarted)} has restarted, and can rejoin once the group has expelled its old process."
        return [wait_then_check("Wait a minute", reason, survey.cluster, namespace)]
    if joining := [pod for pod, status in survey.servers.items() if status.state == RECOVERING]:
        reason = f"{join_names(joining)} is catching up with the group."
        return [wait_then_check("Wait until it is ONLINE", reason, survey.cluster, namespace)]
    return []


def _awaiting_expulsion(survey: Survey, plan: RepairPlan) -> list[str]:
    if not (plan.is_running and plan.source):
        return []
    listed = {member.id for member in survey.servers[plan.source].view.group}
    return [pod for pod, status in survey.servers.items() if status.uuid in listed and not status.has_started]


def with_completion(
    advice: list[Advice], completion: Sequence[Advice], recorded: Mapping[str, str], survey: Survey, plan: RepairPlan
) -> list[Advice]:
    """Correct `outsider_advice` if its server was added but has never joined, so that a rebuild cannot help.

    Args:
        completion: The runs that complete or remove the `recorded` servers.
    """
    pod = plan.outsiders[0].pod if plan.outsiders else ""
    has_joined = any(pod in status.registered.values() for status in survey.servers.values())
    if not completion or recorded.get(pod) != ADDED or has_joined:
        return advice
    if survey.pods[pod].denies_login:  # The completing run renews the password.
        return list(completion)
    return [*(each for each in advice if each.risk is not Risk.DATA_LOSS and not each.is_wait), *completion]


def rebuild_advice(cluster: str, outsider: Outsider) -> Advice:
    pod = outsider.pod
    reason = f"{pod} is not in the group: {outsider.reason}. A rebuild loses any rows that only {pod} has."
    accept = outsider.accept or UNCOMPARED  # The rows of a server that has fallen behind cannot be compared.
    return submit("rebuild-member", reason, Risk.DATA_LOSS, cluster=cluster, member=pod, accept=accept)


def _wait_or_bring_back(survey: Survey, pods: list[str], resources: Resources, namespace: str) -> list[Advice]:
    """Return what can bring absent servers back with their data. There is nothing for one whose files are damaged."""
    if resources.unexplained:
        return [check_cluster(survey.cluster, f"{join_names(sorted(resources.unexplained))} has stopped.")]
    if starting := [pod for pod in pods if pod not in resources.absent]:
        reason = f"{join_names(starting)} is restarting."
        return [wait_then_check(f"Wait up to {OVERDUE_MINUTES} minutes for it", reason, survey.cluster, namespace)]
    reasons = [resources.absent[pod] for pod in pods if pod not in resources.damaged]
    action = "Remove that cause without deleting a volume"
    if nodes := sorted({node for pod, node in resources.lost_nodes.items() if pod in pods}):
        action = (
            f"Do not delete a server's pod by force. Bring back the node {join_names(nodes)}, or power off its "
            "machine and delete its Node object"
        )
    return [then_check(action, f"{'; '.join(reasons)}.", survey.cluster, namespace)] if reasons else []

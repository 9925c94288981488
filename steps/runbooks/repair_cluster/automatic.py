"""Limits the plan of a repair that no person has started."""

from dataclasses import replace

from steps.cluster.operations.repair.plan import Kind, RepairPlan, Request
from steps.cluster.operations.repair.state import Survey
from steps.core.text import join_names


def restricted(survey: Survey, request: Request, plan: RepairPlan) -> RepairPlan:
    """Return the plan without the actions that lift a setting, and with a refusal for each decision that it needs."""
    reasons = []
    if request.accept_unreachable or request.lifts_fence or request.winner or request.fenced:
        reasons.append("use accept, from or fenced")
    if plan.spreads or (plan.losses and not plan.is_running):
        reasons.append("discard or spread transactions")
    for action in plan.actions:
        # Stopping the members of a minority in order to start a new group would amount to forcing a quorum.
        stops_member = action.kind in (Kind.STOP, Kind.SET_MODE) and survey.servers[action.pod].peers
        if action.kind in (Kind.FORCE, Kind.EXCLUDE) or stops_member:
            reasons.append(action.text)
    actions = tuple(each for each in plan.actions if each.kind is not Kind.UNLOCK)
    source = survey.servers.get(plan.source)
    only_unlocks = actions != plan.actions and all(each.kind is Kind.WAIT for each in actions)
    if only_unlocks or (source and (source.lockouts or source.later_lockouts)):
        reasons.append(f"turn off {join_names(survey.lockouts)}, which may be set on purpose")
    refusals = [f"an automatic repair does not {reason}" for reason in reasons]
    return replace(plan, actions=actions, refusals=(*plan.refusals, *refusals))

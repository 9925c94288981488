"""Adds to a runbook's plan the refusals and warnings that apply to every change."""

from contextlib import suppress
from dataclasses import replace
from typing import Any

from steps.cluster.health.primary_state import primary_state_warnings
from steps.cluster.model.move_record import may_be_moving, move_refusals
from steps.cluster.operations.switching.review import review_switch
from steps.cluster.operations.switching.rules import SwitchRules
from steps.core.blocker import cures
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.runbook import declarations
from steps.orchestration.frame.definition import ChangeDefinition
from steps.orchestration.frame.plan import Plan

type _Change[Found] = ChangeDefinition[Any, Any, Found]


def reviewed_plan[Found](change: _Change[Found]) -> Plan[Found]:
    """Make the runbook's plan, and return it with only the refusals that are not accepted."""
    change.switch_rules()  # An invalid parameter must also fail a run that needs no switch.
    plan = change.plan()
    change.note_plan(plan)
    unaccepted, accepted = change.apply_accept(plan.blockers)
    plan = replace(plan, refusals=unaccepted, advice=[*plan.advice, *cures(unaccepted)])
    plan = plan.with_warnings(accepted).with_refusals(change.automatic_refusals())
    if change.interrupted:
        log("run-resumed", cluster=change.cluster, since=change.interrupted.since)
    else:
        plan = _reviewed_for_start(change, plan)
    for warning in plan.warnings:
        log("warning-given", message=warning)
    return plan


def _reviewed_for_start[Found](change: _Change[Found], plan: Plan[Found]) -> Plan[Found]:
    plan = plan.with_refusals(change.start_refusals(plan.found))
    if plan.nothing_to_do:
        return plan
    if plan.waits_for_move and _disturbs_move(change):
        reasons, advice = move_refusals(change.resource, changes_data="data" in change.declaration.changes)
        plan = replace(plan.with_refusals(reasons), advice=[*advice, *plan.advice])
    if plan.switches and not plan.refusals:
        plan = _with_sessions(change, plan)
    return plan if plan.refusals else plan.with_warnings(_primary_state_warnings(change))


def _disturbs_move[Found](change: _Change[Found]) -> bool:
    """Return whether the planned change must wait for a move from another server. A repair never has to."""
    rules = change.declaration
    if rules.during_move or not (rules.moves_primary or "data" in rules.changes) or not may_be_moving(change.resource):
        return False
    return not rules.cures or change.snapshot.topology.is_whole


def _with_sessions[Found](change: _Change[Found], plan: Plan[Found]) -> Plan[Found]:
    rules = change.switch_rules()
    review = review_switch(change.snapshot.topology, change.credentials, rules or SwitchRules())
    if not review.refusals:
        return plan.with_warnings(review.warnings)
    is_built_in = change.declaration.name in declarations()
    advice = review.advice(change.declaration.name, change.options) if rules and is_built_in else []
    return replace(plan, refusals=list(review.refusals), advice=advice)


def _primary_state_warnings[Found](change: _Change[Found]) -> list[str]:
    is_repair = "data" in change.declaration.changes
    if change.declaration.moves_primary and not is_repair:
        with suppress(StepError):  # The runbook's own plan decides whether the members are fit for the change.
            return primary_state_warnings(change.snapshot.topology, change.credentials)
    return []

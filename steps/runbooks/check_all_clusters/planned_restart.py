"""Keeps the scheduled check from raising an alarm for the member that a run has stopped on purpose."""

from __future__ import annotations

from dataclasses import replace

from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.state.facts.values import Note
from steps.core.runbook import effect_of, lock_owner
from steps.orchestration.inspection.examine import CheckedCluster


def allow_for_planned_restart(checked: CheckedCluster) -> CheckedCluster:
    """Make one missing member a warning if the run that holds the cluster lock stops servers.

    That run reports its own failure if the member does not return. `check-cluster` keeps the finding critical, because
    its caller may be about to stop another member.
    """
    facts = checked.inspection.facts
    missing = facts.topology.expected - facts.topology.online
    locks = [each for each in checked.inspection.placement.notes if _explains_missing_member(each)]
    if missing != 1 or facts.stuck_alone or not locks:
        return checked
    return replace(checked, findings=[_as_planned(each, locks[0].workflow) for each in checked.findings])


def _explains_missing_member(lock: Note) -> bool:
    runbook = lock_owner(lock.what)
    if lock.over or runbook is None:
        return False
    # A rebuild replaces a member that has usually failed, and that incident lasts until the member is ONLINE.
    is_rebuild = "data" in runbook.changes
    return effect_of(lock.what).stops_servers and not is_rebuild


def _as_planned(finding: Finding, run: str) -> Finding:
    if finding.check != "members" or finding.severity != CRITICAL:
        return finding
    seen = f"{finding.seen}; the run {run} is changing the cluster"
    return Finding("members", WARNING, seen, finding.means, f"wait for the run {run} to end", waits=True)

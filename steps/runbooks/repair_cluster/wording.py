"""The text of a repair's plan and summary."""

from __future__ import annotations

import re
from collections.abc import Iterable

from steps.cluster.repair.errant import find_errant
from steps.cluster.repair.plan import SHOWN_CHARACTERS, Kind, Outsider, Plan, Request, describe_gtids
from steps.cluster.repair.state import Survey
from steps.core.report.text import counted, numbered, wrapped

_DESCRIBED_GTIDS = re.compile(r"[\d,]+ transactions? \([^)]*\)")
"""Matches a result of `describe_gtids`."""


def describe_plan(survey: Survey, plan: Plan, archive_note: str, notes: Iterable[str], namespace: str = "") -> str:
    """Describe the members, the actions and the possible losses. A refused plan has reasons instead of actions."""
    lines = wrapped(f"{survey.cluster}: {plan.situation}")
    for pod in survey.pods:
        lines += wrapped(_member(survey, pod), f"  {pod}  ", indent=len(pod) + 4)
    lines += wrapped(f"binlog archive: {archive_note or _archive(survey, plan)}", "  ", indent=4)
    if plan.source and not plan.is_running:
        lines += [f"Start from {plan.source}, which has:", *(f"  {part}" for part in _gtid_lines(survey, plan.source))]
    if plan.refusals:
        choices = [line for choice in plan.choices for line in _choice(survey.cluster, namespace, *choice)]
        return "\n".join([*lines, *_section("Refused:", plan.refusals), *choices, *notes])
    lines += numbered([*(action.text for action in plan.actions), "write through the Router"])
    lines += _section("Spreads to all members:", plan.spreads)
    lines += _section("Could be lost:", plan.losses)
    return "\n".join([*lines, *rebuild_commands(survey.cluster, plan.outsiders, namespace), *notes])


def scope(survey: Survey, plan: Plan) -> list[str]:
    """Return what an approval covers: the source, each loss without its GTIDs, and the members that are kept out.

    The other actions lose no data, and depend on how far the operator has got with its own repair.
    """
    phrases = [f"keeping {action.pod} out of the group" for action in plan.actions if action.kind is Kind.EXCLUDE]
    source = survey.servers.get(plan.source)
    # A running group keeps its data, whichever member is the primary. One that rejects members may be restarted.
    if source and (not plan.is_running or source.rejects_members):
        phrases.append(f"starting from {plan.source}")
    if not plan.is_running:
        phrases += [_DESCRIBED_GTIDS.sub("transactions", each) for each in (*plan.losses, *plan.spreads)]
    return phrases


def describe_result(headline: str, actions: list[str], losses: list[str], commands: list[str]) -> str:
    done = numbered(actions) or ["No action was needed."]
    return "\n".join([*wrapped(headline), *done, *_section("Could be lost:", losses), *commands])


def rebuild_commands(cluster: str, outsiders: Iterable[Outsider], namespace: str = "") -> list[str]:
    """Return the lines that name each member that stays out of the group, and the command that rebuilds it."""
    lines = []
    for each in outsiders:
        accept = f" -p accept={each.accept}" if each.accept else ""
        lines += wrapped(f"{each.pod} stays out: {each.reason}. To replace its data, run:")
        lines.append(_command("rebuild-member", cluster, namespace, f"-p member={each.pod}{accept}"))
    return lines


def _choice(cluster: str, namespace: str, request: Request, plan: Plan) -> list[str]:
    """Describe the result of starting from one server. The command is shown only if it would not be refused."""
    effects = [f"spreads to all members: {each}" for each in plan.spreads]
    effects += [f"not kept: {each}" for each in plan.losses]
    lines = _section(f"With from={request.winner}:", effects)
    if plan.refusals:
        return lines
    accept = " -p accept=unreachable" if request.accept_unreachable else ""
    fenced = f" -p fenced={','.join(sorted(request.fenced))}" if request.fenced else ""
    parameters = f"-p from={request.winner}{accept}{fenced} -p dry-run=false"
    return [*lines, _command("repair-cluster", cluster, namespace, parameters)]


def _command(runbook: str, cluster: str, namespace: str, parameters: str) -> str:
    scope = f" -n {namespace}" if namespace else ""
    return f"  tiphys submit {runbook}{scope} -p cluster={cluster} {parameters} --wait"


def _member(survey: Survey, pod: str) -> str:
    status = survey.servers.get(pod)
    if status is None:
        return f"no response; {survey.pods[pod].detail}"
    parts = [f"{status.state} PRIMARY" if status.is_primary else status.state]
    if status.peers and not status.view.has_quorum:
        parts.append(f"reaches {len(status.peers)} of {len(status.view.group)} members")
    parts.append(counted(len(status.held), "transaction"))
    if unapplied := status.received - status.executed:
        parts.append(f"{len(unapplied):,} of them not applied yet")
    if errant := find_errant(survey, pod):
        parts.append(f"errant: {describe_gtids(errant)}")
    if not status.single_primary:
        parts.append("multi-primary mode")
    parts += [f"replication channel {name!r}" for name in status.channels]
    return ", ".join(parts)


def _gtid_lines(survey: Survey, pod: str) -> list[str]:
    return [
        part if len(part) <= SHOWN_CHARACTERS else f"{part[:SHOWN_CHARACTERS]}..."
        for part in str(survey.servers[pod].held).split(",")
    ]


def _archive(survey: Survey, plan: Plan) -> str:
    if survey.archived is None or not plan.source:
        return counted(len(survey.archived or ()), "transaction")
    if missing := survey.archived - survey.servers[plan.source].held:
        return f"has {describe_gtids(missing)} that {plan.source} lacks"
    return f"has nothing that {plan.source} lacks, but can lag behind"


def _section(title: str, items: Iterable[str]) -> list[str]:
    lines = [line for item in items for line in wrapped(item, "  - ", indent=4)]
    return [title, *lines] if lines else []

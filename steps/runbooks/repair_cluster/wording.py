"""The text of a repair's plan and summary."""

from collections.abc import Iterable

from steps.clients.mysql.gtid import SHOWN_CHARACTERS, describe_gtids
from steps.cluster.operations.repair.errant import find_errant
from steps.cluster.operations.repair.plan import Kind, Outsider, RepairPlan, Request
from steps.cluster.operations.repair.state import Survey
from steps.core.text import counted, numbered, wrapped
from steps.runbooks.repair_cluster.archive import NOT_ENABLED

_AFTER_FORK = (
    "Every standby of this cluster then stops, and may have transactions that the cluster has lost. To replace it, run "
    "backup on this cluster, and then create-standby with a new name. A mirror keeps the old history and copies the "
    "new one, which may not be recoverable before that backup."
)


def describe_plan(survey: Survey, plan: RepairPlan, archive_note: str, notes: Iterable[str]) -> str:
    """Describe the members, the actions and the possible losses. A refused plan has reasons instead of actions."""
    lines = wrapped(f"{survey.cluster}: {plan.situation}")
    for pod in survey.pods:
        lines += wrapped(_member(survey, pod), f"  {pod}  ", indent=len(pod) + 4)
    lines += wrapped(f"binlog archive: {archive_note or _archive(survey, plan)}", "  ", indent=4)
    if plan.source and not plan.is_running:
        lines += [f"Start from {plan.source}, which has:", *(f"  {part}" for part in _gtid_lines(survey, plan.source))]
    fork = [] if archive_note == NOT_ENABLED else _fork_warning(survey, plan)
    if plan.refusals:
        choices = [line for choice in plan.choices for line in _choice(*choice)]
        return "\n".join([*lines, *_section("Refused:", plan.refusals), *choices, *fork, *notes])
    lines += numbered([*(action.text for action in plan.actions), "write through the Router"])
    lines += _section("Spreads to all members:", plan.spreads)
    lines += _section("Could be lost:", plan.losses)
    return "\n".join([*lines, *fork, *describe_outsiders(plan.outsiders), *notes])


def scope(survey: Survey, plan: RepairPlan) -> list[str]:
    """Return what an approval covers: the source, each loss without its GTIDs, and the members that are kept out.

    The other actions lose no data, and depend on how far the operator has got with its own repair.
    """
    phrases = [f"keeping {action.pod} out of the group" for action in plan.actions if action.kind is Kind.EXCLUDE]
    phrases += [f"turning off {name}" for name in survey.lockouts]
    source = survey.servers.get(plan.source)
    # A running group keeps its data, whichever member is the primary. One that rejects members may be restarted.
    if source and (not plan.is_running or source.rejects_members):
        phrases.append(f"starting from {plan.source}")
    if not plan.is_running:
        # If a plan does not state the kinds of its losses, the approval covers only their exact text.
        phrases += plan.loss_kinds or (*plan.losses, *plan.spreads)
    return phrases


def describe_result(headline: str, actions: list[str], losses: list[str], commands: list[str]) -> str:
    done = numbered(actions) or ["No action was needed."]
    return "\n".join([*wrapped(headline), *done, *_section("Could be lost:", losses), *commands])


def describe_outsiders(outsiders: Iterable[Outsider]) -> list[str]:
    return [line for each in outsiders for line in wrapped(f"{each.pod} stays out: {each.reason}.")]


def _choice(request: Request, plan: RepairPlan) -> list[str]:
    """Describe the result of starting from one server."""
    effects = [f"spreads to all members: {each}" for each in plan.spreads]
    return _section(f"With from={request.winner}:", [*effects, *(f"not kept: {each}" for each in plan.losses)])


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
    parts += [f"{name} (turned off once it is ONLINE)" for name in status.later_lockouts]
    parts += [f"replication channel {name!r}" for name in status.channels]
    return ", ".join(parts)


def _gtid_lines(survey: Survey, pod: str) -> list[str]:
    return [
        part if len(part) <= SHOWN_CHARACTERS else f"{part[:SHOWN_CHARACTERS]}..."
        for part in str(survey.servers[pod].held).split(",")
    ]


def _archive(survey: Survey, plan: RepairPlan) -> str:
    if survey.archived is None or not plan.source:
        return counted(len(survey.archived or ()), "transaction")
    if missing := survey.archived - survey.servers[plan.source].held:
        return f"has {describe_gtids(missing)} that {plan.source} lacks"
    return f"has nothing that {plan.source} lacks, but can lag behind"


def _fork_warning(survey: Survey, plan: RepairPlan) -> list[str]:
    """Describe what the end of the binlog history means for a second site, if the repair can cause it."""
    source = survey.servers.get(plan.source)
    loses_archived = source and survey.archived and not source.held.contains(survey.archived)
    if loses_archived:
        return wrapped(f"Archived transactions are lost, so the binlog history ends (a fork). {_AFTER_FORK}", indent=0)
    plans = [plan, *(each for _, each in plan.choices)]
    may_lose_archived = any(each.losses and not each.is_running for each in plans)
    if may_lose_archived:
        return wrapped(f"If a lost transaction was archived, the binlog history ends (a fork). {_AFTER_FORK}", indent=0)
    return []


def _section(title: str, items: Iterable[str]) -> list[str]:
    lines = [line for item in items for line in wrapped(item, "  - ", indent=4)]
    return [title, *lines] if lines else []

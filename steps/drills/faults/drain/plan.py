"""Describes a drain, both as a sentence for the report and as a detailed plan for the dry run."""

import textwrap
from collections.abc import Iterator, Sequence

from steps.clients.s3 import gateway
from steps.cluster.model.labels import DRILLS_LABEL
from steps.cluster.model.policy.settings import SETTINGS
from steps.core.text import DRY_RUN, WIDTH, counted, counted_or_no, join_names
from steps.drills.facts import DrillFacts
from steps.drills.faults.drain.eviction import FINISHED, MARGIN_SECONDS, OWN_STEP, Action, Decision, servers_that_wait
from steps.drills.faults.drain.inventory import DrainOptions, NodeInventory

LABEL = 11
"""Width of the label column in the drain plan."""
FEW = 3
"""Maximum number of pods to list by name in the drain's summary. The rest are only counted."""


def sentence(inventory: NodeInventory, options: DrainOptions, seconds: int, *, hands_over: bool) -> str:
    """Summarize the planned drain in one sentence."""
    switchover = f"switch the primary away from {inventory.member.pod}, then " if hands_over else ""
    cordoned = f"keep the existing cordon on {inventory.node}" if inventory.cordoned else f"cordon {inventory.node}"
    names = [decision.pod for decision in inventory.to_evict[:FEW]]
    if len(inventory.to_evict) > FEW:
        names.append(f"{len(inventory.to_evict) - FEW} more")
    pods = f"{counted(len(inventory.to_evict), 'pod')} ({', '.join(names)})" if names else "no pod"
    return f"{switchover}{cordoned}, evict {pods} within {seconds} s, and restore the node after hold-seconds"


def scope(inventory: NodeInventory) -> list[str]:
    """Return what an approval covers. It names no pod, because pods are replaced and rescheduled at any time."""
    phrases = [f"draining {inventory.node}"]
    if inventory.is_primary:
        phrases.append("a change of the primary")
    for decision in inventory.to_evict:
        if decision.cluster:
            phrases.append(f"evicting a server of {decision.cluster}")
        if decision.why:
            phrases.append(f"evicting a pod in {decision.namespace} that {decision.why}")
    return phrases


def plan(
    facts: DrillFacts,
    inventory: NodeInventory,
    options: DrainOptions,
    seconds: int,
    *,
    hands_over: bool,
    dry_run: bool,
    backups: Sequence[str],
) -> str:
    """Return the detailed plan shown before approval, wrapped to `WIDTH` columns.

    Args:
        seconds: Timeout for all evictions.
        hands_over: Whether a switchover precedes the drain.
        backups: Lines that describe the status of the latest good backup.
    """
    opening = f"{DRY_RUN} Plan:" if dry_run else "Plan:"
    lines = [opening]
    for label, text in _plan_items(facts, inventory, options, seconds, hands_over, backups):
        # Do not break names at hyphens, so that they can be copied.
        wrapped = textwrap.wrap(text, WIDTH - LABEL, break_long_words=False, break_on_hyphens=False)
        lines += [f"{label if number == 0 else '':<{LABEL}}{line}" for number, line in enumerate(wrapped)]
    return "\n".join(lines)


def _plan_items(
    facts: DrillFacts,
    inventory: NodeInventory,
    options: DrainOptions,
    seconds: int,
    hands_over: bool,
    backups: Sequence[str],
) -> Iterator[tuple[str, str]]:
    topology = facts.topology
    yield "node", _node(inventory)
    if hands_over:
        yield "first", f"switch the primary from {inventory.member.pod} to a member on another node"
    if inventory.cordoned:
        yield "cordon", "the node was already cordoned, and stays cordoned after the drill"
    else:
        yield "cordon", "set before the evictions, and removed however the drill ends"
    source = _time_limit_source(options, inventory.decisions)
    yield "evicts", f"{counted_or_no(len(inventory.to_evict), 'pod')} within {seconds} s ({source}):"
    for decision in inventory.to_evict:
        yield "", f"- {decision.namespace}/{decision.pod}: {_describe_eviction(inventory, decision)}"
        if decision.pod.startswith(f"{gateway.NAME}-"):
            yield "warning", "that pod serves a backup volume; backups, archiving and reports fail until it runs again"
    yield from (("triggers", text) for text in inventory.event_pods)
    yield from _skipped_pods(inventory)
    for budget in inventory.budgets:
        budget_text = (
            f"{budget.name} currently allows {counted_or_no(budget.allowed, 'disruption')} and covers "
            f"{counted_or_no(len(budget.pods), 'pod')} on this node"
        )
        if budget.allowed == 0:
            budget_text += "; unless that changes, its pods are not evicted and the drill is INVALID"
        yield "budget", budget_text
    if not inventory.budgets:
        yield "budget", "no PodDisruptionBudget covers these pods"
    yield "elsewhere", _other_nodes(inventory)
    remaining = topology.expected - len(inventory.servers)
    quorum = topology.expected // 2 + 1
    yield "quorum", f"{remaining} of {counted(topology.expected, 'server')} remain; quorum requires {quorum}"
    yield "routers", f"{facts.routers_ready - len(inventory.routers)} of {facts.routers_wanted} remain; all are ready"
    for text in backups:
        yield "backup", text
    if facts.production:
        yield "approval", "required, because the cluster is labelled tiphys.dev/environment=production"
    yield "checked", f"the cluster allows drills ({DRILLS_LABEL}=allowed)"
    yield "", f"the kill switch (ConfigMap {SETTINGS}) allows drills"
    yield "", f"the group is fully ONLINE ({topology.summary()})"
    yield "", "no other run holds the cluster lock or has cordoned the node"
    yield "", "this drill's service account has all required permissions"


def _node(inventory: NodeInventory) -> str:
    contents = [f"the primary {inventory.member.pod}"] if inventory.is_primary else []
    contents += [
        f"server {pod}" for pod in inventory.servers if not (inventory.is_primary and pod == inventory.member.pod)
    ]
    contents += [f"Router {pod}" for pod in inventory.routers]
    target = f"Router {inventory.router}" if inventory.router else inventory.member.pod
    return f"{inventory.node}, which runs {', '.join(contents)}; the target is {target}"


def _time_limit_source(options: DrainOptions, decisions: Sequence[Decision]) -> str:
    if options.eviction_seconds:
        return "set by eviction-seconds"
    rejoin = ", plus time for another server to rejoin" if servers_that_wait(decisions) else ""
    return f"twice the longest grace period plus {MARGIN_SECONDS} s{rejoin}"


def _describe_eviction(inventory: NodeInventory, decision: Decision) -> str:
    """Describe a pod's eviction, and whether the pod can be rescheduled on another node."""
    parts = [f"grace period {decision.seconds} s"]
    if step := inventory.steps.get(decision.uid):
        parts.insert(0, step)
    if decision.why:
        parts.append(decision.why)
    budgets = [budget for budget in inventory.budgets if decision.uid in budget.pods]
    if budgets:
        parts.append("budget " + " and ".join(budget.name.partition("/")[2] for budget in budgets))
    if claims := inventory.unmovable_claims.get(decision.uid):
        parts.append(
            f"its volume ({', '.join(claims)}) is bound to this node, so it stays Pending until the node is uncordoned"
        )
    elif not inventory.alternative_nodes.get(decision.uid, inventory.open_nodes):
        parts.append("no other node can run it, so it stays Pending until the node is uncordoned")
    return ", ".join(parts)


def _skipped_pods(inventory: NodeInventory) -> Iterator[tuple[str, str]]:
    skipped = [decision for decision in inventory.decisions if decision.action is Action.SKIP]
    lines = [
        f"- {decision.namespace}/{decision.pod}: {decision.why}"
        for decision in skipped
        if decision.why not in (FINISHED, OWN_STEP)
    ]
    # Count finished pods instead of listing them, because earlier runs may have left many.
    if finished := sum(decision.why == FINISHED for decision in skipped):
        lines.append(f"- {counted(finished, 'finished pod')}")
    if lines:
        yield "leaves", "these pods in place, as any drain does:"
        yield from (("", text) for text in lines)


def _other_nodes(inventory: NodeInventory) -> str:
    if not inventory.open_nodes:
        return "no other node is schedulable, so evicted pods wait until the node is uncordoned"
    names = join_names(inventory.open_nodes, 6)
    return f"{names} {'is' if len(inventory.open_nodes) == 1 else 'are'} schedulable (free capacity was not checked)"

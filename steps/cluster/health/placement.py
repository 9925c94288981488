"""Health checks for node placement, PodDisruptionBudgets, stale locks, role labels and Router versions."""

import math
from collections import defaultdict
from dataclasses import replace
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import last_change, name_of
from steps.clients.kube.scheduling import selector_matches
from steps.clients.mysql.version import parse_version, series_of, version_or_zero
from steps.cluster.health.finding import OK, WARNING, Finding, unknown
from steps.cluster.locks import multi_primary as multi_primary_note
from steps.cluster.locks.record import REAP_NOW
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.state.facts.values import Placement
from steps.cluster.state.topology import Topology

ROLE_LABEL = "mysql.oracle.com/cluster-role"
LABELS_SECONDS = 1200.0
"""Time after a failover during which role labels may be out of date.

Operator 9.1.0-2.2.2 was observed to update the labels up to 1000 s late, because its group monitor can block for that
long in a single `select` call.
"""


def judge_spread(placement: Placement, topology: Topology) -> list[Finding]:
    """Warn about nodes that run more than one server."""
    pods_by_node: dict[str, list[str]] = defaultdict(list)
    for pod in placement.servers:
        if node := (pod.get("spec") or {}).get("nodeName"):
            pods_by_node[str(node)].append(name_of(pod))
    findings = []
    for node, pods in sorted(pods_by_node.items()):
        if len(pods) < 2:
            continue
        remaining = topology.expected - len(pods)
        loss = "its quorum" if remaining < topology.expected // 2 + 1 else f"{len(pods)} members at once"
        findings.append(
            Finding(
                "spread",
                WARNING,
                f"{' and '.join(pods)} are on the same node, {node}",
                f"if that node fails, the cluster loses {loss}",
                "add a node or free up capacity on another one, then delete one of these pods, secondaries first",
            )
        )
    if len(placement.servers) > 1 and not findings:
        findings.append(Finding("spread", OK, f"{len(pods_by_node)} nodes for {len(placement.servers)} servers"))
    return findings


def judge_budget(placement: Placement, topology: Topology) -> list[Finding]:
    """Check the PodDisruptionBudget that protects the quorum during node drains."""
    if placement.budgets is None:
        return [unknown("disruption budget", placement.read_error, "kubectl get pdb", needs_namespace=True)]
    if not placement.servers or topology.expected < 2:
        return []
    matching = [
        budget
        for budget in placement.budgets
        if any(selector_matches(budget["spec"].get("selector") or {}, Meta(pod).labels) for pod in placement.servers)
    ]
    if not matching:
        impact = "draining nodes can evict all servers at once"
        advice = "check the operator's log to see why CLUSTER-pdb is missing; until it exists, drain one node at a time"
        return [Finding("disruption budget", WARNING, "no PodDisruptionBudget covers the servers", impact, advice)]
    findings, servers = [], topology.expected
    if len(matching) > 1:
        summary = (
            f"{len(matching)} PodDisruptionBudgets cover the servers: "
            f"{', '.join(name_of(budget) for budget in matching)}"
        )
        impact = (
            "Kubernetes refuses to evict a pod that has more than one budget, so the servers' nodes cannot be drained"
        )
        findings.append(
            Finding("disruption budget", WARNING, summary, impact, "delete the budget that the operator did not create")
        )
    for budget in matching:
        allowed, spare = _allowed_evictions(budget, servers), (servers - 1) // 2
        summary = f"{name_of(budget)} allows {allowed} of {servers} servers to be evicted"
        if allowed == 0:
            impact, advice = "nodes that run a server cannot be drained", "set the budget's maxUnavailable to 1"
            findings.append(Finding("disruption budget", WARNING, summary, impact, advice))
        elif allowed > spare > 0:
            impact, advice = "draining nodes can cause a loss of quorum", "set the budget's maxUnavailable to 1"
            findings.append(Finding("disruption budget", WARNING, summary, impact, advice))
        elif len(matching) == 1:
            findings.append(Finding("disruption budget", OK, summary))
    return findings


def _allowed_evictions(budget: Object, servers: int) -> int:
    spec: dict[str, Any] = budget["spec"]
    if spec.get("minAvailable") is not None:
        return max(0, servers - _resolve_count(spec["minAvailable"], servers))
    return min(servers, _resolve_count(spec.get("maxUnavailable", 0), servers))


def _resolve_count(value: Any, servers: int) -> int:
    text = str(value)
    return math.ceil(servers * int(text[:-1]) / 100) if text.endswith("%") else int(text)


def judge_notes(placement: Placement, multi_primary: bool = False) -> list[Finding]:
    """Report the locks held by drills and runbooks, and warn about stale locks.

    Args:
        multi_primary: Whether the group is in multi-primary mode, whose lock intentionally outlives the run.
    """
    findings = []
    for note in placement.notes:
        owner = note.workflow or "an unknown workflow"
        summary = f"lock for {note.what or 'an unknown operation'} by {owner} on {note.where}, {note.state}"
        if not note.over or (multi_primary and note.what == multi_primary_note.NAME):
            findings.append(Finding("notes", OK, f"{summary}, since {note.since}"))
            continue
        findings.append(
            Finding(
                "notes",
                WARNING,
                f"stale {summary}",
                "no drill or runbook can start while the lock exists, and the changes of its run may not have been "
                "undone",
                advice=[replace(REAP_NOW, reason=f"The run {owner} has left a lock. This finishes its rollback now.")],
            )
        )
    return findings or [Finding("notes", OK, "no drill or runbook holds a lock")]


def judge_cordons(placement: Placement) -> list[Finding]:
    """Warn about server nodes that were cordoned by something other than a drill."""
    if placement.cordoned is None:
        return [unknown("cordoned nodes", placement.read_error, "kubectl get nodes")]
    foreign = sorted(node for node, note in placement.cordoned.items() if note is None)
    if not foreign:
        return []
    impact = "if the server stops and its volume is bound to this node, it cannot be scheduled again"
    return [
        Finding(
            "cordoned nodes",
            WARNING,
            f"{node} is cordoned and runs a server",
            impact,
            f"run kubectl uncordon {node}, or drain the node",
        )
        for node in foreign
    ]


def judge_labels(placement: Placement, topology: Topology) -> list[Finding]:
    """Compare the pods' role labels with the members' actual roles.

    The check is skipped if a server restarted recently, because the operator may not have updated the labels yet.
    """
    changes = [changed for pod in placement.servers if (changed := last_change(pod, SERVER_CONTAINER))]
    is_recent = any((placement.at - changed).total_seconds() < LABELS_SECONDS for changed in changes)
    if topology.primary is None or is_recent:
        return []
    mismatches = []
    for pod in placement.servers:
        member = topology.member_in_pod(name_of(pod))
        label = Meta(pod).labels.get(ROLE_LABEL)
        if member is not None and label is not None and label != member.role:
            mismatches.append(f"{name_of(pod)} is labelled {label} but is {member.role or member.state}")
    if not mismatches:
        return []
    impact = "tools that select the primary by label find the wrong pod"
    advice = "check the operator's pod, and rely on the roles that the members report"
    return [Finding("role labels", WARNING, "; ".join(mismatches), impact, advice)]


def judge_router_versions(placement: Placement, topology: Topology) -> list[Finding]:
    """Warn if the Routers run different versions or are older than the servers."""
    tags = {name_of(pod): version for pod in placement.routers if (version := _version(pod))}
    servers = sorted({member.version for member in topology.members}, key=version_or_zero)
    if not tags or not servers:
        return []
    versions = ", ".join(f"{pod} {tag}" for pod, tag in sorted(tags.items()))
    if len(set(tags.values())) > 1:
        impact, advice = "mixed versions are expected only during an upgrade", "finish the upgrade with upgrade-cluster"
        return [Finding("router versions", WARNING, f"Routers differ: {versions}", impact, advice)]
    if series_of(next(iter(tags.values()))) < series_of(servers[-1]):
        impact = "a Router must be at least as new as the servers that it routes to"
        advice = "run upgrade-cluster, which upgrades the Routers first"
        return [Finding("router versions", WARNING, f"{versions}; servers {servers[-1]}", impact, advice)]
    return [Finding("router versions", OK, f"{next(iter(tags.values()))}, servers {servers[-1]}")]


def _version(pod: Object) -> str:
    for container in (pod.get("spec") or {}).get("containers") or []:
        tag = str(container.get("image", "")).rpartition(":")[2]
        if "router" in str(container.get("image", "")) and parse_version(tag):
            return tag
    return ""

"""Reads a run's steps, their order and their state from the Workflow status."""

import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import zip_longest

from steps.clients.kube import workflows
from steps.clients.kube.api import Object
from steps.clients.kube.failures import NOTIFY, OUT_OF_MEMORY, describe, failure_of, failures_of, is_generic
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import FAILED, OVER, is_paused, nodes_of, supplied_parameters, suspended_nodes
from steps.core import timestamps

_CHILD_FAILED = re.compile(r"child '(.+)' failed")


@dataclass(frozen=True)
class Row:
    """One step of a run.

    Attributes:
        id: ID of the workflow node.
        depth: Nesting level. The entrypoint and the exit handler have 0.
        phase: Argo's phase, or "Suspended" if the step is waiting for input.
        message: Argo's message in readable form, or "". For a suspended step, the command that resumes the run.
        seconds: Duration so far, or None if the step has not started.
        pod: Pod name of the latest attempt, or "".
        tries: Number of attempts.
        at: End time, or start time if the step is still running, or None.
        is_external: Whether Kubernetes or Argo ended the step or never started it, so that its log lacks the cause.
    """

    id: str
    depth: int
    name: str
    phase: str
    message: str
    seconds: float | None
    pod: str
    tries: int
    at: datetime | None = None
    is_external: bool = False


def phase_of(workflow: Object) -> str:
    """Return a run's phase, or "Pending" if the controller has not processed it yet."""
    return workflows.phase_of(workflow) or "Pending"


def rows(workflow: Object, now: datetime | None = None) -> list[Row]:
    """Return a run's steps in start order, with each step following its parent."""
    nodes = nodes_of(workflow)
    now = now or datetime.now(UTC)
    attempts = {child for node in nodes.values() for child in _attempts(nodes, node)}
    shown = [node for key, node in nodes.items() if node.get("type") != "StepGroup" and key not in attempts]
    # Hide the `record-metrics` nodes. The hourly check has one per cluster, and they only emit metrics.
    shown = [node for node in shown if node.get("templateName") != "record-metrics"]
    order = positions(nodes)
    shown.sort(key=lambda node: (node.get("startedAt") or "9", order[node["id"]]))
    lock_levels = _lock_levels(workflow)
    steps: list[Row] = []

    def add(parents: set[str], depth: int) -> None:
        for node in shown:
            if (node.get("boundaryID") or "") in parents and node["id"] not in parents:
                # A template that only takes a lock has a row only until its step starts.
                is_lock = node.get("templateName") in lock_levels
                is_hidden = is_lock and bool(node.get("children") or node.get("phase") == "Succeeded")
                if not is_hidden:
                    steps.append(_row(workflow, nodes, node, depth, now))
                # Retry attempts have no rows, so the children of an attempt are listed directly under the retried step.
                add({node["id"], *attempts.intersection(node.get("children") or [])}, depth + (not is_hidden))

    add({""}, 0)
    return steps


def _lock_levels(workflow: Object) -> set[str]:
    """Return the names of the run's templates that only wait for a lock. Their nodes' names depend on the release."""
    spec = (workflow.get("status") or {}).get("storedWorkflowTemplateSpec") or workflow.get("spec") or {}
    locking = [each["name"] for each in spec.get("templates") or [] if each.get("synchronization") and "steps" in each]
    return {"wait-for-repairs", *(name for name in locking if name.endswith(("-run", "-slot", "-lock")))}


def working_steps(workflow: Object, steps: list[Row]) -> list[Row]:
    """Return, as a flat list, the `rows` that do work, wait or fail. Groups, skipped steps and hooks are omitted."""
    working = []
    for row, following in zip_longest(steps, steps[1:]):
        is_group = following is not None and following.depth > row.depth and not row.pod
        is_skipped = row.phase in ("Skipped", "Omitted")
        is_quiet = row.name in (NOTIFY, "onExit") and row.phase not in FAILED
        if not (is_group or is_skipped or is_quiet):
            working.append(replace(row, depth=int(row.name != name_of(workflow))))
    return working


def pod_name(workflow: Object, node: Object) -> str:
    """Return the name that Argo gives a node's pod, or "" if the node has no pod."""
    if node.get("type") != "Pod":
        return ""
    name, identity = name_of(workflow), str(node["id"])
    name_format = Meta(workflow).annotations.get("workflows.argoproj.io/pod-name-format")
    if identity == name or name_format == "v1":
        return identity
    template = node["templateRef"]["template"] if "templateRef" in node else node.get("templateName", "")
    return f"{name}-{template}-{identity.rpartition('-')[2]}"


def _attempts(nodes: dict[str, Object], node: Object) -> list[str]:
    """Return the IDs of a Retry node's attempts. Its children also include its hooks, such as the notification."""
    if node.get("type") != "Retry":
        return []
    hooks = (f"{node.get('name')}.hooks.", f"{node.get('name')}.onExit")
    return [key for key in node.get("children") or [] if not str(nodes.get(key, {}).get("name")).startswith(hooks)]


def _row(workflow: Object, nodes: dict[str, Object], node: Object, depth: int, now: datetime) -> Row:
    phase, last, tries = str(node.get("phase") or "Pending"), node, 1
    if attempts := _attempts(nodes, node):
        tries = len(attempts)
        last = next((nodes[key] for key in reversed(attempts) if key in nodes), node)
        if phase == "Pending" and not workflows.is_pending(node):
            phase = "Running"
    if last.get("type") == "Suspend" and last.get("phase") == "Running":
        phase = "Suspended"
    message = str(node.get("message") or (last.get("message") if phase not in ("Succeeded",) else "") or "")
    if phase == "Failed" and last.get("phase") == "Succeeded":
        # After a run is stopped, Argo 4.1 marks a Retry node as failed even if its attempt succeeded.
        phase, message = "Succeeded", ""
    is_external = False
    if phase in FAILED and (is_generic(message) or message == last.get("message")):
        failure = failure_of(last)
        is_external = failure.code is None or failure.reason == OUT_OF_MEMORY
        message = (failure.reason if is_external else str(last.get("message"))) or message
    if phase == "Suspended":
        message = waits_for(workflow)
    start, end = timestamps.parse_time(node.get("startedAt")), timestamps.parse_time(node.get("finishedAt"))
    return Row(
        id=node["id"],
        depth=depth,
        name=step_name(workflow, node),
        phase=phase,
        message=readable_message(workflow, message),
        seconds=((end or now) - start).total_seconds() if start else None,
        pod=pod_name(workflow, last),
        tries=tries,
        at=end or start,
        is_external=is_external and bool(message),
    )


def cause_of(workflow: Object) -> str:
    """Return why a run failed or why one of its pods has not started, or "" if neither applies."""
    nodes = nodes_of(workflow).values()
    if phase_of(workflow) in FAILED:
        template = ((workflow.get("spec") or {}).get("workflowTemplateRef") or {}).get("name") or ""
        message = str(workflow["status"].get("message") or "")
        return describe(failures_of(nodes), template.removesuffix("-once")) or readable_message(workflow, message)
    waiting = [str(node.get("message") or "") for node in nodes if node.get("phase") == "Pending"]
    return next((text for text in waiting if text not in ("", "PodInitializing", "ContainerCreating")), "")


def readable_message(workflow: Object, message: str) -> str:
    """Rewrite Argo's messages about skipped steps and failed children in readable form."""
    if message.startswith("when '") and message.endswith("evaluated false"):
        return "not needed"
    if match := _CHILD_FAILED.fullmatch(message):
        child = nodes_of(workflow).get(match[1])
        return f"{step_name(workflow, child)} failed" if child else message
    return message


def positions(nodes: dict[str, Object]) -> dict[str, int]:
    """Return each node's position in the order in which the steps are defined.

    The Workflow status sorts nodes by ID, not in definition order. Sorting by start time would not work either, because
    start times are in whole seconds and fast steps often start in the same second.
    """
    children = {child for node in nodes.values() for child in node.get("children") or []}
    # The roots are the entrypoint and the exit handler. Sort the exit handler last.
    roots = [key for key in nodes if key not in children]
    roots.sort(key=lambda key: (str(nodes[key].get("displayName")).endswith(".onExit"), str(nodes[key].get("name"))))
    order: dict[str, int] = {}
    stack = list(reversed(roots))
    while stack:
        key = stack.pop()
        if key in nodes and key not in order:
            order[key] = len(order)
            stack.extend(reversed(nodes[key].get("children") or []))
    return order | {key: len(order) for key in nodes if key not in order}


def waits_for(workflow: Object) -> str:
    """Return a message with the command that resumes a suspended run, or "" if the run is not suspended."""
    nodes = suspended_nodes(workflow)
    if phase_of(workflow) in OVER or not nodes and not is_paused(workflow):
        return ""
    inputs = {name: allowed for node in nodes.values() for name, allowed in supplied_parameters(node).items()}
    arguments = "".join(f" -p {name}={'|'.join(allowed) or '...'}" for name, allowed in inputs.items())
    scope = f" -n {namespace}" if (namespace := Meta(workflow).namespace) else ""
    return f"waits for input: tiphys resume {name_of(workflow)}{scope}{arguments}"


def step_name(workflow: Object, node: Object) -> str:
    """Return a node's display name, without its prefixes or the "(0)" of a first attempt."""
    name = str(node.get("displayName") or node.get("name") or node["id"])
    return name.removeprefix(f"{name_of(workflow)}.").removeprefix(workflows.MAY_ONLY_PLAN).removesuffix("(0)")


def seconds_of(workflow: Object, now: datetime | None = None) -> float | None:
    """Return a run's duration so far in seconds, or None if it has not started."""
    status = workflow.get("status") or {}
    start, end = timestamps.parse_time(status.get("startedAt")), timestamps.parse_time(status.get("finishedAt"))
    return ((end or now or datetime.now(UTC)) - start).total_seconds() if start else None


def compact_duration(seconds: float | None) -> str:
    """Format a duration compactly, such as 12s, 3m05s, 1h02m or 4d."""
    if seconds is None:
        return ""
    whole = int(max(seconds, 0))
    if whole < 60:
        return f"{whole}s"
    if whole < 3600:
        return f"{whole // 60}m{whole % 60:02}s"
    return f"{whole // 3600}h{whole % 3600 // 60:02}m" if whole < 172800 else f"{whole // 86400}d"

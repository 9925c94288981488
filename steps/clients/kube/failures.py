"""Finds the cause of a failed run in its nodes.

A run's own message rarely has the cause. Argo replaces it with "No more retries left" or "child 'ID' failed" at each
level above the pod (`processNodeRetries` and `executeStepGroup` in workflow/controller).
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from steps.clients.kube.api import Object
from steps.clients.kube.workflows import FAILED, nodes_of, outputs_of, phase_of
from steps.core import advice

NOTIFY = "tiphys-notify"
"""Name of the notification template in every WorkflowTemplate."""

OUT_OF_MEMORY = "The step ran out of memory (OOMKilled)."

_EXIT = re.compile(r"(?:main: )?(\w+) \(exit code (\d+)\)(?:: (.*))?", re.DOTALL)
_DEADLINES = ("Pod was active on the node longer than the specified deadline", "Step exceeded its deadline")
_GENERIC = re.compile(r"child '.+' failed|No more retries left|retryStrategy\..*|retry exceeded workflow deadline.*|")


@dataclass(frozen=True)
class Failure:
    """A failed step. The exit code is None if its container did not run. `next` is its output of that name."""

    step: str
    code: int | None
    reason: str
    next: str = field(default="", compare=False)


def is_generic(message: str) -> bool:
    """Return whether a node's message is empty or only says that a node below it failed."""
    return bool(_GENERIC.fullmatch(message))


def failure_of(node: Object) -> Failure:
    """Interpret the message of a failed node (`inferFailedReason` in workflow/controller/operator.go)."""
    step, text = str(node.get("templateName") or ""), str(node.get("message") or "")
    if match := _EXIT.fullmatch(text):
        reason = OUT_OF_MEMORY if match[1] == "OOMKilled" else match[3] or f"Exit code {match[2]}."
        outputs = {each["name"]: each.get("value") for each in (node.get("outputs") or {}).get("parameters") or []}
        return Failure(step, int(match[2]), reason, outputs.get(advice.NEXT) or "")
    if text in _DEADLINES and node.get("type") == "Pod":
        # The deadline's message replaces the reason why a pod was pending, such as an image that cannot be pulled.
        text += ". If the step has no log, its pod did not start; `tiphys doctor` checks the image and quotas."
    return Failure(step, None, text)


def failures_of(nodes: Iterable[Object]) -> list[Failure]:
    """Return the steps whose last attempt failed, in start order, without those that send notifications.

    If no pod failed, return Argo's own errors instead, such as a reference that it could not resolve.
    """
    own = [node for node in nodes if NOTIFY not in str(node.get("templateName"))]
    own.sort(key=lambda node: (str(node.get("startedAt") or ""), len(str(node.get("name"))), str(node.get("name"))))
    last = {re.sub(r"\(\d+\)$", "", str(node.get("name"))): node for node in own if node.get("type") == "Pod"}
    if pods := [failure_of(node) for node in last.values() if node.get("phase") in FAILED]:
        return pods
    errors = [failure_of(node) for node in own if node.get("phase") in FAILED]
    # Argo copies an error to the enclosing nodes, so keep only the innermost node with each message.
    return list({error.reason: error for error in errors if not is_generic(error.reason)}.values())


def next_of(workflow: Object, phase: str = "") -> list[advice.Advice]:
    """Return what to do after a run. If a pod has vanished, the run's output is missing or is an earlier step's."""
    if (phase or phase_of(workflow)) not in FAILED:
        return advice.loads(outputs_of(workflow).get(advice.NEXT, ""))
    failures = failures_of(nodes_of(workflow).values())
    given = [entry for each in failures for entry in advice.loads(each.next)]
    if (workflow.get("status") or {}).get("offloadNodeStatusVersion"):
        given = advice.loads(outputs_of(workflow).get(advice.NEXT, ""))
    arguments = ((workflow.get("spec") or {}).get("arguments") or {}).get("parameters") or []
    cluster = next((str(each.get("value") or "") for each in arguments if each["name"] == "cluster"), "")
    fallback = advice.check_cluster(cluster if re.fullmatch("[a-z0-9-]+", cluster) else "")
    # A step that was killed or has crashed gives no reason of its own, but Argo knows one.
    cause = describe(failures, "") or fallback.reason
    entries = advice.ranked(given) or [fallback]
    return [replace(each, reason=cause, generic=True) if each.reason == fallback.reason else each for each in entries]


def describe(failures: Iterable[Failure], runbook: str) -> str:
    """Join the reasons of `failures`. Each starts with its step's name, unless that is the name of the runbook."""
    return " ".join(
        f"{item.step}: {item.reason}" if item.step not in ("", runbook) else item.reason for item in failures
    )

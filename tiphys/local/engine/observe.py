"""Updates node phases and outputs from pods, and stops pods as needed. Modelled on Argo's podReconciliation."""

import json
from contextlib import suppress
from datetime import timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.pods import has_condition
from steps.core.timestamps import require_time
from tiphys.local.engine.execute import fill_supplied, workflow_deadline
from tiphys.local.engine.model import OUTPUTS, PodView, SpecError, fulfilled, text_of
from tiphys.local.engine.run import Run

DEADLINE_MARGIN = timedelta(seconds=2)
"""Time that the kubelet gets to terminate a pod whose deadline has passed. The engine then stops the pod."""


def observe(run: Run) -> None:
    """Update the nodes from their pods, and stop the pods affected by a shutdown or deadline."""
    for node in list(run.nodes.values()):
        if node["type"] == "Suspend" and fulfilled(node):
            _after_resume(run, node)
        if node["type"] != "Pod":
            continue
        view = run.pods.get(node["id"])
        if fulfilled(node):
            _clean_up_pod(run, node, view)
        elif view is not None:
            _update_from_pod(run, node, view)
            if not fulfilled(node):
                _enforce_limits(run, node, view)
        elif node["phase"] == "Running":
            run.mark(node, "Error", "pod deleted")
    _fail_waiting_nodes(run)


def _after_resume(run: Run, node: Object) -> None:
    """Set the finish time of a resumed Suspend node, and apply defaults to the outputs that were not supplied."""
    if node["phase"] == "Succeeded" and not node.get("finishedAt"):
        run.mark(node, "Succeeded")
        with suppress(SpecError):  # If an output has no default, leave it unset instead of failing.
            fill_supplied(node)
    run.export(node)


def settled(run: Run) -> bool:
    """Return whether all of the workflow's pods have finished and their outputs have been collected."""
    return all(view.finished and view.collected is not None for view in run.pods.values())


def _clean_up_pod(run: Run, node: Object, view: PodView | None) -> None:
    """Stop a node's pod and store its outputs. The node has already failed because of a shutdown or deadline."""
    if view is None:
        return
    if not view.finished:
        if not view.deleted:
            run.stop.append(view.pod["metadata"]["name"])
    elif view.collected is not None and "outputs" not in node:
        _store_outputs(run, node, view)


def _update_from_pod(run: Run, node: Object, view: PodView) -> None:
    status = view.pod.get("status") or {}
    if status.get("podIP"):
        node["podIP"] = status["podIP"]
    if host := (view.pod.get("spec") or {}).get("nodeName"):
        node["hostNodeName"] = host
    if view.finished:
        if view.collected is None:
            if view.blocked_reason:
                run.mark(node, node["phase"], view.blocked_reason)
            return
        _store_outputs(run, node, view)
        phase, message = end_of(view)
        if phase == "Succeeded" and view.collected.problem:
            phase, message = "Error", view.collected.problem
        run.mark(node, phase, message)
    elif view.phase == "Running":
        run.mark(node, "Running", "")
    else:
        run.mark(node, node["phase"] if node["phase"] == "Running" else "Pending", _pending_reason(view))


def _pending_reason(view: PodView) -> str:
    waiting = (view.main.get("state") or {}).get("waiting") or {}
    if waiting.get("reason"):
        return ": ".join(part for part in (waiting["reason"], waiting.get("message", "")) if part)
    for condition in (view.pod.get("status") or {}).get("conditions") or []:
        if condition.get("type") == "PodScheduled" and condition.get("status") == "False":
            return f"{condition.get('reason', 'Unschedulable')}: {condition.get('message', '')}"
    return ""


def end_of(view: PodView) -> tuple[str, str]:
    """Return the node phase and message for a finished pod.

    As in Argo, the phase is Error if the pod was deleted before it finished, regardless of its exit code. Such a node
    is retried only with the retry policy `OnError` or `Always`, or with a retry expression.
    """
    status = view.pod.get("status") or {}
    terminated = (view.main.get("state") or {}).get("terminated") or {}
    if view.phase == "Succeeded":
        return "Succeeded", ""
    if view.deleted and not _ended_before_deletion(view, terminated):
        return "Error", "pod deleted"
    if status.get("message"):
        return "Failed", str(status["message"])
    waiting = (view.main.get("state") or {}).get("waiting")
    if waiting:
        reason, message = waiting.get("reason", ""), waiting.get("message", "")
        return "Error", f"Pod failed before main container starts due to {reason}: {message}"
    if not terminated:
        return "Failed", (
            "the pod failed, but its main container has no terminated state: "
            f"{status.get('reason') or 'no reason given'}"
        )
    message = f"main: {terminated.get('reason') or 'Error'} (exit code {terminated.get('exitCode')})"
    if reason := terminated.get("message") or (view.collected and view.collected.reason):
        message = f"{message}: {reason}"
    return "Failed", message


def _ended_before_deletion(view: PodView, terminated: Object) -> bool:
    meta = view.pod["metadata"]
    if not terminated.get("finishedAt"):
        return False
    grace = timedelta(seconds=int(meta.get("deletionGracePeriodSeconds") or 0))
    return require_time(terminated["finishedAt"]) < require_time(meta["deletionTimestamp"]) - grace


def _store_outputs(run: Run, node: Object, view: PodView) -> None:
    """Store the collected outputs in the node and export any global outputs, even if the pod failed."""
    assert view.collected is not None
    declared = json.loads((view.pod["metadata"].get("annotations") or {}).get(OUTPUTS) or "{}")
    outputs: Object = {}
    parameters = []
    for item in declared.get("parameters") or []:
        value = view.collected.parameters.get(item["name"], (item.get("valueFrom") or {}).get("default"))
        parameters.append(item if value is None else {**item, "value": text_of(value)})
    if parameters:
        outputs["parameters"] = parameters
    if view.collected.artifacts:
        outputs["artifacts"] = list(view.collected.artifacts)
    terminated = (view.main.get("state") or {}).get("terminated") or {}
    if "exitCode" in terminated:
        outputs["exitCode"] = str(terminated["exitCode"])
    node["outputs"] = outputs
    run.export(node)


def _enforce_limits(run: Run, node: Object, view: PodView) -> None:
    """Stop a running pod if the workflow is shutting down or a deadline has passed."""
    if view.finished:
        return
    name, on_exit = view.pod["metadata"]["name"], run.in_exit_handler(node)
    deadline = workflow_deadline(run)
    if not run.may_execute(on_exit):
        run.stop.append(name)
        run.mark(node, "Failed", f"workflow shutdown with strategy:  {run.shutdown}")
        return
    if deadline is not None and not on_exit:
        if run.now >= deadline:
            run.stop.append(name)
            run.mark(node, "Failed", "Step exceeded its deadline")
            return
        run.wake_at(deadline)
    seconds = (view.pod.get("spec") or {}).get("activeDeadlineSeconds")
    started = (view.pod.get("status") or {}).get("startTime")
    # Argo leaves a pod's own deadline to the kubelet, so it has no effect on a lost node.
    is_lost = has_condition(view.pod, "ContainersReady") and not has_condition(view.pod, "Ready")
    if seconds is not None and started and not is_lost:
        end = require_time(started) + timedelta(seconds=int(seconds)) + DEADLINE_MARGIN
        if run.now >= end:
            run.stop.append(name)
            run.mark(node, "Failed", "Pod was active on the node longer than the specified deadline")
        else:
            run.wake_at(end)


def _fail_waiting_nodes(run: Run) -> None:
    """Fail the nodes that are suspended or waiting for a lock, if the workflow is shutting down or has timed out."""
    deadline = workflow_deadline(run)
    expired = deadline is not None and run.now >= deadline
    for node in list(run.nodes.values()):
        if fulfilled(node):
            continue
        on_exit = run.in_exit_handler(node)
        is_waiting = "waiting" in (node.get("synchronizationStatus") or {})
        if not run.may_execute(on_exit) and (node["type"] == "Suspend" or is_waiting):
            run.mark(node, "Failed", f"Stopped with strategy '{run.shutdown}'")
        elif expired and not on_exit and (node["type"] == "Suspend" or is_waiting):
            run.mark(node, "Failed", "Step exceeded its deadline")

"""Pure functions for inspecting and resuming Argo Workflow objects."""

import base64
import gzip
import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

lazy import brotli
lazy import zstandard

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.core.errors import BadParameters
from steps.core.outputs import INTERNAL_PREFIX
from steps.core.timestamps import format_time

OVER = ("Succeeded", "Failed", "Error")
"""Phases of a workflow that has ended."""

FAILED = ("Failed", "Error")
"""Phases of a failed workflow, including one in which only the exit handler failed."""

MAY_ONLY_PLAN = "plan-or-"
"""Prefix of the name of a step that makes its change, or ends after its plan if the cluster needs an approval."""

NOT_COMPLETED = "workflows.argoproj.io/completed!=true"
"""Label selector that also matches the runs that Argo's controller has not seen yet."""

WORKFLOW_LABEL = "workflows.argoproj.io/workflow"
"""Label with the name of a pod's Workflow."""

CRON_LABEL = "workflows.argoproj.io/cron-workflow"
"""Label with the name of the CronWorkflow that started a run."""

INSTANCE_LABEL = "workflows.argoproj.io/controller-instanceid"
"""Label that assigns a Workflow to the Argo controller with that instance ID.

A controller without an instance ID runs only Workflows that lack the label.
"""


def instance_labels(source: Object | None) -> dict[str, str]:
    """Return the instance ID label of `source` (a template, schedule or run), if it has one.

    A new run with this label is handled by the same Argo controller as `source`.
    """
    labels = Meta(source or {}).labels
    return {INSTANCE_LABEL: labels[INSTANCE_LABEL]} if INSTANCE_LABEL in labels else {}


def shutdown_of(workflow: Object) -> str:
    """Return ``Stop`` or ``Terminate`` if a run was asked to end, or else an empty string."""
    return shutdown_by_action(workflow) or str((workflow.get("spec") or {}).get("shutdown") or "")


def shutdown_by_action(workflow: Object) -> str:
    """Return the shutdown that a WorkflowAction of Argo 4.2 has requested. It overrides `spec.shutdown`."""
    return str((workflow.get("status") or {}).get("shutdown") or "")


def unpause_patch(workflow: Object) -> Object:
    """Return the patch that undoes `argo suspend`. It is empty unless the run as a whole is suspended."""
    patch: Object = {}
    if (workflow.get("spec") or {}).get("suspend"):
        patch["spec"] = {"suspend": None}
    if (workflow.get("status") or {}).get("suspended"):  # Argo 4.2 records a WorkflowAction here.
        patch["status"] = {"suspended": None}
    return patch


def is_paused(workflow: Object) -> bool:
    """Return whether the run as a whole is suspended, as opposed to one of its steps."""
    return bool(unpause_patch(workflow))


def phase_of(workflow: Object) -> str:
    """Return a run's phase, or an empty string if Argo's controller has not processed the run yet.

    Argo Workflows 3.7 reports Succeeded for a run that was terminated in a lock's queue
    (`releaseLocksForPendingShuttingdownWfs`). Such a run did nothing, so it counts as Failed, as it does on 4.1.
    """
    status = workflow.get("status") or {}
    if status.get("phase") == "Succeeded" and shutdown_of(workflow) == "Terminate":
        root = nodes_of(workflow).get(name_of(workflow)) or {}
        if root.get("phase") in FAILED:
            return "Failed"
    return str(status.get("phase") or "")


def is_over(workflow: Object) -> bool:
    return phase_of(workflow) in OVER


def has_not_started(workflow: Object) -> bool:
    """Return whether a run has yet to start, because Argo's controller has not seen it or it is waiting for a lock."""
    nodes = nodes_of(workflow).values()
    if not nodes:
        return phase_of(workflow) in ("", "Pending")
    has_pods = any(node.get("type") == "Pod" and not _waits_for_lock(node) for node in nodes)
    return any(map(_waits_for_lock, nodes)) and not has_pods and not is_over(workflow)


def lock_wait_message(workflow: Object) -> str:
    """Return Argo's message about the lock for which one of a run's steps waits, or an empty string."""
    return next((str(node.get("message") or "") for node in nodes_of(workflow).values() if _waits_for_lock(node)), "")


def is_pending(node: Object) -> bool:
    """Return whether a node has yet to start. A Retry node that had to wait for a lock stays Pending while it runs."""
    if node.get("type") == "Retry":
        return _waits_for_lock(node)
    return node.get("phase") == "Pending"


def _waits_for_lock(node: Object) -> bool:
    return node.get("phase") == "Pending" and bool((node.get("synchronizationStatus") or {}).get("waiting"))


def nodes_of(workflow: Object) -> dict[str, Object]:
    """Return a run's nodes by ID, decompressing them if Argo stored them in `compressedNodes`."""
    status = workflow.get("status") or {}
    if (packed := status.get("compressedNodes")) and not status.get("nodes"):
        nodes: dict[str, Object] = json.loads(_decompress(base64.b64decode(packed)))
        return nodes
    return status.get("nodes") or {}


def _decompress(packed: bytes) -> bytes:
    """Detect the algorithm as Argo 4.1 does (util/file/fileutil.go). Only Brotli has no magic number."""
    if packed.startswith(b"\x1f\x8b"):
        return gzip.decompress(packed)
    if packed.startswith(zstandard.FRAME_HEADER):
        return zstandard.ZstdDecompressor().decompressobj().decompress(packed)
    return bytes(brotli.decompress(packed))


def is_offloaded(workflow: Object) -> bool:
    """Return whether a run's nodes are only in Argo's database."""
    return bool((workflow.get("status") or {}).get("offloadNodeStatusVersion")) and not nodes_of(workflow)


def outputs_of(workflow: Object) -> dict[str, str]:
    """Return a run's global outputs, without those that only its own steps read."""
    parameters = ((workflow.get("status") or {}).get("outputs") or {}).get("parameters") or []
    return {p["name"]: str(p.get("value", "")) for p in parameters if not p["name"].startswith(INTERNAL_PREFIX)}


def artifact_key(workflow: Object, name: str) -> str:
    """Return the S3 key of the newest artifact with this name, or an empty string if there is none."""
    artifacts = sorted(
        (str(node.get("finishedAt") or ""), str((artifact.get("s3") or {}).get("key") or ""))
        for node in nodes_of(workflow).values()
        for artifact in (node.get("outputs") or {}).get("artifacts") or []
        if artifact.get("name") == name
    )
    return artifacts[-1][1] if artifacts else ""


def running_steps(workflow: Object) -> list[str]:
    """Return the template names of a workflow's running pods."""
    pods = [node for node in nodes_of(workflow).values() if node.get("type") == "Pod"]
    return sorted({str(node.get("templateName")) for node in pods if node.get("phase") == "Running"})


def suspended_nodes(workflow: Object) -> dict[str, Object]:
    """Return the Suspend nodes that are waiting to be resumed, by ID."""
    nodes = nodes_of(workflow).items()
    return {key: node for key, node in nodes if node.get("type") == "Suspend" and node.get("phase") == "Running"}


def supplied_parameters(node: Object) -> dict[str, list[str]]:
    """Return the allowed values of each parameter that a suspended node needs. An empty list allows any value."""
    inputs = {p["name"]: p.get("enum") or [] for p in (node.get("inputs") or {}).get("parameters") or []}
    parameters = (node.get("outputs") or {}).get("parameters") or []
    supplied = [p for p in parameters if "supplied" in (p.get("valueFrom") or {})]
    return {p["name"]: [str(item) for item in p.get("enum") or inputs.get(p["name"]) or []] for p in supplied}


def resume_patch(workflow: Object, values: Mapping[str, str]) -> Object:
    """Return the merge patch that resumes all suspended steps of a run, like `argo resume` and `argo node set`.

    The patch includes the run's resourceVersion if it has one, so the API server rejects it with a Conflict if the run
    has changed. See Argo's packer.go and hydrator.go for compressed and offloaded nodes.

    Args:
        values: Values for the parameters that the suspended steps need.

    Raises:
        BadParameters: The run is not suspended, or a value is unknown, not allowed or missing.
    """
    suspended = suspended_nodes(workflow)
    name = name_of(workflow)
    status = workflow.get("status") or {}
    if is_over(workflow):
        raise BadParameters(f"run {name} has already finished with phase {phase_of(workflow)} and cannot be resumed")
    if shutdown := shutdown_of(workflow):
        raise BadParameters(f"run {name} is being shut down ({shutdown}) and cannot be resumed")
    if is_offloaded(workflow):
        raise BadParameters(
            f"the node status of run {name} is offloaded to the Argo server's database; resume it in the Argo UI, or "
            f"run `argo resume {name}` with ARGO_SERVER set"
        )
    patch = unpause_patch(workflow)
    if not suspended and not patch:
        raise BadParameters(f"run {name} is not waiting for input; use `tiphys wait {name}` to follow it")
    requested = {parameter for node in suspended.values() for parameter in supplied_parameters(node)}
    if unknown := sorted(set(values) - requested):
        raise BadParameters(
            f"unknown parameter {', '.join(unknown)}; the run is waiting for: "
            f"{', '.join(sorted(requested)) or 'no parameters'}"
        )
    now = format_time(datetime.now(UTC))
    nodes = {
        key: {"phase": "Succeeded", "finishedAt": now, **_outputs(node, values)} for key, node in suspended.items()
    }
    if nodes and not status.get("nodes"):
        merged = {key: {**node, **nodes.get(key, {})} for key, node in nodes_of(workflow).items()}
        patch.setdefault("status", {})["compressedNodes"] = _compress_nodes(merged)
    elif nodes:
        patch.setdefault("status", {})["nodes"] = nodes
    if version := workflow["metadata"].get("resourceVersion"):
        patch["metadata"] = {"resourceVersion": version}
    return patch


def _compress_nodes(nodes: dict[str, Object]) -> str:
    return base64.b64encode(gzip.compress(json.dumps(nodes, separators=(",", ":")).encode(), mtime=0)).decode()


def _outputs(node: Object, values: Mapping[str, str]) -> Object:
    """Return a Suspend node's outputs with `values` filled in, or {} if the node has no output parameters."""
    outputs = node.get("outputs") or {}
    if not outputs.get("parameters"):
        return {}
    allowed = supplied_parameters(node)
    supplied = []
    for parameter in outputs["parameters"]:
        if (name := parameter["name"]) in allowed:
            # Do not fall back to the default of an enum parameter. The user must supply the value.
            # An enum parameter's default is meant for timeouts. For example, an approval defaults to rejection.
            value = values.get(name, None if allowed[name] else parameter["valueFrom"].get("default"))
            if value is None:
                raise BadParameters(f"{name} is required; add -p {name}={'|'.join(allowed[name]) or '...'}")
            if allowed[name] and value not in allowed[name]:
                raise BadParameters(f"{name}={value} is not one of: {', '.join(allowed[name])}")
            parameter = {**{key: item for key, item in parameter.items() if key != "valueFrom"}, "value": value}
        supplied.append(parameter)
    return {"outputs": {**outputs, "parameters": supplied}}


def arguments_of(run: Mapping[str, Any]) -> dict[str, str]:
    parameters = ((run.get("spec") or {}).get("arguments") or {}).get("parameters") or []
    return {parameter["name"]: str(parameter.get("value", "")) for parameter in parameters}


def template_of(run: Object) -> str:
    return str(((run.get("spec") or {}).get("workflowTemplateRef") or {}).get("name") or "")

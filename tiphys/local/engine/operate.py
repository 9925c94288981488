"""The engine's core, which computes one reconciliation of a workflow. Modelled on Argo's operate.

`advance` is called whenever the workflow or one of its pods changes, or a timer expires. It reads only its arguments
and is idempotent, so it can be repeated safely, including after the engine was killed.

Intentional differences from Argo:

- Values are substituted only once (see :mod:`tiphys.local.engine.substitute`).
- The exit handler starts, and the workflow completes, only after all of the workflow's pods have finished.
- The only lifecycle hooks besides `exit` are `notify` and `auto-repair`. Their expressions are evaluated only after the
  entrypoint has ended.
- A workflow that is terminated while it waits for a lock fails immediately.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from steps.clients.kube.api import Object
from steps.core.timestamps import format_time
from tiphys.local.engine.execute import execute, workflow_deadline
from tiphys.local.engine.expression import evaluate, evaluate_bool
from tiphys.local.engine.locks import Locks, lock_keys
from tiphys.local.engine.model import (
    COMPLETED_LABEL,
    PHASE_LABEL,
    TEMPLATE_LABEL,
    PodView,
    SpecError,
    failed,
    fulfilled,
)
from tiphys.local.engine.observe import observe, settled
from tiphys.local.engine.run import NodeError, ParallelismReached, Place, Run
from tiphys.local.engine.scope import workflow_variables
from tiphys.local.engine.spec import Lookup, execution_spec, parameter_values
from tiphys.local.engine.substitute import UnresolvedError, substitute
from tiphys.local.engine.tokens import ExpressionError

ENDED = ("Succeeded", "Failed", "Error")
"""The terminal phases of a workflow."""


@dataclass
class Outcome:
    """The result of one reconciliation.

    Attributes:
        workflow: The workflow with its new status and labels.
        create: Pods to create after the workflow has been written.
        stop: Names of the pods to stop.
        release: Holders whose locks to release after the workflow has been written.
        wake: Time at which to reconcile again even if nothing changes, or None.
    """

    workflow: Object
    create: list[Object] = field(default_factory=list)
    stop: list[str] = field(default_factory=list)
    release: list[str] = field(default_factory=list)
    wake: datetime | None = None


def advance(workflow: Object, pods: Mapping[str, PodView], now: datetime, lookup: Lookup, locks: Locks) -> Outcome:
    """Compute the next state of a workflow.

    Args:
        workflow: The Workflow as last written. It is not modified.
        pods: The workflow's pods by node ID.
        lookup: Function that finds templates and ConfigMaps in the workflow's namespace.
        locks: The engine's lock table, which is updated if the workflow acquires or waits for locks.
    """
    copy = Run.copy_of(workflow)
    status = copy.setdefault("status", {})
    if status.get("phase") in ENDED:
        unfinished = [view.pod["metadata"]["name"] for view in pods.values() if not (view.finished or view.deleted)]
        return Outcome(copy, stop=unfinished, release=_holders(copy))
    try:
        spec = _stored_spec(copy, lookup)
        submitted = {} if "workflowTemplateRef" not in copy["spec"] else copy["spec"].get("arguments") or {}
        values = parameter_values(spec, submitted, lookup)
        variables = workflow_variables(copy, spec, values, now)
        if not status.get("phase"):
            _label(copy, spec, variables)
            variables = workflow_variables(copy, spec, values, now)
    except (SpecError, UnresolvedError, ExpressionError) as error:
        _end(copy, "Error", str(error), now)
        return Outcome(copy, stop=[view.pod["metadata"]["name"] for view in pods.values()], release=_holders(copy))
    run = Run(copy, spec, variables, pods, lookup, locks, now)
    try:
        _operate(run)
    except (SpecError, UnresolvedError) as error:
        _end(copy, "Error", str(error), now)
    return _outcome(run)


def _stored_spec(workflow: Object, lookup: Lookup) -> Object:
    """Return the workflow's spec merged with that of its WorkflowTemplate, if it refers to one.

    The merged spec is computed on the first call and stored in the workflow's status.
    """
    status, spec = workflow["status"], workflow.get("spec") or {}
    if "storedWorkflowTemplateSpec" not in status:
        status["storedWorkflowTemplateSpec"] = execution_spec(workflow, lookup)
    stored: Object = {key: value for key, value in status["storedWorkflowTemplateSpec"].items()}
    # Use the current `shutdown`, `suspend` and `activeDeadlineSeconds`, because users can edit them during a run.
    for field_name in ("shutdown", "suspend", "activeDeadlineSeconds"):
        if field_name in spec:
            stored[field_name] = spec[field_name]
    return stored


def _label(workflow: Object, spec: Object, variables: Mapping[str, object]) -> None:
    """Set the labels and annotations that a workflow receives when it starts."""
    meta = workflow["metadata"]
    metadata = spec.get("workflowMetadata") or {}
    for part in ("labels", "annotations"):
        if items := metadata.get(part):
            meta[part] = {**(meta.get(part) or {}), **substitute(items, variables)}
    for name, source in (metadata.get("labelsFrom") or {}).items():
        meta.setdefault("labels", {})[name] = evaluate(source["expression"], variables)
    if reference := workflow["spec"].get("workflowTemplateRef"):
        meta.setdefault("labels", {})[TEMPLATE_LABEL] = reference["name"]


def _operate(run: Run) -> None:  # noqa: C901
    status = run.status
    # The `Terminate` strategy fails a workflow that is still waiting for a lock, but `Stop` does not.
    # Argo also fails a waiting workflow only on `Terminate` (see `releaseLocksForPendingShuttingdownWfs`).
    started = "startedAt" in status
    if not started and run.shutdown and run.shutdown != "Stop":
        _end(run.workflow, "Failed", f"Stopped with strategy '{run.shutdown}'", run.now)
        return
    if not _acquire_locks(run):
        return
    if not started and run.shutdown:
        _end(run.workflow, "Failed", f"Stopped with strategy '{run.shutdown}'", run.now)
        return
    if status.get("phase") != "Running":
        _set_phase(run.workflow, "Running", "")
    status.setdefault("startedAt", format_time(run.now))
    observe(run)
    deadline = workflow_deadline(run)
    if deadline is not None and deadline > run.now:
        run.wake_at(deadline)
    if run.spec.get("suspend"):
        return
    run.globals["workflow.status"] = "Running"
    arguments = {
        "parameters": _own_parameters(run),
        "artifacts": (run.spec.get("arguments") or {}).get("artifacts") or [],
    }
    try:
        entry = execute(run, run.name, {"template": run.spec["entrypoint"]}, Place(""), arguments)
    except NodeError as error:
        _end(run.workflow, "Error", f"error in entry template execution: {error}", run.now)
        return
    except ParallelismReached:
        return
    if not fulfilled(entry) or not settled(run):
        return
    verdict = {"Failed": "Failed", "Error": "Error"}.get(entry["phase"], "Succeeded")
    run.globals["workflow.status"] = verdict
    if [hook for hook in run.spec.get("hooks") or {} if hook != "exit" and not _hook_finished(run, hook)]:
        return
    handler = _exit_handler(run)
    if handler is not None and not (fulfilled(handler) and settled(run)):
        return
    if run.status.get("phase") in ENDED:
        return
    message = entry.get("message", "")
    if failed(entry) and run.shutdown:
        message = f"Stopped with strategy '{run.shutdown}'"
    elif handler is not None and failed(handler) and verdict == "Succeeded":
        verdict, message = handler["phase"], handler.get("message", "")
    _end(run.workflow, verdict, message, run.now)


def _hook_finished(run: Run, key: str) -> bool:
    """Run a lifecycle hook if its expression is true, and return whether the workflow can continue.

    As in Argo, the hook's result does not affect the workflow, and the exit handler waits for the hook.
    """
    hook = run.spec["hooks"][key]
    name = f"{run.name}.hooks.{key}"
    try:
        if run.node(name) is None and not evaluate_bool(hook["expression"], run.globals):
            return True
        node = execute(run, name, {"template": hook["template"]}, Place(""), {})
    except (ExpressionError, NodeError) as error:
        raise SpecError(f"hook {key}: {error}") from error
    except ParallelismReached:
        return False
    node["nodeFlag"] = {"hooked": True}
    return fulfilled(node) and settled(run)


def _exit_handler(run: Run) -> Object | None:
    """Run the exit handler and return its node.

    Return None if the workflow has no exit handler, or if its shutdown strategy does not allow the handler to start.
    """
    hook = (run.spec.get("hooks") or {}).get("exit")
    if hook is None:
        hook = {"template": run.spec["onExit"]} if run.spec.get("onExit") else None
    name = f"{run.name}.onExit"
    if hook is None or (run.node(name) is None and not run.may_execute(True)):
        return None
    # Like Argo, JSON-encode the list of failures twice, so that the value can be embedded in a JSON document.
    failures = json.dumps(run.failures() or None, separators=(",", ":"), ensure_ascii=False)
    run.globals["workflow.failures"] = json.dumps(failures, ensure_ascii=False)
    ref = {key: hook[key] for key in ("template", "templateRef") if key in hook}
    hook_arguments = hook.get("arguments") or {}
    arguments = {
        "parameters": substitute(hook_arguments.get("parameters") or [], run.globals),
        "artifacts": hook_arguments.get("artifacts") or [],
    }
    if not hook_arguments:
        arguments["parameters"] = _own_parameters(run)
    try:
        handler = execute(run, name, ref, Place("", on_exit=True), arguments)
    except NodeError as error:
        _end(run.workflow, "Error", f"error in exit template execution : {error}", run.now)
        return run.node(name)
    except ParallelismReached:
        return {"phase": "Pending"}
    handler["nodeFlag"] = {"hooked": True}
    return handler


def _own_parameters(run: Run) -> list[Object]:
    """Return the workflow's parameters as arguments for the entrypoint and the exit handler."""
    parameters = (run.spec.get("arguments") or {}).get("parameters") or []
    names = [item["name"] for item in parameters]
    return [{"name": name, "value": run.globals[f"workflow.parameters.{name}"]} for name in names]


def _acquire_locks(run: Run) -> bool:
    """Try to acquire the workflow-level locks, and return whether the workflow holds them."""
    synchronization = run.spec.get("synchronization")
    if not synchronization:
        return True
    meta = run.workflow["metadata"]
    keys = lock_keys(substitute(synchronization, run.globals), meta["namespace"])
    try:
        waiting_for = run.locks.acquire(
            f"{meta['namespace']}/{run.name}",
            keys,
            run.priority,
            meta["creationTimestamp"],
        )
    except SpecError as error:
        _end(run.workflow, "Failed", f"Failed to acquire the synchronization lock. {error}", run.now)
        return False
    if waiting_for:
        _set_phase(run.workflow, run.status.get("phase") or "Pending", run.locks.describe(waiting_for))
    return not waiting_for


def _set_phase(workflow: Object, phase: str, message: str) -> None:
    status, meta = workflow["status"], workflow["metadata"]
    status["phase"] = phase
    status.pop("message", None)
    if message:
        status["message"] = message
    labels = {PHASE_LABEL: phase, COMPLETED_LABEL: "true" if phase in ENDED else "false"}
    meta["labels"] = {**(meta.get("labels") or {}), **labels}


def _end(workflow: Object, phase: str, message: str, now: datetime) -> None:
    """Set the workflow's final phase, and mark any unfinished nodes as Error."""
    status = workflow["status"]
    _set_phase(workflow, phase, message)
    status.setdefault("startedAt", format_time(now))
    status["finishedAt"] = format_time(now)
    for node in (status.get("nodes") or {}).values():
        if not fulfilled(node):
            node |= {"phase": "Error", "message": "Workflow operation error", "finishedAt": format_time(now)}


def _holders(workflow: Object) -> list[str]:
    """Return the names that identify the workflow and its nodes as holders in the lock table."""
    workflow_key = f"{workflow['metadata']['namespace']}/{workflow['metadata']['name']}"
    nodes = (workflow.get("status") or {}).get("nodes") or {}
    return [workflow_key] + [f"{workflow_key}/{key}" for key, node in nodes.items() if "synchronizationStatus" in node]


def _outcome(run: Run) -> Outcome:
    """Update the workflow's progress and conditions from its nodes, and return the actions to take."""
    status, workflow_key = run.status, f"{run.workflow['metadata']['namespace']}/{run.name}"
    ended = status.get("phase") in ENDED
    release = _holders(run.workflow) if ended else []
    if not ended:
        release += [
            f"{workflow_key}/{key}"
            for key, node in run.nodes.items()
            if "synchronizationStatus" in node and fulfilled(node)
        ]
    else:
        run.stop += [view.pod["metadata"]["name"] for view in run.pods.values() if not (view.finished or view.deleted)]
    _publish_locks(run, set(release))
    pods = [node for node in run.nodes.values() if node["type"] == "Pod"]
    status["progress"] = f"{sum(fulfilled(node) for node in pods)}/{len(pods)}"
    running = any(node["phase"] == "Running" for node in pods)
    status["conditions"] = [{"type": "PodRunning", "status": str(running)}]
    if ended:
        status["conditions"].append({"type": "Completed", "status": "True"})
    create = [] if ended else run.create
    return Outcome(run.workflow, create, list(dict.fromkeys(run.stop)), release, None if ended else run.wake)


def _publish_locks(run: Run, released: set[str]) -> None:
    """Record lock holders and waiters in status.synchronization, as Argo does. The engine reloads them on restart."""
    synchronization: Object = {}
    for holder in _holders(run.workflow):
        if holder in released:
            continue
        waiter = run.locks.waiters.get(holder)
        for state, keys in (("holding", run.locks.keys_of(holder)), ("waiting", waiter.keys if waiter else ())):
            for key in keys:
                kind = "mutex" if "/Mutex/" in key else "semaphore"
                entry: Object = {kind: key}
                entry |= {"holder": holder} if kind == "mutex" else {"holders": [holder]}
                synchronization.setdefault(kind, {}).setdefault(state, []).append(entry)
    if synchronization:
        run.status["synchronization"] = synchronization
    else:
        run.status.pop("synchronization", None)

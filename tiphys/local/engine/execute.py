"""Execution of container, steps and suspend templates, modelled on Argo's executeTemplate."""

import math
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

import yaml

from steps.clients.kube.api import Object
from steps.core.timestamps import require_time
from tiphys.local.engine.locks import lock_keys
from tiphys.local.engine.model import SpecError, any_int, fulfilled, node_id, parse_duration, pod_name, text_of
from tiphys.local.engine.podspec import build_pod
from tiphys.local.engine.retry import backoff_deadline, evaluate_retry
from tiphys.local.engine.run import NodeError, ParallelismReached, Place, Run
from tiphys.local.engine.scope import Variables, bind, retry_variables, template_variables
from tiphys.local.engine.steps import advance_steps
from tiphys.local.engine.substitute import UnresolvedError, substitute
from tiphys.local.engine.tokens import ExpressionError

KEY_FORMAT = "runs/{{workflow.name}}/{{pod.name}}"
"""Default key prefix for output artifacts, used if neither the artifact nor the repository specifies one."""
FIRST_TRY: Variables = {
    "lastRetry.exitCode": "0",
    "lastRetry.status": "",
    "lastRetry.duration": "0",
    "lastRetry.message": "",
}
"""Values of ``lastRetry.*`` during the first attempt, as in Argo."""


def execute(run: Run, name: str, ref: Object, place: Place, arguments: Object) -> Object:
    """Advance a node and return it, creating the node first if necessary.

    Args:
        name: Full name of the node.
        ref: Template reference, with either `template` or `templateRef`.
        place: Position of the node in the node tree.
        arguments: Arguments, with variables already substituted.

    Raises:
        NodeError: The node could not be run and was marked as Error.
        ParallelismReached: A parallelism limit prevents the node from starting yet.
    """
    node = run.node(name)
    if node is not None and fulfilled(node):
        return node
    try:
        template, context = run.resolve(ref, place.context)
        inputs = bind(template, arguments, run.globals, run.lookup)
        variables = {**run.globals, **template_variables(template, inputs), "node.name": name}
        if "step" in ref:
            variables["steps.name"] = ref["step"]
        if node is None:
            run.check_siblings(place)
        if template.get("synchronization"):
            waiting = _acquire_locks(run, name, ref, place, template, inputs, variables)
            if waiting is not None:
                return waiting
        template_run = _TemplateRun(run, ref, place, template, context, inputs, variables)
        return template_run.retried(name) if template.get("retryStrategy") else template_run.once(name, {})
    except (SpecError, UnresolvedError, ExpressionError) as error:
        node = run.node(name) or run.add(name, "Skipped", ref, place, "Error")
        run.mark(node, "Error", str(error))
        raise NodeError(str(error)) from error


def execute_steps(run: Run, node: Object, template: Object, inner: Place, variables: Variables) -> Object:
    """Advance a Steps node and return it, running each of its steps with `execute`."""
    return advance_steps(run, node, template, inner, variables, execute)


def _acquire_locks(
    run: Run, name: str, ref: Object, place: Place, template: Object, inputs: Object, variables: Variables
) -> Object | None:
    """Acquire the template's locks. Return None on success, or the pending node if it must wait for a lock."""
    namespace = run.workflow["metadata"]["namespace"]
    keys = lock_keys(substitute(template["synchronization"], variables), namespace)
    holder = f"{namespace}/{run.name}/{node_id(run.name, name)}"
    waiting_for = run.locks.acquire(holder, keys, run.priority, run.workflow["metadata"]["creationTimestamp"])
    kind = "Retry" if template.get("retryStrategy") else _kind(template)
    node = run.node(name) or run.add(name, kind, ref, place, "Pending")
    node.setdefault("inputs", inputs)
    if waiting_for:
        node["synchronizationStatus"] = {"waiting": waiting_for}
        return run.mark(node, "Pending", run.locks.describe(waiting_for))
    node["synchronizationStatus"] = {}
    if node["type"] != "Pod":
        run.mark(node, "Running", "")
    return None


def _kind(template: Object) -> str:
    return {"container": "Pod", "steps": "Steps", "suspend": "Suspend"}[
        next(kind for kind in ("container", "steps", "suspend") if kind in template)
    ]


class _TemplateRun:
    """The execution of one template with resolved inputs. With a `retryStrategy`, it can have several attempts."""

    def __init__(
        self, run: Run, ref: Object, place: Place, template: Object, context: str, inputs: Object, variables: Variables
    ) -> None:
        self.run, self.ref, self.place, self.template = run, ref, place, template
        self.context, self.inputs, self.variables = context, inputs, variables

    def begin(self, name: str, kind: str, phase: str) -> Object:
        """Return the workflow node `name`. If the node does not exist, create it with the template's inputs."""
        node = self.run.node(name)
        if node is None:
            node = self.run.add(name, kind, self.ref, self.place, phase)
            if self.inputs:
                node["inputs"] = self.inputs
        return node

    def retried(self, name: str) -> Object:
        """Run the template until an attempt succeeds or the retry strategy allows no more attempts."""
        run = self.run
        declared = self.template["retryStrategy"]
        strategy = substitute({key: declared[key] for key in declared if key != "expression"}, self.variables)
        strategy["expression"] = declared.get("expression", "")
        node = self.begin(name, "Retry", "Running")
        deadline: datetime | None = None
        while True:
            attempts = run.children(node)
            if attempts and fulfilled(attempts[-1]):
                evaluate_retry(run, node, attempts, strategy, self.variables)
                if fulfilled(node):
                    return node
                wait, deadline = backoff_deadline(run, node, attempts, strategy)
                if fulfilled(node):
                    return node
                if wait is not None and wait > run.now:
                    run.wake_at(wait)
                    return node
                run.mark(node, "Running", "")
            number = len(attempts) if not attempts or fulfilled(attempts[-1]) else len(attempts) - 1
            finished = [attempt for attempt in attempts if fulfilled(attempt)]
            retry_values = retry_variables(finished) if finished else FIRST_TRY
            if finished and retry_values["lastRetry.exitCode"] == "-1":
                retry_values = {**retry_values, "lastRetry.exitCode": "0"}
            try:
                child = self.once(f"{name}({number})", {**retry_values, "retries": str(number)}, deadline)
            except ParallelismReached:
                return node
            child["nodeFlag"] = {"retried": True}
            run.child(node, child)
            if not fulfilled(child):
                return node

    def once(self, name: str, extra: Mapping[str, Any], deadline: datetime | None = None) -> Object:
        """Run one attempt of the template in the workflow node `name`."""
        if "steps" in self.template:
            node = self.begin(name, "Steps", "Running")
            limit = self.template.get("parallelism")
            inner = Place(
                self.context,
                node["id"],
                self.place.on_exit,
                None if limit is None else any_int(limit, f"templates.{self.template['name']}.parallelism"),
            )
            return execute_steps(self.run, node, self.template, inner, {**self.variables, **extra})
        if "suspend" in self.template:
            return self.suspended(name, {**self.variables, **extra})
        return self.contained(name, extra, deadline)

    def suspended(self, name: str, variables: Variables) -> Object:
        """Suspend the node until it is resumed or its duration has elapsed."""
        run, node = self.run, self.run.node(name)
        if node is None:
            node = self.begin(name, "Suspend", "Running")
            supplied = [
                _with_default(item, self.inputs)
                for item in (self.template.get("outputs") or {}).get("parameters") or []
            ]
            if supplied:
                node["outputs"] = {"parameters": supplied}
        duration = (self.template["suspend"] or {}).get("duration")
        if not run.may_execute(self.place.on_exit):
            return run.mark(node, "Failed", f"Stopped with strategy '{run.shutdown}'")
        if duration:
            end = require_time(node["startedAt"]) + parse_duration(substitute(text_of(duration), variables))
            if run.now >= end:
                fill_supplied(node)
                run.mark(node, "Succeeded")
                run.export(node)
            else:
                run.wake_at(end)
        return node

    def contained(self, name: str, extra: Mapping[str, Any], deadline: datetime | None) -> Object:
        """Request a pod for the node if it does not have one yet."""
        run, node = self.run, self.run.node(name)
        if node is not None and (node["phase"] != "Pending" or node["id"] in run.pods):
            return node
        if node is None:
            run.check_pods()
        if not run.may_execute(self.place.on_exit):
            node = self.begin(name, "Pod", "Pending")
            return run.mark(node, "Failed", f"workflow shutdown with strategy:  {run.shutdown}")
        seconds, failure = self.time_left(node, deadline)
        if failure:
            return run.mark(self.begin(name, "Pod", "Pending"), "Failed", failure)
        pod = pod_name(run.name, name, self.template["name"])
        variables = {**self.variables, **extra, "pod.name": pod, "node.name": name}
        # Do not substitute variables in `metrics`, which can refer to outputs that exist only after the step ends.
        excluded = ("inputs", "metrics", "retryStrategy")
        fields = {key: self.template[key] for key in self.template if key not in excluded}
        substituted = substitute(fields, variables)
        node = self.begin(name, "Pod", "Pending")
        prefix = substitute(_key_format(run), variables)
        run.create.append(
            build_pod(
                run.workflow,
                run.spec,
                node,
                substituted,
                on_exit=self.place.on_exit,
                deadline=seconds,
                outputs_prefix=prefix,
            )
        )
        return node

    def time_left(self, node: Object | None, deadline: datetime | None) -> tuple[int | None, str]:
        """Return the seconds left until the pod's deadline, and a failure message for the pod's node.

        The time is None if there is no deadline. The message is empty unless the deadline has passed.
        """
        run, deadlines = self.run, []
        if deadline is not None:
            deadlines.append((deadline, "Max duration limit exceeded"))
        if (end := workflow_deadline(run)) is not None and not self.place.on_exit:
            deadlines.append((end, "Step exceeded its deadline"))
        if timeout := self.template.get("timeout"):
            started = require_time(node["startedAt"]) if node else run.now
            deadlines.append((started + parse_duration(substitute(text_of(timeout), self.variables)), "Timeout"))
        if not deadlines:
            return None, ""
        end, message = min(deadlines)
        seconds = (end - run.now).total_seconds()
        return max(1, math.ceil(seconds)), message if seconds <= 0 else ""


def _with_default(item: Object, inputs: Object) -> Object:
    """Return the definition of an output parameter with its default filled in.

    An output that has no default inherits the default of the input with the same name.
    """
    source = dict(item.get("valueFrom") or {})
    for parameter in inputs.get("parameters") or []:
        if "default" not in source and parameter["name"] == item["name"] and "default" in parameter:
            source["default"] = parameter["default"]
    return {**item, "valueFrom": source}


def fill_supplied(node: Object) -> None:
    """Apply default values to the outputs that were not supplied when a node was resumed.

    Raises:
        SpecError: An output has neither a value nor a default. The other outputs have their defaults.
    """
    unset = []
    for item in (node.get("outputs") or {}).get("parameters") or []:
        if "value" in item:
            continue
        default = (item.get("valueFrom") or {}).get("default")
        if default is None:
            unset.append(item["name"])
            continue
        item["value"] = text_of(default)
        item.pop("valueFrom", None)
    if unset:
        raise SpecError(f"raw output parameter '{unset[0]}' has not been set and does not have a default value")


def workflow_deadline(run: Run) -> datetime | None:
    """Return the time at which the workflow's activeDeadlineSeconds expires, or None if it is not set."""
    seconds, started = run.spec.get("activeDeadlineSeconds"), run.status.get("startedAt")
    if seconds is None or not started:
        return None
    return require_time(started) + timedelta(seconds=any_int(seconds, "spec.activeDeadlineSeconds"))


def _key_format(run: Run) -> str:
    """Return the pattern for S3 keys (`keyFormat`) from the workflow's artifact repository."""
    reference = run.spec.get("artifactRepositoryRef") or {}
    config_map = run.lookup("ConfigMap", reference.get("configMap") or "artifact-repositories")
    if config_map is None:
        return KEY_FORMAT
    default = (config_map["metadata"].get("annotations") or {}).get("workflows.argoproj.io/default-artifact-repository")
    text = (config_map.get("data") or {}).get(reference.get("key") or default or "default")
    repository = yaml.safe_load(text) if text else {}
    return str(((repository or {}).get("s3") or {}).get("keyFormat") or KEY_FORMAT)

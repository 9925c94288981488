"""The step `call`, with which another Workflow or a Job starts a runbook and waits for it. See docs/pipelines.md."""

import hashlib
import itertools
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import click

from steps.clients.kube.api import Object
from steps.clients.kube.failures import failures_of, next_of
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import (
    FAILED,
    arguments_of,
    is_over,
    nodes_of,
    outputs_of,
    phase_of,
    shutdown_of,
    template_of,
)
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.core.advice import offer_only
from steps.core.declare import option, step
from steps.core.documents import lookup
from steps.core.errors import BadParameters, Refused, StepError, Temporary, VerdictAborted
from steps.core.log import log
from steps.core.outputs import write_output
from steps.core.parameters import CLUSTER_NAME, NAMESPACE_NAME, Text
from steps.core.runbook import priority_of
from steps.core.substitution import substitution_problem
from steps.core.termination import stop_on_sigterm
from steps.orchestration import child_runs
from steps.orchestration.manifest import is_dry_run, run_manifest

CALL = "call"
RUN = "run"
"""The output with the child's name."""
_RUNBOOK = Text("a runbook's name", "a-z0-9-", 40, first="a-z", example="backup")


class ChildFailed(StepError):
    """The called run has failed. The error has its reason, exit code and advice."""

    def __init__(self, child: Object) -> None:
        reason = child_runs.failure_message(child) or "Argo gives no reason"
        codes = [each.code for each in failures_of(nodes_of(child).values()) if each.code]
        if child_runs.stopping(child):
            reason = "it was stopped or terminated"
            codes = [VerdictAborted.exit_code]
        super().__init__(f"The run {name_of(child)} has failed: {reason}.", advice=next_of(child, "Failed"))
        self.exit_code = codes[0] if codes else StepError.exit_code


@dataclass(frozen=True)
class _Caller:
    """`workflow` is None for a Job. `key` is then its UID, and otherwise the name of the calling node."""

    workflow: Object | None
    key: str

    @property
    def digest(self) -> str:
        # Argo numbers attempts as (0) and items as (0:value). All attempts, also of enclosing steps, share one child.
        place = re.sub(r"\(\d+\)", "", self.key)
        uid = lookup(self.workflow, "metadata", "uid")
        return hashlib.sha256(f"{uid}/{place}".encode()).hexdigest()[:12]

    def is_retried_after(self, child: Object) -> bool:
        """Return whether `argo retry` has restarted the caller since it created a child."""
        started = lookup(self.workflow, "status", "startedAt") or ""
        return bool(started > child["metadata"]["creationTimestamp"])

    def is_stopped(self, kube: Kube) -> bool:
        """A Job cannot distinguish a stop from an eviction, and an exit handler is meant to run after a stop."""
        if self.workflow is None or self.key.startswith(f"{name_of(self.workflow)}.onExit"):
            return False
        return child_runs.is_abandoned(kube.find("workflows", name_of(self.workflow)))


@step(CALL)
@click.argument("runbook", type=_RUNBOOK)
@click.argument("parameters", nargs=-1)
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the runbook.")
@option("--workflow", default=None, help="The calling Workflow, if it is in that namespace.")
@click.option("--key", required=True, help="Identifies the call, such as a Job's UID. The same key finds the same run.")
@click.option("--if-exists", is_flag=True, help="Succeed without a run if the cluster does not exist.")
def call(
    runbook: str, parameters: Sequence[str], namespace: str, workflow: str | None, key: str, if_exists: bool = False
) -> None:
    """Run RUNBOOK with the PARAMETERS, each written as name=value, and wait for its result."""
    if not key.strip() or (not workflow and "$(" in key):
        raise BadParameters(f"--key is {key!r}, so every call would find the same run. Set it to the Job's UID.")
    stop_reason = stop_on_sigterm()
    kube = client.connect(namespace)
    caller = _Caller(kube.get("workflows", workflow) if workflow else None, key)
    if caller.workflow and template_of(caller.workflow) == runbook:
        reason = f"as an entrypoint, {CALL} would hold the locks of {runbook}. Submit it with its default entrypoint"
        raise Refused.because([reason])
    template = kube.find("workflowtemplates", runbook)
    if template is None:
        raise BadParameters(f"There is no runbook {runbook}. `tiphys runbooks -n {namespace}` lists them.")
    values = _checked_values(template, parameters)
    if if_exists and "cluster" in values and kube.find_cluster(values["cluster"]) is None:
        log("cluster-missing", why=f"cluster {values['cluster']} does not exist, so {runbook} is skipped")
        return
    run = _start(kube, caller, template, values)
    write_output(RUN, run)
    child = _wait(kube, caller, run, stop_reason)
    for name, value in outputs_of(child).items():
        write_output(name, value)
    if phase_of(child) in FAILED or shutdown_of(child) == "Terminate":
        raise ChildFailed(child)
    log("call-ended", run=run, outputs=outputs_of(child))
    offer_only(*next_of(child))


def _checked_values(template: Object, parameters: Sequence[str]) -> dict[str, str]:
    """Check what the runbook's own steps cannot."""
    defaults = arguments_of(template)
    values = {}
    for name, separator, value in (each.partition("=") for each in parameters):
        if name not in defaults or not separator:
            raise BadParameters(f"Expected name=value instead of {name!r:.60}. The names are {', '.join(defaults)}.")
        if problem := substitution_problem(value):
            raise BadParameters(f"{name} {problem}.")
        values[name] = value
    if "cluster" in defaults and (problem := CLUSTER_NAME.problem(values.get("cluster", ""))):
        raise BadParameters(f"cluster must be the name of an InnoDBCluster, but {problem}.")
    if is_dry_run(defaults) and not values.get("dry-run", "").strip():
        raise BadParameters(f"{name_of(template)} is a dry run by default. Set dry-run to false or true in a call.")
    return values


def _start(kube: Kube, caller: _Caller, template: Object, values: Mapping[str, str]) -> str:
    """Create the child or find it again, and return its name."""
    runbook = name_of(template)
    for number in itertools.count(1):
        manifest = run_manifest(f"{runbook}-{caller.digest}-{number}", runbook, CALL, values, template)
        if caller.workflow:
            manifest["metadata"]["annotations"] = {child_runs.CALLER_UID: Meta(caller.workflow).uid}
        manifest["spec"] |= priority_of(runbook)
        child, is_new = child_runs.create_once(kube, manifest)
        has_failed = phase_of(child) in FAILED or child_runs.stopping(child)
        if not (has_failed and caller.is_retried_after(child)):
            break
    log("call-started", run=name_of(child), is_new=is_new)
    return name_of(child)


def _wait(kube: Kube, caller: _Caller, run: str, stop_reason: Callable[[], str]) -> Object:
    logged = ""
    for elapsed, child in child_runs.follow(kube, run, child_runs.PAUSE_SECONDS):
        if is_over(child):
            return child
        if (activity := child_runs.activity_of(child)) != logged:
            log("call-running", run=run, at=activity, seconds=round(elapsed))
            logged = activity
        if stop_reason() and not child_runs.stopping(child):
            if not caller.is_stopped(kube):
                raise Temporary(f"This pod must end, but {run} continues. The next attempt waits for it again.")
            child_runs.stop(kube, run)
    raise VerdictAborted(f"The run {run} was deleted before it ended. reap rolls its changes back.")

"""The switch-primary step, which makes another member the primary and waits for the Routers to follow."""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import click

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import is_ready, name_of, why_not_ready
from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import ROUTER_RW_PORT, Credentials
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.health.read_facts import read_route
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.hold import hold_lock, interrupted_run
from steps.cluster.options import accepted_findings, finding_names
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.primary import primary_session
from steps.cluster.restarts.election import applier_queues, election_weights
from steps.cluster.restarts.set_primary import move_primary, require_settled
from steps.cluster.restarts.soundness import DIVERGENCE, switch_refusals, unsound_members
from steps.cluster.topology import Topology, read_topology
from steps.cluster.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError, Temporary, TimedOut, VerdictFail
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import poll
from steps.core.report.text import DRY_RUN, DRY_RUN_REFUSED, counted
from steps.core.termination import refuse_if_stopped, stop_on_sigterm
from steps.drills.options import app_url as app_url_option
from steps.drills.options import app_verify_tls as app_verify_tls_option
from steps.drills.workload.measure import MeasuredImpact, WorkloadMeasurement, endpoint_to_watch
from steps.drills.workload.verification import clear_unless_diverged
from steps.orchestration.measured import measured_output
from steps.runbooks.switch_primary.plan import Candidate, Choice, choose, refusals

if TYPE_CHECKING:
    from steps.drills.workload.app_endpoint import AppEndpoint

NAME = "switch-primary"
"""Name of the step, which is also stored as `fault` in the cluster lock."""
LOOK_SECONDS = 0.1
ROUTER_SECONDS = 2.0
"""Timeout for asking one Router which server it routes writes to."""

CLEANUP_TIMEOUT = 60.0
"""Seconds to keep retrying the cleanup before leaving it to the exit handler."""


@dataclass(frozen=True)
class SwitchPrimaryOutputs:
    old_primary: str = parameter("Pod of the old primary.", is_global=True)
    new_primary: str = parameter("Pod of the new primary; in a dry run, the one that would be chosen.", is_global=True)
    write_downtime_seconds: float | None = measured_output("write_downtime_seconds")
    lost_writes: int | None = measured_output("lost_writes")
    app_downtime_seconds: float | None = measured_output("app_downtime_seconds")
    summary: str = parameter("Summary of the switch or the dry run, with the reason for the choice.", is_global=True)


@step(NAME)
@target_options
@workflow_option
@option(
    "--to",
    type=OBJECT_NAME,
    default=None,
    help="Pod of the new primary. If empty, the step chooses a member that is ONLINE, caught up, not diverged "
    "and on a healthy node. The highest group_replication_member_weight wins, and the lowest lag breaks a tie.",
)
@option(
    "--measure",
    type=click.BOOL,
    default=True,
    help="Run test clients that write through the Router during the switch, to measure write downtime and "
    "detect lost writes. Their rows in the table tiphys.ledger are deleted afterwards.",
)
@app_url_option
@app_verify_tls_option
@option(
    "--transaction-seconds",
    type=click.IntRange(1, 3600),
    default=20,
    help="Seconds to wait for open transactions on the old primary before their connections are closed.",
)
@option(
    "--timeout-seconds",
    type=click.IntRange(5, 3600),
    default=60,
    help="Timeout for the switch in seconds, in addition to transaction-seconds. The Routers then get the same time "
    "to send writes to the new primary.",
)
@dry_run_option
@option(
    "--accept",
    type=finding_names(DIVERGENCE),
    default=None,
    help="Loss to accept. divergence: promote the member named in to although its transactions differ from the "
    "primary's. Clients then no longer see the rows that it lacks. Cannot be set through a webhook.",
)
def switch_primary(
    namespace: str,
    cluster: str,
    workflow: str,
    to: str | None,
    measure: bool,
    app_url: str | None,
    app_verify_tls: bool,
    transaction_seconds: int,
    timeout_seconds: int,
    dry_run: bool,
    accept: str | None = None,
) -> SwitchPrimaryOutputs:
    """Make another member the primary, verify that the majority agrees, and wait until every Router follows."""
    accepted = accepted_findings(accept, [DIVERGENCE])
    if accepted and not to:
        raise BadParameters(f"accept={DIVERGENCE} applies only to a member that you name. Set to=POD, or omit accept.")
    stop_reason = stop_on_sigterm()
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    snapshot = read_settled_cluster(kube, cluster, credentials)
    app_endpoint = endpoint_to_watch(kube, cluster, app_url, app_verify_tls, measure=measure)
    lock = cluster_lock.read(resource)
    interrupted = interrupted_run(resource, workflow, NAME)
    reasons = refusals(snapshot.topology, lock, workflow, snapshot.ready_routers if measure else None)
    target = str(interrupted.previous_state.get("to") or "") or to if interrupted is not None else to
    contenders = [member.pod for member in snapshot.topology.secondaries if target in (None, member.pod)]
    unsound = unsound_members(snapshot.topology, credentials) if contenders and not reasons else {}
    if not accepted:
        reasons += switch_refusals(kube.namespace, cluster, contenders, unsound)
    if reasons:
        planned = _outputs_unchanged(snapshot.topology, "", f"{DRY_RUN_REFUSED} {'; '.join(reasons)}")
        raise Refused.because(reasons, planned if dry_run else None)
    choice = choose(snapshot.topology, candidates(kube, snapshot, credentials, unsound), target)
    for warning in choice.warnings:
        log("warning-given", message=warning)
    log("plan-made", cluster=cluster, old=choice.old.pod, new=choice.new.pod, why=choice.why, seen=choice.comparison)
    if choice.is_needed:
        require_settled(snapshot, choice.new.pod)
    if dry_run or (not choice.is_needed and interrupted is None):
        return _outputs_unchanged(snapshot.topology, choice.new.pod, _plan(choice, cluster))
    refuse_if_stopped(stop_reason)
    run = _Switch(kube, cluster, credentials, workflow, choice, timeout_seconds, transaction_seconds, app_endpoint)
    if interrupted is not None:
        run.resume(str(interrupted.previous_state.get("from") or ""))
    state = {"from": choice.old.pod, "to": choice.new.pod}
    expires_after = 600 + 2 * timeout_seconds + transaction_seconds
    with hold_lock(kube, cluster, workflow, NAME, state=state, expires_after=expires_after) as held:
        try:
            outputs = run.switch(measure=measure and choice.is_needed)
        except Temporary:
            raise
        except StepError as error:
            error.outputs = error.outputs or _outputs_after_failure(kube, cluster, credentials, choice, str(error))
            raise
        if outputs.lost_writes:
            raise VerdictFail(
                f"The primary moved from {outputs.old_primary} to {outputs.new_primary}, but {outputs.lost_writes} "
                "acknowledged writes are missing on a member. The log lists them. Run check-cluster before any "
                "other runbook.",
                outputs,
            )
        held.keep()  # Leave the cluster lock for `clean_up`, which reports an error if it cannot release it.
    try:
        # After an interrupted attempt, also delete any rows that its test clients left behind.
        clean_up(kube, cluster, credentials, workflow, rows=interrupted is not None)
    except StepError as error:
        raise StepError(
            f"{outputs.new_primary} is the primary now, but {cluster} is still locked by this run: "
            f"{str(error).rstrip('.')}. The exit handler or the CronWorkflow reap will release the lock within "
            "minutes.",
            outputs,
        ) from error
    return outputs


class _Switch:
    """Performs a primary switchover and optionally measures the downtime."""

    def __init__(
        self,
        kube: Kube,
        cluster: str,
        credentials: Credentials,
        workflow: str,
        choice: Choice,
        seconds: int,
        transaction_seconds: int,
        app_endpoint: AppEndpoint | None = None,
    ) -> None:
        self._kube, self._cluster, self._credentials, self._workflow = kube, cluster, credentials, workflow
        self._choice, self._seconds, self._transaction_seconds = choice, seconds, transaction_seconds
        self._app_endpoint = app_endpoint
        self._resumed = False

    def resume(self, old_primary: str) -> None:
        """Continue an interrupted switch. `old_primary` is the original primary, as stored in the cluster lock."""
        self._choice = replace(self._choice, old=replace(self._choice.old, pod=old_primary or self._choice.old.pod))
        self._resumed = True

    def switch(self, *, measure: bool) -> SwitchPrimaryOutputs:
        """Switch the primary and wait until every Router follows."""
        new_primary = self._choice.new
        impact: MeasuredImpact | None = None
        with ExitStack() as stack:
            writes = None
            if measure:
                clients = WorkloadMeasurement(
                    self._kube, self._cluster, self._credentials, self._workflow, app_endpoint=self._app_endpoint
                )
                writes = stack.enter_context(clients)
                stack.enter_context(writes.during("switch"))
            started = time.monotonic()
            move_primary(
                self._kube,
                self._cluster,
                new_primary.pod,
                self._credentials,
                timeout=self._seconds,
                running_seconds=self._transaction_seconds,
            )
            switch_seconds = time.monotonic() - started
            routers = self._wait_for_routers()
            if writes is not None:
                writes.reach(new_primary.id, self._seconds)
            router_seconds = time.monotonic() - started
            if writes is not None:
                impact = writes.finish()
                impact = impact.resumed() if self._resumed else impact
        topology = read_topology(self._kube, self._cluster, credentials=self._credentials)
        if topology.primary is None or topology.primary.id != new_primary.id:
            raise StepError(
                f"{new_primary.pod} became the primary of {self._cluster}, but a failover followed the switch: "
                f"{topology.summary()}. Check that member's log, and run check-cluster.",
                _outputs(self._choice, topology, impact, ""),
            )
        lines = [
            f"{self._cluster}: primary {self._choice.old.pod} -> {new_primary.pod}",
            (
                f"  confirmed by the majority after {switch_seconds:.1f} s, {describe_routers(routers)} after "
                f"{router_seconds:.1f} s"
            ),
            *(f"  {line}" for line in (impact.lines() if impact else ["nothing was measured"])),
            *_reasons(self._choice),
        ]
        outputs = _outputs(self._choice, topology, impact, "\n".join(lines))
        if impact is not None and impact.verification.diverged:
            raise VerdictFail(f"{new_primary.pod} is the primary now. {impact.verification.divergence_report}", outputs)
        return outputs

    def _wait_for_routers(self) -> int:
        """Wait until every ready Router sends writes to the new primary. Return the number of ready Routers."""
        new_primary = self._choice.new
        for _ in poll(self._seconds, interval=LOOK_SECONDS):
            lagging: dict[str, str] = {}
            ready = [pod for pod in self._kube.routers(self._cluster) if is_ready(pod)]
            for pod in ready:
                answer = read_route(pod["status"]["podIP"], ROUTER_RW_PORT, self._credentials, ROUTER_SECONDS)
                if answer.server != new_primary.id:
                    lagging[name_of(pod)] = answer.error or f"routes to server {answer.server}"
            if not lagging:
                return len(ready)
        details = "; ".join(f"{pod} {problem}" for pod, problem in lagging.items())
        raise TimedOut(
            f"{new_primary.pod} is the primary of {self._cluster} (server {new_primary.id}), but after "
            f"{self._seconds} s not every Router sends writes to it: {details}. Check the log of each listed "
            "Router (kubectl logs), or delete its pod so that a new Router reads the current topology."
        )


def describe_routers(routers: int) -> str:
    """Describe how many Routers send writes to the new primary."""
    return f"{counted(routers, 'ready Router')} followed" if routers else "no Router was ready"


def candidates(
    kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, unsound: Mapping[str, str] | None = None
) -> list[Candidate]:
    """Return every member except the primary, with its weight, applier queue and obstacles."""
    topology = snapshot.topology
    assert topology.primary is not None
    pods = {name_of(pod): pod for pod in snapshot.servers}
    weights = election_weights(topology, credentials)
    queued = applier_queues(topology.primary, credentials)
    result = []
    for member in topology.members:
        if member.id == topology.primary.id:
            continue
        pod = pods.get(member.pod)
        node = str((pod or {}).get("spec", {}).get("nodeName") or "")
        obstacles = [] if member.state == "ONLINE" else [f"it is {member.state}"]
        if pod is None:
            obstacles.append("it matches no pod of the cluster")
        elif problem := why_not_ready(pod):
            obstacles.append(f"its pod {problem}")
        if member.pod in snapshot.pending.unregistered:
            obstacles.append("it is missing from the cluster metadata, so Routers would not send clients to it")
        if unsound and member.pod in unsound:
            obstacles.append(f"it {unsound[member.pod]}")
        if problem := node_problem(kube, node):
            obstacles.append(problem)
        weight = weights.get(member.pod)
        result.append(
            Candidate(
                member=member, weight=weight, queue=queued.get(member.id, 0), node=node, obstacles=tuple(obstacles)
            )
        )
    return result


def node_problem(kube: Kube, name: str) -> str:
    """Return the reason why the primary should not run on a node.

    The result is empty if the node is suitable, or if the step is not permitted to read nodes.
    """
    if not name:
        return ""
    try:
        node = kube.get("nodes", name)
    except NotFound:
        return f"its node {name} no longer exists"
    except Forbidden as error:
        log("node-read-failed", why=str(error))
        return ""
    if node.get("spec", {}).get("unschedulable"):
        return f"its node {name} is cordoned, so it may soon be drained"
    conditions: list[Object] = (node.get("status") or {}).get("conditions") or []
    ready: Object = next((condition for condition in conditions if condition.get("type") == "Ready"), {})
    if ready.get("status") != "True":
        return f"its node {name} is not Ready: {ready.get('message') or ready.get('reason') or 'no reason given'}"
    problems = [
        str(condition["type"])
        for condition in conditions
        if condition.get("type") != "Ready" and condition.get("status") == "True"
    ]
    return f"its node {name} has {', '.join(problems)}" if problems else ""


def _plan(choice: Choice, cluster: str) -> str:
    if not choice.is_needed:
        return f"{cluster}: {choice.why}; nothing was changed"
    action = f"would switch the primary of {cluster} from {choice.old.pod} to {choice.new.pod}"
    return "\n".join([f"{DRY_RUN} This {action}", *_reasons(choice)])


def _reasons(choice: Choice) -> list[str]:
    """Return the summary lines that explain the choice and compare the candidates."""
    lines = [f"why {choice.new.pod}: {choice.why}", *(f"  {line}" for line in choice.comparison)]
    return [f"  {line}" for line in [*lines, *(f"warning: {warning}" for warning in choice.warnings)]]


def _outputs_after_failure(
    kube: Kube, cluster: str, credentials: Credentials, choice: Choice, summary: str
) -> SwitchPrimaryOutputs | None:
    """Return the outputs after a failed switch, or None if the topology cannot be read."""
    try:
        return _outputs(choice, read_topology(kube, cluster, credentials=credentials), None, summary)
    except StepError as error:
        log("primary-read-failed", why=str(error))
        return None


def _outputs_unchanged(topology: Topology, new: str, summary: str) -> SwitchPrimaryOutputs:
    """Return the outputs of a run that did not switch the primary. `new` is the pod that was chosen as the primary."""
    return SwitchPrimaryOutputs(
        old_primary=topology.primary.pod if topology.primary else "",
        new_primary=new,
        write_downtime_seconds=None,
        lost_writes=None,
        app_downtime_seconds=None,
        summary=summary,
    )


def _outputs(choice: Choice, topology: Topology, impact: MeasuredImpact | None, summary: str) -> SwitchPrimaryOutputs:
    primary = topology.primary.pod if topology.primary else ""
    downtime, lost, app = (impact.write_downtime, impact.lost, impact.app_downtime) if impact else (None, None, None)
    return SwitchPrimaryOutputs(
        old_primary=choice.old.pod,
        new_primary=primary,
        write_downtime_seconds=downtime,
        lost_writes=lost,
        app_downtime_seconds=app,
        summary=summary,
    )


def clean_up(kube: Kube, cluster: str, credentials: Credentials, workflow: str, *, rows: bool) -> None:
    """Release the run's lock. If `rows` is true, first delete the ledger rows of the run's test clients.

    The exit handler does this only after a failure.

    Raises:
        StepError: The cleanup did not complete.
    """

    def attempt() -> None:
        if rows:
            with primary_session(kube, cluster, credentials) as connection:
                clear_unless_diverged(kube, cluster, credentials, connection, {workflow})
        cluster_lock.release(kube, cluster, workflow)

    try:
        retry_temporary(attempt, CLEANUP_TIMEOUT)
    except Temporary as error:
        raise StepError(str(error)) from error

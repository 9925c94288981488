"""The rolling-restart step, which restarts each server once. The primary is demoted and then restarted last."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

import click

from steps.clients.mysql.connection import Credentials
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.locks.hold import hold_lock, interrupted_run, lock_refusals
from steps.cluster.options import allow_restart_outage, member_timeout_option
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.resource import Cluster
from steps.cluster.restarts.election import election_weights
from steps.cluster.restarts.restart import RestartEvent, identities, reasons_not_to_restart, restart
from steps.cluster.restarts.restart_plan import Method, Plan, RestartOptions, ceil_to_second, plan, server_instance
from steps.cluster.restarts.soundness import handover_refusals
from steps.cluster.waiting import ClusterSnapshot, read_cluster, read_settled_cluster
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError, Temporary, VerdictFail
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.report.text import DRY_RUN, DRY_RUN_REFUSED, numbered
from steps.core.report.verdict import count
from steps.core.termination import stop_on_sigterm
from steps.drills.options import app_url as app_url_option
from steps.drills.options import app_verify_tls as app_verify_tls_option
from steps.drills.workload.measure import (
    RESTART_INTERVAL_SECONDS,
    MeasuredImpact,
    WorkloadMeasurement,
    endpoint_to_watch,
)
from steps.orchestration.measured import MeasuredRun, measured_output

NAME = "rolling-restart"
"""Name of the step, which is also stored as `fault` in the cluster lock."""

AHEAD_SECONDS = 60
"""How far `since` may be in the future, to allow for clock skew and for start times that were rounded up."""

MOMENT = Text("a time such as 2026-11-21T19:30:00Z", "0-9TZ:.+-", 35, first="0-9", last="0-9Z", form="time")


@dataclass(frozen=True)
class RollingRestartOutputs:
    restarted: str = parameter("Restarted pods in restart order, separated by commas.", is_global=True)
    write_downtime_seconds: float | None = measured_output("write_downtime_seconds")
    lost_writes: int | None = measured_output("lost_writes")
    app_downtime_seconds: float | None = measured_output("app_downtime_seconds")
    in_doubt_writes: int | None = measured_output("in_doubt_writes")
    new_primary: str = parameter("Pod of the primary at the end of the run.", is_global=True)
    since: str = parameter(
        "Start time of this run. To resume after a failure, pass this value as since.",
        is_global=True,
    )
    summary: str = parameter("Summary of the restart or the dry run.", is_global=True)


@dataclass
class RunSummary(MeasuredRun):
    """The progress of a run, from which its outputs and summary are built.

    Attributes:
        before: Pods that an interrupted attempt had already restarted.
    """

    cluster: str
    plan: Plan
    started: datetime
    before: tuple[str, ...] = ()
    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    resumed: bool = False

    def complete(self) -> None:
        """At the end of a resumed run, record which pods the interrupted attempt restarted.

        These are the pods in the plan that the current attempt did not have to restart.
        """
        if self.resumed:
            self.before += tuple(pod for pod in self.plan.order if pod not in self.done_now)

    @property
    def restarted(self) -> list[str]:
        """All pods restarted by this run, including by an interrupted attempt."""
        return [*self.before, *self.done_now]

    @property
    def done_now(self) -> list[str]:
        """The pods restarted by the current attempt."""
        return [event.pod for event in self.events if event.kind == "restarted"]

    def summary(self) -> str:
        """Format the summary in lines of at most `WIDTH` columns."""
        total = len({*self.plan.order, *self.before})
        lines = [f"{self.cluster}: {len(self.restarted)} of {total} restarted (method {self.plan.method})"]
        lines += [f"  {pod} had already been restarted" for pod in dict.fromkeys([*self.plan.done, *self.before])]
        for event in self.events:
            is_switch = event.kind == "switched"
            action = (
                f"primary {event.previous} -> {event.pod}" if is_switch else f"{event.pod} restarted ({event.previous})"
            )
            lines.append(f"  {action:<40}{event.seconds:6.1f} s{self.downtime_of(event)}")
        return "\n".join(lines + self.impact_lines())


@step(NAME)
@target_options
@workflow_option
@option(
    "--method",
    type=click.Choice([method.value for method in Method]),
    default=Method.POD.value,
    help="Scope of each restart. With pod, the pod is evicted, so that changes to a ConfigMap or the pod template "
    "take effect. With server, only mysqld restarts, which is enough for SET PERSIST_ONLY.",
)
@option(
    "--since",
    type=MOMENT,
    default=None,
    help="Skip members that were restarted at or after this time. To resume a failed run, pass the since "
    "output of that run. If empty, all members are restarted.",
)
@member_timeout_option()
@option(
    "--measure",
    type=click.BOOL,
    default=True,
    help="Run test clients that write through the Router during the restart, to measure write downtime and "
    "detect lost writes.",
)
@app_url_option
@app_verify_tls_option
@allow_restart_outage
@dry_run_option
def rolling_restart(
    namespace: str,
    cluster: str,
    workflow: str,
    method: str,
    since: str | None,
    member_timeout_seconds: int,
    measure: bool,
    app_url: str | None,
    app_verify_tls: bool,
    dry_run: bool,
    allow_outage: bool = False,
) -> RollingRestartOutputs:
    """Restart every server of a cluster, secondaries first. The primary restarts after another member has taken over.

    Each member must be ONLINE and caught up before the next one stops. If a member does not rejoin or the quorum would
    be at risk, the step stops and leaves the other members running.
    """
    after = require_past(parse_time(since), datetime.now(UTC))
    stop_reason = stop_on_sigterm()
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    snapshot = read_settled_cluster(kube, cluster, credentials)
    app_endpoint = endpoint_to_watch(kube, cluster, app_url, app_verify_tls, measure=measure)
    options, started, resumed = _restart_options(resource, workflow, Method(method), after, member_timeout_seconds)
    options = replace(options, allow_outage=allow_outage)
    instances = [server_instance(pod) for pod in snapshot.servers]
    restart_plan = plan(instances, snapshot.topology, election_weights(snapshot.topology, credentials), options)
    run = RunSummary(
        cluster=cluster,
        plan=restart_plan,
        started=started,
        before=tuple(pod for pod in restart_plan.done if pod in options.original_identities),
        resumed=resumed,
    )
    log("plan-made", cluster=cluster, plan=str(restart_plan), began=format_time(started), taken_up=resumed)
    reasons = [] if resumed else refusals(snapshot, workflow, measure=measure, allow_outage=allow_outage)
    if restart_plan.primary in restart_plan.order and not (resumed or reasons):
        reasons = handover_refusals(kube.namespace, snapshot.topology, credentials)
    planned = _outputs(kube, credentials, run, describe_dry_run(restart_plan, reasons, cluster)) if dry_run else None
    if reasons:
        raise Refused.because(reasons, planned)
    if planned is not None:
        return planned
    if not resumed:
        pending = {instance.pod: instance for instance in instances if instance.pod in restart_plan.order}
        options = replace(options, original_identities=identities(pending, options.method))
    state = {"began": format_time(started), "method": method, "servers": options.original_identities}
    expires_after = 600 + sum(restart_plan.seconds.values())
    with hold_lock(kube, cluster, workflow, NAME, state=state, expires_after=expires_after):
        try:
            if measure:
                run.writes = WorkloadMeasurement(
                    kube,
                    cluster,
                    credentials,
                    workflow,
                    app_endpoint=app_endpoint,
                    stop_reason=stop_reason,
                    interval=RESTART_INTERVAL_SECONDS,
                )
            with run.writes or nullcontext():
                _restart_and_measure(kube, cluster, credentials, options, workflow, run, stop_reason)
        except Temporary:
            raise
        except StepError as error:
            if len(run.done_now) < len(restart_plan.order):
                error.args = (f"{error} To resume afterwards, run {NAME} again with since={format_time(started)}.",)
            error.outputs = _outputs(kube, credentials, run)
            raise
    return _outputs(kube, credentials, run)


def _restart_and_measure(
    kube: Kube,
    cluster: str,
    credentials: Credentials,
    options: RestartOptions,
    workflow: str,
    run: RunSummary,
    stop_reason: Callable[[], str],
) -> None:
    """Restart the servers, and keep the test clients' measurements even if the restart fails."""
    try:
        restart(kube, cluster, credentials, options, workflow=workflow, on_progress=run.record, stop_reason=stop_reason)
    except StepError as error:
        # Collect the test clients' measurements, unless the step is being terminated or will be retried.
        # Ignore measurement errors, so that they do not hide why the restart failed.
        if run.writes is not None and not isinstance(error, Temporary) and not stop_reason():
            with suppress(StepError):
                run.measure()
        raise
    run.complete()
    impact = run.measure()
    if impact is not None and impact.verification.diverged:
        raise VerdictFail(f"All servers were restarted. {impact.verification.divergence_report}")
    if impact is not None and impact.lost:
        lost = count(impact.lost, "acknowledged write")
        raise VerdictFail(
            f"All servers were restarted, but {lost} (of {impact.verification.acknowledged} during the restart) "
            f"could not be found on every member. {'; '.join(impact.lines())}. Run check-cluster."
        )


def _restart_options(
    cluster: Cluster, workflow: str, method: Method, since: datetime | None, seconds: int
) -> tuple[RestartOptions, datetime, bool]:
    """Return the restart options, the start time of the run, and whether it resumes an interrupted attempt."""
    lock = interrupted_run(cluster, workflow, NAME)
    started = ceil_to_second(datetime.now(UTC))
    if lock is None:
        return RestartOptions(method, since, seconds), started, False
    identities = {str(pod): str(identity) for pod, identity in (lock.previous_state.get("servers") or {}).items()}
    return (
        RestartOptions(method=method, since=since, member_seconds=seconds, original_identities=identities),
        parse_time(str(lock.previous_state.get("began", ""))) or started,
        True,
    )


def refusals(snapshot: ClusterSnapshot, workflow: str, *, measure: bool, allow_outage: bool = False) -> list[str]:
    """Return the reasons not to start a rolling restart now."""
    reasons = reasons_not_to_restart(snapshot, allow_outage=allow_outage) + lock_refusals(snapshot.cluster, workflow)
    reasons += snapshot.cluster_set.switch_refusals(snapshot.topology.cluster)
    if measure and not snapshot.ready_routers:
        reasons.append(
            "no Router is ready, so downtime cannot be measured; check the Router pods, or set measure=false"
        )
    return reasons


def describe_dry_run(restart_plan: Plan, reasons: Sequence[str], cluster: str) -> str:
    """Format the result of a dry run for a terminal."""
    heading = DRY_RUN_REFUSED if reasons else f"{DRY_RUN} On cluster {cluster} this would:"
    return "\n".join([heading, *numbered(reasons or restart_plan.steps() or ["do nothing"])])


def parse_time(text: str | None) -> datetime | None:
    """Parse an ISO 8601 time with a time zone, or raise BadParameters. Return None if the text is empty."""
    if not text:
        return None
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        time = None
    if time is None or time.tzinfo is None:
        raise BadParameters(
            f"since: {text!r} is not a time with a time zone. Use a value such as 2026-11-21T19:30:00Z."
        )
    return time


def require_past(time: datetime | None, now: datetime) -> datetime | None:
    """Return the `since` time. Raise BadParameters if it is in the future, which would restart every member again."""
    if time is not None and time > now + timedelta(seconds=AHEAD_SECONDS):
        raise BadParameters(
            f"since: {format_time(time)} is in the future, so every server would be restarted. The current time is "
            f"{format_time(now)}. Specify a time in the past, or omit since to restart all servers."
        )
    return time


def format_time(time: datetime) -> str:
    """Format a time in UTC, as it appears in logs, outputs and locks."""
    return time.astimezone(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")


def _outputs(kube: Kube, credentials: Credentials, run: RunSummary, summary: str = "") -> RollingRestartOutputs:
    try:
        primary = read_cluster(kube, run.cluster, credentials).topology.primary
    except StepError:  # If the primary cannot be determined, omit it from the outputs instead of failing.
        primary = None
    lines = summary or run.summary()
    impact = run.impact
    return RollingRestartOutputs(
        restarted=",".join(run.restarted),
        write_downtime_seconds=impact.write_downtime if impact else None,
        lost_writes=impact.lost if impact else None,
        app_downtime_seconds=impact.app_downtime if impact else None,
        in_doubt_writes=impact.in_doubt if impact else None,
        new_primary=primary.pod if primary else "",
        since=format_time(run.started),
        summary=lines,
    )

"""The rolling-restart step, which restarts each server once. The primary is demoted and then restarted last."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

import click

from steps.cluster.model import options as shared
from steps.cluster.operations.election import election_weights
from steps.cluster.operations.restarts import restart_plan
from steps.cluster.operations.restarts.refusals import restart_refusals
from steps.cluster.operations.restarts.restart import identities, restart
from steps.cluster.operations.restarts.restart_plan import Method, RestartOptions, server_instance
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.rules import SwitchRules
from steps.core.declare import option_field, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.timestamps import format_time
from steps.drills import options as drill_options
from steps.orchestration.frame.measured import MeasuredChange
from steps.orchestration.frame.plan import Plan
from steps.orchestration.measured import measured_output
from steps.runbooks.rolling_restart.runbook import RUNBOOK

MOMENT = Text("a time such as 2026-11-21T19:30:00Z", "0-9TZ:.+-", 35, first="0-9", last="0-9Z", form="time")


@dataclass(frozen=True, kw_only=True)
class RollingRestartOptions(shared.RunOptions):
    method: str = option_field(
        type=click.Choice([method.value for method in Method]),
        default=Method.POD.value,
        help="Scope of each restart. With pod, the pod is evicted, so that changes to a ConfigMap or the pod template "
        "take effect. With server, only mysqld restarts, which is enough for SET PERSIST_ONLY.",
    )
    since: str | None = option_field(
        type=MOMENT,
        default=None,
        help="Skip members that were restarted at or after this time. To resume a failed run, pass the since "
        "output of that run. If empty, all members are restarted.",
    )
    member_timeout_seconds: int = option_field(shared.member_timeout_option())
    measure: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Run test clients that write through the Router during the restart, to measure write downtime and "
        "detect lost writes.",
    )
    app_url: str | None = option_field(drill_options.app_url)
    app_verify_tls: bool = option_field(drill_options.app_verify_tls)
    allow_outage: bool = option_field(shared.allow_restart_outage)
    dry_run: bool = option_field(shared.dry_run)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    accept: str | None = option_field(switching.accept)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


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


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts of the plan. `earlier` has the pods that an interrupted attempt of this run has restarted."""

    began: str
    restart_options: RestartOptions
    restarts: restart_plan.RestartPlan
    earlier: Sequence[str]


class RollingRestart(MeasuredChange[RollingRestartOptions, RollingRestartOutputs, _Found]):
    declaration = RUNBOOK
    completed = "All servers were restarted"
    _already_stopped: Sequence[str] = ()

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options)

    def plan(self) -> Plan[_Found]:
        options, now = self.options, datetime.now(UTC)
        since = restart_plan.require_past(restart_plan.parse_since(options.since), now)
        saved = self.interrupted.previous_state if self.interrupted else {}
        began: str = saved.get("began") or format_time(restart_plan.ceil_to_second(now))
        restart_options = RestartOptions(
            method=Method(options.method),
            since=since,
            member_seconds=options.member_timeout_seconds,
            original_identities=saved.get("servers") or {},
            allow_outage=options.allow_outage,
        )
        servers = [server_instance(pod) for pod in self.snapshot.servers]
        weights = election_weights(self.snapshot.topology, self.credentials)
        restarts = restart_plan.plan(servers, self.snapshot.topology, weights, restart_options)
        earlier = [pod for pod in restarts.done if pod in restart_options.original_identities]
        log("plan-made", cluster=self.cluster, plan=str(restarts), began=began, taken_up=bool(saved))
        found = _Found(began=began, restart_options=restart_options, restarts=restarts, earlier=earlier)
        if self.interrupted:
            return Plan(found=found)

        pending = {server.pod: server for server in servers if server.pod in restarts.order}
        original = identities(pending, restart_options.method)
        restart_options = replace(restart_options, original_identities=original)
        refusals = restart_refusals(
            self.snapshot,
            self.credentials,
            pending,
            allow_outage=options.allow_outage,
            accepted=self.switch_rules().accepted,
        )
        return Plan(
            found=replace(found, restart_options=restart_options),
            actions=restarts.steps(),
            refusals=refusals,
            scope=restarts.scope(),
            state={"began": began, "method": options.method, "servers": original},
            seconds=600 + sum(restarts.seconds.values()),
            switches=any(each.pod in pending for each in self.snapshot.topology.primaries),
        )

    def apply(self, found: _Found) -> None:
        try:
            restart(
                self.handle,
                found.restart_options,
                workflow=self.workflow,
                on_progress=self.record,
                stop_reason=self.stop_reason,
            )
        except StepError as error:
            if not isinstance(error, Temporary):
                error.add_sequels(f"To resume afterwards, run {RUNBOOK.name} again with since={found.began}.")
            raise
        if self.interrupted:
            # A server that the interrupted attempt had only just stopped was still in this attempt's plan.
            self._already_stopped = [pod for pod in found.restarts.order if pod not in self.done_now]

    def verify(self, found: _Found) -> None:
        """Do nothing, because `restart` waits for each member to be ONLINE and caught up."""

    def outputs(self, summary: str, found: _Found | None) -> RollingRestartOutputs:
        assert found is not None
        earlier = [*found.earlier, *self._already_stopped]
        return RollingRestartOutputs(
            restarted=",".join([*earlier, *self.done_now]),
            app_downtime_seconds=self.impact.app_downtime if self.impact else None,
            new_primary=self.current_primary(),
            since=found.began,
            summary=summary or self.restart_summary(self.cluster, found.restarts, earlier),
            **self.impact_outputs(),
        )


@step(RUNBOOK.name, "change")
def rolling_restart(options: RollingRestartOptions) -> RollingRestartOutputs:
    """Restart every server of a cluster, secondaries first. The primary restarts after another member has taken over.

    Each member must be ONLINE and caught up before the next one stops. If a member does not rejoin or the quorum would
    be at risk, the step stops and leaves the other members running.
    """
    return RollingRestart(options).run()

"""The auto-repair step, which checks a cluster, starts the advised cure, and checks again."""

import hashlib
import math
import re
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field

import click

from steps.backups.status.backups import read_backups
from steps.clients.kube.failures import describe
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.clients.kube.retry import retry_temporary
from steps.clients.kube.workflows import suspended_nodes
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.health.finding import CRITICAL
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, PURGE, REPAIR, RESIZE, RepairPolicy
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.state.facts.outage import OVERDUE_MINUTES
from steps.core.advice import Advice, Risk, manual, offer_only
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll
from steps.orchestration.auto_repair.permission import automatic_refusals
from steps.orchestration.auto_repair.start import automatic_run, has_incident, start_unless_running
from steps.orchestration.inspection.examine import examine
from steps.orchestration.notify.message import one_line
from steps.orchestration.notify.run import Run
from steps.orchestration.records import read_record, write_record
from steps.orchestration.schedules.start import create_run

CHECK_SECONDS = 10
SETTLE_SECONDS = 60
"""Time after a cure before a person is asked to act. The Routers need a moment to follow."""

RUNS_PER_HOUR = 3


@dataclass(frozen=True, kw_only=True)
class AutoRepairOptions(TargetOptions):
    operator_seconds: int = option_field(
        type=click.IntRange(0, 3600),
        default=75,
        help="Time in seconds that the operator gets before repair-cluster starts. It retries once a minute.",
    )
    wait_seconds: int = option_field(
        type=click.IntRange(0, 3600),
        default=60 * OVERDUE_MINUTES + 300,
        help="Time in seconds to keep checking while the advice is to wait, for example for a restarting server.",
    )


@dataclass(frozen=True)
class AutoRepairOutputs:
    outcome: str = parameter("healed, stopped, waiting (for an approval) or unneeded.", is_global=True)
    summary: str = parameter("The result of each cure, and the reason for stopping.", is_global=True)
    reasons: str = parameter("Why the cures were started.", is_global=True)
    health: str = parameter("The cluster's health at the last check, or empty.", is_global=True, default="")


class AutoRepair:
    def __init__(self, options: AutoRepairOptions) -> None:
        self.options, self.kube = options, client.connect(options.namespace)
        self.cluster = with_declared(self.kube, self.kube.cluster(options.cluster), strict=True)
        self.policy = RepairPolicy.of(self.cluster)
        self.history = History(**read_record(self.kube, AUTO_REPAIR, self.cluster))
        self.results: list[str] = []
        self.reasons: list[str] = []
        self.health = ""

    def run(self) -> AutoRepairOutputs:
        while True:
            if waiting := self._follow_cure():
                command = f"tiphys resume {waiting} -p approve=YES -n {self.kube.namespace}"
                approval = manual(f"Read the plan of {waiting}, and approve it:\n{command}", self.reasons[-1])
                return self._end("waiting", f"{waiting} waits for an approval.", approval)
            if not (advice := self._lasting_advice()):
                self.history.tried = {}
                return self._end("healed" if self.results else "unneeded", "The check now finds no incident.")
            entry = self.history.choose(advice, self.policy)
            if why := self._refusal(entry):
                return self._end("stopped", f"The automatic repair stopped, because {why}.", *advice)
            self._start(entry)

    @short_time_limits()
    def _lasting_advice(self) -> list[Advice]:
        """Check the cluster until it has had time to recover by itself. Return nothing if it has no incident."""
        options = self.options
        backups = read_backups([self.cluster])
        settling = SETTLE_SECONDS if self.results else 0
        repair_advised_at: float | None = None
        for elapsed in poll(options.wait_seconds + options.operator_seconds + settling, interval=CHECK_SECONDS):
            checked = examine(ClusterHandle(self.kube, self.cluster.name), backups)
            self.health = checked.health
            if not has_incident(checked):
                return []
            first = checked.next[0]
            if first.runbook != REPAIR:
                repair_advised_at = None
            elif repair_advised_at is None:
                repair_advised_at = elapsed
            operator_may_repair = (
                repair_advised_at is not None and elapsed - repair_advised_at < options.operator_seconds
            )
            cure_may_take_effect = bool(first.manual) and elapsed < settling
            if not (first.is_wait or operator_may_repair or cure_may_take_effect):
                break
            # The reason for a repair lists its actions, and an automatic repair may not take all of them.
            state = "; ".join(each.seen for each in checked.of(CRITICAL)[:1]) if operator_may_repair else ""
            log("condition-unmet", goal="the cluster recovers by itself", missing=state or first.reason)
        return checked.next

    def _refusal(self, entry: Advice) -> str:
        why = self.history.refusal(entry, self.policy, time.time())
        return why or "; ".join(automatic_refusals(self.kube, self.cluster.name, entry.runbook))

    def _start(self, entry: Advice) -> None:
        parameters = dict(entry.parameters)
        if entry.runbook == RESIZE:
            parameters["storage"] = min(parameters["storage"], self.policy.max_storage, key=amount)
        run = automatic_run(self.kube, entry.runbook, parameters)
        self.history.add(entry, self.policy, name_of(run), time.time())
        self._save()
        try:
            retry_temporary(lambda: create_run(self.kube, run), 60)
        except StepError:
            self.history.tried.popitem()  # A cure that has not run may still help.
            self._save()
            raise

    def _follow_cure(self) -> str:
        """Wait for the latest cure, and note its result. Return its name if it waits for an approval."""
        if not self.history.unreported:
            return ""
        name, reason = self.history.unreported
        self.history.unreported = []
        for _ in poll(math.inf, interval=2):
            with suppress(Temporary):
                workflow = self.kube.find("workflows", name)
                if workflow is None or Run(workflow).finished or suspended_nodes(workflow):
                    break
        if workflow is None:
            self.results.append(f"{name} was deleted, or could not be created.")
        elif (run := Run(workflow)).finished:
            result = describe(run.failures, run.runbook) if run.has_failed else run.outputs.get("summary", "")
            self.results.append(f"{name} {run.phase.lower()}: {one_line(result, 240).rstrip('.')}.")
        self.reasons.append(reason)
        return name if workflow and not Run(workflow).finished else ""

    def _save(self) -> None:
        write_record(self.kube, AUTO_REPAIR, self.cluster, asdict(self.history))

    def _end(self, outcome: str, sentence: str, *advice: Advice) -> AutoRepairOutputs:
        self._save()
        offer_only(*advice)
        return AutoRepairOutputs(outcome, " ".join([*self.results, sentence]), " ".join(self.reasons), self.health)


@step(AUTO_REPAIR)
def auto_repair(options: AutoRepairOptions) -> AutoRepairOutputs:
    """Follow the advice of the health check for as long as it has no risk and tiphys.dev/auto-repair allows it."""
    return AutoRepair(options).run()


@step("start-auto-repair")
def start_auto_repair(options: TargetOptions) -> None:
    """Start auto-repair for a cluster, unless it is running. The account of an incident report cannot create runs."""
    start_unless_running(ClusterHandle(client.connect(options.namespace), options.cluster))


@dataclass
class History:
    """It is stored before a cure starts, so that a killed step cannot exceed the limits.

    Attributes:
        started: Unix times of the latest cures.
        tried: The run of each cure since the cluster was last free of incidents, by `_key`.
        unreported: The name and reason of the run whose result has yet to be read, or nothing.
    """

    started: list[float] = field(default_factory=list)
    tried: dict[str, str] = field(default_factory=dict)
    unreported: list[str] = field(default_factory=list)

    def choose(self, advice: Sequence[Advice], policy: RepairPolicy) -> Advice:
        """Return the first entry, unless that is a purge that has already freed all that the policy allows."""
        is_purged = [each.runbook for each in advice[:2]] == [PURGE, RESIZE] and _key(advice[0], policy) in self.tried
        return advice[1] if is_purged and RESIZE in policy.runbooks else advice[0]

    def refusal(self, entry: Advice, policy: RepairPolicy, now: float) -> str:
        if entry.manual:
            return "the next step needs a person"
        if entry.risk is not Risk.NONE:
            return f"the next step, {entry.runbook}, has the risk {entry.risk}"
        if run := self.tried.get(_key(entry, policy)):
            return f"{run} did not help, so it is not repeated"
        if sum(now - each < 3600 for each in self.started) >= RUNS_PER_HOUR:
            return f"it has reached its limit of {RUNS_PER_HOUR} runs in an hour"
        return ""

    def add(self, entry: Advice, policy: RepairPolicy, run: str, now: float) -> None:
        self.started = [*self.started, now][-RUNS_PER_HOUR:]
        self.tried[_key(entry, policy)] = run
        self.unreported = [run, entry.reason]


def _key(entry: Advice, policy: RepairPolicy) -> str:
    """Identify a cure. A repair with other actions, or a purge or resize with a new limit, is not a repetition."""
    details = {REPAIR: re.sub(r"\d+", "", entry.reason), PURGE: policy.keep_seconds, RESIZE: policy.max_storage}
    return hashlib.sha256(f"{entry.runbook} {details.get(entry.runbook)}".encode()).hexdigest()[:12]

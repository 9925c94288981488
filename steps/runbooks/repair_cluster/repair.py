"""The loop of a repair. It surveys the cluster again before each action, because the operator acts concurrently."""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.locks.hold import HeldLock
from steps.cluster.operations.event_handover import enable_events
from steps.cluster.operations.repair import actions
from steps.cluster.operations.repair.failed_rejoin import record_failed_rejoin
from steps.cluster.operations.repair.lockout import REFUSALS
from steps.cluster.operations.repair.plan import Action, Kind, Outsider, RepairPlan, Request, make_plan
from steps.cluster.operations.repair.state import Survey
from steps.cluster.operations.repair.survey import Surveyor
from steps.cluster.operations.write_check import prove_write
from steps.cluster.state.topology import ONLINE
from steps.core import advice
from steps.core.errors import Refused, StepError, Temporary, TimedOut, VerdictFail
from steps.core.log import log
from steps.core.polling import now, poll
from steps.core.text import join_names, wrapped
from steps.orchestration.diagnosis.group import rebuild_advice
from steps.runbooks.repair_cluster.automatic import restricted
from steps.runbooks.repair_cluster.wording import describe_outsiders, describe_result

LOOK_SECONDS = 0.5
SETTLE_SECONDS = 30.0
"""Time to wait for a refusal to disappear, for example while a server that cannot start is being restarted."""
NEW_POD_SECONDS = 120.0
"""Time to wait for the server in a pod that replaces a released one."""
RECOVERY_SECONDS = 60.0
"""Time to wait for members to catch up before the repair ends without them."""
ATTEMPTS = 2
"""Number of times that the same action is taken."""

_AFFECT_GROUP = (Kind.BOOTSTRAP, Kind.FORCE, Kind.STOP, Kind.EXCLUDE)


class Repair:
    """One attempt of the repair step. What a later attempt needs is stored in the cluster lock before each action.

    Args:
        automatic: For a run that auto-repair has started, a function that returns the reasons to stop.

    Attributes:
        not_rejoined: The members that the repair has given up on, although it had planned to rejoin them.
    """

    def __init__(
        self,
        surveyor: Surveyor,
        request: Request,
        held: HeldLock,
        seconds: float,
        automatic: Callable[[], list[str]] | None,
    ) -> None:
        self.not_rejoined: list[str] = []
        self._automatic = automatic
        self._surveyor = surveyor
        self._request = request
        self._held = held
        self._seconds = seconds
        self._started = now()
        self._attempts: Counter[Action] = Counter()
        self._errors: dict[str, str] = {}
        self._stranded: set[str] = set()
        self._since: dict[object, float] = {}
        self._settle_seconds = SETTLE_SECONDS
        self._was_written = False
        self._waiting_for = ""

    def run(self) -> tuple[str, str]:
        """Repair the cluster, and return its primary and a summary.

        Raises:
            Refused: Going on would not be safe.
            TimedOut: The cluster did not accept a write in time.
        """
        for _ in poll(self._seconds, interval=LOOK_SECONDS):
            try:
                if result := self._advance():
                    return result
            except Temporary as error:
                self._wait(str(error).rstrip("."))
        raise TimedOut(
            f"The repair did not finish within {self._seconds:.0f} s. Current state: {self._waiting_for}. "
            f"{self._history()} Check the logs of the servers and Routers, then run repair-cluster again."
        )

    def _advance(self) -> tuple[str, str] | None:
        """Take the next action, if it is due. Return the result if the repair is complete."""
        survey, plan = self._look()
        if plan.refusals:
            self._refuse_unless_settling(plan, self._settle_seconds if survey.absent else SETTLE_SECONDS)
            return None
        self._record_losses(survey, plan)
        pending = [action for action in plan.actions if not self._is_abandoned(action, plan)]
        self._record_stranded(survey, plan)
        # Delays run concurrently, and start again if an action was unnecessary in between.
        self._since = {key: self._since.get(key, now()) for key in [*pending, plan.situation]}
        if plan.is_running and plan.source and not self._was_written and not _must_act_first(plan):
            # Write before any member joins. A group of one that is stuck shows that only by a commit that hangs.
            self._write(survey, plan)
        elif pending:
            self._take_when_due(survey, pending[0])
        elif (recovering := _recovering(survey)) and not self._is_due(plan.situation, RECOVERY_SECONDS):
            self._wait(f"{', '.join(recovering)} is catching up")
        else:
            return plan.source, self._finish(survey, plan)
        return None

    def _look(self) -> tuple[Survey, RepairPlan]:
        saved = self._held.lock.previous_state
        request = replace(
            self._request,
            required=self._request.required | GtidSet.parse(saved.get("required", "")),
            sole_member=saved.get("sole_member", ""),
            may_wait=now() - self._started < self._seconds / 2,
        )
        survey = self._surveyor.survey()
        plan = make_plan(survey, request)
        if request.sole_member and plan.is_running:
            self._held.save({"sole_member": ""})
        return survey, restricted(survey, request, plan) if self._automatic else plan

    def _refuse_unless_settling(self, plan: RepairPlan, seconds: float) -> None:
        self._since = {"refused": self._since.get("refused", now())}
        has_acted = bool(self._saved("actions"))
        if (plan.may_clear or has_acted) and not self._is_due("refused", seconds):
            self._wait("; ".join(plan.refusals))
        elif has_acted:
            raise Refused(f"Refused to go on: {'; '.join(plan.refusals)}. {self._history()}")
        else:
            raise Refused.because(plan.refusals)

    def _is_abandoned(self, action: Action, plan: RepairPlan) -> bool:
        """Return whether an action has been tried often enough. Raise StepError if the repair depends on it."""
        if self._attempts[action] < ATTEMPTS:
            return False
        if plan.is_running and action.kind in (Kind.REJOIN, Kind.SET_MODE, Kind.RELEASE):
            return True
        raise StepError(
            f"Could not {action.text}: {self._errors.get(action.pod, 'the change did not last')}. {self._history()} "
            f"Read the server's log (kubectl logs {action.pod} -c mysql -n {self._surveyor.cluster.namespace}), then "
            "run repair-cluster again."
        )

    def _is_due(self, key: object, delay: float) -> bool:
        return now() - self._since[key] >= delay

    def _take_when_due(self, survey: Survey, action: Action) -> None:
        if action.kind is Kind.WAIT or not self._is_due(action, action.delay):
            self._wait(action.text)
            return
        if self._automatic and (reasons := self._automatic()):
            raise Refused(f"Refused to go on: {'; '.join(reasons)}. {self._history()}")
        idle = [pod for pod, status in survey.servers.items() if not status.busy]
        locked = [pod for pod in idle if pod == action.pod or action.kind in _AFFECT_GROUP]
        with actions.excluding_shell(survey, locked, self._surveyor.cluster.credentials):
            # Survey again, because the operator may have acted before the servers were locked.
            survey, plan = self._look()
            pending = [each for each in plan.actions if not self._is_abandoned(each, plan)]
            if not plan.refusals and pending[:1] == [action]:
                self._record_losses(survey, plan)
                self._record(survey, plan, action)
                self._take(survey, action)

    def _record(self, survey: Survey, plan: RepairPlan, action: Action) -> None:
        state: dict[str, object] = {"actions": list(dict.fromkeys([*self._saved("actions"), action.text]))}
        if plan.source and not plan.is_running:
            source = survey.servers[plan.source]
            state["source"] = plan.source
            state["required"] = str(source.held)
            if source.commits_hang and len(survey.groups) == 1:
                state["sole_member"] = source.uuid
        self._held.save(state)

    def _record_losses(self, survey: Survey, plan: RepairPlan) -> None:
        """Store what a restart loses or spreads for the summary, also if the operator carries the restart out."""
        if plan.spreads and not self._saved("spreads"):
            self._held.save({"spreads": list(plan.spreads)})
        if not plan.is_running and not set(plan.losses) <= set(self._saved("losses")):
            unchecked = sorted({*self._saved("unchecked"), *survey.absent})
            self._held.save(
                {"losses": list(dict.fromkeys([*self._saved("losses"), *plan.losses])), "unchecked": unchecked}
            )

    def _record_stranded(self, survey: Survey, plan: RepairPlan) -> None:
        """Record each abandoned rejoin at once, because the run can still fail before its summary."""
        for action in plan.actions:
            if action.kind is Kind.REJOIN and action.pod not in self._stranded and self._is_abandoned(action, plan):
                record_failed_rejoin(self._surveyor.cluster.kube, survey, action.pod)
                self._stranded.add(action.pod)

    def _take(self, survey: Survey, action: Action) -> None:
        log("repair-action-started", action=action.kind.value, pod=action.pod, what=action.text)
        self._attempts[action] += 1
        self._since = {}
        if action.kind is Kind.RELEASE:
            self._settle_seconds = NEW_POD_SECONDS
        try:
            actions.take(self._surveyor.cluster.kube, self._surveyor.cluster.credentials, survey, action)
        except StepError as error:
            log("repair-action-failed", action=action.kind.value, pod=action.pod, why=str(error))
            self._errors[action.pod] = str(error).rstrip(".")
            if action.kind is Kind.FORCE:
                self._request = replace(self._request, may_force=False)

    def _write(self, survey: Survey, plan: RepairPlan) -> str:
        """Write a row as a client would, and return a description of its route."""
        kube, cluster = self._surveyor.cluster.kube, survey.cluster
        primary = {plan.source: survey.pods[plan.source].address}
        if kube.cluster(cluster).router_count:
            host, port, route = kube.service_address(cluster), ROUTER_RW_PORT, "through the Router"
        else:
            host, port, route = primary[plan.source], SERVER_PORT, "on the primary"
        if (error := survey.servers[plan.source].write_error) in REFUSALS:
            raise Temporary(f"{plan.source} rejects the writes of ordinary accounts with error {error}.")
        prove_write(host, port, primary, self._surveyor.cluster.credentials)
        if not self._was_written:
            log("cluster-writable", primary=plan.source, seconds=round(now() - self._started, 1))
        self._was_written = True
        return route

    def _finish(self, survey: Survey, plan: RepairPlan) -> str:
        route = self._write(survey, plan)
        group = survey.groups[0]
        # The new group reuses the GTIDs of lost transactions, so the operator cannot detect that a member has them.
        for pod in group:
            if pod != plan.source and self._surveyor.differs(survey, plan.source, pod):
                raise VerdictFail(
                    f"{survey.cluster} accepts writes, but {pod} is in the group with other data than {plan.source}."
                )
        if enabled := enable_events(self._surveyor.cluster, only_recorded=False):
            action = f"enable the scheduled events {join_names(list(map(str, enabled)))}"
            self._held.save({"actions": [*self._saved("actions"), action]})
        failed = [
            Outsider(action.pod, f"it could not rejoin: {self._errors.get(action.pod, 'see its log')}")
            for action in plan.actions
            if action.kind is Kind.REJOIN
        ]
        self.not_rejoined = [each.pod for each in failed]
        online = sum(survey.servers[pod].state == ONLINE for pod in group)
        headline = (
            f"{survey.cluster} accepted a write {route}. The primary is {plan.source}, and {online} of "
            f"{len(survey.pods)} members are ONLINE."
        )
        if recovering := _recovering(survey):
            headline += f" Still catching up: {', '.join(recovering)}."
        lines = [line for each in self._saved("spreads") for line in wrapped(f"Spread to all members: {each}.")]
        lines += describe_outsiders([*plan.outsiders, *failed])
        advice.offer(*(rebuild_advice(survey.cluster, replace(each, reason="it could not rejoin")) for each in failed))
        for pod in self._saved("unchecked"):
            if pod in survey.absent:
                lines.append(f"Rebuild {pod} even if it starts again: it could rejoin with different data.")
        if other := self._held.lock.suspended:
            lines.append(f"The lock of {other.workflow} is restored, so that its rollback can finish.")
        losses = self._saved("losses") or list(plan.losses)
        return describe_result(headline, self._saved("actions"), losses, lines)

    def _saved(self, key: str) -> list[str]:
        return list(self._held.lock.previous_state.get(key) or [])

    def _history(self) -> str:
        done = self._saved("actions")
        return f"Actions so far: {'; '.join(done)}." if done else "Nothing was changed."

    def _wait(self, reason: str) -> None:
        if reason != self._waiting_for:
            log("condition-unmet", goal=f"{self._surveyor.cluster} is repaired", missing=reason)
        self._waiting_for = reason


def _must_act_first(plan: RepairPlan) -> bool:
    """Return whether a write would not reach the primary, or could let a diverged server rejoin."""
    return any(
        action.kind in (Kind.EXCLUDE, Kind.UNLOCK) or (action.kind is Kind.REGISTER and action.pod == plan.source)
        for action in plan.actions
    )


def _recovering(survey: Survey) -> list[str]:
    """Return the responding servers that the group has admitted but that are not ONLINE in it yet."""
    group = survey.groups[0]
    admitted = {uuid for pod in group for uuid in survey.servers[pod].peers}
    online = [pod for pod in group if survey.servers[pod].state == ONLINE]
    return [pod for pod, status in survey.servers.items() if status.uuid in admitted and pod not in online]

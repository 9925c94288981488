"""Decides which notifications to send about runs.

The `notify` step in each run (the hook) and the periodic pass over all runs (the sweep) share these rules and one
`State`.
"""

import hashlib
import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from steps.clients.kube.workflows import OVER, is_paused, is_pending, nodes_of, shutdown_of, suspended_nodes
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR
from steps.core.errors import FoundCritical
from steps.core.runbook import is_endless
from steps.core.timestamps import format_time
from steps.orchestration.notify.message import RECOVERY, Message
from steps.orchestration.notify.run import INCIDENT_TEMPLATE, INCIDENT_TRIGGERS, TEST_TEMPLATE, Run, valid_name
from steps.orchestration.notify.settings import Settings
from steps.orchestration.notify.state import Condition, State
from steps.orchestration.notify.wording import Wording

REMINDER = timedelta(hours=12)
"""Interval between reminders about an open problem.

It is shorter than a day, so that a nightly run that keeps failing is reported every night.
"""

SAME_FAILURE = timedelta(minutes=15)
"""Time during which repeated failures of a runbook with the same cause are reported only once.

Scheduled runs use `REMINDER` instead.
"""

PENDING, PENDING_FOR_LOCK = timedelta(minutes=10), timedelta(hours=3)
"""Time after which a pending run is reported as stuck.

`PENDING_FOR_LOCK` applies to runs that are waiting for a lock. It is longer, because the run that holds the lock may
restore or back up a large cluster.
"""

STEADY = timedelta(minutes=10)
"""How long a binlog archiver must keep running before its earlier failure is considered resolved.

A successful run cannot be used as the signal, because an archiver never ends in phase Succeeded.
"""

LOOK_BACK = timedelta(hours=1)
"""Overlap between consecutive periodic checks of all runs. It allows for clock skew and late status updates by Argo."""


class Rules:
    """Evaluates runs, records the results in `state`, and collects the messages to send in `messages`."""

    def __init__(self, state: State, settings: Settings, namespace: str, now: datetime) -> None:
        self.state, self.settings, self.now = state, settings, now
        self.wording = Wording(namespace, settings.ui, format_time(now))
        self.messages: list[Message] = []
        # Do not report runs that ended before the Secret tiphys-notify was created.
        state.since = state.since or max(settings.created, self._ago(LOOK_BACK))

    def hook(self, run: Run) -> None:
        """Evaluate a single run. The run's own `notify` step calls this method."""
        if run.phase in OVER:
            self._ended(run, [])
        else:
            self._approval(run)

    def sweep(self, runs: Sequence[Run]) -> None:
        """Evaluate all runs of the namespace."""
        due = _due_times(runs)
        ended = [run for run in runs if due[run.id] and due[run.id] >= self.state.since]
        failures = [run for run in ended if run.has_failed]
        for run in sorted(ended, key=lambda run: (run.finished, run.created)):
            self._ended(run, failures)
        active = [run for run in runs if not run.finished]
        waiting = {self._approval(run) for run in active} | {self._stuck(run) for run in active}
        for key, condition in list(self.state.conditions.items()):
            # Keep a problem open if it was seen in the last minute, because its run may be too new to be in `runs`.
            is_settled = condition.last < self._ago(timedelta(minutes=1))
            if key.startswith(("approval/", "pending/")) and key not in waiting and is_settled:
                self._wait_ended(key, condition, runs)
        for run in active:
            if is_endless(run.template):
                started = [
                    node["startedAt"] for node in run.nodes if (node["type"], node["phase"]) == ("Pod", "Running")
                ]
                if started and started[-1] <= self._ago(STEADY):
                    self._recover(run, format_time(self.now))
        self.state.since = max(self.state.since, self._ago(LOOK_BACK))
        relevant = {run.id for run in runs if not run.finished or due[run.id] >= self.state.since}
        recent = self._ago(timedelta(minutes=10))
        self.state.seen = {key: at for key, at in self.state.seen.items() if key[:12] in relevant or at >= recent}

    def _ago(self, duration: timedelta) -> str:
        return format_time(self.now - duration)

    def _occurred(self, key: str, cluster: str, at: str) -> Condition:
        condition = self.state.conditions.setdefault(key, Condition(valid_name(cluster), at, at))
        condition.last = max(condition.last, at)
        condition.count += 1
        return condition

    def _tell(self, condition: Condition, message: Message) -> None:
        condition.told = format_time(self.now)
        self.messages.append(message)

    def _ended(self, run: Run, failures: Sequence[Run]) -> None:
        # Use separate keys for a run's success and failure, because the exit handler can fail after the run succeeded.
        seen = f"{run.id}!" if run.has_failed else run.id
        if seen in self.state.seen or run.template == TEST_TEMPLATE:
            return
        self.state.seen[seen] = format_time(self.now)
        at = run.finished or format_time(self.now)
        has_findings = self._findings(run, at)
        only_findings = has_findings and [item.code for item in run.failures] == [FoundCritical.exit_code]
        if run.has_failed and not only_findings:
            self._failed(run, at)
            return
        # Do not report that a runbook has recovered if a later run of it has already failed.
        later = {other.key("failed") for other in failures if other.finished > at}
        if run.key("failed") in later and not has_findings:
            return
        has_recovered = self._recover(run, at, later)
        if run.template == INCIDENT_TEMPLATE and run.labels.get(TRIGGER_LABEL) in INCIDENT_TRIGGERS:
            message = self.wording.incident(run)
            self._tell(self._occurred(message.key, run.cluster, at), message)
        elif run.template == AUTO_REPAIR:
            self._auto_repair(run, at)
        elif run.labels.get(TRIGGER_LABEL) == AUTO_REPAIR and run.outputs.get("approved-at"):
            self.messages.append(self.wording.success(run))  # auto-repair has not waited for the approval.
        elif run.outputs.get("warning") and not run.game_day:
            self.messages.append(self.wording.warning(run))
        elif not (has_recovered or has_findings or run.game_day):
            # With `notify-successes: on`, report only the runs that target a cluster.
            # Scheduler runs have no cluster, and reporting their successes would send a message every few minutes.
            wanted = self.settings.successes
            if run.runbook in wanted or run.template in wanted or ("on" in wanted and run.cluster):
                self.messages.append(self.wording.success(run))

    def _auto_repair(self, run: Run, at: str) -> None:
        """Report every cure, and every new reason to stop."""
        message = self.wording.auto_repair(run)
        if message.level == RECOVERY:
            was_open = self.state.conditions.pop(message.key, None)
            self.messages += [message] if was_open or message.why else []
            return
        condition = self._occurred(message.key, run.cluster, at)
        decision = message.what.rpartition(". ")[2] + re.sub(r"[\d.]+", "", message.advice)
        causes = [hashlib.sha256(decision.encode()).hexdigest()[:12]]
        if message.why or causes != condition.causes or condition.told <= self._ago(REMINDER):
            condition.causes = causes
            self._tell(condition, message)

    def _failed(self, run: Run, at: str) -> None:
        condition = self._occurred(run.key("failed"), run.cluster, at)
        history = f"It is failure {condition.count} since {condition.since}." if condition.count > 1 else ""
        message = self.wording.failure(run, history)
        cause = re.sub(r"\d+", "", message.why.replace(run.name, ""))
        causes = [hashlib.sha256(cause.encode()).hexdigest()[:12]]
        if run.is_scheduled:
            is_due = condition.told <= self._ago(REMINDER)
        else:
            is_due = condition.told <= self._ago(SAME_FAILURE) or causes != condition.causes
        if is_due:
            condition.causes = causes
            self._tell(condition, message)

    def _recover(self, run: Run, at: str, failing: Collection[str] = ()) -> bool:
        """Resolve earlier failures, except for the keys in `failing`. A scheduled run also resolves manual ones."""
        has_recovered = False
        for key in (run.key("failed"), run.manual_key("failed")):
            condition = self.state.conditions.get(key)
            if condition is not None and condition.last <= at and key not in failing:
                del self.state.conditions[key]
                message = self.wording.recovery(run, condition.count, condition.since)
                self.messages.append(replace(message, key=key, silent=has_recovered))
                has_recovered = True
        return has_recovered

    def _findings(self, run: Run, at: str) -> bool:  # noqa: C901
        """Report changes in the critical findings of a health check, and return whether there are critical findings."""
        if run.critical_findings is None:
            return False
        health = run.checked_clusters
        clusters = {str(item.get("cluster")) for item in run.critical_findings} | set(health)
        if run.runbook == "check-all-clusters" and not run.has_failed:
            # Include every cluster that has an open problem, so that the problem is resolved if the cluster is gone.
            clusters |= {condition.cluster for condition in self.state.conditions.values()}
        for cluster in sorted(filter(valid_name, clusters)):
            key = f"critical/{cluster}"
            known = self.state.conditions.get(key)
            if known is not None and known.last > at:
                continue
            findings = [item for item in run.critical_findings if item.get("cluster") == cluster]
            if not findings and health.get(cluster) == "critical":
                # The cluster's health is critical, but its findings did not fit in the `critical-findings` output.
                if known is not None:
                    continue
                findings = [{"check": "health", "seen": "critical", "run": "Read the report"}]
            if findings:
                checks = sorted({str(item.get("check"))[:40] for item in findings})[:30]
                condition = self._occurred(key, cluster, at)
                if set(checks) - set(condition.causes) or condition.told <= self._ago(REMINDER):
                    findings.sort(key=lambda item: item.get("check") in condition.causes)
                    history = f"There have been critical findings since {condition.since}." if known else ""
                    self._tell(condition, self.wording.findings(run, cluster, findings, history))
                condition.causes = checks
                continue
            if known is not None:
                del self.state.conditions[key]
                self.messages.append(self.wording.findings_ended(run, cluster, known.causes))
            for key in (f"incident/{cluster}", f"{AUTO_REPAIR}/{cluster}"):
                incident = self.state.conditions.get(key)
                if incident is not None and incident.last < run.created and health.get(cluster, "ok") == "ok":
                    del self.state.conditions[key]
                    message = self.wording.message(run, key, RECOVERY, f"{cluster} is healthy", "", cluster=cluster)
                    self.messages.append(replace(message, silent=True))
        return bool(run.critical_findings)

    def _approval(self, run: Run) -> str:
        """Report a run that is waiting for approval.

        Return the key of the problem in the notification state, or an empty string if there is nothing to report.
        """
        forms = [node for node in suspended_nodes(run.workflow).values() if not _is_pause(run, node)]
        # Do not request approval for a drill that is part of a game day, because the game day approves its drills.
        if not forms or run.game_day or shutdown_of(run.workflow):
            return ""
        return self._waiting(run, self.wording.approval(run, f"approval/{run.name}", forms[0]))

    def _stuck(self, run: Run) -> str:
        """Report a run or step that has been pending for too long.

        Return the key of the problem in the notification state, or an empty string if there is nothing to report.
        """
        if is_paused(run.workflow):
            return ""
        # Check all Workflow nodes, including the `notify` pod, because a pending `notify` pod also blocks the run.
        waits = sorted(
            (str(node.get("startedAt") or run.created), str(node.get("message") or "Its pod has not started."))
            for node in nodes_of(run.workflow).values()
            if is_pending(node)
        )
        if not run.nodes and run.phase in ("", "Pending"):
            waits = [(run.created, str(run.status.get("message") or "Argo's controller has not started the run."))]
        for since, reason in waits:
            # Argo reports "too many workflows" if a run is waiting because of a parallelism limit.
            for_lock = bool(re.search(r"Waiting for .* lock|too many workflows", reason, re.IGNORECASE))
            if since <= self._ago(PENDING_FOR_LOCK if for_lock else PENDING):
                return self._waiting(run, self.wording.stuck(run, since, reason, for_lock=for_lock))
        return ""

    def _waiting(self, run: Run, message: Message) -> str:
        condition = self._occurred(message.key, run.cluster, format_time(self.now))
        if condition.told <= self._ago(REMINDER):
            condition.causes = [run.name, run.title]
            self._tell(condition, message)
        return message.key

    def _wait_ended(self, key: str, condition: Condition, runs: Sequence[Run]) -> None:
        del self.state.conditions[key]
        name, title = condition.causes
        run = next((run for run in runs if run.name == name), None)
        state = "waiting for approval" if key.startswith("approval/") else "pending"
        text = f"The run {name} {'was deleted' if run is None else f'is now in phase {run.phase}'}."
        fields = {"cluster": condition.cluster, "at": format_time(self.now)}
        message = self.wording.message(run, key, RECOVERY, f"{title} is no longer {state}", text, **fields)
        # If the run failed, do not announce that it is no longer waiting, because the failure gets its own message.
        self.messages.append(replace(message, silent=run is not None and run.has_failed))


def _due_times(runs: Sequence[Run]) -> dict[str, str]:
    """Return, by run ID, the earliest time at which each run may be reported, or "" if it must not be reported now.

    A run is normally reported when it ends. A failed drill that is part of a game day is reported only after the game
    day has succeeded or was deleted. If the game day fails too, its own notification covers the drill.
    """
    by_name = {run.name: run for run in runs}
    due = {run.id: run.finished for run in runs}
    for run in runs:
        if run.has_failed and run.finished and (game_day := by_name.get(run.game_day)):
            due[run.id] = "" if game_day.has_failed else game_day.finished
    return due


def _is_pause(run: Run, node: dict[str, object]) -> bool:
    """Return whether a Suspend node is a timed pause that asks for no input."""
    templates = (run.status.get("storedWorkflowTemplateSpec") or run.spec).get("templates") or []
    template: dict[str, dict[str, object]] = next((t for t in templates if t["name"] == node.get("templateName")), {})
    return bool((template.get("suspend") or {}).get("duration")) and not template.get("outputs")

"""Finds the reasons why a cluster's scheduled runs would not start."""

import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import click

from steps.backups.catalog.retention import RuleSource
from steps.backups.status.max_age import BACKUP_SCHEDULE
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.kubectl import kubectl
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.health.finding import WARNING, Finding, unknown
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import ACTIVATED, BACKUPS_LABEL, BINLOGS_LABEL, GAME_DAY_LABEL
from steps.cluster.model.policy.backup_schedule import BackupSchedule, schedule_of
from steps.cluster.model.policy.declaration import DOMAIN, JOIN_GUARD
from steps.cluster.model.policy.declared import CONFIG_MAP
from steps.cluster.model.resource import Cluster
from steps.core.advice import manual
from steps.core.errors import BadParameters
from steps.core.parameters import describe
from steps.core.registry import steps_of
from steps.core.text import sentence
from steps.core.timestamps import format_time, require_time
from steps.orchestration.schedules import start
from steps.orchestration.schedules.exclusion_dates import CALENDAR, unusable_exclusions
from steps.orchestration.schedules.idle import SCHEDULE

CHECK = "schedules"
REAP = "reap"
BACKUP_ANNOTATION = DOMAIN + start.BACKUP

SCHEDULES = {
    REAP: ((), "interrupted runs are not rolled back, and backups with their own schedule do not start"),
    "check-all-clusters": ((), "the hourly check does not run"),
    BACKUP_SCHEDULE: ((BACKUPS_LABEL,), "nightly and weekly backups do not start"),
    "weekly-verify-backup": ((BACKUPS_LABEL,), "backups are not verified"),
    "daily-prune-backups": ((BACKUPS_LABEL,), "expired backups are not removed"),
    SCHEDULE: ((BINLOGS_LABEL, JOIN_GUARD), "binlog archivers and join guards are not started"),
    "weekly-compare-members": ((start.COMPARE_LABEL,), "the members are not compared"),
    "weekly-game-day": ((GAME_DAY_LABEL,), "game days start only if the calendar EventSource is installed"),
}
"""For each CronWorkflow, the labels with which a cluster opts in, if any, and what happens while it does not run."""

_TEMPLATES = {DOMAIN + name: name for name in start.FIXED_PARAMETERS if name != start.GUARD}
_TEMPLATES[start.WEEKLY_BACKUP] = start.BACKUP
_ERROR_CONDITIONS = ("SubmissionError", "SpecError")
"""The conditions of a CronWorkflow whose runs Argo cannot create (``cron_workflow_types.go``)."""

GRACE = timedelta(hours=1)
"""It exceeds the 30 minutes for which an idle schedule-binlogs skips its runs."""


@dataclass(frozen=True)
class StoppedSchedule:
    """A CronWorkflow that starts no runs. `command` resumes it, or shows the cause."""

    name: str
    seen: str
    effect: str
    command: str


@dataclass(frozen=True)
class MissedRun:
    """A run that Argo did not start. `command` removes the cause, or shows it."""

    seen: str
    command: str


def stopped_schedules(
    schedules: Sequence[Object], cluster: Cluster | None = None, *, first_grace: timedelta = GRACE
) -> Iterator[StoppedSchedule]:
    """Yield the CronWorkflows of Tiphys that start no runs. With a `cluster`, omit those that it does not need.

    Args:
        first_grace: How late the first run of a CronWorkflow may be.
    """
    now = datetime.now(UTC)
    for schedule in schedules:
        if (name := name_of(schedule)) not in SCHEDULES:
            continue
        labels, effect = SCHEDULES[name]
        if cluster and labels and not any(cluster.labels.get(label) == "on" for label in labels):
            continue
        conditions = (schedule.get("status") or {}).get("conditions") or []
        errors = [each for each in conditions if each["type"] in _ERROR_CONDITIONS and each.get("status") == "True"]
        if schedule["spec"].get("suspend"):
            resume = kubectl(f"""patch {_target(schedule)} --type merge -p '{{"spec":{{"suspend":false}}}}'""")
            yield StoppedSchedule(name, f"the CronWorkflow {name} is suspended", effect, resume)
        elif errors:
            seen = f"the CronWorkflow {name} could not create its run: {errors[0].get('message', '').rstrip('.')}"
            yield StoppedSchedule(name, seen, effect, _show_command(schedule))
        elif missed := missed_run(schedule, now, first_grace):
            yield StoppedSchedule(name, f"the CronWorkflow {name} {missed.seen}", effect, missed.command)


def parameter_problems(cluster: Cluster, find_template: Callable[[str], Object | None]) -> dict[str, str]:
    """Return what is wrong with the parameters in a cluster's annotations, by annotation."""
    problems = {}
    for key, name in _TEMPLATES.items():
        text = cluster.annotations.get(key, "").strip()
        try:
            if text and name == start.PRUNE:
                RuleSource(text, "").rules()
            elif text and (template := find_template(name)):
                _check_values(key, name, start.read_parameters(template, cluster, key))
        except BadParameters as error:
            problems[key] = error.plain_message.rstrip(".")
    return problems


def _check_values(key: str, runbook: str, values: Mapping[str, str]) -> None:
    if key == start.WEEKLY_BACKUP:
        start.weekdays_of(values)
    for step in steps_of(runbook):
        for option in step.params:
            if isinstance(option, click.Option) and (value := values.get(name := describe(option).name)):
                try:
                    option.type_cast_value(click.Context(step), value)
                except click.BadParameter as error:
                    raise BadParameters(f"its annotation {key} has an invalid {name}: {error.message}") from error


def judge_schedules(cluster: Cluster, schedules: Sequence[Object], problems: Mapping[str, str]) -> list[Finding]:
    """Return the findings for a cluster, to which its declaration has been applied, and its `parameter_problems`."""
    findings = []
    for each in stopped_schedules(schedules, cluster):
        if each.name == BACKUP_SCHEDULE and schedule_of(cluster) and start.WEEKLY_BACKUP not in cluster.annotations:
            continue
        findings.append(_warning(each.seen, each.effect, each.command))
    for key, problem in problems.items():
        effect = f"the scheduled runs of {_TEMPLATES[key]} fail or do not start"
        edit = shlex.join(["kubectl", "edit", "innodbcluster", cluster.name, "-n", cluster.namespace])
        action = f"Correct it in ConfigMap {CONFIG_MAP} if it is declared there, or else with:\n{edit}"
        advice = manual(action, f"{cluster.name}: {problem}. {sentence(effect)}")
        findings.append(Finding(CHECK, WARNING, problem, effect, f"correct the annotation {key}", [advice]))
    return findings


def check_schedules(kube: Kube, cluster: Cluster) -> list[Finding]:
    """Read what :func:`judge_schedules` needs, and return its findings and those about the calendar."""
    try:
        problems = parameter_problems(cluster, lambda template: kube.find("workflowtemplates", template))
        findings = judge_schedules(cluster, kube.all("cronworkflows"), problems)
    except Forbidden as error:
        findings = [unknown(CHECK, str(error), "apply the Tiphys roles again")]
    return findings + (_check_calendar(kube) if cluster.labels.get(GAME_DAY_LABEL) == "on" else [])


def _check_calendar(kube: Kube) -> list[Finding]:
    try:
        source = kube.find("eventsources", CALENDAR)
    except Forbidden as error:
        return [unknown(CHECK, str(error), "apply the Tiphys roles again")]
    return [_warning(each.seen, each.effect, each.command) for each in unusable_exclusions(source)] if source else []


def _warning(seen: str, effect: str, command: str) -> Finding:
    advice = manual(f"Run:\n{command}", sentence(f"{seen}, so {effect}"))
    return Finding(CHECK, WARNING, seen, effect, command, [advice])


def missed_run(schedule: Object, now: datetime, first_grace: timedelta = GRACE) -> MissedRun | None:
    """Find a missed run or an invalid schedule. Argo only logs the latter (workflow/cron/controller.go)."""
    spec = schedule["spec"]
    has_own_condition = spec.get("when") and name_of(schedule) != SCHEDULE
    since = _last_run_or_change(schedule)
    if has_own_condition or since is None:
        return None
    grace = GRACE if _last_run(schedule) else first_grace
    for expression in spec.get("schedules") or []:
        if "@every" in expression:
            continue
        zone = f"TZ={spec['timezone']} " if spec.get("timezone") else ""
        try:
            due = BackupSchedule._parse_any(zone + expression).latest(now - grace)
        except ValueError:
            return MissedRun(f"has the invalid schedule {zone + expression!r}", _show_command(schedule))
        if since < due:
            cause, command = _cause_and_command(schedule, expression, now)
            return MissedRun(f"did not run at {due:%Y-%m-%d %H:%M} UTC ({cause})", command)
    return None


def _cause_and_command(schedule: Object, expression: str, now: datetime) -> tuple[str, str]:
    if run := _blocking_run(schedule):
        return f"its run {run} has not ended", f"tiphys stop {run} -n {Meta(schedule).namespace}"
    if _last_run(schedule):
        return f"Argo was down, or it rejects {expression!r}", _show_command(schedule)
    activate = kubectl(f"annotate {_target(schedule)} {ACTIVATED}={format_time(now)} --overwrite")
    return f"Argo saw it before its template, was down, or rejects {expression!r}", activate


def _target(schedule: Object) -> str:
    return f"cronworkflow {name_of(schedule)} -n {Meta(schedule).namespace}"


def _show_command(schedule: Object) -> str:
    return f"kubectl get {_target(schedule)} -o yaml"


def _last_run(schedule: Object) -> str:
    return str((schedule.get("status") or {}).get("lastScheduledTime") or "")


def _blocking_run(schedule: Object) -> str:
    """Return the run for which Argo skips later ones, without setting a condition (workflow/cron/operator.go)."""
    active = (schedule.get("status") or {}).get("active")
    return str(active[0]["name"]) if active and schedule["spec"].get("concurrencyPolicy") == "Forbid" else ""


def _last_run_or_change(schedule: Object) -> datetime | None:
    metadata = schedule["metadata"]
    times = [metadata.get("creationTimestamp"), _last_run(schedule)]
    times += [each.get("time") for each in metadata.get("managedFields") or [] if "f:spec" in each.get("fieldsV1", {})]
    return max(map(require_time, filter(None, times)), default=None)

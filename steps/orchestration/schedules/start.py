"""Selects the clusters that have opted in to a schedule, and creates their Workflows."""

import shlex
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import FAILED, INSTANCE_LABEL, phase_of
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BACKUPS_LABEL, SCRATCH_LABEL, TRIGGER_LABEL
from steps.cluster.model.policy.declared import CONFIG_MAP, read_declarations
from steps.cluster.model.policy.mirror import MIRROR
from steps.cluster.model.policy.own_keys import allows_pruning
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import FOLLOW
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import BadParameters, StepError, Temporary
from steps.core.log import log
from steps.core.submission import submit
from steps.core.substitution import substitution_problem
from steps.core.timestamps import parse_time
from steps.orchestration.child_runs import create_once
from steps.orchestration.manifest import run_manifest

BACKUP, VERIFY, PRUNE, GAME_DAY = "backup", "verify-backup", "prune-backups", "game-day"
ARCHIVE, COMPARE = "archive-binlogs", "compare-members"
GUARD = "guard-joins"

COMPARE_LABEL = "tiphys.dev/compare-members"
"""If this label is "on", the tables of the cluster's members are compared every week."""

FIXED_PARAMETERS: Mapping[str, Mapping[str, str]] = {
    ARCHIVE: {},
    GUARD: {},
    FOLLOW: {},
    BACKUP: {},
    VERIFY: {"backup": "latest"},
    PRUNE: {"dry-run": "false"},
    GAME_DAY: {"dry-run": "false"},
    COMPARE: {"dry-run": "false"},
    MIRROR: {"follow": "true", "dry-run": "false"},
}
"""Extra parameters of scheduled runs, by template name. They turn off `dry-run`, so that the runs take effect."""

SCHEDULED_TIME = "workflows.argoproj.io/scheduled-time"
"""Annotation that Argo sets on the runs of a CronWorkflow."""
SCHEDULED_FOR = "tiphys.dev/scheduled-for"
"""Annotation with the scheduled time for which a cluster's run was started."""

WEEKLY_BACKUP = "tiphys.dev/weekly-backup"
"""Annotation with the parameters of an additional weekly backup. Its `day` parameter selects the weekday."""
WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")


class ScheduleProblem(StepError):
    """A run could not be started, or a cluster has no sufficiently recent good backup."""


def select_clusters(kube: Kube, label: str, *, for_pruning: bool = False) -> tuple[list[Cluster], list[str]]:
    """Return the clusters that have the opt-in label `label`, and a list of configuration problems.

    The label can be set on the InnoDBCluster or in the ConfigMap tiphys-clusters. A problem is reported if an entry in
    that ConfigMap is invalid or unreadable, or if it opts in a cluster that does not exist.
    """
    declarations, existing = read_declarations(kube), kube.clusters()
    missing = declarations.missing(existing)
    problems = [declarations.problem("")] if declarations.error else []
    for name, entry in declarations.entries.items():
        if entry.problems and entry.labels.get(label) != "off":
            problems.append(declarations.problem(name))
        if name in missing and entry.labels.get(label) == "on":
            problems.append(
                f"cluster {name} is declared in ConfigMap {CONFIG_MAP} but does not exist. Create or restore it, or "
                "correct its entry"
            )
    candidates = [cluster for cluster in existing if allows_pruning(cluster) or not for_pruning]
    clusters = opted_in([declarations.apply(cluster) for cluster in candidates], label)
    return clusters, [f"{problem[0].upper()}{problem[1:]}." for problem in problems]


def opted_in(clusters: Sequence[Cluster], label: str = BACKUPS_LABEL) -> list[Cluster]:
    """Return the clusters that have the opt-in label, excluding scratch clusters and those being deleted."""
    found = []
    for cluster in clusters:
        if cluster.labels.get(label) == "on" and SCRATCH_LABEL not in cluster.labels:
            if cluster.is_being_deleted:
                log("cluster-skipped", cluster=cluster.name, why="it is being deleted")
            else:
                found.append(cluster)
    return found


def scheduled_day(workflow: Object | None) -> str:
    """Return the date in UTC on which a schedule's run was due, as ``YYYYMMDD``, even if the run started late."""
    meta = (workflow or {}).get("metadata") or {}
    due = (meta.get("annotations") or {}).get(SCHEDULED_TIME) or meta.get("creationTimestamp")
    return f"{parse_time(due) or datetime.now(UTC):%Y%m%d}"


def new_workflow(template: Object, cluster: Cluster, day: str) -> Object:
    """Return the Workflow for one cluster and day. Its name is deterministic, so a retry creates no duplicate.

    Raises:
        BadParameters: The cluster's annotation sets a parameter that the template does not have.
    """
    return _workflow(template, cluster, day, annotated_parameters(template, cluster))


def weekly_workflow(template: Object, cluster: Cluster, day: str) -> Object | None:
    """Return the Workflow for a cluster's weekly backup, or None if none is due on `day`.

    The weekly backup does not inherit the parameters of the nightly backup.

    Raises:
        BadParameters: The annotation is invalid. This is raised even on days when no weekly backup is due.
    """
    if name_of(template) != BACKUP or not (values := read_parameters(template, cluster, WEEKLY_BACKUP)):
        return None
    is_due = datetime.strptime(day, "%Y%m%d").replace(tzinfo=UTC).weekday() in weekdays_of(values)
    values.pop("day", None)
    return _workflow(template, cluster, f"{day}-weekly", values) if is_due else None


def weekdays_of(values: Mapping[str, str]) -> list[int]:
    """Return the weekdays that the parameters of a weekly backup select. Raise BadParameters if there are none."""
    wanted = values.get("day", "sunday")
    matches = [number for number, name in enumerate(WEEKDAYS) if len(wanted) > 1 and name.startswith(wanted.lower())]
    if not matches:
        raise BadParameters(f"its annotation {WEEKLY_BACKUP} has day={wanted!r:.40}; expected a weekday such as sunday")
    return matches


def _workflow(template: Object, cluster: Cluster, suffix: str, parameters: Mapping[str, str]) -> Object:
    name = name_of(template)
    values = {**parameters, **FIXED_PARAMETERS[name], "cluster": cluster.name}
    return run_manifest(f"{name}-{cluster.name}-{suffix}", name, "schedule", values, template)


def annotated_parameters(template: Object, cluster: Cluster) -> dict[str, str]:
    """Return the parameters in a cluster's annotation ``tiphys.dev/TEMPLATE``, a list of ``name=value`` pairs.

    The names are validated here, because Argo silently accepts parameters that a template does not declare. The
    annotation for `prune-backups` is read by that step itself, so that it also applies to manual runs.

    Raises:
        BadParameters: The annotation is malformed or sets an unknown parameter.
    """
    return read_parameters(template, cluster, f"tiphys.dev/{name_of(template)}")


def read_parameters(template: Object, cluster: Cluster, key: str) -> dict[str, str]:
    """Return the parameters for a template in the annotation `key`. Raise BadParameters if one is unknown."""
    name = name_of(template)
    text = str(cluster.annotations.get(key) or "")
    if name == PRUNE or not text:
        return {}
    known = [str(declared["name"]) for declared in template["spec"].get("arguments", {}).get("parameters") or []]
    allowed = [candidate for candidate in known if candidate not in ("cluster", *FIXED_PARAMETERS[name])]
    allowed += ["day"] if key == WEEKLY_BACKUP else []
    found: dict[str, str] = {}
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise BadParameters(f"its annotation {key} cannot be read: {error}; expected name=value pairs") from error
    for word in words:
        parameter_name, equals, value = word.partition("=")
        if not equals or parameter_name not in allowed:
            raise BadParameters(
                f"its annotation {key} has {word!r:.80}; expected name=value with one of {', '.join(allowed)}"
            )
        if problem := substitution_problem(value):
            raise BadParameters(f"{parameter_name} in its annotation {key} {problem}")
        found[parameter_name] = value
    return found


def create_run(kube: Kube, run: Object) -> int:
    """Create a run. Return 1 if it was created, or 0 if it already exists.

    Raises:
        ScheduleProblem: The run exists and has failed, or an unrelated run has its name.
        Temporary: The run of another scheduled time has just taken the name.
    """
    name = name_of(run)
    existing, is_new = create_once(kube, run)
    if is_new:
        log("run-created", run=name)
        return 1
    see_logs = f"See `tiphys logs {name} -n {kube.namespace}`."
    labels = Meta(existing).labels
    wanted = run["metadata"]["labels"]
    if any(labels.get(label) != value for label, value in wanted.items() if label != INSTANCE_LABEL):
        # An unrelated Workflow already has the scheduled run's name. Fail, so that the missed run is noticed.
        raise ScheduleProblem(
            f"today's run was not started, because the run {name} already exists and was not created by a "
            f"schedule ({TRIGGER_LABEL}={labels.get(TRIGGER_LABEL)!r}). {see_logs}",
            advice=[_by_hand(run)],
        )
    times = {Meta(each).annotations.get(SCHEDULED_FOR) for each in (run, existing)} - {None}
    if len(times) > 1:
        raise Temporary(f"the run of another scheduled time has just taken the name {name}. A retry uses another name.")
    phase = phase_of(existing) or "Pending"
    log("run-found", run=name, phase=phase)
    if phase in FAILED:
        raise ScheduleProblem(f"today's run {name} has failed. {see_logs}", advice=[_by_hand(run)])
    return 0


def _by_hand(run: Object) -> Advice:
    """Return the advice to submit a scheduled run. Its parameters come from an annotation, so they may be invalid."""
    values = {each["name"]: each["value"] for each in run["spec"]["arguments"]["parameters"]}
    template, reason = run["spec"]["workflowTemplateRef"]["name"], f"The scheduled run {name_of(run)} did not succeed."
    try:
        return submit(template, reason, Risk.DOWNTIME if template == GAME_DAY else Risk.NONE, **values)
    except ValueError:
        return manual(f"Correct the parameters for {template} in the annotations of {values['cluster']}.", reason)

"""The `start-for-clusters` step, which starts one run of a template for each cluster that has opted in.

Schedules do not know which clusters exist, so they run this step. It finds the InnoDBClusters with an opt-in label
(``tiphys.dev/backups: "on"``, ``tiphys.dev/game-day: "on"``) and creates a Workflow for each. It does not wait for the
Workflows, because each one acquires its own locks and reports its own failure.

To keep a missed run from going unnoticed, the step fails if it cannot start a run, or if a cluster's newest good backup
or verification is too old.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from itertools import product

import click

from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import FAIL, PASS
from steps.backups.status.backups import format_age
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BACKUPS_LABEL, GAME_DAY_LABEL, TRIGGER_LABEL
from steps.cluster.model.policy.backup_schedule import backup_limit, schedule_of
from steps.cluster.model.resource import Cluster
from steps.core.advice import offer
from steps.core.declare import option, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
from steps.orchestration.manifest import CLUSTER_LABEL, TEMPLATE_LABEL
from steps.orchestration.schedules.mirrors import mirror_verification, select_mirrors
from steps.orchestration.schedules.occasions import local_day, run_for_occasion
from steps.orchestration.schedules.start import (
    BACKUP,
    COMPARE,
    COMPARE_LABEL,
    GAME_DAY,
    PRUNE,
    VERIFY,
    WEEKLY_BACKUP,
    ScheduleProblem,
    create_run,
    new_workflow,
    select_clusters,
    weekly_workflow,
)

OPT_IN = {
    BACKUP: BACKUPS_LABEL,
    VERIFY: BACKUPS_LABEL,
    PRUNE: BACKUPS_LABEL,
    GAME_DAY: GAME_DAY_LABEL,
    COMPARE: COMPARE_LABEL,
}
"""The InnoDBCluster label that enables scheduled runs of each template when it is set to "on"."""


@dataclass(frozen=True)
class StartForClustersOutputs:
    clusters: int = parameter("Number of clusters that have opted in.")
    started: int = parameter("Number of runs that this step started.")
    runs: str = parameter("Names of the runs, including those that already existed.")


@step("start-for-clusters")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the clusters.")
@option(
    "--workflow",
    required=True,
    type=OBJECT_NAME,
    help="Name of the scheduled workflow that runs this step. The new runs are named after its scheduled date.",
)
@option("--template", required=True, type=click.Choice(list(OPT_IN)), help="Template to run.")
@option(
    "--max-age-hours",
    type=click.IntRange(0, 24 * 400),
    default=0,
    help="Fail if a cluster's newest good backup (for verify-backup, its newest PASS) is older than this "
    "many hours. 0 disables the check.",
)
def start_for_clusters(namespace: str, workflow: str, template: str, max_age_hours: int) -> StartForClustersOutputs:
    """Start a run for each cluster that has opted in, and fail if one cannot be started.

    A cluster opts in with the label tiphys.dev/backups, tiphys.dev/game-day or tiphys.dev/compare-members: "on".

    Each run uses the template's default parameters, overridden by the cluster's annotation tiphys.dev/TEMPLATE. For
    example, set tiphys.dev/backup to exclude=logs.* to exclude a schema. The annotation tiphys.dev/weekly-backup adds
    a second backup on one day of the week, such as day=sunday method=tiphys.

    Labels and annotations can also be declared in the ConfigMap tiphys-clusters.
    """
    kube = client.connect(namespace)
    label = OPT_IN[template]
    clusters, declaration_problems = select_clusters(kube, label, for_pruning=template == PRUNE)
    mirrored = select_mirrors(kube) if template == VERIFY else []
    if not (clusters or mirrored):
        if declaration_problems:
            raise ScheduleProblem(" ".join(declaration_problems), outputs=StartForClustersOutputs(0, 0, ""))
        log("opt-in-missing", label=f'{label}: "on"', namespace=namespace)
        return StartForClustersOutputs(0, 0, "")
    manifest = kube.get("workflowtemplates", template)
    scheduler = kube.find("workflows", workflow)
    problems, names, created, all_temporary = list[str](), list[str](), 0, True
    for cluster, build in [
        *product(clusters, (new_workflow, weekly_workflow)),
        *product(mirrored, [mirror_verification]),
    ]:
        try:
            wanted = _wanted_run(kube, scheduler, build, manifest, cluster)
            if template == BACKUP and build is new_workflow and schedule_of(cluster):
                log("cluster-skipped", cluster=cluster.name, why="it has its own backup schedule")
            elif wanted:
                names.append(name_of(wanted))
                created += create_run(kube, wanted)
        except StepError as error:
            offer(*error.advice)
            all_temporary = all_temporary and isinstance(error, Temporary)
            problems.append(f"{cluster.name}: {error}")
            log("run-not-created", cluster=cluster.name, why=str(error))
    started = StartForClustersOutputs(len(clusters), created, " ".join(names))
    if problems and all_temporary:
        # Raising Temporary makes Argo retry the step, which then starts only the missing runs.
        raise Temporary(" ".join(problems), outputs=started)
    problems += declaration_problems
    if max_age_hours and template not in (GAME_DAY, COMPARE):
        problems += _age_problems(kube, clusters, template, timedelta(hours=max_age_hours), set(names))
    if problems:
        raise ScheduleProblem(" ".join(problems), outputs=started)
    return started


def _wanted_run(
    kube: Kube,
    scheduler: Object | None,
    build: Callable[[Object, Cluster, str], Object | None],
    template: Object,
    cluster: Cluster,
) -> Object | None:
    if build is not weekly_workflow:
        return run_for_occasion(kube, scheduler, partial(build, template, cluster))
    if name_of(template) != BACKUP or WEEKLY_BACKUP not in cluster.annotations:
        return None
    # The name has only the date, so a schedule that runs twice on that day starts one weekly backup.
    return weekly_workflow(template, cluster, local_day(kube, scheduler))


def _age_problems(
    kube: Kube, clusters: Sequence[Cluster], template: str, limit: timedelta, runs: set[str]
) -> list[str]:
    with closing(Bucket.from_environment(connections=32)) as bucket:
        catalog = read_catalog(bucket, leftovers=False)
    problems = []
    for cluster in clusters:
        name, namespace = cluster.name, cluster.namespace
        before = kube.all("workflows", f"{CLUSTER_LABEL}={name},{TEMPLATE_LABEL}={template},{TRIGGER_LABEL}=schedule")
        first = not [run for run in before if name_of(run) not in runs]
        own_limit = backup_limit(cluster, catalog.at, limit) if template == BACKUP else limit
        problem = age_problem(
            catalog, catalog.latest(name, namespace, physical=True), template, own_limit, first, namespace
        )
        log("backup-age-checked", cluster=name, problem=problem)
        problems += [f"{name}: {problem}"] if problem else []
    return problems


def age_problem(
    catalog: Catalog, backups: Sequence[Backup], template: str, limit: timedelta, first: bool, namespace: str
) -> str:
    """Return a message if the newest usable backup or successful verification is too old, otherwise an empty string.

    Args:
        catalog: Provides the current time.
        backups: The backups of one cluster, newest first.
        template: Either backup or verify-backup.
        limit: The maximum age.
        first: Whether this is the cluster's first scheduled run, in which case no backup is expected yet.
    """
    scope = f" -n {namespace}" if namespace else ""
    if template == VERIFY:
        passed = [backup.verification for backup in backups if backup.verification and backup.verdict == PASS]
        at = max((verification.at for verification in passed), default=None)
        subject, remedy = "verification with PASS", f"Run `tiphys backups list{scope}` to see the latest results"
    else:
        at = max((backup.data_time for backup in backups if backup.verdict != FAIL), default=None)
        subject, remedy = "good backup", f"Run `tiphys runs{scope}` and `tiphys backups list{scope}` to find the cause"
    if at is None:
        return "" if first else f"it has no {subject}; expected one within the last {format_age(limit)}. {remedy}."
    age = catalog.at - at
    return (
        f"its newest {subject} is {format_age(age)} old; the limit is {format_age(limit)}. {remedy}."
        if age > limit
        else ""
    )

"""The check-all-clusters step, which checks every cluster of a namespace, and the triggers."""

import os
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from steps.backups.mirror.checks import check_mirrors
from steps.backups.status.backups import backup_status, read_backups
from steps.backups.status.last_run import last_backup_runs
from steps.backups.status.max_age import read_backup_limit
from steps.clients.kube.config_maps import NOT_TEXT, BinaryKeys, config_map_data
from steps.clients.kube.workflows import NOT_COMPLETED, is_over
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.health.declared import judge_missing
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import CREATED_BY_ANNOTATION, SCRATCH_LABEL
from steps.cluster.model.policy.declared import Declarations, read_declarations
from steps.cluster.model.policy.settings import SETTINGS
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.creation.old_volumes import clusters_with_claims
from steps.cluster.state.facts.values import Note
from steps.core import advice, polling
from steps.core.declare import option, step
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.outputs import write_outputs
from steps.core.parameters import NAMESPACE_NAME
from steps.core.runbook import effect_of, lock_owner
from steps.core.submission import submit
from steps.core.text import join_names
from steps.orchestration.auto_repair.start import start_after_check
from steps.orchestration.diagnosis.deleted import deleted_cluster, lost_cluster
from steps.orchestration.incidents.new_primary import notice_new_primary
from steps.orchestration.inspection import triggers
from steps.orchestration.inspection.examine import CheckedCluster, examine
from steps.orchestration.inspection.outputs import NEVER, CheckClusterOutputs, log_finding, log_findings, write_reports
from steps.orchestration.schedules.mirrors import with_mirror
from steps.runbooks.check_all_clusters.concurrent_checks import Result, check_concurrently
from steps.runbooks.check_all_clusters.report_retention import prune_reports

_MAX_SECONDS = 480.0
"""Time after which the step stops waiting for clusters. The template allows ten minutes, including the pod's start."""
_SHARED_LISTS = (
    ("workflows", NOT_COMPLETED, ""),
    *((resource, "", "") for resource in ("pods", "cronworkflows", "persistentvolumeclaims", "poddisruptionbudgets")),
)
"""The lists of the whole namespace that the check of each cluster needs."""


@step("check-all-clusters")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace whose clusters are checked.")
def check_all_clusters(namespace: str) -> CheckClusterOutputs:
    """Check the health of every InnoDBCluster in the namespace. The scheduled check runs this step.

    It exits with code 31 if any cluster has a critical finding, if a cluster is declared in the ConfigMap
    tiphys-clusters but does not exist, or if a test event does not reach the Sensors. For a cluster labelled
    tiphys.dev/incidents: "on", it records the primary and starts an incident report if the primary has changed
    unexpectedly. It also starts the automatic repairs that tiphys.dev/auto-repair asks for, and deletes the reports
    that the setting report-retention-days has expired.
    """
    started = polling.now()
    deadline = time.monotonic() + _MAX_SECONDS
    kube = client.connect(namespace)
    listed_at = int(time.time())
    declarations, existing = read_declarations(kube), kube.clusters()
    resources = [
        declarations.apply(item) for item in existing if not (item.is_being_deleted or _is_unfinished(kube, item))
    ]
    # Skip the scratch clusters of backup verifications, which exist for only a few minutes.
    by_name = {item.name: item for item in resources if SCRATCH_LABEL not in item.labels}
    if not by_name:
        log("clusters-not-found", namespace=namespace)
    absent = [each for each in with_mirror(declarations, existing, namespace) if each.name not in by_name]
    with short_time_limits():
        backups = read_backups([*resources, *absent])
        mirrors = [(each.name, finding) for each in absent for finding in check_mirrors(each, backups)]
    missing = _missing_clusters(kube, declarations, existing)
    missing += triggers.check(kube, os.environ.get("TIPHYS_WORKFLOW", ""))
    missing += mirrors
    missing += _unreadable_settings(kube)
    missing += prune_reports(kube)
    for name, finding in missing:
        log_finding(name, finding)
    shared = kube.caching(_SHARED_LISTS)
    backup_limit = read_backup_limit(kube)
    last_runs = None
    with suppress(StepError):  # The check of each cluster then tries again, and reports the error.
        last_runs = last_backup_runs(kube)

    def check(cluster: Cluster) -> CheckedCluster:
        checked = log_findings(
            allow_for_planned_restart(examine(ClusterHandle(shared, cluster.name), backups, last_runs))
        )
        # These can start runs, so they must not use the shared lists, which are not current.
        notice_new_primary(kube, checked.inspection.facts.topology)
        start_after_check(kube, cluster, checked)
        return checked

    def report(results: Mapping[str, Result], fail_on: str) -> CheckClusterOutputs:
        checked = [each for each in results.values() if isinstance(each, CheckedCluster)]
        failed = _failures(results)
        findings = [*missing, *((name, _not_checked(name, error)) for name, error in failed.items())]
        unchecked = {name: backup_status(by_name[name], backups, backup_limit) for name in failed}
        return write_reports(checked, fail_on, False, findings, unchecked, listed_at, started)

    def store(results: Mapping[str, Result]) -> None:
        write_outputs(report(results, NEVER))
        advice.take_offered()  # Only the final report gives advice.

    checks = {name: partial(check, resource) for name, resource in by_name.items()}
    with short_time_limits():
        results = check_concurrently(checks, deadline, store)
    failures = _failures(results)
    for name, error in failures.items():
        log("warning-given", message=f"{name} was not checked: {error}")
    errors = [error for error in failures.values() if not isinstance(error, Refused)]
    outputs = report(results, NEVER if errors else CRITICAL)
    if errors:
        errors[0].outputs = outputs
        raise errors[0]
    if failures:
        raise Refused(" ".join(map(str, failures.values())), outputs)
    return outputs


def _failures(results: Mapping[str, Result]) -> dict[str, StepError]:
    return {name: result for name, result in results.items() if isinstance(result, StepError)}


def _not_checked(cluster: str, error: StepError) -> Finding:
    again = submit("check-cluster", f"{cluster} was not checked.", cluster=cluster)
    return Finding("not checked", WARNING, str(error), "the cluster may have problems", advice=[again])


def _unreadable_settings(kube: Kube) -> list[tuple[str, Finding]]:
    try:
        config_map_data(kube.find("configmaps", SETTINGS))
    except BinaryKeys as error:
        seen = f"{join_names(error.keys)} cannot be read: {NOT_TEXT}"
        means = "a kill switch counts as off, and other settings are not applied"
        return [(SETTINGS, Finding("settings", WARNING, seen, means, "save each value as UTF-8, and set it again"))]
    except StepError as error:
        log("warning-given", message=f"ConfigMap {SETTINGS} could not be checked: {error}")
    return []


@short_time_limits()
def _missing_clusters(kube: Kube, declarations: Declarations, existing: list[Cluster]) -> list[tuple[str, Finding]]:
    """Report the clusters of which only volumes or a declaration remain. An undeclared one may be gone on purpose."""
    declared = declarations.missing(existing)
    findings = dict(judge_missing(declarations, existing))
    with_claims = clusters_with_claims(kube)
    for name in sorted(set(declared) - with_claims):
        for finding in lost_cluster(name, kube.namespace):
            findings[name] = finding
    # The clusters are listed again, because one may have been created since.
    for name in sorted(with_claims - {each.name for each in kube.clusters()}):
        for finding in deleted_cluster(ClusterHandle(kube, name), CRITICAL if name in declared else WARNING):
            findings[name] = finding
    return list(findings.items())


def _is_unfinished(kube: Kube, cluster: Cluster) -> bool:
    """Return whether a run is still creating a cluster. That run reports its own failure."""
    name = cluster.annotations.get(CREATED_BY_ANNOTATION)
    run = kube.find("workflows", name) if name else None
    if run is None or is_over(run):
        return False
    log("cluster-skipped", cluster=cluster.name, why=f"{name} is creating it")
    return True


def allow_for_planned_restart(checked: CheckedCluster) -> CheckedCluster:
    """Make one missing member a warning if the run that holds the cluster lock stops servers.

    That run reports its own failure if the member does not return. `check-cluster` keeps the finding critical, because
    its caller may be about to stop another member.
    """
    facts = checked.inspection.facts
    missing = facts.topology.expected - facts.topology.online
    locks = [each for each in checked.inspection.placement.notes if _explains_missing_member(each)]
    if missing != 1 or facts.stuck_alone or not locks:
        return checked
    return replace(checked, findings=[_as_planned(each, locks[0].workflow) for each in checked.findings])


def _explains_missing_member(lock: Note) -> bool:
    runbook = lock_owner(lock.what)
    if lock.over or runbook is None:
        return False
    # A rebuild replaces a member that has usually failed, and that incident lasts until the member is ONLINE.
    is_rebuild = "data" in runbook.changes
    return effect_of(lock.what).stops_servers and not is_rebuild


def _as_planned(finding: Finding, run: str) -> Finding:
    if finding.check != "members" or finding.severity != CRITICAL:
        return finding
    seen = f"{finding.seen}; the run {run} is changing the cluster"
    return Finding("members", WARNING, seen, finding.means, f"wait for the run {run} to end", waits=True)

"""The check-cluster step, which reports problems, their impact and what to do about them."""

from dataclasses import replace

import click

from steps.backups.mirror.checks import check_mirrors
from steps.backups.status.backups import catalog_or_error, read_backups
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.health.declared import suggest_protection
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declared import read_declarations, with_declared
from steps.core import polling
from steps.core.declare import option, step, target_options
from steps.core.log import log
from steps.orchestration.diagnosis.deleted import deleted_cluster, lost_cluster, recreated_without_secret
from steps.orchestration.inspection.examine import CheckedCluster, examine
from steps.orchestration.inspection.outputs import NEVER, CheckClusterOutputs, log_finding, log_findings, write_reports
from steps.orchestration.schedules.mirrors import absent_cluster
from steps.runbooks.check_cluster.previous_keys import check_previous_keys


@step("check-cluster")
@target_options
@option(
    "--fail-on",
    type=click.Choice([CRITICAL, WARNING, NEVER]),
    default=CRITICAL,
    help="Lowest severity that makes the run fail. The exit code is 30 for warnings and 31 for critical findings.",
)
@option("--print-json", type=click.BOOL, default=False, help="Also print the report to the log, as JSON.")
def check_cluster(namespace: str, cluster: str, fail_on: str, print_json: bool) -> CheckClusterOutputs:
    """Check a cluster's group, operator, Routers, data, settings, disks, certificates, nodes, locks and backups.

    This step is read-only. By default, it exits with code 31 if there is a critical finding.
    """
    started = polling.now()
    kube = client.connect(namespace)
    handle = ClusterHandle(kube, cluster)
    resource = kube.find_cluster(cluster)
    if findings := recreated_without_secret(kube, resource) if resource else _check_absent(handle):
        for finding in findings:
            log_finding(cluster, finding)
        return write_reports([], fail_on, print_json, [(cluster, each) for each in findings], started=started)
    return write_reports([check_one(handle)], fail_on, print_json, started=started)


@short_time_limits()
def _check_absent(cluster: ClusterHandle) -> list[Finding]:
    remains = deleted_cluster(cluster) or lost_cluster(cluster.name, cluster.namespace)
    return [*remains, *_check_only_mirrors(cluster)]


def _check_only_mirrors(cluster: ClusterHandle) -> list[Finding]:
    """Check the pulled mirrors of another site's cluster. A pushed one must not make a lost cluster look healthy."""
    declarations = read_declarations(cluster.kube)
    if cluster.name in declarations.missing([]):
        return []
    return check_mirrors(
        absent_cluster(declarations, cluster.namespace, cluster.name), catalog_or_error(cluster.name), only_pulled=True
    )


@short_time_limits()
def check_one(cluster: ClusterHandle) -> CheckedCluster:
    resource = with_declared(cluster.kube, cluster.read())
    backups = read_backups([resource])
    checked = examine(cluster, backups)
    checked = replace(checked, findings=[*checked.findings, *check_previous_keys(cluster.kube, backups)])
    for suggestion in (*suggest_protection(resource), *checked.inspection.sizes):
        log("warning-given", message=f"{cluster}: {suggestion.seen}")
    return log_findings(checked)

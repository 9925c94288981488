"""The check-cluster step, which reports problems, their impact and what to do about them."""

from __future__ import annotations

import click

from steps.backups.status.backups import read_backups
from steps.clients.s3._time_limits import short_time_limits
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.health.declared import suggest_protection
from steps.cluster.health.finding import CRITICAL, WARNING
from steps.cluster.policy.declared import with_declared
from steps.core import polling
from steps.core.declare import option, step, target_options
from steps.core.log import log
from steps.orchestration.inspection.examine import CheckedCluster, examine
from steps.orchestration.inspection.outputs import NEVER, CheckClusterOutputs, log_findings, write_reports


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
    return write_reports([check_one(kube, cluster)], fail_on, print_json, started=started)


@short_time_limits()
def check_one(kube: Kube, cluster: str) -> CheckedCluster:
    resource = with_declared(kube, kube.cluster(cluster))
    for suggestion in suggest_protection(resource):
        log("warning-given", message=f"{cluster}: {suggestion.seen}")
    return log_findings(examine(kube, cluster, read_backups([resource])))

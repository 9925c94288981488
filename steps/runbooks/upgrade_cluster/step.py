"""The `check-upgrade` and `upgrade-cluster` steps, which change the MySQL version of servers and Routers."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import click

from steps.backups.status.backups import catalog_or_error
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Credentials
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.hold import HeldLock, hold_lock, interrupted_run
from steps.cluster.operator.images import resume_updates, tags
from steps.cluster.options import (
    allow_restart_outage,
    finding_names,
    findings_option,
    log_obstacles,
    member_timeout_option,
)
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.resource import Cluster
from steps.cluster.restarts.restart_plan import SERVER_CONTAINER, SPARED, Method, RestartOptions, server_instance
from steps.cluster.spec import gitops
from steps.cluster.spec.innodbcluster import VERSION, release_of
from steps.cluster.waiting import ClusterSnapshot, read_cluster
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import Refused, StepError, Temporary, VerdictFail
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.report.text import counted
from steps.core.termination import stop_on_sigterm
from steps.drills.workload.measure import RESTART_INTERVAL_SECONDS, WorkloadMeasurement
from steps.orchestration.measured import measured_output
from steps.runbooks.upgrade_cluster.compatibility import ACCEPTABLE
from steps.runbooks.upgrade_cluster.plan import Plan
from steps.runbooks.upgrade_cluster.preflight import UpgradeRequest, parse_request, preflight
from steps.runbooks.upgrade_cluster.revert import git_change
from steps.runbooks.upgrade_cluster.roll import RollingUpgrade
from steps.runbooks.upgrade_cluster.rollback import NAME, ROLLBACK_FAILED, try_rollback
from steps.runbooks.upgrade_cluster.summary import RunSummary
from steps.runbooks.upgrade_cluster.survey import server_versions

if TYPE_CHECKING:
    from steps.backups.catalog.listing import Catalog

AGE = Text("an age such as 24h", "0-9smhd", 12, first="0-9", last="0-9smhd", form="duration")
ACCEPT = finding_names(example=",".join(list(ACCEPTABLE)[:2]))
FAILED = "failed"
"""Key in the cluster lock's state for the error that caused the upgrade to be rolled back."""

version_option = option(
    "--version",
    required=True,
    type=VERSION,
    help="New MySQL version, such as 9.7.4. The series 9.7 means 9.7.4, unless a server runs a later 9.7 release.",
)
age_option = option(
    "--backup-max-age",
    type=AGE,
    default="24h",
    help="Maximum age of the newest good backup of the whole cluster, such as 24h. 0 means that no backup is required.",
)
make_option = option(
    "--make-backup",
    type=click.BOOL,
    default=False,
    help="Create a backup first if none is recent enough. Without this option, such an upgrade is refused.",
)
accept_option = findings_option(ACCEPT, ACCEPTABLE)
measure_option = option(
    "--measure",
    type=click.BOOL,
    default=True,
    help="Run test clients that write through the Router during the upgrade, to measure write downtime and "
    "detect lost writes.",
)
sync_option = option(
    "--sync-paused",
    type=click.BOOL,
    default=False,
    help="Confirm that you have paused the Argo CD or Flux sync until Git has the new version. This is required if "
    "either tool manages the cluster, because a sync that reverts the version can destroy data.",
)


@dataclass(frozen=True)
class CheckUpgradeOutputs:
    needs_backup: bool = parameter("Whether a backup must be created first.")
    goes_on: bool = parameter("Whether the upgrade should run. False for a dry run or if there is nothing to do.")
    summary: str = parameter("The upgrade plan, with its obstacles and rollback options.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@dataclass(frozen=True)
class UpgradeClusterOutputs:
    old_version: str = parameter("Version before the upgrade.", is_global=True)
    version: str = parameter(
        "Version of the members at the end of the run. If they differ, all versions, separated by commas.",
        is_global=True,
    )
    upgraded: str = parameter("Pods of the upgraded servers in upgrade order, separated by commas.", is_global=True)
    write_downtime_seconds: float | None = measured_output("write_downtime_seconds")
    lost_writes: int | None = measured_output("lost_writes")
    in_doubt_writes: int | None = measured_output("in_doubt_writes")
    new_primary: str = parameter("Pod of the primary at the end of the run.", is_global=True)
    summary: str = parameter("Summary of the upgrade.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@step("check-upgrade")
@target_options
@workflow_option
@version_option
@age_option
@make_option
@accept_option
@measure_option
@allow_restart_outage
@dry_run_option
@sync_option
def check_upgrade(
    namespace: str,
    cluster: str,
    workflow: str,
    version: str,
    backup_max_age: str,
    make_backup: bool,
    accept: str | None,
    measure: bool,
    dry_run: bool,
    allow_outage: bool = False,
    sync_paused: bool = False,
) -> CheckUpgradeOutputs:
    """Check whether a cluster can be upgraded, and print the plan and the rollback options. Nothing is changed."""
    kube = client.connect(namespace)
    version = _target_release(kube, cluster, version)
    request = parse_request(version, backup_max_age, make_backup, accept, measure, allow_outage, sync_paused)
    resource = kube.cluster(cluster)
    if is_resumed(resource, workflow):
        return CheckUpgradeOutputs(False, True, "resuming an interrupted run")
    plan, _ = preflight(kube, cluster, root_credentials(kube, resource), request, _backups(request), workflow)
    log_obstacles(plan.findings, request.accepted)
    summary = plan.describe(dry_run=dry_run)
    # Ask the user to update the version in Git only if the run ends here, after a dry run or a refusal.
    # A real upgrade asks for the Git update later, because Git must not change if the pre-upgrade backup fails.
    ends_here = dry_run or bool(plan.refusals)
    change = git_change(resource, version) if ends_here and not (plan.is_done or plan.path.refused) else ""
    if plan.refusals:
        raise Refused.because(plan.refusals, CheckUpgradeOutputs(False, False, summary, change))
    return CheckUpgradeOutputs(plan.make_backup, not dry_run and not plan.is_done, summary, change)


@step(NAME)
@target_options
@workflow_option
@version_option
@age_option
@accept_option
@measure_option
@member_timeout_option()
@allow_restart_outage
@sync_option
def upgrade_cluster(
    namespace: str,
    cluster: str,
    workflow: str,
    version: str,
    backup_max_age: str,
    accept: str | None,
    measure: bool,
    member_timeout_seconds: int,
    allow_outage: bool = False,
    sync_paused: bool = False,
) -> UpgradeClusterOutputs:
    """Change the MySQL version of a cluster: first the Routers, then the secondaries, then the old primary.

    The checks of check-upgrade run first. Each server must catch up and report the new version before the next one
    stops. If a server fails to start, the upgrade is rolled back as far as MySQL allows.
    """
    stop_reason = stop_on_sigterm()
    kube = client.connect(namespace)
    version = _target_release(kube, cluster, version)
    request = parse_request(version, backup_max_age, False, accept, measure, allow_outage, sync_paused)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    if (interrupted := interrupted_run(resource, workflow, NAME)) is not None:
        state = interrupted.previous_state
        run = RunSummary(cluster, str(state.get("version")), resumed=True)
    else:
        plan, snapshot = preflight(kube, cluster, credentials, request, _backups(request), workflow)
        log("plan-made", cluster=cluster, plan=plan.steps(), back=plan.way_back())
        if plan.refusals:
            raise Refused.because(plan.refusals)
        if plan.is_done:
            return _outputs(kube, credentials, RunSummary(cluster, plan.old), plan.describe(dry_run=False))
        run = RunSummary(cluster, plan.old)
        state = _lock_state(plan, snapshot)
    change = git_change(resource, version)

    def failed_outputs() -> UpgradeClusterOutputs:
        """Return the outputs of a failed upgrade.

        They ask the user to update the version in Git only if some server already runs the new version.
        """
        outputs = _outputs(kube, credentials, run)
        return replace(outputs, git_change=change) if version in outputs.version.split(",") else outputs

    router = None if state.get("router") is None else version
    identities = {str(pod): str(uid) for pod, uid in (state.get("servers") or {}).items()}
    # Skip the cluster size check, because the preflight already required `allow-outage` for one or two servers.
    options = RestartOptions(
        method=Method.POD,
        since=None,
        member_seconds=member_timeout_seconds,
        original_identities=identities,
        allow_outage=True,
    )
    roll = RollingUpgrade(
        kube=kube,
        cluster=cluster,
        credentials=credentials,
        workflow=workflow,
        target=request.version,
        router=router,
        options=options,
        on_progress=run.record,
        stop_reason=stop_reason,
    )
    with hold_lock(kube, cluster, workflow, NAME, state=state, expires_after=2 * 3600) as held:
        if failed := state.get(FAILED):
            # An earlier attempt failed to upgrade and was interrupted during its rollback, so finish the rollback.
            held.keep()
            outcome = try_rollback(kube, cluster, held.lock)
            _release_lock(kube, cluster, workflow, outcome)
            run.failure = f"upgrade to {version} failed: {failed}"
            raise StepError(f"{failed} {outcome}", failed_outputs())
        try:
            if measure:
                run.writes = WorkloadMeasurement(
                    kube, cluster, credentials, workflow, stop_reason=stop_reason, interval=RESTART_INTERVAL_SECONDS
                )
            with run.writes or nullcontext():
                _upgrade_or_roll_back(roll, run, held, stop_reason)
        except Temporary:
            raise
        except StepError as error:
            # Leave the cluster lock for the exit handler. This has no effect if the rollback already released the lock.
            held.keep()
            error.outputs = error.outputs or failed_outputs()
            raise
    outputs = replace(_outputs(kube, credentials, run), git_change=change)
    if outputs.lost_writes:
        raise VerdictFail(
            f"All members now run {version}, but {counted(outputs.lost_writes, 'acknowledged write')} made during the "
            "upgrade could not be found on every member. Run check-cluster.",
            outputs,
        )
    return outputs


def _target_release(kube: Kube, cluster: str, version: str) -> str:
    """Return the full version to upgrade to. A series such as 9.7 is resolved to a release such as 9.7.4.

    If a server already runs a newer release of the series, that release is used.
    """
    return release_of(version, *tags(kube.servers(cluster), SERVER_CONTAINER).values())


def _upgrade_or_roll_back(
    roll: RollingUpgrade, run: RunSummary, held: HeldLock, stop_reason: Callable[[], str]
) -> None:
    """Run the upgrade. After a failure, roll back while the test clients are still writing.

    If the step is being terminated, the rollback is left to the exit handler.
    """
    try:
        roll.run()
    except Temporary:
        raise
    except StepError as error:
        if reason := stop_reason():
            error.args = (f"{error} The exit handler will roll the upgrade back ({reason}).",)
            raise
        log("rollback-started", why=str(error))
        with suppress(StepError):
            held.save({FAILED: str(error)})
        outcome = try_rollback(roll.kube, roll.cluster, held.lock)
        with suppress(StepError):
            run.measure()
        _release_lock(roll.kube, roll.cluster, roll.workflow, outcome)
        impact = f" Impact on the test clients: {'; '.join(run.impact_lines())}." if run.impact else ""
        run.failure = f"upgrade to {roll.target} failed: {error}"
        error.args = (f"{error} {outcome}{impact}",)
        raise
    resume_updates(roll.kube, roll.cluster)
    run.measure()


def _release_lock(kube: Kube, cluster: str, workflow: str, outcome: str) -> None:
    """Release the cluster lock, unless the rollback failed and the exit handler or `reap` must retry it."""
    if not outcome.startswith(ROLLBACK_FAILED):
        cluster_lock.try_to_release(kube, cluster, workflow)


def is_resumed(resource: Cluster, workflow: str) -> bool:
    """Return whether an interrupted attempt of this run still holds the cluster lock."""
    return interrupted_run(resource, workflow, NAME) is not None


def _lock_state(plan: Plan, snapshot: ClusterSnapshot) -> dict[str, Any]:
    """Return the state that is needed to resume the upgrade or to roll it back."""
    target = str(plan.path.target)
    servers = {
        name_of(pod): server_instance(pod).uid if name_of(pod) in plan.order else SPARED for pod in snapshot.servers
    }
    before = {"version": plan.old, "target": target, "back": plan.path.back.value, "servers": servers}
    if (router := (snapshot.cluster.spec.get("router") or {}).get("version")) is not None:
        before["router"] = str(router)
    return before


def _backups(request: UpgradeRequest) -> Catalog | str | None:
    return None if request.backup_max_age is None else catalog_or_error()


def _outputs(kube: Kube, credentials: Credentials, run: RunSummary, summary: str = "") -> UpgradeClusterOutputs:
    primary, versions = "", list[str]()
    with suppress(StepError):  # Still return the other outputs if the primary and versions cannot be read.
        topology = read_cluster(kube, run.cluster, credentials).topology
        primary = topology.primary.pod if topology.primary else ""
        versions = sorted({str(version) for version in server_versions(topology, credentials).values()})
    impact = run.impact
    return UpgradeClusterOutputs(
        old_version=run.old,
        version=",".join(versions),
        upgraded=",".join(run.upgraded),
        write_downtime_seconds=impact.write_downtime if impact else None,
        lost_writes=impact.lost if impact else None,
        in_doubt_writes=impact.in_doubt if impact else None,
        new_primary=primary,
        summary=summary or run.summary(versions),
    )

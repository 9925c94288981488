"""The `check-upgrade` and `upgrade-cluster` steps, which change the MySQL version of servers and Routers.

A backup may run between the two steps, so check-upgrade asks for the approval itself, with parts of the frame.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

import click

from steps.backups.dump_format.manifest import PHYSICAL
from steps.backups.status.backups import catalog_or_error
from steps.clients.kube.pods import name_of
from steps.clients.mysql.version import Version
from steps.cluster.locks.hold import interrupted_run
from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import resume_updates, tags
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.operator.version import read_operator
from steps.cluster.model.options import resubmit
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.annotation_values import annotation_values
from steps.cluster.model.policy.approval import AWAITS_APPROVAL, Approval
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.releases import release_of, router_setting
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import gitops
from steps.cluster.model.spec.innodbcluster import VERSION
from steps.cluster.operations.restarts.restart_plan import SPARED, RestartOptions, server_instance, too_few_servers
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.review import SwitchReview, review_switch
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.activity.administrators import administrator_refusals
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.advice import Advice, Risk, offer_only
from steps.core.declare import option, option_field, parameter, step
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.parameters.spelling import RELEASES
from steps.core.termination import fail_on_sigterm
from steps.orchestration.frame.measured import MeasuredChange
from steps.orchestration.frame.plan import Plan
from steps.orchestration.measured import measured_output
from steps.runbooks.upgrade_cluster import rehearsal
from steps.runbooks.upgrade_cluster.compatibility import ACCEPTABLE
from steps.runbooks.upgrade_cluster.cures import ADVISED_CONSENT, cures
from steps.runbooks.upgrade_cluster.plan import UpgradePlan
from steps.runbooks.upgrade_cluster.preflight import UpgradeRequest, parse_request, preflight
from steps.runbooks.upgrade_cluster.revert import git_change, sync_refusals
from steps.runbooks.upgrade_cluster.roll import RollingUpgrade
from steps.runbooks.upgrade_cluster.rollback import NAME, ROLLBACK_FAILED, try_rollback
from steps.runbooks.upgrade_cluster.runbook import RUNBOOK
from steps.runbooks.upgrade_cluster.survey import server_versions

AGE = Text("an age such as 24h", "0-9smhd", 12, first="0-9", last="0-9smhd", form="duration")
ACCEPT = shared.finding_names(example=",".join(list(ACCEPTABLE)[:2]))
FAILED = "failed"
"""Key under which releases up to 0.3.0 stored in the cluster lock the error that started a rollback."""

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
accept_option = shared.findings_option(ACCEPT, [*ACCEPTABLE, *switching.SWITCH_LOSSES])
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


@dataclass(frozen=True, kw_only=True)
class CheckUpgradeOptions(shared.RunOptions):
    version: str = option_field(version_option)
    backup_max_age: str = option_field(age_option)
    make_backup: bool = option_field(make_option)
    accept: str | None = option_field(accept_option)
    measure: bool = option_field(measure_option)
    allow_outage: bool = option_field(shared.allow_restart_outage)
    dry_run: bool = option_field(shared.dry_run)
    sync_paused: bool = option_field(sync_option)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    rehearse: bool = option_field(
        type=click.BOOL, default=True, help="For a new series, first try all definitions on a scratch server."
    )
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True, kw_only=True)
class UpgradeClusterOptions(shared.RunOptions):
    version: str = option_field(version_option)
    backup_max_age: str = option_field(age_option)
    accept: str | None = option_field(accept_option)
    measure: bool = option_field(measure_option)
    member_timeout_seconds: int = option_field(shared.member_timeout_option())
    allow_outage: bool = option_field(shared.allow_restart_outage)
    sync_paused: bool = option_field(sync_option)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class CheckUpgradeOutputs:
    needs_backup: bool = parameter("Whether a backup must be created first.")
    goes_on: bool = parameter("Whether the upgrade should run. False for a dry run or if there is nothing to do.")
    summary: str = parameter("The upgrade plan, with its obstacles and rollback options.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")
    backup_method: str = parameter("Method of that backup: tiphys or physical.", default="tiphys")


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


@step("check-upgrade", "preflight")
def check_upgrade(options: CheckUpgradeOptions) -> CheckUpgradeOutputs:
    """Check whether a cluster can be upgraded, and print the plan and the rollback options. Nothing is changed."""
    kube = client.connect(options.namespace)
    request = _request(kube, options, make_backup=options.make_backup)
    resource = kube.cluster(options.cluster)
    if is_resumed(resource, options.workflow):
        return CheckUpgradeOutputs(False, True, "resuming an interrupted run")
    plan, snapshot = _preflight(kube, resource, request, options.workflow)
    if plan.path.current.series != request.version.series and not plan.path.refused:
        plan = _with_rehearsal(kube, plan, request, options)
    review = SwitchReview(SwitchRules.of(options, ACCEPTABLE))
    if plan.primary in plan.order and not plan.refusals:
        review = review_switch(snapshot.topology, root_credentials(kube, resource), review.rules)
        plan = replace(plan, refusals=tuple(review.refusals), warnings=(*plan.warnings, *review.warnings))
    for each in plan.findings:
        log("obstacle-found", name=each.name, seen=each.seen, means=each.means, accepted=each.name in request.accepted)
    summary = plan.describe(dry_run=options.dry_run)
    if plan.is_done:
        offer_only()
        return CheckUpgradeOutputs(False, False, summary)
    if options.dry_run or plan.refusals:
        # A real upgrade asks for the update in Git later, because Git must not change if the backup fails.
        change = "" if plan.path.refused else git_change(resource, str(request.version))
        if plan.refusals:
            obstacles = [each for each in plan.findings if each.stops and each.name not in request.accepted]
            consent = review.advice(NAME, options) or _acceptance(plan, resource, options)
            advice = [*cures(obstacles, resource), *consent]
            raise Refused.because(plan.refusals, CheckUpgradeOutputs(False, False, summary, change), advice)
        return CheckUpgradeOutputs(plan.make_backup, False, summary, change)
    approval = Approval.of_change(options)
    if approval.is_needed:
        summary = approval.bind(f"{AWAITS_APPROVAL}\n{summary}", [*plan.scope(), plan.rehearsal])
        return CheckUpgradeOutputs(False, False, summary)
    approved_plan.require_covered(plan.scope())
    method = _backup_method(with_declared(kube, resource))
    return CheckUpgradeOutputs(plan.make_backup, True, summary, backup_method=method)


def _backup_method(cluster: Cluster) -> str:
    """Return the kind of the cluster's scheduled backups, which is a dump unless they are physical."""
    method = annotation_values(cluster.annotations, "tiphys.dev/backup").get("method", "")
    return PHYSICAL if method.lower() == PHYSICAL else "tiphys"


def _with_rehearsal(
    kube: Kube, plan: UpgradePlan, request: UpgradeRequest, options: CheckUpgradeOptions
) -> UpgradePlan:
    if not options.rehearse:
        return rehearsal.unrehearsed(plan, "rehearse is false")
    if plan.refusals:  # Do not keep the user waiting for a scratch server.
        return rehearsal.unrehearsed(plan, "the rehearsal starts only if the other checks pass")
    with fail_on_sigterm():
        return rehearsal.rehearsed(kube, plan, options.workflow, is_accepted=rehearsal.FINDING in request.accepted)


def _acceptance(plan: UpgradePlan, cluster: Cluster, options: CheckUpgradeOptions) -> list[Advice]:
    """Return the run that passes the checks, if parameters can lift all refusals."""
    stopping = [each for each in plan.findings if each.stops and each.name in ADVISED_CONSENT]
    lifted = {
        "allow_outage": too_few_servers(cluster.server_count),
        "make_backup": [plan.backup],
        "sync_paused": sync_refusals(cluster, str(plan.path.target)),
    }
    if set(plan.refusals).difference(map(str, stopping), *lifted.values()):
        return []
    changes = {name: True for name, reasons in lifted.items() if set(reasons) & set(plan.refusals)}
    given = shared.accepted_findings(options.accept, [*ACCEPTABLE, *switching.SWITCH_LOSSES])
    accept = ",".join(sorted({*given, *(each.name for each in stopping)})) or None
    reason = f"The upgrade needs your consent: {'; '.join(plan.refusals)}."
    return [resubmit(NAME, options, reason, Risk.DOWNTIME, accept=accept, **changes)]


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    target: Version
    state: Mapping[str, Any]


class UpgradeCluster(MeasuredChange[UpgradeClusterOptions, UpgradeClusterOutputs, _Found]):
    declaration = RUNBOOK
    completed = "All members now run the new version"
    upgrade: RollingUpgrade | None = None

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options, ACCEPTABLE)

    def plan(self) -> Plan[_Found]:
        request = _request(self.kube, self.options, make_backup=False)
        if self.interrupted:
            saved = self.interrupted.previous_state
            return Plan(found=_Found(target=request.version, state=saved), measures=FAILED not in saved)
        plan, snapshot = _preflight(self.kube, self.resource, request, self.workflow)
        log("plan-made", cluster=self.cluster, plan=plan.steps(), back=plan.way_back())
        state = _lock_state(plan, snapshot)
        return Plan(
            found=_Found(target=request.version, state=state),
            measures=not (plan.refusals or plan.is_done),
            actions=plan.steps(),
            refusals=list(plan.refusals),
            scope=plan.scope(),
            nothing_to_do=plan.describe(dry_run=False) if plan.is_done else "",
            state=state,
            seconds=2 * 3600,
        )

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        return []  # `preflight` checks the lock, because check-upgrade must report it too.

    def apply(self, found: _Found) -> None:
        if failure := found.state.get(FAILED):
            raise StepError(str(failure))  # Continue the rollback.
        options = RestartOptions(
            member_seconds=self.options.member_timeout_seconds,
            original_identities=found.state.get("servers") or {},
            allow_outage=True,  # The preflight has already required `allow-outage` for one or two servers.
        )
        self.upgrade = RollingUpgrade(
            cluster=self.handle,
            workflow=self.workflow,
            target=found.target,
            router=router_setting(str(found.target), found.state.get("router")),
            options=options,
            on_progress=self.record,
            stop_reason=self.stop_reason,
        )
        self.upgrade.apply()

    def verify(self, found: _Found) -> None:
        assert self.upgrade is not None
        self.upgrade.verify()
        resume_updates(self.kube, self.cluster)

    def roll_back(self) -> str:
        outcome = try_rollback(self.handle, self.held.lock)
        if outcome.startswith(ROLLBACK_FAILED):
            self.held.keep()
        return outcome

    def outputs(self, summary: str, found: _Found | None) -> UpgradeClusterOutputs:
        assert found is not None
        old, target = str(found.state.get("version")), str(found.target)
        versions = []
        with suppress(StepError):  # Still return the other outputs if the versions cannot be read.
            topology = read_cluster(self.handle).topology
            versions = sorted({str(version) for version in server_versions(topology, self.credentials).values()})
        lines = [f"{self.cluster}: {old} -> {', '.join(versions) or '?'}"]
        if not self.verified:
            lines.append(f"  upgrade to {target} failed")
        # After a failure, Git must have the new version only if a server already runs it.
        needs_git_change = not summary and (self.verified or target in versions)
        return UpgradeClusterOutputs(
            old_version=old,
            version=",".join(versions),
            upgraded=",".join([*self.earlier.history.restarted, *self.done_now]),
            new_primary=self.current_primary(),
            summary=summary or self.summary_after(lines),
            git_change=git_change(self.resource, target) if needs_git_change else "",
            **self.impact_outputs(),
        )


@step(NAME, "change")
def upgrade_cluster(options: UpgradeClusterOptions) -> UpgradeClusterOutputs:
    """Change the MySQL version of a cluster: first the Routers, then the secondaries, then the old primary.

    The checks of check-upgrade run first. Each server must catch up and report the new version before the next one
    stops. If a server fails to start, the upgrade is rolled back as far as MySQL allows.
    """
    return UpgradeCluster(options).run()


def _request(kube: Kube, options: CheckUpgradeOptions | UpgradeClusterOptions, *, make_backup: bool) -> UpgradeRequest:
    """Parse the options. A series such as 9.7 means its known release, or a newer one that a server already runs."""
    servers = kube.servers(options.cluster)
    is_series = options.version in RELEASES
    operator = read_operator(kube, kube.cluster(options.cluster), servers) if is_series else None
    limit = operator.newest if operator and operator.is_sure else None
    version = release_of(options.version, *tags(servers, SERVER_CONTAINER).values(), limit=limit)
    return parse_request(
        version,
        options.backup_max_age,
        make_backup,
        options.accept,
        options.measure,
        options.allow_outage,
        options.sync_paused,
    )


def _preflight(
    kube: Kube, resource: Cluster, request: UpgradeRequest, workflow: str
) -> tuple[UpgradePlan, ClusterSnapshot]:
    backups = None if request.backup_max_age is None else catalog_or_error(resource.name)
    credentials = root_credentials(kube, resource)
    plan, snapshot = preflight(ClusterHandle(kube, resource.name, credentials), request, backups, workflow)
    if plan.needs_election and not plan.path.refused:
        plan = replace(plan, refusals=(*plan.refusals, *administrator_refusals(snapshot.topology, credentials)))
    return plan, snapshot


def is_resumed(resource: Cluster, workflow: str) -> bool:
    """Return whether an interrupted attempt of this run still holds the cluster lock."""
    return interrupted_run(resource, workflow, NAME) is not None


def _lock_state(plan: UpgradePlan, snapshot: ClusterSnapshot) -> dict[str, Any]:
    """Return the state that is needed to resume the upgrade or to roll it back."""
    target = str(plan.path.target)
    servers = {
        name_of(pod): server_instance(pod).uid if name_of(pod) in plan.order else SPARED for pod in snapshot.servers
    }
    before = {"version": plan.old, "target": target, "back": plan.path.back.value, "servers": servers}
    if router := snapshot.cluster.router_version:
        before["router"] = router
    return before

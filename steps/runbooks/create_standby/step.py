"""The steps of `create-standby`. For a new cluster, the steps of `restore` run between them."""

import time
from contextlib import closing
from dataclasses import dataclass, replace

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.like import read_source, sized_like
from steps.clients.kube.pods import is_ready
from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.finding import CRITICAL, OK, Finding, advice_of, health
from steps.cluster.health.standby import judge_role
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.options import dry_run as dry_run_option
from steps.cluster.model.policy.approval import AWAITS_APPROVAL, Approval
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import options as spec_options
from steps.cluster.model.spec.build import describe_size
from steps.cluster.model.spec.creation import preview_cluster
from steps.cluster.model.spec.innodbcluster import SETTINGS
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.model.standby_role import CREATE, FOLLOW, Role, change_role, role_of
from steps.cluster.operations.standby_fence import control_primary, open_primary
from steps.cluster.state.follower import FollowerStatus, status_of
from steps.core.advice import Risk, offer
from steps.core.declare import option_field, parameter, step
from steps.core.errors import FoundCritical, Refused, Temporary, TimedOut
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.polling import poll
from steps.core.text import DRY_RUN, format_duration, join_names, numbered, sentence
from steps.orchestration.standby.exemptions import Exemptions
from steps.orchestration.standby.opening import FAILOVER_SECONDS
from steps.orchestration.standby.own_archive import run_schedule_now
from steps.runbooks.create_standby.options import StandbyOptions
from steps.runbooks.create_standby.start import find_start

BACKLOG_SECONDS = 30


@dataclass(frozen=True, kw_only=True)
class PlanOptions(StandbyOptions):
    dry_run: bool = option_field(dry_run_option)
    servers: int | None = option_field(spec_options.servers)
    mycnf: str | None = option_field(type=SETTINGS, default=None, help="Server settings of a new cluster.")
    storage: str | None = option_field(spec_options.storage)
    cpu: str | None = option_field(spec_options.cpu)
    memory: str | None = option_field(spec_options.memory)
    storage_class: str | None = option_field(spec_options.storage_class)
    profile: str | None = option_field(spec_options.profile)


@dataclass(frozen=True)
class PlanOutputs(OutputsWithRisk):
    go: bool = parameter("Whether the run continues.")
    restores: bool = parameter("Whether it must restore a backup first.")
    chosen: str = parameter("The name of that backup.")
    summary: str = parameter("The plan or the result.", is_global=True)


@dataclass(frozen=True)
class StandbyOutputs:
    standby_id: str = parameter("The value for the parameter `to` of demote-cluster.", is_global=True)
    unbound_accounts: str = parameter("The accounts that can write in spite of the fence.", is_global=True)
    summary: str = parameter("The plan or the result.", is_global=True)


@step("plan-standby", "preflight")
def plan_standby(options: PlanOptions) -> PlanOutputs:
    """Choose the backup and the binlog history, or check that an existing cluster can follow. Nothing is changed."""
    kube = client.connect(options.namespace)
    start = find_start(kube, options)
    approval = Approval.of_change(options)
    heading = ""
    if options.dry_run:
        heading = DRY_RUN
    elif approval.is_needed:
        heading = AWAITS_APPROVAL
    delay = f", {format_duration(start.role.delay_seconds)} behind" if start.role.delay_seconds else ""
    like = f", with the spec of {options.like}" if options.like else ""
    actions = [
        f"create the cluster from {start.backup}{like}" if start.backup else "keep the data that it has",
        f"keep applications from writing, and follow the history {start.role.history}{delay}",
        *([f"ignore the transactions {options.skip_gtid}"] if options.skip_gtid else []),
    ]
    if heading and kube.find_cluster(options.cluster) is None:
        actions.insert(1, f"size of each server: {describe_size(_new_cluster(kube, options, start.backup))}")
    elif not start.backup and (options.cpu or options.memory or options.storage_class or options.profile):
        log("warning-given", message="cpu, memory, storage-class and profile apply only to a new cluster.")
    summary = "\n".join([f"{heading} On cluster {options.cluster} this would:".lstrip(), *numbered(actions)])
    data = "restore a backup" if start.backup else "keep the data that it has"
    summary = approval.bind(summary, [data, f"follow the history {start.role.history}"])
    risk = Risk.DATA_LOSS if options.skip_gtid else Risk.NONE
    return PlanOutputs(not heading, bool(start.backup) and not heading, start.backup, summary, risk=risk)


def _new_cluster(kube: Kube, options: PlanOptions, backup: str) -> Cluster:
    request = spec_options.request_of(options)
    if source := _source_spec(kube, options, backup):
        request = replace(sized_like(source, request), routers=options.routers)
    return preview_cluster(ClusterHandle(kube, options.cluster), request, source)


def _source_spec(kube: Kube, options: StandbyOptions, backup: str) -> SourceSpec | None:
    if not options.like:
        return None
    with closing(options.location(options.namespace).open(4)) as bucket:
        return read_source(kube, options.like, S3Source(bucket, backup_prefix(backup)), backup)


@step(CREATE)
def create_standby(options: StandbyOptions) -> StandbyOutputs:
    """Fence a restored or demoted cluster, record its source, and wait for its Routers and its follower."""
    kube = client.connect(options.namespace)
    earlier = status_of(kube.cluster(options.cluster))
    role = retry_temporary(lambda: _store_role(kube, options), FAILOVER_SECONDS)
    handle = ClusterHandle(kube, options.cluster)
    run_schedule_now(handle)
    _wait_for_follower(kube, options, earlier)
    findings = _settled_findings(handle)
    unbound = retry_temporary(lambda: _unbound_accounts(handle), FAILOVER_SECONDS)
    fence = f"{options.cluster} is read-only, except for {unbound}. Its events do not run."
    sentences = [fence, *(sentence(each.seen) for each in findings)]
    outputs = StandbyOutputs(role.shown_id, unbound, " ".join(sentences))
    offer(*advice_of(options.cluster, [each for each in findings if each.severity != OK]))
    if health(findings) == CRITICAL:
        raise FoundCritical(outputs.summary, outputs)
    return outputs


def _store_role(kube: Kube, options: StandbyOptions) -> Role:
    old = role_of(kube.cluster(options.cluster))
    start = find_start(kube, options)
    if start.backup:
        raise Refused.because([f"the restore of {start.backup} has not finished: submit {CREATE} again"])
    new = replace(start.role, uid=old.uid)
    handle = ClusterHandle(kube, options.cluster)
    if old.must_be_fenced:
        return change_role(handle, old, new)
    if source := _source_spec(kube, options, start.restored):
        _copy_backup_settings(kube, options.cluster, source)
    with control_primary(handle) as primary:
        if not primary.topology.is_whole:
            raise Temporary(f"A member that is not ONLINE would miss the fence: {primary.topology.summary()}")
        primary.fence()
        base = GtidSet.parse(new.base) | primary.confirmed_gtids()
        query(primary.connection, "FLUSH BINARY LOGS")  # Later readers need not search the rows of the restore.
    # The Routers are added only now, so that no application could write during the restore.
    return change_role(handle, old, replace(new, base=str(base)), spec={"router": {"instances": options.routers}})


def _copy_backup_settings(kube: Kube, name: str, source: SourceSpec) -> None:
    """Schedule backups as the source does, with its retention, unless the run or a declaration has decided that."""
    cluster = with_declared(kube, kube.cluster(name))
    if BACKUPS_LABEL in cluster.labels or (source.labels or {}).get(BACKUPS_LABEL) != "on":
        return
    annotations = {key: value for key, value in source.annotations.items() if key not in cluster.annotations}
    kube.patch_cluster(name, {"metadata": {"labels": {BACKUPS_LABEL: "on"}, "annotations": annotations}})


def _settled_findings(cluster: ClusterHandle) -> list[Finding]:
    """The follower's first report is from before it has applied anything, so wait for another if that has a backlog."""
    for _ in poll(BACKLOG_SECONDS, interval=0.5):
        findings = judge_role(cluster.read(), time.time())
        if not any(each.waits for each in findings):
            break
    return findings


def _wait_for_follower(kube: Kube, options: StandbyOptions, earlier: FollowerStatus) -> None:
    for _ in poll(options.timeout_seconds, interval=0.5):
        cluster = kube.cluster(options.cluster)
        status = status_of(cluster)
        if status == earlier or status.role != role_of(cluster).digest or status.interruption:
            missing = status.interruption or f"its follower has not reported; read the log of {FOLLOW}"
        elif sum(map(is_ready, kube.routers(options.cluster))) < cluster.router_count:
            missing = "its Routers are not ready"
        else:
            return
    raise TimedOut(f"{options.cluster} is a standby, but after {options.timeout_seconds} s: {missing}.")


def _unbound_accounts(cluster: ClusterHandle) -> str:
    with open_primary(cluster) as primary:
        return join_names([primary.credentials.user, *Exemptions(primary).accounts()])

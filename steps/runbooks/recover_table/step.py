"""The steps of recover-table: a read-only preflight that makes the plan, and the recovery that follows it.

The recovery is not a `Change`, and takes the cluster lock itself: it needs the lock only for the final swap, and must
not block repairs during the hours that the scratch server can take. Its exit handler also runs after a success.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from dataclasses import replace as replaced
from functools import partial

import click

from steps.backups.binlogs.impact.checks import TransactionRefused
from steps.backups.binlogs.impact.partial import narrowed
from steps.backups.binlogs.recovery_plan import NotArchivedYet, RecoveryPlan, RecoveryTarget, UncertainTime
from steps.backups.catalog.damage import damage_refusal, newer_damaged
from steps.backups.catalog.leases import hold_backup, read_lease
from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.ddl_writer import LabelsNotShown
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.key_policy import accept_option, accept_unencrypted
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.backups.loading.strict_mode import require_strict_tables
from steps.backups.loading.tables import ObjectsRejected
from steps.backups.loading.unlogged import never_alone
from steps.backups.mirror.location import LocationOptions
from steps.backups.physical.seeding.baseline import continuing, read_baseline
from steps.backups.production_rows import unmasked_copy
from steps.backups.recovery.damaged_backups import beyond_replay, older_replay_reason
from steps.backups.recovery.plain_data import plain_data_warnings
from steps.backups.recovery.target import RecoveryOptions, find_plan, parse_target
from steps.backups.restoring.load import RestoreOutputs
from steps.backups.restoring.primary import find_primary, on_primary
from steps.backups.scratch.load import provide_server, scratch_request
from steps.backups.scratch.recovery import ScratchRecovery
from steps.backups.swap.catalog import Attached, read_catalog
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from steps.clients.s3.bucket import Bucket
from steps.cluster.locks import cluster_lock, journal, multi_primary
from steps.cluster.locks.hold import hold_lock, lock_refusals
from steps.cluster.model import client
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import require_no_move
from steps.cluster.model.options import RunOptions, resubmit
from steps.cluster.model.options import dry_run as dry_run_option
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import Approval, ApprovalOutputs, Asks
from steps.cluster.model.policy.masked import require_unmasked
from steps.cluster.state.group_mode import multi_primary_refusal, require_single_primary
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import read_restores
from steps.core.advice import Risk, manual, offer
from steps.core.declare import option, option_field, parameter, step
from steps.core.errors import BadParameters, Incomplete, Refused, StepError, Temporary
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk, reporting_unchanged
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import poll
from steps.core.termination import fail_on_sigterm
from steps.runbooks.recover_table import report
from steps.runbooks.recover_table.interruptions import LOCAL_DUMP, drop_unfinished, had_local_dump
from steps.runbooks.recover_table.losses import approval_scope, lost_columns, lost_statements
from steps.runbooks.recover_table.plan import (
    EMOJI_ADVICE,
    analyze_tables,
    columns_with_label,
    defer_tables,
    folds_case,
    plan_tables,
)
from steps.runbooks.recover_table.request import ENCODED, NAME, Request
from steps.runbooks.recover_table.transfer import TemporaryDump, Transfer

LOCK_WAIT_SECONDS = 1800.0
"""How long to wait for another runbook to release the cluster lock before the loaded tables are swapped in."""

replace_option = option(
    "--replace",
    type=click.BOOL,
    default=False,
    help="Swap the recovered tables in, instead of copying them to a side schema. The old tables are kept in schemas "
    "named SCHEMA__before_ID.",
)


@dataclass(frozen=True, kw_only=True)
class _SharedOptions(LocationOptions, RecoveryOptions, RunOptions):
    accept: str | None = option_field(accept_option)

    def target(self) -> RecoveryTarget:
        if (target := parse_target(self.until, self.until_gtid, self.before_gtid, self.skip_gtid)) is None:
            raise BadParameters(
                "No recovery target is set. Set before-gtid to the GTID of the unwanted transaction, which you can "
                "find with `tiphys binlogs list`. Alternatively, set until, until-gtid or skip-gtid."
            )
        return target


@dataclass(frozen=True, kw_only=True)
class _Tables(RunOptions):
    tables: str = option_field(
        required=True,
        type=PATTERNS,
        help="Comma-separated tables to recover (schema.table), as named at the recovery target; * and ? are "
        "wildcards. Put names that contain a dot or other punctuation in backticks.",
    )


@dataclass(frozen=True, kw_only=True)
class RecoverPreflightOptions(_SharedOptions, _Tables):
    """The order of the base classes puts `tables` before the target in the template's form."""

    backup: str = option_field(
        type=OBJECT_NAME,
        default="latest",
        help="Name of the backup to start from, or `latest` for the newest backup before the recovery target.",
    )
    replace: bool = option_field(replace_option)
    dry_run: bool = option_field(dry_run_option)


@dataclass(frozen=True, kw_only=True)
class RecoverTableOptions(_SharedOptions):
    replace: bool = option_field(replace_option)
    request: str = option_field(required=True, type=ENCODED, help="The `request` output of recover-preflight.")


@dataclass(frozen=True)
class RecoverPreflightOutputs(ApprovalOutputs, OutputsWithRisk):
    request: str = parameter("The tables and transactions to recover, encoded for the next step.")
    plan: str = parameter("What the run loads, replays and changes.", is_global=True)


@dataclass(frozen=True)
class RecoverTableOutputs:
    verdict: str = parameter(
        "Result of the recovery: complete, or incomplete if an object is missing or a foreign key is violated.",
        is_global=True,
    )
    schema: str = parameter(
        "Schemas with the recovered tables, separated by commas. With replace, the schemas with the old tables.",
        is_global=True,
    )
    summary: str = parameter("Row counts, differences, and the SQL to compare, merge and drop.", is_global=True)


@step("recover-preflight", "preflight")
def recover_preflight(options: RecoverPreflightOptions) -> RecoverPreflightOutputs:
    """Check that the tables can be recovered, and show the plan. A dry run ends after this step."""
    target = options.target()
    accept_unencrypted(options.accept, options.backup)
    if not (patterns := split_patterns(options.tables)):
        raise BadParameters("`tables` is empty. Specify the tables to recover, such as shop.orders.")
    kube = client.connect(options.namespace)
    resource = kube.cluster(options.cluster)
    require_no_move(resource)
    require_unmasked(kube, resource)
    if multi_primary.read(resource):
        raise multi_primary_refusal(options.cluster)
    if options.replace and (reasons := lock_refusals(resource, options.workflow)):
        raise Refused.because(reasons)
    live = find_primary(ClusterHandle(kube, options.cluster))
    if options.replace:
        with live.session() as connection:
            require_single_primary(connection, options.cluster)
    go = not options.dry_run
    risk = Risk.DATA_LOSS if options.replace else Risk.NONE
    with closing(options.location(options.namespace).open(16)) as bucket:
        hazard = partial(unmasked_copy, kube, bucket, options.backup, options.cluster, options.cluster)
        asks = Asks.IN_PRODUCTION if options.replace else Asks.IF_PROTECTED
        approval = Approval.of_preflight(kube, options, asks, hazard)
        try:
            recovery = _find_plan(kube, bucket, options, options.backup, target)
        except UncertainTime as error:
            error.advise(partial(resubmit, NAME, options, risk=risk, dry_run=options.dry_run))
            raise
        _check_newer_backups(bucket, options, recovery)
        request, plan = _plan_request(bucket, live, recovery, patterns, options.replace)
        warnings = plain_data_warnings(recovery.backup.name, recovery, is_encrypted=bool(recovery.backup.encryption))
        plan = "\n".join([plan, *(f"Warning: {warning}" for warning in warnings)])
        if go:
            _hold(bucket, recovery.backup.name, options.workflow)
    if approval.is_needed:
        with live.session() as connection:
            scope = approval_scope(connection, request, options.replace)
        may_grow = "the number of later changes to the rows" if options.replace else ""
        plan = approval.bind(plan, scope, may_grow)
    log("plan-made", plan=plan, dry_run=options.dry_run)
    return RecoverPreflightOutputs(go, approval.is_needed, request.encode(), plan, risk=risk)


def _check_newer_backups(bucket: Bucket, options: RecoverPreflightOptions, recovery: RecoveryPlan) -> None:
    """Refuse a recovery to the end of the archive if a damaged backup has more."""
    if options.backup != "latest" or not options.target().is_latest:
        return
    chosen = recovery.backup
    damaged = newer_damaged(bucket, chosen, physical=True)
    if damaged and (lost := beyond_replay(damaged, chosen, extent := recovery.archive.extent())):
        reason = older_replay_reason(chosen, extent)
        older = resubmit(NAME, options, reason, Risk.DATA_LOSS, backup=chosen.name, dry_run=options.dry_run)
        raise damage_refusal(chosen, lost, older)


def _plan_request(
    bucket: Bucket, live: Target, recovery: RecoveryPlan, patterns: Sequence[str], replace: bool
) -> tuple[Request, str]:
    """Return the request for the next step, and its description."""
    if recovery.backup.physical:
        request = defer_tables(recovery, patterns)
        return request, report.describe_deferred_plan(request, len(recovery.gtids), replace)
    dump = read_plan(S3Source(bucket, backup_prefix(recovery.backup.name)))
    attached, tables = _in_use(live) if replace else ((), ())
    request, script = analyze_tables(recovery, dump, patterns, attached, tables)
    existing = [name for name in request.tables if name in tables]
    with live.session() as connection:
        warnings = report.describe_patterns(patterns, existing) + lost_columns(connection, script, existing)
    warnings += lost_statements(recovery, script, existing, folds_case(dump))
    if columns := columns_with_label(script, request.tables, r"\?"):
        warnings.append(f"check the values of {columns}: a backup stores an emoji in an ENUM or SET as ?")
    require_strict_tables(live, narrowed(dump, request.tables))
    load = narrowed(dump, request.applied_to(recovery).only)
    return request, report.describe_plan(request, load, len(recovery.gtids), tables, replace, warnings)


@step(NAME, "change")
def recover_table(options: RecoverTableOptions) -> RecoverTableOutputs:
    """Recover the tables on a scratch server, and copy them into the live cluster. A retry resumes each stage.

    recover-remove deletes the scratch cluster afterwards.
    """
    cluster, workflow = options.cluster, options.workflow
    target = options.target()
    planned = Request.decode(options.request)
    accept_unencrypted(options.accept, planned.backup)
    kube = client.connect(options.namespace)
    handle = ClusterHandle(kube, cluster)
    with (
        closing(options.location(options.namespace).open()) as bucket,
        closing(Bucket.from_environment()) as own,
        fail_on_sigterm(),
        redacted_errors(),
        read_lease(bucket, planned.backup, workflow, required=False),
    ):
        transfer = _recover_on_scratch(
            handle, bucket, TemporaryDump(own, kube.namespace, workflow), options, planned, target
        )

        def swap(live: Target) -> RestoreOutputs:
            with ExitStack() as stack:
                return transfer.swap(live, lambda: stack.enter_context(_locked(handle, workflow)))

        restored = on_primary(handle, swap if options.replace else transfer.to_side_schemas, never_alone)
        return conclude(find_primary(handle), transfer, restored, options.replace)


def conclude(live: Target, transfer: Transfer, restored: RestoreOutputs, replace: bool) -> RecoverTableOutputs:
    """Return the step's outputs, or raise Incomplete if an object is missing or a foreign key is violated."""
    request, plan = transfer.request, transfer.read_plan()
    problems = [f"{restored.missing_objects} could not be restored"] if restored.missing_objects else []
    with live.session(ALTER_TIMEOUT_SECONDS) as connection:
        if replace:
            summary, violated = report.describe_swap(connection, request, plan, transfer.dump.workflow)
        else:
            summary, violated = report.describe_side_schemas(connection, request, plan, transfer.plan), []
    schema = restored.aside if replace else ",".join(request.side_schemas.values())
    summary = "\n  ".join([summary, *problems])
    problems += violated[: report.MAX_TABLES]
    outputs = RecoverTableOutputs("incomplete" if problems else "complete", schema, summary)
    log("tables-recovered", verdict=outputs.verdict, schema=schema)
    if schema or problems:
        action = "Follow the output `summary`, which has the SQL to compare, merge and drop the tables."
        kept = f"The {'old' if replace else 'recovered'} tables are in {schema}."
        offer(manual(action, "The recovery is incomplete." if problems else kept))
    if problems:
        raise Incomplete(
            f"The recovered tables {'have replaced the live tables' if replace else f'are in {schema}'}, but "
            f"{'; '.join(problems)}. See the `summary` output and the log for details, and repair this manually.",
            outputs,
        )
    return outputs


def _find_plan(
    kube: Kube, bucket: Bucket, options: _SharedOptions, backup: str, target: RecoveryTarget
) -> RecoveryPlan:
    """Plan the recovery.

    With `backup=latest`, a dump is preferred to a physical backup, because a dump can be loaded table by table.
    """
    cluster, location = options.cluster, options.location(kube.namespace)
    try:
        plan = find_plan(bucket, backup, cluster, location.namespace, target, kube, location=location)
    except Temporary, NotArchivedYet, UncertainTime:
        raise
    except StepError:
        backups = [item for item in finished_backups(bucket) if backup == item.name or item.cluster == cluster]
        if not (physical := [item.name for item in backups if item.physical]):
            raise
        plan = find_plan(
            bucket, backup, cluster, location.namespace, target, kube, physical=physical, location=location
        )
    if (plan.backup.namespace, plan.backup.cluster) != (location.namespace, cluster):
        owner = f"{plan.backup.namespace}/{plan.backup.cluster}"
        raise BadParameters(f"{backup} is a backup of {owner}, not of {cluster}. Omit `backup`, or run `restore`.")
    return plan


def _hold(bucket: Bucket, backup: str, workflow: str) -> None:
    """Protect the backup from pruning while the run waits for its approval and its next step."""
    hold_backup(bucket, backup, workflow, required=False)
    if not bucket.keys(backup_prefix(backup) + MANIFEST):
        raise Temporary(f"{backup} was pruned while the recovery was planned. Run recover-table again.")


def _in_use(live: Target) -> tuple[Collection[Attached], Collection[tuple[str, str]]]:
    """Return the live cluster's triggers and constraints, whose names could conflict in a swap, and its tables."""
    with live.session() as connection:
        existing = read_existing_objects(connection)
        return read_catalog(connection, existing.schemas).attached, existing.tables


def _check_request(kube: Kube, options: RecoverTableOptions, request: Request) -> None:
    """Refuse a recovery that this run has already made, or that its approval does not cover."""
    with (
        reporting_unchanged(unless=lambda: journal.find(kube, options.workflow) is not None),
        find_primary(ClusterHandle(kube, options.cluster)).session() as connection,
    ):
        finished = {item.workflow for item in read_restores(connection) if item.phase == "done"}
        if request.label(options.workflow) in finished:
            raise Refused.because(["this run has already recovered its tables. Submit a new run to do it again"])
        approved_plan.require_covered(approval_scope(connection, request, options.replace))


def _recover_on_scratch(
    cluster: ClusterHandle,
    bucket: Bucket,
    dump: TemporaryDump,
    options: RecoverTableOptions,
    request: Request,
    target: RecoveryTarget,
) -> Transfer:
    kube, workflow = cluster.kube, options.workflow
    if not (dumped := dump.is_complete()):
        _check_request(kube, options, request)
    _record(cluster, workflow)
    plan = request.applied_to(_find_plan(kube, bucket, options, request.backup, target))
    source = S3Source(bucket, backup_prefix(request.backup))
    verification = scratch_request(cluster, workflow, plan.backup, source)
    verification = verification.reading_from(options.location(kube.namespace))
    scratch_cluster = ClusterHandle(kube, verification.scratch)
    if plan.backup.physical:
        provide_server(kube, verification, workflow)
        with find_primary(scratch_cluster).session() as connection:
            backup = read_baseline(connection)
        # A physical backup restores every table, so the changes to all tables are replayed.
        replayed = continuing(plan, backup)
        in_use = _in_use(find_primary(cluster)) if options.replace and not dumped else ((), ())
        request = replaced(plan_tables(replayed, backup, request.patterns, *in_use), id=request.id)
        plan = request.applied_to(replayed)
    else:
        backup, replayed = read_plan(source), plan
        provide_server(kube, verification, workflow, (source, narrowed(backup, plan.only)))
    if not dumped:
        on_primary(
            scratch_cluster,
            lambda scratch: ScratchRecovery(plan.archive, plan.backup, scratch).replay(replayed),
            never_alone,
        )
    scratch = find_primary(scratch_cluster)
    if not dumped:
        if had_local_dump(kube, scratch_cluster.name):
            # A new dump may have other chunks, so the load of the lost one cannot be resumed.
            drop_unfinished(find_primary(cluster), workflow)
        dump.write(scratch, cluster.name, request)
        if dump.is_local:
            kube.annotate(CLUSTERS, scratch_cluster.name, {LOCAL_DUMP: "true"})
    return Transfer(request, plan, backup, scratch, dump)


def _record(cluster: ClusterHandle, workflow: str) -> None:
    """Record the run in the lock journal, so that the `reap` job can clean up after it. No lock is taken."""
    journal.add(cluster, cluster_lock.ClusterLock(workflow, NAME, cluster_lock.now()))


@contextmanager
def _locked(cluster: ClusterHandle, workflow: str) -> Iterator[None]:
    for _ in poll(LOCK_WAIT_SECONDS, interval=5):
        if not (reasons := lock_refusals(cluster.read(), workflow)):
            break
        log("condition-unmet", goal=f"{cluster} is not locked", missing=reasons[0])
    try:
        with hold_lock(cluster, workflow, NAME):
            yield
    finally:
        # Releasing the lock also removed this run from the lock journal.
        # Add this run to the lock journal again, so that `reap` can clean up after it.
        _record(cluster, workflow)


@contextmanager
def redacted_errors() -> Iterator[None]:
    """Redact row values, such as the key in "Duplicate entry '...'", from any StepError raised in the block."""
    try:
        yield
    except StepError as error:
        if refused := next((each for each in (error, error.__cause__) if isinstance(each, TransactionRefused)), None):
            raise StepError(
                f"The scratch server rejected transaction {refused.gtid} (error {refused.number}). The live cluster "
                f"was not changed. Set before-gtid={refused.gtid}, or add that GTID to skip-gtid."
            ) from None
        message = _redacted_message(error)
        if message == error.plain_message:
            raise
        error.args = (message,)
        raise error from None  # Its cause has the row values too.


def _redacted_message(error: StepError) -> str:
    """Return an error's message without row values, and without advice to set `accept-missing` or `exclude`."""
    if isinstance(error, LabelsNotShown):
        return f"{error.problem}. {EMOJI_ADVICE}."
    if isinstance(error, ObjectsRejected):
        return f"{error.problem}. Correct the cause."
    return without_row_values(error.plain_message)

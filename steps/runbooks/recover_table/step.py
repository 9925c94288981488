"""The steps of recover-table: a read-only preflight that makes the plan, and the recovery that follows it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from dataclasses import replace as replaced

import click

from steps.backups.binlogs.impact.checks import TransactionRefused
from steps.backups.binlogs.impact.partial import narrowed
from steps.backups.binlogs.replay.plan import NotArchivedYet, RecoveryPlan, RecoveryTarget
from steps.backups.catalog.leases import hold_backup, read_lease
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.manifest import MANIFEST
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.load import RestoreOutputs
from steps.backups.loading.primary import find_primary, on_primary
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.backups.loading.unlogged import never_alone
from steps.backups.physical.seeding.baseline import continuing, read_baseline
from steps.backups.recovery.target import find_plan, parse_target, recovery_options
from steps.backups.scratch.cluster import scratch_name
from steps.backups.scratch.load import provide_server
from steps.backups.scratch.records import VerificationRequest, now
from steps.backups.scratch.recovery import ScratchRecovery
from steps.backups.swap.catalog import Attached, read_catalog
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from steps.clients.s3.bucket import Bucket
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.locks import cluster_lock, journal, multi_primary
from steps.cluster.locks.hold import hold_lock, lock_refusals
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import read_declarations, with_declared
from steps.cluster.policy.production import is_production
from steps.cluster.restores.scope import read_existing_objects
from steps.cluster.restores.state import read_restores
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Incomplete, Refused, StepError, Temporary
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import poll
from steps.core.termination import fail_on_sigterm
from steps.runbooks.recover_table import report
from steps.runbooks.recover_table.losses import lost_columns, lost_statements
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
    "named SCHEMA__before_ID. Cannot be set through a webhook.",
)


@dataclass(frozen=True)
class RecoverPreflightOutputs:
    go: bool = parameter("Whether the recovery continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the run replaces production tables, or the cluster is protected.")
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


@step("recover-preflight")
@target_options
@workflow_option
@option(
    "--tables",
    required=True,
    type=PATTERNS,
    help="Comma-separated tables to recover (schema.table), as named at the recovery target; * and ? are "
    "wildcards. Put names that contain a dot or other punctuation in backticks.",
)
@recovery_options
@option(
    "--backup",
    type=OBJECT_NAME,
    default="latest",
    help="Name of the backup to start from, or `latest` for the newest backup before the recovery target.",
)
@replace_option
@dry_run_option
def recover_preflight(
    namespace: str,
    cluster: str,
    workflow: str,
    tables: str,
    until: str | None,
    until_gtid: str | None,
    before_gtid: str | None,
    skip_gtid: str | None,
    backup: str,
    replace: bool,
    dry_run: bool,
) -> RecoverPreflightOutputs:
    """Check that the tables can be recovered, and show the plan. A dry run ends after this step."""
    target = _parse_target(until, until_gtid, before_gtid, skip_gtid)
    if not (patterns := split_patterns(tables)):
        raise BadParameters("`tables` is empty. Specify the tables to recover, such as shop.orders.")
    kube = client.connect(namespace)
    # With `replace`, fail if the cluster's entry in the ConfigMap tiphys-clusters is unreadable.
    # An unreadable entry in tiphys-clusters might declare that this is a production cluster.
    resource = with_declared(kube, kube.cluster(cluster), strict=replace)
    if (replace or multi_primary.read(resource)) and (reasons := lock_refusals(resource, workflow)):
        raise Refused.because(reasons)
    with find_primary(kube, cluster).session() as connection:
        live = read_existing_objects(connection)
    with closing(Bucket.from_environment(connections=16)) as bucket:
        recovery = _find_plan(kube, bucket, cluster, backup, target)
        if recovery.backup.physical:
            request = defer_tables(recovery, patterns)
            plan = report.describe_deferred_plan(request, len(recovery.gtids), replace)
        else:
            dump = read_plan(S3Source(bucket, backup_prefix(recovery.backup.name)))
            request, script = analyze_tables(recovery, dump, patterns, *_in_use(kube, cluster, replace))
            existing = [name for name in request.tables if replace and name in live.tables]
            with find_primary(kube, cluster).session() as connection:
                warnings = report.describe_patterns(patterns, existing) + lost_columns(connection, script, existing)
            warnings += lost_statements(recovery, script, existing, folds_case(dump))
            if columns := columns_with_label(script, request.tables, r"\?"):
                warnings.append(f"check the values of {columns}: a backup stores an emoji in an ENUM or SET as ?")
            load = narrowed(dump, request.applied_to(recovery).only)
            plan = report.describe_plan(request, load, len(recovery.gtids), live.tables, replace, warnings)
        if not dry_run:
            _hold(bucket, recovery.backup.name, workflow)
    log("plan-made", plan=plan, dry_run=dry_run)
    production = is_production(resource.labels)
    needs_approval = (production and replace) or read_declarations(kube).may_protect(resource)
    return RecoverPreflightOutputs(not dry_run, needs_approval and not dry_run, request.encode(), plan)


@step(NAME)
@target_options
@workflow_option
@recovery_options
@replace_option
@option("--request", required=True, type=ENCODED, help="The `request` output of recover-preflight.")
def recover_table(
    namespace: str,
    cluster: str,
    workflow: str,
    until: str | None,
    until_gtid: str | None,
    before_gtid: str | None,
    skip_gtid: str | None,
    replace: bool,
    request: str,
) -> RecoverTableOutputs:
    """Recover the tables on a scratch server, and copy them into the live cluster. A retry resumes each stage.

    recover-remove deletes the scratch cluster afterwards.
    """
    target = _parse_target(until, until_gtid, before_gtid, skip_gtid)
    planned = Request.decode(request)
    kube = client.connect(namespace)
    with (
        closing(Bucket.from_environment()) as bucket,
        fail_on_sigterm(),
        redacted_errors(),
        read_lease(bucket, planned.backup, workflow),
    ):
        transfer = _recover_on_scratch(kube, bucket, cluster, workflow, planned, target, replace)

        def swap(live: Target) -> RestoreOutputs:
            with ExitStack() as stack:
                return transfer.swap(live, lambda: stack.enter_context(_locked(kube, cluster, workflow)))

        restored = on_primary(kube, cluster, swap if replace else transfer.to_side_schemas, never_alone)
        return conclude(find_primary(kube, cluster), transfer, restored, replace)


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
    if problems:
        raise Incomplete(
            f"The recovered tables {'have replaced the live tables' if replace else f'are in {schema}'}, but "
            f"{'; '.join(problems)}. See the `summary` output and the log for details, and repair this manually.",
            outputs,
        )
    return outputs


def _parse_target(
    until: str | None, until_gtid: str | None, before_gtid: str | None, skip: str | None
) -> RecoveryTarget:
    if (target := parse_target(until, until_gtid, before_gtid, skip)) is None:
        raise BadParameters(
            "No recovery target is set. Set before-gtid to the GTID of the unwanted transaction, which you can find "
            "with `tiphys binlogs list`. Alternatively, set until, until-gtid or skip-gtid."
        )
    return target


def _find_plan(kube: Kube, bucket: Bucket, cluster: str, backup: str, target: RecoveryTarget) -> RecoveryPlan:
    """Plan the recovery.

    With `backup=latest`, a dump is preferred to a physical backup, because a dump can be loaded table by table.
    """
    try:
        plan = find_plan(bucket, backup, cluster, kube.namespace, target, kube)
    except (Temporary, NotArchivedYet):
        raise
    except StepError:
        backups = [item for item in finished_backups(bucket) if backup == item.name or item.cluster == cluster]
        if not (physical := [item.name for item in backups if item.physical]):
            raise
        plan = find_plan(bucket, backup, cluster, kube.namespace, target, kube, physical=physical)
    if (plan.backup.namespace, plan.backup.cluster) != (kube.namespace, cluster):
        owner = f"{plan.backup.namespace}/{plan.backup.cluster}"
        raise BadParameters(f"{backup} is a backup of {owner}, not of {cluster}. Omit `backup`, or run `restore`.")
    return plan


def _hold(bucket: Bucket, backup: str, workflow: str) -> None:
    """Protect the backup from pruning while the run waits for its approval and its next step."""
    hold_backup(bucket, backup, workflow)
    if not bucket.keys(backup_prefix(backup) + MANIFEST):
        raise Temporary(f"{backup} was pruned while the recovery was planned. Run recover-table again.")


def _in_use(kube: Kube, cluster: str, replace: bool) -> tuple[Collection[Attached], Collection[tuple[str, str]]]:
    """Return the live cluster's triggers and constraints, whose names could conflict in a swap, and its tables.

    Both are empty if `replace` is false, because no table is then swapped in.
    """
    if not replace:
        return (), ()
    with find_primary(kube, cluster).session() as connection:
        live = read_existing_objects(connection)
        return read_catalog(connection, live.schemas).attached, live.tables


def _recover_on_scratch(
    kube: Kube, bucket: Bucket, cluster: str, workflow: str, request: Request, target: RecoveryTarget, replace: bool
) -> Transfer:
    dump = TemporaryDump(bucket, kube.namespace, workflow)
    if not (dumped := dump.is_complete()):
        with find_primary(kube, cluster).session() as connection:
            if any(
                item.workflow == request.label(workflow) and item.phase == "done" for item in read_restores(connection)
            ):
                raise Refused.because(["this run has already recovered its tables. Submit a new run to do it again"])
    _record(kube, cluster, workflow)
    plan = request.applied_to(_find_plan(kube, bucket, cluster, request.backup, target))
    source = S3Source(bucket, backup_prefix(request.backup))
    name = scratch_name(cluster, workflow)
    verification = VerificationRequest(
        workflow,
        kube.namespace,
        cluster,
        request.backup,
        source.place,
        "full",
        now(),
        server_version=plan.backup.server_version,
        method=plan.backup.method,
        scratch=name,
    )
    if plan.backup.physical:
        provide_server(kube, verification, workflow)
        with find_primary(kube, name).session() as connection:
            backup = read_baseline(connection)
        # A physical backup restores every table, so the changes to all tables are replayed.
        replayed = continuing(plan, backup)
        in_use = _in_use(kube, cluster, replace and not dumped)
        request = replaced(plan_tables(replayed, backup, request.patterns, *in_use), id=request.id)
        plan = request.applied_to(replayed)
    else:
        backup, replayed = read_plan(source), plan
        provide_server(kube, verification, workflow, (source, narrowed(backup, plan.only)))
    if not dumped:
        on_primary(
            kube,
            name,
            lambda scratch: ScratchRecovery(plan.archive, plan.backup, scratch).replay(replayed),
            never_alone,
        )
    scratch = find_primary(kube, name)
    if not dumped:
        dump.write(scratch, cluster, request)
    return Transfer(request, plan, backup, scratch, dump)


def _record(kube: Kube, cluster: str, workflow: str) -> None:
    """Record the run in the lock journal, so that the `reap` job can clean up after it. No lock is taken."""
    journal.add(kube, cluster, cluster_lock.ClusterLock(workflow, NAME, cluster_lock.now()))


@contextmanager
def _locked(kube: Kube, cluster: str, workflow: str) -> Iterator[None]:
    for _ in poll(LOCK_WAIT_SECONDS, interval=5):
        if not (reasons := lock_refusals(kube.cluster(cluster), workflow)):
            break
        log("condition-unmet", goal=f"{cluster} is not locked", missing=reasons[0])
    try:
        with hold_lock(kube, cluster, workflow, NAME):
            yield
    finally:
        # Releasing the lock also removed this run from the lock journal.
        # Add this run to the lock journal again, so that `reap` can clean up after it.
        _record(kube, cluster, workflow)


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
        if message == str(error):
            raise
        raise type(error)(message, error.outputs) from None


def _redacted_message(error: StepError) -> str:
    """Return an error's message without row values, and without advice to set `accept-missing` or `exclude`."""
    message, cause = str(error), error.__cause__
    if isinstance(cause, StepError) and message.startswith(str(cause)):
        # `without_row_values` cuts a message short, so handle an appended sentence ("Nothing was replaced") separately.
        return _redacted_message(cause) + without_row_values(message.removeprefix(str(cause)))
    message = re.sub(r"Rename the value, or set exclude=.*", f"{EMOJI_ADVICE}.", message)
    message, lists_rejected_objects = re.subn(r", or set accept-missing=true.*? be missing\.", ".", message)
    # `refuse_incomplete` has already redacted each entry of that list, and a second pass would keep only the first.
    return message if lists_rejected_objects else without_row_values(message)

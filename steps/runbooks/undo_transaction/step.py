"""The steps of undo-transaction.

The preflight makes the plan for a dry run or an approval. The undo step is not a `Change`, and takes the cluster lock
itself: it plans under that lock, in the MySQL session that applies the plan, and plans again after each failover.
"""

import os
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import click

from steps.backups.binlogs.values import parse_gtids
from steps.backups.sealed_report import SEALED, SEALED_HELP, how_to_open, must_seal, seal_files
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from steps.clients.s3.run_folder import run_folder
from steps.cluster.locks import journal
from steps.cluster.locks.hold import hold_lock, lock_refusals
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import require_no_move
from steps.cluster.model.options import RunOptions, accepted_findings, finding_names, resubmit
from steps.cluster.model.policy.approval import Approval
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.resource import Cluster
from steps.cluster.state.cluster_set import require_writable
from steps.cluster.state.topology import read_topology
from steps.core.advice import Advice, Risk, manual, offer
from steps.core.declare import artifact, option_field, parameter, step
from steps.core.errors import Incomplete, Refused, Temporary
from steps.core.outputs import outputs_folder, report_unchanged
from steps.core.parameters import Text
from steps.core.report.reading import read_report
from steps.core.termination import stop_on_sigterm
from steps.undo.request import (
    BATCH_ROWS,
    CONFLICTS_FILE,
    MAX_BATCH_ROWS,
    MISSING_CASCADES,
    ROWS_PER_SECOND,
    UPDATED_FILE,
    LiveCluster,
    Request,
)
from steps.undo.result import Result, Verdict
lazy from steps.backups.binlogs.archive.layout import archives_of
lazy from steps.backups.encryption import Keyring
lazy from steps.clients.s3.bucket import Bucket
lazy from steps.undo.report import write_reports
lazy from steps.undo.run import undo
lazy from steps.undo.scratch import scratch_on_demand

NAME = "undo-transaction"
GTIDS = Text("a GTID set", "A-Za-z0-9_:,-", 100_000, form="gtids")
HISTORY = Text("the ID of a binlog history", "a-z0-9/-", 200)
LOCK_SECONDS = 86400
MAX_GTIDS_LENGTH = 10_000
"""Maximum length of the output `undo-gtids`.

Argo stores several copies of each output in the Workflow object, which is limited to 1 MiB.
"""
_CONCESSIONS = {
    "on_conflict": "Undo the rows without a conflict. The others keep their live values.",
    "accept": "Restore only the logged rows. The child rows that a cascade deleted or changed stay as they are.",
    "batch_rows": "Undo the rows that depend on each other in one batch. Clients wait for its locks.",
}


@dataclass(frozen=True, kw_only=True)
class _Transactions(RunOptions):
    gtid: str = option_field(required=True, type=GTIDS, help="GTID set of the transactions to undo.")
    on_conflict: str = option_field(
        type=click.Choice(["refuse", "skip"]),
        default="refuse",
        help="Action to take if rows were changed again after the transactions. With `refuse`, the run changes "
        "nothing. With `skip`, it undoes the other rows and ends with the verdict `incomplete`.",
    )
    rows_per_second: int = option_field(
        type=click.IntRange(0, 10_000_000),
        default=ROWS_PER_SECOND,
        help="Maximum number of rows to change per second, or 0 for no limit.",
    )
    batch_rows: int = option_field(
        type=click.IntRange(1, MAX_BATCH_ROWS),
        default=BATCH_ROWS,
        help="Maximum number of rows per transaction. Batches are smaller if they would take longer than 0.2 s.",
    )
    history: str | None = option_field(
        type=HISTORY,
        default=None,
        help="ID of the binlog history in which you found the transactions. Required only if a fork has made "
        "their GTIDs ambiguous.",
    )


@dataclass(frozen=True, kw_only=True)
class UndoOptions(_Transactions):
    level: str = option_field(
        type=click.Choice(["row", "column"]),
        default="row",
        help="Unit to restore. With `row`, any later change to a row is a conflict. With `column`, an update is "
        "undone only in the columns that it changed, and later changes to other columns are kept.",
    )
    tables: str | None = option_field(
        type=PATTERNS,
        default=None,
        help="Comma-separated tables to undo (schema.table); * and ? are wildcards. Changes to other tables are "
        "kept. By default, all tables are undone.",
    )
    accept: str | None = option_field(
        type=finding_names(),
        default=None,
        help=f"Set it to {MISSING_CASCADES} to restore only the logged rows of a transaction whose cascades were not "
        "logged. The run then needs no backup, and ends with the verdict `incomplete`.",
    )

    def request(self) -> Request:
        """Return the request to plan the undo. It stops early after a SIGTERM."""
        return Request(
            gtids=parse_gtids("gtid", self.gtid),
            workflow=self.workflow,
            skip_conflicts=self.on_conflict == "skip",
            batch_rows=self.batch_rows,
            rows_per_second=self.rows_per_second,
            history=self.history or "",
            should_stop=stop_on_sigterm(),
            by_column=self.level == "column",
            tables=split_patterns(self.tables),
            logged_only=bool(accepted_findings(self.accept, [MISSING_CASCADES])),
        )


@dataclass(frozen=True, kw_only=True)
class _DryRun(_Transactions):
    dry_run: bool = option_field(
        type=click.BOOL, default=True, help="Only show the plan. Set it to false to change the rows."
    )


@dataclass(frozen=True, kw_only=True)
class UndoPreflightOptions(UndoOptions, _DryRun):
    """The order of the base classes puts `dry-run` before `level` in the template's form."""


@dataclass(frozen=True)
class UndoOutputs:
    verdict: str = parameter("planned, undone, nothing-to-do, incomplete or refused.", is_global=True)
    rows: int = parameter("Number of rows that the run changed, or that a dry run would change.", is_global=True)
    conflicts: int = parameter("Number of rows that cannot be restored.", is_global=True)
    undo_gtids: str = parameter(
        "GTID set of the undo. Pass it as `gtid` to reverse the undo. A very long set is only in report.json.",
        is_global=True,
    )
    summary: str = parameter("The plan or the result, with the rows per table.", is_global=True)
    report: str = parameter("Path of the HTML report in the bucket.", is_global=True)
    html: Path | None = artifact("HTML report, with sample values.", "report.html")
    json: Path | None = artifact("JSON report.", "report.json")
    csv: Path | None = artifact("Key, reason and values of every conflict.", CONFLICTS_FILE)
    updated_later: Path | None = artifact("Restored rows that had a later update.", UPDATED_FILE, default=None)
    sealed: Path | None = artifact(SEALED_HELP, SEALED, default=None)


@dataclass(frozen=True)
class UndoPreflightOutputs(UndoOutputs):
    go: bool = parameter("Whether the undo continues. False for a dry run, or if nothing is to do.", default=False)
    needs_approval: bool = parameter("Whether the undo requires approval, as in production.", default=False)


@step("undo-preflight", "preflight")
def undo_preflight(options: UndoPreflightOptions) -> UndoPreflightOutputs:
    """Compare the transactions' rows with the live tables, and report what an undo would change."""
    request = options.request()
    kube = client.connect(options.namespace)
    approval = Approval.of_preflight(kube, options)
    resource = with_declared(kube, kube.cluster(options.cluster))
    require_no_move(resource)
    if reasons := lock_refusals(resource, options.workflow):
        result = Result(options.cluster, request.gtids, Verdict.REFUSED, problem=str(Refused.because(reasons)))
    elif options.dry_run or approval.is_needed:
        result = _undo(kube, resource, request)
    else:
        result = Result(options.cluster, request.gtids, deferred=True)
    planned = result.verdict == Verdict.PLANNED
    go = planned and not options.dry_run
    needs_approval = go and approval.is_needed
    advice = []
    if needs_approval:
        advice.append(approval.bind("", result.scope, "the number of rows"))
    elif planned and options.dry_run:
        advice.append("Nothing was changed.")
    if not go:
        offer(*_next_steps(result, options))
    outputs = _conclude(result, options.namespace, advice)
    return UndoPreflightOutputs(**vars(outputs), go=go, needs_approval=needs_approval)


@step(NAME, "change")
def undo_transaction(options: UndoOptions) -> UndoOutputs:
    """Reverse the row changes of transactions in batches. A retry continues after the last committed batch."""
    request = options.request()
    kube = client.connect(options.namespace)
    try:
        with hold_lock(
            ClusterHandle(kube, options.cluster), options.workflow, NAME, expires_after=LOCK_SECONDS
        ) as held:
            request = replace(request, apply=True, resumed=held.resumed)
            result = _undo(kube, kube.cluster(options.cluster), request)
            offer(*_next_steps(result, options))
            return _conclude(result, options.namespace, [])
    except Refused:
        # The exit handler is still needed for the work tables of a killed pod, or for a lock that was not released.
        if not request.resumed and journal.find(kube, options.workflow) is None:
            report_unchanged()
        raise


def _undo(kube: Kube, resource: Cluster, request: Request) -> Result:

    name, credentials = resource.name, root_credentials(kube, resource)

    handle = ClusterHandle(kube, name, credentials)

    def primary() -> str:
        topology = read_topology(handle)
        if topology.primary is None:
            raise Temporary(f"Cluster {name} currently has no primary: {topology.summary()}")
        require_writable(topology, credentials)
        return topology.primary.address

    created, keyring = resource.created_at, Keyring.read(os.environ)
    if not os.environ.get("S3_BUCKET"):
        return undo(LiveCluster(name, created, primary, credentials, list), request, outputs_folder())
    with (
        closing(Bucket.from_environment(connections=16)) as bucket,
        scratch_on_demand(handle, bucket, request.workflow) as scratch,
    ):
        cluster = LiveCluster(
            name, created, primary, credentials, lambda: archives_of(bucket, kube.namespace, name), keyring, scratch
        )
        return undo(cluster, request, outputs_folder())


def _next_steps(result: Result, options: UndoOptions) -> Iterator[Advice]:
    warning = result.overwrite_warning

    def again(reason: str, **changes: object) -> Advice:
        risk = Risk.DATA_LOSS if warning and "dry_run" not in changes else Risk.NONE
        run = resubmit(NAME, options, f"{reason} {warning}".strip(), risk, **changes)
        if len(options.gtid) <= MAX_GTIDS_LENGTH:
            return run
        command = replace(run, parameters={**run.parameters, "gtid": "GTIDS"}).command(options.namespace)
        return manual(f"Run this with the same GTID set:\n{command}", run.reason, risk)

    if result.avoidable:
        skip = "skip" if result.avoidable < result.conflicts else None
        yield again(f"{result.remarks[-1]} Preview it.", level="column", on_conflict=skip, dry_run=True)
    if result.verdict == Verdict.PLANNED:
        yield again(result.sentence)
    elif result.lifted_by:
        yield again(" ".join(_CONCESSIONS[name] for name in result.lifted_by), **result.lifted_by)
    elif result.verdict == Verdict.INCOMPLETE and result.problem and not result.uncounted:
        yield again("The undo stopped early. See what remains.", dry_run=True)
    if warning or result.conflicts:
        yield read_report(
            options.workflow, options.namespace, warning or "The rows with a conflict must be corrected with SQL."
        )


def _conclude(result: Result, namespace: str, advice: list[str]) -> UndoOutputs:
    """Write the reports and return the outputs. Raise an error instead if the undo was refused or is incomplete."""
    html, data = write_reports(result, namespace, outputs_folder())
    (conflicts := outputs_folder() / CONFLICTS_FILE).touch()
    (updated := outputs_folder() / UPDATED_FILE).touch()
    folder = run_folder()
    undo_gtids = str(result.undo_gtids)
    if len(undo_gtids) > MAX_GTIDS_LENGTH:
        # Omit the GTID set instead of truncating it, because undoing a truncated set would reverse only some batches.
        undo_gtids = f"(too long for an output; see undo_gtids in {data.name})"
    outputs = UndoOutputs(
        verdict=result.verdict.value,
        rows=result.rows,
        conflicts=result.conflicts,
        undo_gtids=undo_gtids,
        summary="\n  ".join([*result.summary(), *advice]),
        report=f"{folder}/{html.name}" if folder else str(html),
        html=html,
        json=data,
        csv=conflicts,
        updated_later=updated,
    )
    if folder and not os.environ.get("S3_BUCKET"):
        outputs = _without_reports(outputs)
    elif must_seal():
        sealed = seal_files([html, data, conflicts, updated])
        write_reports(result, namespace, outputs_folder(), how_to_open(namespace))
        outputs = replace(outputs, csv=None, updated_later=None, sealed=sealed)
    if result.verdict == Verdict.REFUSED:
        raise Refused(result.problem, outputs)
    if result.uncounted:
        # Do not advise a dry run here, because it would hit the same error that kept this run from counting its rows.
        raise Incomplete(result.sentence, outputs)
    if result.verdict == Verdict.INCOMPLETE:
        if result.problem:
            next_step = "Run a dry run to see what remains"
        elif result.missing_cascades:
            next_step = f"The cascades into {', '.join(result.missing_cascades)} are not undone"
        else:
            next_step = "The report lists the conflicts"
        raise Incomplete(f"{result.sentence} {next_step}.", outputs)
    return outputs


def _without_reports(outputs: UndoOutputs) -> UndoOutputs:
    """Delete the report files. Argo fails a step whose artifacts it cannot upload, but it ignores missing files."""
    for path in filter(None, (outputs.html, outputs.json, outputs.csv, outputs.updated_later)):
        path.unlink()
    summary = f"{outputs.summary}\n  No report was saved, because S3 is not configured. See docs/s3.md."
    return replace(outputs, summary=summary, report="", html=None, json=None, csv=None, updated_later=None)

"""The steps of undo-transaction.

The preflight makes the plan for a dry run or an approval. The undo step makes its own under the cluster lock.
"""

from __future__ import annotations

import os
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

import click

from steps.backups.binlogs.values import parse_gtids
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.cluster_set import require_writable
from steps.cluster.credentials import root_credentials
from steps.cluster.locks.hold import hold_lock, lock_refusals
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.cluster.policy.production import is_production
from steps.cluster.resource import Cluster
from steps.cluster.topology import read_topology
from steps.core.declare import artifact, option, parameter, step, target_options
from steps.core.errors import Incomplete, Refused, Temporary
from steps.core.outputs import outputs_folder
from steps.core.parameters import Text
from steps.core.termination import stop_on_sigterm
from steps.runbooks.undo_transaction.request import BATCH_ROWS, CONFLICTS_FILE, ROWS_PER_SECOND, LiveCluster, Request
from steps.runbooks.undo_transaction.result import Result, Verdict

if TYPE_CHECKING:
    from collections.abc import Callable

NAME = "undo-transaction"
GTIDS = Text("a GTID set", "A-Za-z0-9_:,-", 100_000, form="gtids")
HISTORY = Text("the ID of a binlog history", "a-z0-9/-", 200)
LOCK_SECONDS = 86400
MAX_GTIDS_LENGTH = 10_000
"""Maximum length of the output `undo-gtids`.

Argo stores several copies of each output in the Workflow object, which is limited to 1 MiB.
"""

Function = TypeVar("Function")


def undo_options(function: Function) -> Function:
    """Declare the options that the preflight and the main step share."""
    options: list[Callable[[Function], Function]] = [
        target_options,
        workflow_option,
        option("--gtid", required=True, type=GTIDS, help="GTID set of the transactions to undo."),
        option(
            "--on-conflict",
            type=click.Choice(["refuse", "skip"]),
            default="refuse",
            help="Action to take if rows were changed again after the transactions. With `refuse`, the run changes "
            "nothing. With `skip`, it undoes the other rows and ends with the verdict `incomplete`.",
        ),
        option(
            "--rows-per-second",
            type=click.IntRange(0, 10_000_000),
            default=ROWS_PER_SECOND,
            help="Maximum number of rows to change per second, or 0 for no limit.",
        ),
        option(
            "--batch-rows",
            type=click.IntRange(1, 100_000),
            default=BATCH_ROWS,
            help="Maximum number of rows per transaction. Batches are smaller if they would take longer than 0.2 s.",
        ),
        option(
            "--history",
            type=HISTORY,
            default=None,
            help="ID of the binlog history in which you found the transactions. Required only if a fork has made "
            "their GTIDs ambiguous.",
        ),
    ]
    for declare in reversed(options):
        function = declare(function)
    return function


def scope_options(function: Function) -> Function:
    """Declare the options that limit the undo to some columns or tables."""
    level: Callable[[Function], Function] = option(
        "--level",
        type=click.Choice(["row", "column"]),
        default="row",
        help="Unit to restore. With `row`, any later change to a row is a conflict. With `column`, an update is "
        "undone only in the columns that it changed, and later changes to other columns are kept.",
    )
    tables: Callable[[Function], Function] = option(
        "--tables",
        type=PATTERNS,
        default=None,
        help="Comma-separated tables to undo (schema.table); * and ? are wildcards. Changes to other tables are "
        "kept. By default, all tables are undone.",
    )
    return level(tables(function))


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


@dataclass(frozen=True)
class UndoPreflightOutputs(UndoOutputs):
    go: bool = parameter("Whether the undo continues. False for a dry run, or if nothing is to do.", default=False)
    needs_approval: bool = parameter("Whether the undo requires approval, as in production.", default=False)


@step("undo-preflight")
@undo_options
@option("--dry-run", type=click.BOOL, default=True, help="Only show the plan. Set it to false to change the rows.")
@scope_options
def undo_preflight(
    namespace: str,
    cluster: str,
    workflow: str,
    gtid: str,
    on_conflict: str,
    rows_per_second: int,
    batch_rows: int,
    history: str | None,
    dry_run: bool,
    level: str = "row",
    tables: str | None = None,
) -> UndoPreflightOutputs:
    """Compare the transactions' rows with the live tables, and report what an undo would change."""
    gtids = parse_gtids("gtid", gtid)
    kube = client.connect(namespace)
    # Fail if the labels declared for the cluster cannot be read, because they might mark it as a production cluster.
    resource = with_declared(kube, kube.cluster(cluster), strict=True)
    request = Request(
        gtids=gtids,
        workflow=workflow,
        apply=False,
        skip_conflicts=on_conflict == "skip",
        batch_rows=batch_rows,
        rows_per_second=rows_per_second,
        history=history or "",
        should_stop=stop_on_sigterm(),
        by_column=level == "column",
        tables=split_patterns(tables),
    )
    production = is_production(resource.labels)
    if reasons := lock_refusals(resource, workflow):
        result = Result(cluster, gtids, Verdict.REFUSED, problem=str(Refused.because(reasons)))
    elif dry_run or production:
        result = _undo(kube, resource, request)
    else:
        result = Result(cluster, gtids, deferred=True)
    planned = result.verdict == Verdict.PLANNED
    advice = ["Nothing was changed. To undo, submit the same command with -p dry-run=false."]
    outputs = _conclude(result, namespace, advice if planned and dry_run else [])
    go = planned and not dry_run
    return UndoPreflightOutputs(**vars(outputs), go=go, needs_approval=go and production)


@step(NAME)
@undo_options
@scope_options
def undo_transaction(
    namespace: str,
    cluster: str,
    workflow: str,
    gtid: str,
    on_conflict: str,
    rows_per_second: int,
    batch_rows: int,
    history: str | None,
    level: str = "row",
    tables: str | None = None,
) -> UndoOutputs:
    """Reverse the row changes of transactions in batches. A retry continues after the last committed batch."""
    gtids = parse_gtids("gtid", gtid)
    kube = client.connect(namespace)
    request = Request(
        gtids=gtids,
        workflow=workflow,
        apply=True,
        skip_conflicts=on_conflict == "skip",
        batch_rows=batch_rows,
        rows_per_second=rows_per_second,
        history=history or "",
        should_stop=stop_on_sigterm(),
        by_column=level == "column",
        tables=split_patterns(tables),
    )
    with hold_lock(kube, cluster, workflow, NAME, expires_after=LOCK_SECONDS) as held:
        request = replace(request, resumed=held.resumed)
        return _conclude(_undo(kube, kube.cluster(cluster), request), namespace, [])


def _undo(kube: Kube, resource: Cluster, request: Request) -> Result:
    from steps.backups.binlogs.archive.layout import archives_of
    from steps.backups.encryption import Keyring
    from steps.clients.s3.bucket import Bucket
    from steps.runbooks.undo_transaction.run import undo

    name, credentials = resource.name, root_credentials(kube, resource)

    def primary() -> str:
        topology = read_topology(kube, name, credentials=credentials)
        if topology.primary is None:
            raise Temporary(f"Cluster {name} currently has no primary: {topology.summary()}")
        require_writable(topology, credentials)
        return topology.primary.address

    created, keyring = resource.created_at, Keyring.read(os.environ)
    if not os.environ.get("S3_BUCKET"):
        return undo(LiveCluster(name, created, primary, credentials, list), request, outputs_folder())
    with closing(Bucket.from_environment(connections=16)) as bucket:
        cluster = LiveCluster(
            name, created, primary, credentials, lambda: archives_of(bucket, kube.namespace, name), keyring
        )
        return undo(cluster, request, outputs_folder())


def _conclude(result: Result, namespace: str, advice: list[str]) -> UndoOutputs:
    """Write the reports and return the outputs. Raise an error instead if the undo was refused or is incomplete."""
    from steps.runbooks.undo_transaction.report import write_reports

    html, data = write_reports(result, namespace, outputs_folder())
    (conflicts := outputs_folder() / CONFLICTS_FILE).touch()
    folder = os.environ.get("TIPHYS_ARTIFACT_FOLDER")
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
    )
    if folder and not os.environ.get("S3_BUCKET"):
        outputs = _without_reports(outputs)
    if result.verdict == Verdict.REFUSED:
        raise Refused(result.problem, outputs)
    if result.uncounted:
        # Do not advise a dry run here, because it would hit the same error that kept this run from counting its rows.
        raise Incomplete(result.sentence, outputs)
    if result.verdict == Verdict.INCOMPLETE:
        next_step = "Run a dry run to see what remains" if result.problem else "The report lists the conflicts"
        raise Incomplete(f"{result.sentence} {next_step}.", outputs)
    return outputs


def _without_reports(outputs: UndoOutputs) -> UndoOutputs:
    """Delete the report files. Argo fails a step whose artifacts it cannot upload, but it ignores missing files."""
    for path in filter(None, (outputs.html, outputs.json, outputs.csv)):
        path.unlink()
    summary = f"{outputs.summary}\n  No report was saved, because S3 is not configured. See docs/s3.md."
    return replace(outputs, summary=summary, report="", html=None, json=None, csv=None)

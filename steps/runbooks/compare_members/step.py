"""The `compare-members` step."""

import json
import os
import time
import zlib
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path

import click

from steps.backups.comparison.members.compare import compare, online_members
from steps.backups.comparison.members.findings import EQUAL, MAX_LINES, State
from steps.backups.comparison.members.tables import Table, list_tables
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
from steps.backups.sealed_report import SEALED, SEALED_HELP, how_to_open, must_seal, seal_files
from steps.backups.status.divergence import diverged_findings
from steps.clients.mysql.connection import Credentials, query
from steps.clients.mysql.name_pattern import PATTERNS, NamePattern, quote_if_needed, split_patterns, suggestion
from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.topology import DIFFERENT_ROWS, DifferentRows, Member, read_topology
from steps.cluster.state.waiting import read_cluster
from steps.core.advice import check_cluster, offer
from steps.core.declare import TargetOptions, artifact, option_field, parameter, step
from steps.core.errors import BadParameters, FoundCritical, FoundWarning, Refused
from steps.core.log import log, progress
from steps.core.outputs import outputs_folder
from steps.core.parameters import OBJECT_NAME
from steps.core.rate_limit import RateLimiter
from steps.core.text import DRY_RUN, counted

PROGRESS = "tiphys.dev/comparison-progress"
"""Annotation of the InnoDBCluster from which a retry of the same run continues."""


@dataclass(frozen=True)
class CompareMembersOutputs:
    verdict: str = parameter("`equal`, `different` or `incomplete`. Empty in a dry run.", is_global=True)
    minority: str = parameter("Pods that differ from the majority, separated by commas.", is_global=True)
    differences: str = parameter("The tables and keys that differ, one difference in each line.", is_global=True)
    plan: str = parameter("The members and tables to read.", is_global=True)
    summary: str = parameter("The plan or the result.", is_global=True, default="")
    sealed: Path | None = artifact(SEALED_HELP, SEALED, default=None)


@dataclass(frozen=True, kw_only=True)
class CompareMembersOptions(TargetOptions):
    workflow: str = option_field(
        required=True, type=OBJECT_NAME, help="Name of the workflow, which identifies its progress."
    )
    include: str | None = option_field(
        type=PATTERNS,
        default=None,
        help="Schemas and tables (schema.table) to compare, separated by commas; * and ? are wildcards. By default, "
        "all tables that a backup contains are compared.",
    )
    exclude: str | None = option_field(
        type=PATTERNS, default=None, help="Schemas and tables to exclude, in the same format as include."
    )
    rate_limit: float = option_field(
        type=click.FloatRange(min=0),
        default=0,
        help="Maximum read rate on each member, in MB of row data per second. Use 0 for no limit.",
    )
    dry_run: bool = option_field(shared.dry_run)


@step("compare-members")
def compare_members(options: CompareMembersOptions) -> CompareMembersOutputs:
    """Compare the tables of all members at the same GTID set, while clients keep writing.

    The exit code is 31 if the members differ, and otherwise 30 if a member or a table could not be compared.
    """
    namespace, cluster = options.namespace, options.cluster
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    if resource.server_count < 2:
        raise Refused.because([f"{cluster} has only one server; to check it against a backup, run verify-backup"])
    credentials = root_credentials(kube, resource)
    handle = ClusterHandle(kube, cluster, credentials)
    topology = partial(read_topology, handle)
    selection = Selection(split_patterns(options.include), split_patterns(options.exclude))
    members, absent = online_members(topology())
    tables = _selected_tables(members, credentials, selection)
    plan = describe_plan([member.pod for member in members], absent, tables)
    plan = f"{DRY_RUN} {plan}" if options.dry_run else plan
    log("plan-made", plan=plan, dry_run=options.dry_run)
    if options.dry_run:
        offer(shared.resubmit("compare-members", options, "The dry run found no obstacle."))
        return CompareMembersOutputs("", "", "", plan, summary=plan)

    def store(annotations: dict[str, str | None]) -> None:
        kube.patch_cluster(cluster, {"metadata": {"annotations": annotations}})

    state = State.resume(resource.annotations.get(PROGRESS, ""), options.workflow)
    if state.table:
        log("comparison-resumed", table=".".join(state.table), rows=state.rows)
    with progress("rows compared", sum(tables.values()) - state.rows, "rows") as bar:
        limiter = RateLimiter(options.rate_limit * 1e6)
        members = compare(
            topology,
            credentials,
            selection,
            state,
            limiter=limiter,
            bar=bar,
            save=lambda: store({PROGRESS: state.to_json()}),
        )
    resource = kube.cluster(cluster)
    record = _record(DifferentRows.of(resource), state, members, f"{options.include or ''} {options.exclude or ''}")
    if record or {PROGRESS, DIFFERENT_ROWS} & resource.annotations.keys():
        store({PROGRESS: None, DIFFERENT_ROWS: record})
    summary = state.summary(cluster, sorted(member.pod for member in members), members[0].pod, namespace)
    log("comparison-finished", verdict=state.verdict, tables=state.tables, rows=state.rows, summary=summary)
    outputs = CompareMembersOutputs(state.verdict, ",".join(state.minority), "\n".join(state.lines), plan, summary)
    if state.lines and must_seal():
        outputs = _with_sealed_differences(outputs, namespace)
    if state.verdict != EQUAL:
        findings = diverged_findings(kube, read_cluster(handle), credentials, {}, MemberComparison())
        advice = [each for finding in findings for each in finding.advice]
        advice = advice or [check_cluster(cluster, "Find out why the comparison is incomplete.")]
        raise (FoundCritical if state.different else FoundWarning)(summary, outputs, advice)
    return outputs


def _with_sealed_differences(outputs: CompareMembersOutputs, namespace: str) -> CompareMembersOutputs:
    """Move the differences into the encrypted report, because they have the keys of rows."""
    if not os.environ.get("S3_BUCKET"):
        return replace(outputs, differences="The keys of the rows were left out, because there is no bucket.")
    listing = outputs_folder() / "report-differences.txt"
    listing.write_text(outputs.differences + "\n", encoding="utf-8")
    return replace(outputs, differences=how_to_open(namespace), sealed=seal_files([listing]))


def _record(earlier: DifferentRows, state: State, members: list[Member], selection: str) -> str | None:
    """Return the new annotation. It keeps earlier differences unless this run has compared their tables again."""
    selection = selection.strip()
    kept = earlier if state.skipped or selection not in ("", earlier.selection) else DifferentRows()
    if not state.differing:
        return json.dumps(asdict(kept)) if kept.servers else None
    servers = {member.id: False for member in members} | kept.servers | dict.fromkeys(state.differing, True)
    digest = zlib.crc32(repr(state.lines).encode())
    since = earlier.since if digest == earlier.digest else time.time()
    record = DifferentRows(servers, state.disputed or kept.disputed, since, digest, "" if kept.servers else selection)
    return json.dumps(asdict(record))


def _selected_tables(members: list[Member], credentials: Credentials, selection: Selection) -> dict[Table, int]:
    """Return the estimated rows of each selected table that some member has.

    Raises:
        BadParameters: A name in `include` matches no table, or the parameters select nothing.
    """
    known: dict[Table, int] = {}
    for member in members:
        with member.session(credentials, read_timeout=900) as connection:
            query(connection, SESSION_SQL)
            known = list_tables(connection, Selection(), "table_rows") | known
    tables = {table: rows for table, rows in sorted(known.items()) if selection.table(*table)}
    patterns = map(NamePattern, selection.include)
    unmatched = [each.text for each in patterns if each.is_name and not any(each.has_table(*name) for name in tables)]
    if unmatched or (not tables and (selection.include or selection.exclude)):
        names = sorted({quote_if_needed(*table[:length]) for table in known for length in (1, 2)})
        raise BadParameters(
            f"No table is selected by {', '.join(unmatched) or 'these parameters'}. Correct include and exclude, or "
            f"omit them to compare all tables.{suggestion(unmatched, names)}"
        )
    return tables


def describe_plan(pods: list[str], absent: dict[str, str], tables: dict[Table, int]) -> str:
    lines = [f"Compare {counted(len(tables), 'table')} on {', '.join(sorted(pods))}."]
    lines += [f"warning: {pod} cannot be compared, because {reason}" for pod, reason in absent.items()]
    lines += [f"{'.'.join(table)}: about {counted(rows, 'row')}" for table, rows in list(tables.items())[:MAX_LINES]]
    return "\n".join([*lines, *([f"and {len(tables) - MAX_LINES:,} more"] if len(tables) > MAX_LINES else [])])

"""Runs all checks on the restored data."""

from contextlib import closing
from dataclasses import replace

from steps.backups.catalog.leases import read_lease
from steps.backups.comparison.definitions import compare_definitions
from steps.backups.comparison.inventory import compare_accounts
from steps.backups.dump_format.ddl_reader import create_table
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source, Source, read_all
from steps.backups.dump_format.stored_columns import zoned_columns
from steps.backups.loading.rows import Target
from steps.backups.loading.strict_mode import definitions_of, lenient_tables
from steps.backups.restoring.primary import wait_for_primary
from steps.backups.scratch.records import DataResult, QueryResult, VerificationRequest, now
from steps.backups.sealed_report import how_to_open, must_seal, seal_files
from steps.clients.mysql.connection import query
from steps.clients.mysql.version import series_of
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.text import join_names
from steps.orchestration.verification.content import compare_names, compare_tables
from steps.orchestration.verification.queries import run_queries
from steps.orchestration.verification.server_failure import TableCrash, watching_server
from steps.runbooks.verify_backup.handover import save_record
from steps.runbooks.verify_backup.physical import CRASHED, check_clone
from steps.runbooks.verify_backup.step import moment_of

QUERY_RESULTS = "report-queries.json"


def verify_checks(kube: Kube, request: VerificationRequest) -> DataResult:
    """Compare the restored data with the backup, check every table, and run the user-defined queries.

    If backups are encrypted, the results of the queries are only in the sealed report, in the outputs folder.
    """
    credentials = root_credentials(kube, kube.cluster(request.scratch))
    with (
        closing(request.location.open(request.parallel + 8)) as bucket,
        watching_server(kube, request, now()) as check_server,
    ):
        target = Target(wait_for_primary(ClusterHandle(kube, request.scratch, credentials)), credentials)
        with read_lease(bucket, request.backup, request.run, lingers=True):
            result = check_data(request, S3Source(bucket, backup_prefix(request.backup)), target)
        problems = [problem for table in result.tables for problem in table.bad]
        problems += [problem for kind in result.kinds for problem in kind.bad]
        if CRASHED in problems:
            check_server(TableCrash("It went down twice during CHECK TABLE."))
        elif problems:
            check_server(StepError(f"The checks found: {join_names(problems, 3)}."))
    if not (result.answers and must_seal()):
        return result
    seal_files([save_record(QUERY_RESULTS, replace(result, tables=(), kinds=(), notes=()))])
    answers = tuple(_without_values(each) for each in result.answers)
    return replace(result, answers=answers, notes=(*result.notes, how_to_open(kube.namespace)))


def _without_values(result: QueryResult) -> QueryResult:
    """Remove the result, and the reason for a failure, because MySQL's errors can quote values too."""
    bad = f"it failed or had another result, as described in {QUERY_RESULTS}" if result.bad else ""
    return replace(result, answer=f"see {QUERY_RESULTS}", bad=bad)


def check_data(request: VerificationRequest, source: Source, target: Target) -> DataResult:
    """Run all checks on the restored data. Raise Temporary if S3 or the server is unavailable."""
    if request.is_physical:
        return check_clone(request, target)
    started = now()
    plan = read_plan(source)
    manifest = Manifest.parse(read_all(source, MANIFEST))
    with target.session() as connection:
        kinds = compare_names(connection, plan, source)
        version = str(query(connection, "SELECT VERSION()")[0][0])
        notes = []
        if series_of(version) == series_of(plan.instance.server_version):
            differences = compare_definitions(connection, plan)
            differences["accounts"] = compare_accounts(connection, plan, [target.credentials.user])
            kinds = [replace(kind, bad=(*kind.bad, *differences.get(kind.kind, []))) for kind in kinds]
        else:
            # Different MySQL releases can format the same definition differently.
            notes.append(
                "Definitions, accounts and grants were compared by name only, because the backup is from MySQL "
                f"{plan.instance.server_version} and the scratch cluster runs {version}."
            )
    notes += [
        (f"Column {column.name} of {table.name} was not compared, because the backup does not record its time zone.")
        for table in plan.tables
        if not (table.meta.time_zone or table.meta.mixed_columns)
        for column in zoned_columns(create_table(table.ddl) or "")
    ]
    if lenient := list(lenient_tables(target, definitions_of(plan))):
        warning = (
            f"Warning: {join_names(lenient)} can be created only with innodb_strict_mode=OFF. An existing cluster of "
            "several servers needs that setting before a restore. A restore with create=true needs nothing."
        )
        log("warning-given", message=warning)
        notes.append(warning)
    tables = compare_tables(target, plan, manifest, request.parallel)
    bad = [table.name for table in tables if table.bad]
    log("tables-compared", tables=len(tables), chunks=sum(table.same for table in tables), bad=bad)
    answers = run_queries(target, request.questions, moment_of(request), request.query_seconds)
    return DataResult(started, now(), tuple(tables), tuple(kinds), tuple(answers), tuple(notes))

"""The `rehearse-migration` step, which measures a schema change on a scratch copy. It only reads the live cluster."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import click

from steps.backups.catalog.damage import damage_refusal, newer_damaged, older_backup_reason
from steps.backups.catalog.listing import parse_backup, read_catalog, read_head
from steps.backups.catalog.missing_files import from_first_intact
from steps.backups.catalog.model import Backup
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import NEVER_RESTORED
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.recovery.partial_backups import without_one_offs
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch.likeness import copy_settings
from steps.backups.scratch.load import provide_server, scratch_request
from steps.backups.scratch.records import now
from steps.clients.mysql.connection import Connection, query, quoted, session
from steps.clients.mysql.name_pattern import SCHEMA_LIST, split_name
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.run_folder import run_folder
from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.application_account import PRIVILEGES, grant_patterns
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.build import describe_size
from steps.cluster.model.spec.innodbcluster import new_password
from steps.cluster.state.primary import primary_session
from steps.core.advice import manual, offer
from steps.core.declare import artifact, option_field, parameter, step
from steps.core.errors import BadParameters, VerdictInvalid
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.parameters import OBJECT_NAME
from steps.core.report.reading import read_report
from steps.core.report.verdict import ERRORS
from steps.core.text import counted, format_duration, join_names, numbered, wrapped
from steps.drills.schema_change.statements import Recorder
from steps.drills.schema_change.writers import writing
from steps.runbooks.rehearse_migration.migration import Login, SqlMigration, TemplateMigration, read_migration
from steps.runbooks.rehearse_migration.report import HTML, JSON, XML, Rehearsal, StatementResult, write_report

ACCOUNT = "tiphys_migration"
_SUMMARIZED = 10
"""Limit on the statements in the output `summary`."""
_SPEED_SETTINGS = """
SELECT variable_name, variable_value FROM performance_schema.global_variables WHERE variable_name IN ('version',
  'innodb_buffer_pool_size', 'innodb_redo_log_capacity', 'innodb_ddl_threads', 'innodb_ddl_buffer_size',
  'innodb_parallel_read_threads', 'innodb_io_capacity', 'innodb_flush_log_at_trx_commit', 'innodb_doublewrite',
  'sync_binlog', 'group_replication_transaction_size_limit')
"""


@dataclass(frozen=True, kw_only=True)
class RehearsalOptions(shared.RunOptions):
    sql: str | None = option_field(default=None, help="The migration's statements, separated by semicolons.")
    template: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Instead of sql, your WorkflowTemplate that runs the migration. Its parameter `secret` gets the name of a "
        "Secret with the keys of create-database.",
    )
    database: str | None = option_field(
        type=SCHEMA_LIST, default=None, help="The default schema. If empty and there is only one, it is that schema."
    )
    backup: str = option_field(type=OBJECT_NAME, default="latest", help="The backup to restore.")
    max_write_downtime_seconds: float = option_field(
        type=click.FloatRange(0, 86400),
        default=2,
        help="The verdict is FAIL if a writer waits for longer than this many seconds.",
    )


@dataclass(frozen=True)
class RehearsalOutputs:
    verdict: str = parameter("PASS, FAIL or INVALID.", is_global=True)
    write_downtime_seconds: float = parameter("The longest wait of a writer, in seconds.", is_global=True)
    backup: str = parameter("The backup that was restored.", is_global=True)
    report: str = parameter("Path of the HTML report in the bucket.", is_global=True)
    summary: str = parameter("The result in words.", is_global=True)
    html: Path | None = artifact("The report as HTML.", HTML)
    json: Path | None = artifact("The report as JSON.", JSON)
    xml: Path | None = artifact("The report as JUnit XML.", XML)


@step("rehearse-migration")
def rehearse_migration(options: RehearsalOptions) -> RehearsalOutputs:
    """Restore a backup into a scratch cluster, and run a migration there while test clients write."""
    kube = client.connect(options.namespace)
    live = ClusterHandle(kube, options.cluster)
    migration = read_migration(kube, options.sql, options.template, options.workflow)
    with primary_session(live) as connection:
        database = _default_schema(connection, options.database)
    with closing(Bucket.from_environment()) as bucket:
        backup = _choose_backup(bucket, options)
        request = scratch_request(live, options.workflow, backup, S3Source(bucket, backup_prefix(backup.name)))
    secret = f"{request.scratch}-migration"
    if kube.find("secrets", secret):
        raise VerdictInvalid("An earlier attempt has run a part of the migration on the copy. Start a new rehearsal.")
    provide_server(kube, request, options.workflow)
    scratch = ClusterHandle(kube, request.scratch)
    server = find_primary(scratch)
    login = Login(server.host, replace(server.credentials, user=ACCOUNT, password=new_password()), database, secret)
    with server.session() as admin, primary_session(live) as connection:
        copy_settings(connection, admin)
        differences = [*_differences(live, scratch, backup), *_different_settings(connection, admin)]
        _create_login(scratch, admin, login)
    started_at = now()
    measured = _measure(server, login, migration)
    rehearsal = Rehearsal(
        run=options.workflow,
        cluster=options.cluster,
        backup=backup.name,
        started_at=started_at,
        max_write_downtime_seconds=options.max_write_downtime_seconds,
        differences=differences,
        **vars(measured),
    )
    return _conclude(rehearsal, options.namespace)


def _schemas(connection: Connection) -> list[str]:
    return [name for (name,) in query(connection, "SHOW DATABASES") if name not in NEVER_RESTORED]


def _default_schema(connection: Connection, given: str | None) -> str:
    schemas = _schemas(connection)
    if not given:
        return schemas[0] if len(schemas) == 1 else ""
    if (name := split_name(given)[0]) not in schemas:
        raise BadParameters(f"database: there is no schema {name}. The cluster has {join_names(schemas) or 'none'}.")
    return name


def _choose_backup(bucket: Bucket, options: RehearsalOptions) -> Backup:
    if options.backup != "latest":
        return parse_backup(options.backup, read_head(bucket, options.backup))
    newest = read_catalog(bucket, options.cluster, leftovers=False).latest(
        options.cluster, options.namespace, physical=True
    )
    chosen = from_first_intact(bucket, without_one_offs(bucket, newest))[0]
    if damaged := newer_damaged(bucket, chosen, physical=True):
        # The advice does not repeat the run's parameters, because `sql` can be long.
        older = manual(f"Repeat the run with backup={chosen.name}.", older_backup_reason(chosen))
        raise damage_refusal(chosen, damaged, older)
    return chosen


def _create_login(scratch: ClusterHandle, admin: Connection, login: Login) -> None:
    """Create an owner of every schema. Its Secret comes last, because it records that the migration may have begun."""
    query(admin, f"DROP USER IF EXISTS {ACCOUNT}")
    query(admin, f"CREATE USER {ACCOUNT} IDENTIFIED BY %s", [login.credentials.password])
    for pattern in grant_patterns(admin, _schemas(admin)):
        query(admin, f"GRANT {', '.join(sorted(PRIVILEGES['owner']))} ON {quoted(pattern)}.* TO {ACCOUNT}")
    metadata = {"name": login.secret, "ownerReferences": [scratch.read().owner_reference]}
    content = {"metadata": metadata, "stringData": login.values()}
    scratch.kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", **content})


@dataclass(frozen=True)
class _Measurement:
    failure: str
    statements: list[StatementResult]
    statement_count: int
    write_downtime_seconds: float


def _measure(server: Target, login: Login, migration: SqlMigration | TemplateMigration) -> _Measurement:
    connect = partial(session, server.host, server.port, server.credentials, what="the copy", read_timeout=None)
    with server.session() as admin, writing(connect, ACCOUNT) as waits:
        recorder = Recorder(admin, ACCOUNT)
        failure = migration.run(login, recorder)
        recorder.measure()
    statements = [StatementResult.of(each, waits) for each in recorder.statements]
    longest = max((each.seconds for each in waits), default=0.0)
    return _Measurement(failure, statements, recorder.count, round(longest, 3))


def _differences(live: ClusterHandle, scratch: ClusterHandle, backup: Backup) -> Iterator[str]:
    cluster = live.read()
    age = format_duration((datetime.now(UTC) - backup.data_time).total_seconds())
    yield f"Its data is {age} old{f', and was backed up with {backup.selection}' if backup.selection else ''}."
    yield (
        "It has no load. An open transaction of the application makes even an instant change wait, and every later "
        "query on that table waits behind it. Set a short lock_wait_timeout."
    )
    if cluster.server_count > 1:
        yield (
            f"It has one server, and {live} has {counted(cluster.server_count, 'server')}. Secondaries repeat each "
            "statement afterwards, and flow control can slow writers meanwhile."
        )
    if (size := describe_size(scratch.read())) != describe_size(cluster):
        yield f"Its size is: {size}. That of {live} is: {describe_size(cluster)}."


def _different_settings(live: Connection, scratch: Connection) -> list[str]:
    wanted, actual = (dict(query(each, _SPEED_SETTINGS)) for each in (live, scratch))
    return [
        f"Its {name} is {actual.get(name)} instead of {value}."
        for name, value in wanted.items()
        if actual.get(name) != value
    ]


def _conclude(rehearsal: Rehearsal, namespace: str) -> RehearsalOutputs:
    folder = outputs_folder()
    write_report(rehearsal, folder)
    verdict = rehearsal.verdict
    log("verdict-reached", verdict=verdict, sentence=rehearsal.sentence)
    listed = [f"{' '.join(each.sql.split())[:70]}: {each}" for each in rehearsal.statements[:_SUMMARIZED]]
    outputs = RehearsalOutputs(
        verdict=verdict.value,
        write_downtime_seconds=rehearsal.write_downtime_seconds,
        backup=rehearsal.backup,
        report=f"{run_folder()}/{HTML}" if run_folder() else str(folder / HTML),
        summary="\n".join([*wrapped(f"{verdict}: {rehearsal.sentence}", indent=0), *numbered(listed)]),
        html=folder / HTML,
        json=folder / JSON,
        xml=folder / XML,
    )
    if error := ERRORS.get(verdict):
        offer(read_report(rehearsal.run, namespace, f"The verdict is {verdict}."))
        raise error(f"{verdict}: {rehearsal.sentence}", outputs=outputs)
    return outputs

"""Writes a complete backup. One connection dumps the DDL, the others dump rows, and `tiphys.json` is written last."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path
from typing import Any

from steps.backups.catalog.origin import OPERATOR_REQUESTS, origin_fields
from steps.backups.documents import dumps
from steps.backups.dump_format import ddl_writer, layout
from steps.backups.dump_format.columns import decoders
from steps.backups.dump_format.excluded_accounts import excluded_accounts, without_hashes
from steps.backups.dump_format.freshness import Freshness
from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.layout import BaseNames
from steps.backups.dump_format.limits import inexact_accounts, inexact_columns, with_second_password
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.needed_accounts import needed_accounts
from steps.backups.dump_format.row_reader import TableSource
from steps.backups.dump_format.server_schema import (
    SchemaInfo,
    Selection,
    TableInfo,
    check_include,
    read_accounts,
    read_schemas,
)
from steps.backups.dump_format.source_settings import SourceSettings, read_settings
from steps.backups.dump_format.stored_columns import read_time_zone
from steps.backups.dumping.masked_columns import require_unmasked
from steps.backups.dumping.snapshot import Snapshot
from steps.backups.dumping.table_versions import TableVersions
from steps.backups.dumping.workers import Reader, ReaderStopped, TableTask, TaskQueue
from steps.backups.dumping.writer import BackupWriter
from steps.backups.encryption import Cipher, Keyring
from steps.clients.kube.installation import installation_id
from steps.clients.mysql.connection import Connection
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.cluster.state.restores.scope import read_existing_objects
from steps.core.errors import Temporary
from steps.core.log import log, progress
from steps.core.rate_limit import RateLimiter

Histograms = dict[tuple[str, str], list[layout.Histogram]]

LOCK_CHECK_SECONDS = 60.0
"""Keepalive interval for the connection that holds the instance lock."""

MIN_CHUNK_BYTES = 4_000_000
"""Minimum uncompressed chunk size. A small database uses smaller chunks than requested, to keep all readers busy."""


@dataclass(frozen=True)
class DumpOptions:
    """The name, scope and format of a backup.

    Attributes:
        pod: Pod of the source server.
        selection: Schemas and tables to dump.
        enabled_events: Events that the application has enabled, as (schema, name).
        bytes_per_chunk: Approximate chunk size before compression.
        keyring: Encryption keys, or None for an unencrypted backup.
        pace: Called with the size of each block of rows. It may sleep to limit the rate.
        histograms: The primary's histograms, which a secondary may lack.
        settings: The primary's settings, or None to record those of the source server.
        cluster_spec: The InnoDBCluster to store in the manifest, without secrets.
        allow_ddl: Whether to release the instance lock once the definitions are written. DDL on a table that is still
            to be read then raises `SnapshotLost`.
        diverged: Whether the cluster's members have different data.
        disabled_events: Events that the application has disabled.
        exact_json: Whether to record the types of the values in JSON documents.
    """

    name: str
    cluster: str
    namespace: str
    pod: str
    selection: Selection
    enabled_events: frozenset[tuple[str, str]]
    bytes_per_chunk: int
    dumper: str = f"tiphys {version('tiphys')}"
    keyring: Keyring | None = None
    pace: Callable[[int], None] = RateLimiter(0).acquire
    histograms: Histograms = field(default_factory=dict)
    settings: SourceSettings | None = None
    cluster_spec: dict[str, Any] | None = None
    allow_ddl: bool = False
    diverged: bool = False
    disabled_events: frozenset[tuple[str, str]] = frozenset()
    exact_json: bool = True
    with_rows: bool = True
    freshness: Freshness = field(default_factory=Freshness)


def write_backup(bucket: Bucket, moment: Snapshot, order: DumpOptions) -> Manifest:
    """Write a backup of a snapshot.

    If the backup fails, its files are deleted. If some files remain, the folder is still not listed as a finished
    backup, because `tiphys.json` is missing.

    Raises:
        Temporary: The server or the bucket is unavailable, or something changed during the backup.
        StepError: A row or a definition cannot be read.
    """
    prefix = layout.backup_prefix(order.name)
    taken = f"Another backup named {order.name} was started in the same second. Try again."
    if bucket.keys(prefix):
        raise Temporary(taken)
    try:
        return write_dump(bucket, prefix, moment, order, sealed=True)
    except ObjectExists as error:
        raise Temporary(f"{taken} {error}") from error


def write_dump(bucket: Bucket, prefix: str, moment: Snapshot, order: DumpOptions, *, sealed: bool = False) -> Manifest:
    """Write a dump under a bucket prefix.

    This function also raises the errors that are listed for `write_backup`.

    Args:
        prefix: An unused key prefix, including the trailing slash.
        sealed: Whether to finish with `tiphys.json`. If false, the result is a plain MySQL Shell dump, and its files
            are not deleted after a failure.

    Raises:
        BadParameters: An include pattern matches nothing.
        Refused: A table has a masking policy.
    """
    order = order if sealed else replace(order, exact_json=False)  # Only tiphys.json can list the types files.
    catalog = read_schemas(moment.control, order.selection)
    check_include(catalog, order.selection, read_existing_objects(moment.control))
    require_unmasked(catalog)
    names = _base_names(catalog)
    data = sum(table.rows * table.row_bytes for schema in catalog for table in schema.tables)
    # Use smaller chunks for a small database, so that every reader has work.
    bytes_per_chunk = min(order.bytes_per_chunk, max(MIN_CHUNK_BYTES, data // (3 * len(moment.readers))))
    total = sum(table.rows for schema in catalog for table in schema.tables)
    tables = sum(len(schema.tables) for schema in catalog)
    log("tables-found", tables=tables, rows_about=total, bytes_about=data)
    with progress(f"backup {order.name}", total, "rows") as bar:
        cipher = Cipher.new(order.keyring, order.name) if sealed and order.keyring else None
        writer = BackupWriter(bucket, prefix, bar.advance, cipher)
        try:
            if sealed:
                # Reserve the backup's name, because a cluster in another namespace may generate the same name.
                writer.claim(layout.INSTANCE_SQL)
            # prune-backups needs the backup's namespace but cannot decrypt @.json, so store it in a marker object.
            if cipher:
                writer.mark(f"{OPERATOR_REQUESTS}/{order.name}", dumps(origin_fields(order.namespace)))
            with writer.in_background(tables=tables):
                inexact = _write_all(writer, moment, order, catalog, names, bytes_per_chunk)
            moment.check()
            manifest = replace(_manifest(writer, moment, order, catalog, names), inexact=tuple(inexact))
            check_objects(bucket, prefix, manifest)
            if sealed:
                writer.end(manifest)
        except BaseException:
            log("backup-aborted", backup=order.name)
            if sealed:
                writer.give_up()
            raise
    writer.unmark()
    return manifest


def write_definitions(folder: Path, snapshot: Snapshot, options: DumpOptions) -> None:
    """Write a dump without rows into a local folder."""

    def put(name: str, content: bytes) -> None:
        (folder / name).write_bytes(content)

    catalog = read_schemas(snapshot.control, options.selection)
    _write_definitions(put, snapshot, replace(options, with_rows=False), catalog, _base_names(catalog))
    put(layout.DONE, layout.Done(f"{datetime.now(UTC):%Y-%m-%d %H:%M:%S}", {}, {}, {}).dump())


BaseNameMap = dict[tuple[str, ...], str]


def _base_names(catalog: list[SchemaInfo]) -> BaseNameMap:
    """Return the base name of every schema, table, view and partition."""
    allocator, names = BaseNames(), BaseNameMap()
    for schema in catalog:
        names[(schema.name,)] = allocator.of(schema.name)
        for name in [*(table.name for table in schema.tables), *schema.views]:
            names[(schema.name, name)] = allocator.of(schema.name, name)
        for table in schema.tables:
            for partition in table.partitions:
                names[(schema.name, table.name, partition)] = allocator.of(schema.name, table.name, partition)
    return names


def _tasks(catalog: list[SchemaInfo], names: BaseNameMap, exact_json: bool) -> list[TableTask]:
    """Return one task for each table, or for each partition of a partitioned table."""
    return [
        TableTask(
            TableSource(schema.name, table.name, tuple(table.stored_columns), table.read_order, part, exact_json),
            names[(schema.name, table.name, part) if part else (schema.name, table.name)],
            rows,
            table.row_bytes,
            is_transactional=table.engine.upper() == "INNODB",
        )
        for schema in catalog
        for table in schema.tables
        for part, rows in (table.partitions or {"": table.rows}).items()
    ]


def _write_all(
    writer: BackupWriter,
    snapshot: Snapshot,
    options: DumpOptions,
    catalog: list[SchemaInfo],
    names: BaseNameMap,
    bytes_per_chunk: int,
) -> list[str]:
    """Write all files but the last two, and return the objects that the dump does not hold exactly."""
    work = TaskQueue(_tasks(catalog, names, options.exact_json))
    versions = TableVersions() if options.allow_ddl else None
    blocks_ddl = snapshot.has_changed is None
    if versions and not blocks_ddl:
        versions.record(snapshot.control, work.unfinished_tables)
    readers = [
        Reader(connection, work, writer, bytes_per_chunk, options.pace, options.pod, versions)
        for connection in snapshot.readers
    ]
    with ThreadPoolExecutor(max_workers=len(readers)) as pool:
        running = [pool.submit(reader.run) for reader in readers]
        try:
            inexact = _write_definitions(writer.put, snapshot, options, catalog, names)
            if versions:
                if blocks_ddl:
                    versions.record(snapshot.control, work.unfinished_tables)
                snapshot.unlock()
            # Check the connection regularly, so that losing it fails the backup at once instead of hours later.
            while wait(running, LOCK_CHECK_SECONDS).not_done:
                snapshot.check()
        except BaseException:
            work.stop()
            raise
    errors = [error for future in running if (error := future.exception()) is not None]
    if errors:
        # Raise the root cause rather than the ReaderStopped errors that it triggered.
        raise next((error for error in errors if not isinstance(error, ReaderStopped)), errors[0])
    return inexact


def _write_definitions(
    put: Callable[[str, bytes], None],
    snapshot: Snapshot,
    options: DumpOptions,
    catalog: list[SchemaInfo],
    names: BaseNameMap,
) -> list[str]:
    connection = snapshot.control
    header = ddl_writer.Header(snapshot.hostname, snapshot.version.split("-")[0])
    accounts = read_accounts(connection, options.selection)
    # A backup with only `exclude` keeps all accounts, because a recovery replays their later changes on it.
    if accounts and options.selection.include:
        needed = needed_accounts(connection, [schema.name for schema in catalog])
        accounts = [account for account in accounts if "@".join(account) in needed]
    put(layout.INSTANCE, _instance(snapshot, options, catalog, names, accounts))
    for name in (layout.INSTANCE_SQL, layout.POST_SQL):
        put(name, header.of().encode())
    users = ddl_writer.users(connection, header, accounts)
    users, inexact = without_hashes(users, excluded_accounts(connection, options.selection))
    put(layout.USERS_SQL, users.encode())
    histograms = read_histograms(connection) | options.histograms
    multifile = _has_libraries(catalog)
    inexact += inexact_accounts(with_second_password(connection).intersection(accounts))
    for schema in catalog:
        _write_schema(put, connection, header, options, schema, names, multifile=multifile)
        for table in schema.tables:
            inexact += _write_table(put, connection, header, table, names, histograms, options)
    return inexact


def _has_libraries(catalog: list[SchemaInfo]) -> bool:
    """Return whether the dump needs several DDL files per schema, a format that MySQL Shell reads since 9.3."""
    return any(schema.libraries for schema in catalog)


def _write_schema(
    put: Callable[[str, bytes], None],
    connection: Connection,
    header: ddl_writer.Header,
    options: DumpOptions,
    schema: SchemaInfo,
    names: BaseNameMap,
    *,
    multifile: bool,
) -> None:
    base, name = names[(schema.name,)], schema.name
    metadata = layout.Schema(
        schema=name,
        tables=[table.name for table in schema.tables],
        views=schema.views,
        events=schema.events,
        functions=schema.functions,
        procedures=schema.procedures,
        basenames={item: names[(name, item)] for item in [*(t.name for t in schema.tables), *schema.views]},
        libraries=schema.libraries,
        multifile=multifile,
    )
    put(f"{base}.json", metadata.dump())
    enabled = frozenset(event for owner, event in options.enabled_events if owner == name)
    disabled = frozenset(event for owner, event in options.disabled_events if owner == name)
    texts = ddl_writer.schema_files(connection, header, schema, enabled, multifile=multifile, disabled=disabled)
    for suffix, text in texts.items():
        put(f"{base}.{suffix}", text.encode())
    for view in schema.views:
        base = names[(name, view)]
        put(f"{base}.pre.sql", ddl_writer.view_placeholder(connection, header, name, view).encode())
        put(f"{base}.sql", ddl_writer.view(connection, header, name, view).encode())


def _write_table(
    put: Callable[[str, bytes], None],
    connection: Connection,
    header: ddl_writer.Header,
    table: TableInfo,
    names: BaseNameMap,
    histograms: Histograms,
    options: DumpOptions,
) -> list[str]:
    schema, name = table.schema, table.name
    base = names[(schema, name)]
    if table.engine.upper() != "INNODB":
        log("table-not-consistent", table=f"{schema}.{name}", engine=table.engine)
    definition = ddl_writer.table(connection, header, schema, name)
    time_zone, mixed = read_time_zone(connection, schema, name, definition) if options.with_rows else ("", [])
    metadata = layout.Table(
        schema=schema,
        table=name,
        columns=[column.name for column in table.stored_columns],
        decode=decoders(table.stored_columns),
        triggers=table.triggers,
        key=table.key,
        partitions=list(table.partitions),
        basenames={part: names[(schema, name, part)] for part in table.partitions},
        histograms=histograms.get((schema, name), []),
        time_zone=time_zone,
        mixed_columns=mixed,
        has_rows=options.with_rows,
    )
    put(f"{base}.json", metadata.dump())
    put(f"{base}.sql", definition.encode())
    if table.triggers:
        text = ddl_writer.triggers(connection, header, schema, name, table.triggers)
        put(f"{base}.triggers.sql", text.encode())
    return inexact_columns(f"{schema}.{name}", definition, json_types=options.exact_json, mixed_zones=mixed)


def _instance(
    snapshot: Snapshot,
    options: DumpOptions,
    catalog: list[SchemaInfo],
    names: BaseNameMap,
    accounts: list[tuple[str, str]],
) -> bytes:
    version_number = snapshot.version.split("-")[0]
    with_libraries = _has_libraries(catalog) * [
        {
            "id": layout.MULTIFILE,
            "description": "Libraries, events and routines of a schema are in files of their own.",
            "versionRequired": "9.3.0",
        }
    ]
    return dumps(
        {
            "dumper": f"{options.dumper} - for MySQL {version_number}",
            "version": layout.VERSION,
            "origin": "dumpInstance",
            **origin_fields(options.namespace),
            "options": {"bytesPerChunk": str(options.bytes_per_chunk), "threads": len(snapshot.readers)},
            "schemas": [schema.name for schema in catalog],
            "basenames": {schema.name: names[(schema.name,)] for schema in catalog},
            "users": [ddl_writer.account_literal(account) for account in accounts],
            "defaultCharacterSet": "utf8mb4",
            "tzUtc": True,
            "bytesPerChunk": options.bytes_per_chunk,
            "user": snapshot.user,
            "hostname": snapshot.hostname,
            "server": snapshot.hostname,
            "serverVersion": snapshot.version,
            "binlogFile": snapshot.binlog_file,
            "binlogPosition": snapshot.binlog_position,
            "gtidExecuted": snapshot.gtid_executed,
            "gtidExecutedInconsistent": False,
            "consistent": True,
            "targetVersion": version_number,
            "partialRevokes": snapshot.partial_revokes,
            "compatibilityOptions": [],
            "capabilities": [
                {
                    "id": "partition_awareness",
                    "description": "Each partition is dumped as a table of its own.",
                    "versionRequired": "8.0.27",
                },
                *with_libraries,
            ],
            "checksum": False,
            "begin": f"{snapshot.begin:%Y-%m-%d %H:%M:%S}",
            **({"hasLibraryDdl": True} if with_libraries else {}),
        }
    )


def _manifest(
    writer: BackupWriter, snapshot: Snapshot, options: DumpOptions, catalog: list[SchemaInfo], names: BaseNameMap
) -> Manifest:
    """Write MySQL Shell's completion marker, and return the manifest for `tiphys.json`."""
    owner = {}
    for schema in catalog:
        for table in schema.tables:
            for part in table.partitions or [""]:
                base = names[(schema.name, table.name, part) if part else (schema.name, table.name)]
                owner[base] = (schema.name, table.name)
    rows = {schema.name: {table.name: 0 for table in schema.tables} for schema in catalog}
    sizes = {schema.name: {table.name: 0 for table in schema.tables} for schema in catalog}
    lengths: dict[str, int] = {}
    for name, file in writer.files.items():
        if chunk := layout.parse_chunk_name(name):
            schema_name, table_name = owner[chunk.base]
            rows[schema_name][table_name] += file.rows or 0
            sizes[schema_name][table_name] += file.data_bytes or 0
            lengths[name] = file.data_bytes or 0
    end = datetime.now(UTC)
    writer.put(layout.DONE, layout.Done(f"{end:%Y-%m-%d %H:%M:%S}", sizes, rows, lengths).dump())
    manifest = Manifest(
        name=options.name,
        cluster=options.cluster,
        namespace=options.namespace,
        server=snapshot.server,
        pod=options.pod,
        server_version=snapshot.version,
        gtid_executed=snapshot.gtid_executed,
        begin=snapshot.begin.isoformat(timespec="seconds"),
        end=end.isoformat(timespec="seconds"),
        tables=rows,
        keyless=[f"{s.name}.{t.name}" for s in catalog for t in s.tables if not t.has_key],
        files=dict(writer.files),
        packs=writer.packs,
        encryption=writer.cipher.description if writer.cipher else None,
        program=f"tiphys {version('tiphys')}",
        include=options.selection.include,
        exclude=options.selection.exclude,
        omitted=tuple(f"{schema.name}.{view}" for schema in catalog for view in schema.broken_views),
        settings=options.settings or read_settings(snapshot.control),
        cluster_spec=options.cluster_spec,
        owner=installation_id(),
        diverged=options.diverged,
        json_types=options.exact_json,
        complete_until=options.freshness.complete_until,
        behind=options.freshness.behind,
    )
    for base in owner:
        manifest.chunks(base)
    return manifest


def check_objects(bucket: Bucket, prefix: str, manifest: Manifest) -> None:
    """Raise Temporary if a file in the manifest is missing from the bucket or has the wrong size."""
    sizes = bucket.keys(prefix)
    wrong = [name for name, file in manifest.objects.items() if sizes.get(prefix + name) != file.size]
    if wrong:
        raise Temporary(
            f"{len(wrong)} objects of backup {manifest.name} are missing from the bucket or have the wrong size, "
            f"for example {wrong[0]}."
        )

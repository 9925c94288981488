"""Writing a whole backup: definitions by one connection, rows by the others, `tiphys.json` at the very end."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from datetime import UTC, datetime
from importlib.metadata import version
from typing import Any

from steps.backup.rate_limit import RateLimiter
from steps.backup.small_files import SmallFiles
from steps.backup.snapshot import Snapshot
from steps.backup.workers import Reader, ReaderStopped, TableTask, TaskQueue
from steps.backup.writer import BackupWriter
from steps.dumps import ddl_writer, layout
from steps.dumps.columns import decoders
from steps.dumps.encryption import Cipher, Keyring
from steps.dumps.histograms import read_histograms
from steps.dumps.layout import BaseNames
from steps.dumps.manifest import Manifest
from steps.dumps.row_reader import TableSource
from steps.dumps.scope import read_existing_objects
from steps.dumps.server_schema import SchemaInfo, Selection, TableInfo, check_include, read_accounts, read_schemas
from steps.dumps.source_settings import SourceSettings, read_settings
from steps.dumps.stored_columns import read_time_zone
from steps.errors import Temporary
from steps.log import log, progress
from steps.s3.bucket import Bucket, ObjectExists

Histograms = dict[tuple[str, str], list[layout.Histogram]]

LOCK_CHECK_SECONDS = 60.0
"""Between two words to the server over the connection that holds the instance lock."""

MIN_CHUNK_BYTES = 4_000_000
"""Bytes before compression below which no chunk is cut for the sake of work for all readers."""


@dataclass(frozen=True)
class DumpOptions:
    """What is to be written, and where.

    Attributes:
        name: of the backup.
        cluster: name of the cluster.
        namespace: of the cluster.
        pod: that is read.
        selection: what of it.
        enabled_events: events (schema, name) that are enabled on the primary.
        bytes_per_chunk: before compression, about.
        keyring: to encrypt it with; None leaves it plain.
        pace: told of the bytes of rows, waits where they come too fast.
        histograms: of the primary: a secondary may lack them.
        settings: the primary's; None records those of the server that is read.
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


def write_backup(bucket: Bucket, moment: Snapshot, order: DumpOptions) -> Manifest:
    """Write a backup of a moment.

    What was written is deleted again where it cannot be finished; it would not exist without `tiphys.json` anyway.

    Raises:
        Temporary: the server or the bucket is away, or something changed under the backup.
        StepError: a row or a definition cannot be read.
    """
    prefix = layout.backup_prefix(order.name)
    taken = f"There is a backup {order.name} already, begun in this very second: try again."
    if bucket.keys(prefix):
        raise Temporary(taken)
    try:
        return write_dump(bucket, prefix, moment, order, sealed=True)
    except ObjectExists as error:
        raise Temporary(f"{taken} {error}") from error


def write_dump(bucket: Bucket, prefix: str, moment: Snapshot, order: DumpOptions, *, sealed: bool = False) -> Manifest:
    """Write a dump below a prefix; errors as `write_backup`, and BadParameters where what is wanted is not there.

    Args:
        bucket: where to.
        prefix: of its objects, with the slash; nothing is there yet.
        moment: of the server.
        order: what of it.
        sealed: end with a `tiphys.json`. Without, it is as MySQL Shell leaves one, also where it cannot be finished.
    """
    catalog = read_schemas(moment.control, order.selection)
    check_include(catalog, order.selection, read_existing_objects(moment.control))
    names = _base_names(catalog)
    data = sum(table.rows * table.row_bytes for schema in catalog for table in schema.tables)
    # Small enough that every reader has some, where there is little data.
    bytes_per_chunk = min(order.bytes_per_chunk, max(MIN_CHUNK_BYTES, data // (3 * len(moment.readers))))
    total = sum(table.rows for schema in catalog for table in schema.tables)
    log("tables-found", tables=sum(len(s.tables) for s in catalog), rows_about=total, bytes_about=data)
    with progress(f"backup {order.name}", total, "rows") as bar:
        cipher = Cipher.new(order.keyring, order.name) if sealed and order.keyring else None
        writer = BackupWriter(bucket, prefix, bar.advance, cipher)
        try:
            if sealed:
                # A cluster of another namespace may have the same name, and its backup the same second.
                writer.claim(layout.INSTANCE_SQL)
            _write_all(writer, moment, order, catalog, names, bytes_per_chunk)
            moment.check()
            manifest = _manifest(writer, moment, order, catalog, names)
            _check_objects(bucket, prefix, manifest)
            if sealed:
                writer.end(manifest)
        except BaseException:
            log("backup-aborted", backup=order.name)
            if sealed:
                writer.give_up()
            raise
    return manifest


BaseNameMap = dict[tuple[str, ...], str]


def _base_names(catalog: list[SchemaInfo]) -> BaseNameMap:
    """Return the base name of every schema, table, view and partition."""
    given, found = BaseNames(), BaseNameMap()
    for schema in catalog:
        found[(schema.name,)] = given.of(schema.name)
        for name in [*(table.name for table in schema.tables), *schema.views]:
            found[(schema.name, name)] = given.of(schema.name, name)
        for table in schema.tables:
            for part in table.partitions:
                found[(schema.name, table.name, part)] = given.of(schema.name, table.name, part)
    return found


def _tasks(catalog: list[SchemaInfo], names: BaseNameMap) -> list[TableTask]:
    """Return the readers' work: every table, or every partition of one."""
    return [
        TableTask(
            TableSource(schema.name, table.name, tuple(table.stored_columns), table.read_order, part),
            names[(schema.name, table.name, part) if part else (schema.name, table.name)],
            rows,
            table.row_bytes,
        )
        for schema in catalog
        for table in schema.tables
        for part, rows in (table.partitions or {"": table.rows}).items()
    ]


def _write_all(
    writer: BackupWriter,
    moment: Snapshot,
    order: DumpOptions,
    catalog: list[SchemaInfo],
    names: BaseNameMap,
    bytes_per_chunk: int,
) -> None:
    work = TaskQueue(_tasks(catalog, names))
    readers = [
        Reader(connection, work, writer, bytes_per_chunk, order.pace, order.pod) for connection in moment.readers
    ]
    with ThreadPoolExecutor(max_workers=len(readers)) as pool:
        running = [pool.submit(reader.run) for reader in readers]
        try:
            _write_definitions(writer, moment, order, catalog, names)
            # A lock that is lost ends the backup now, not after hours.
            while wait(running, LOCK_CHECK_SECONDS).not_done:
                moment.check()
        except BaseException:
            work.stop()
            raise
    errors = [error for each in running if (error := each.exception()) is not None]
    if errors:
        # Those that were stopped say nothing of why.
        raise next((error for error in errors if not isinstance(error, ReaderStopped)), errors[0])


def _write_definitions(
    writer: BackupWriter, moment: Snapshot, order: DumpOptions, catalog: list[SchemaInfo], names: BaseNameMap
) -> None:
    connection = moment.control
    header = ddl_writer.Header(moment.hostname, moment.version.split("-")[0])
    accounts = read_accounts(connection, order.selection)
    writer.put(layout.INSTANCE, _instance(moment, order, catalog, names, accounts))
    for name in (layout.INSTANCE_SQL, layout.POST_SQL):
        writer.put(name, header.of().encode())
    writer.put(layout.USERS_SQL, ddl_writer.users(connection, header, accounts).encode())
    histograms = read_histograms(connection) | order.histograms
    multifile = _has_libraries(catalog)
    with SmallFiles(writer.put) as files:
        for schema in catalog:
            _write_schema(files, connection, header, order, schema, names, histograms, multifile=multifile)


def _has_libraries(catalog: list[SchemaInfo]) -> bool:
    """Tell whether the dump takes the form with several files for each schema, which MySQL Shell reads since 9.3."""
    return any(schema.libraries for schema in catalog)


def _write_schema(
    files: SmallFiles,
    connection: Any,
    header: ddl_writer.Header,
    order: DumpOptions,
    schema: SchemaInfo,
    names: BaseNameMap,
    histograms: Histograms,
    *,
    multifile: bool,
) -> None:
    base, name = names[(schema.name,)], schema.name
    described = layout.Schema(
        schema=name,
        tables=[table.name for table in schema.tables],
        views=schema.views,
        events=schema.events,
        functions=schema.functions,
        procedures=schema.procedures,
        basenames={each: names[(name, each)] for each in [*(t.name for t in schema.tables), *schema.views]},
        libraries=schema.libraries,
        multifile=multifile,
    )
    files.put(f"{base}.json", described.dump())
    enabled = frozenset(event for owner, event in order.enabled_events if owner == name)
    texts = ddl_writer.schema_files(connection, header, schema, enabled, multifile=multifile)
    for end, text in texts.items():
        files.put(f"{base}.{end}", text.encode())
    for table in schema.tables:
        _write_table(files, connection, header, table, names, histograms)
    for view in schema.views:
        base = names[(name, view)]
        files.put(f"{base}.pre.sql", ddl_writer.view_placeholder(connection, header, name, view).encode())
        files.put(f"{base}.sql", ddl_writer.view(connection, header, name, view).encode())


def _write_table(
    files: SmallFiles,
    connection: Any,
    header: ddl_writer.Header,
    table: TableInfo,
    names: BaseNameMap,
    histograms: Histograms,
) -> None:
    schema, name = table.schema, table.name
    base = names[(schema, name)]
    if table.engine.upper() != "INNODB":
        log("table-not-consistent", table=f"{schema}.{name}", engine=table.engine)
    definition = ddl_writer.table(connection, header, schema, name)
    time_zone, mixed = read_time_zone(connection, schema, name, definition)
    described = layout.Table(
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
    )
    files.put(f"{base}.json", described.dump())
    files.put(f"{base}.sql", definition.encode())
    if table.triggers:
        text = ddl_writer.triggers(connection, header, schema, name, table.triggers)
        files.put(f"{base}.triggers.sql", text.encode())


def _instance(
    moment: Snapshot, order: DumpOptions, catalog: list[SchemaInfo], names: BaseNameMap, accounts: list[tuple[str, str]]
) -> bytes:
    plain = moment.version.split("-")[0]
    with_libraries = _has_libraries(catalog) * [
        {
            "id": layout.MULTIFILE,
            "description": "Libraries, events and routines of a schema are in files of their own.",
            "versionRequired": "9.3.0",
        }
    ]
    return layout.dumps(
        {
            "dumper": f"{order.dumper} - for MySQL {plain}",
            "version": layout.VERSION,
            "origin": "dumpInstance",
            "options": {"bytesPerChunk": str(order.bytes_per_chunk), "threads": len(moment.readers)},
            "schemas": [schema.name for schema in catalog],
            "basenames": {schema.name: names[(schema.name,)] for schema in catalog},
            "users": [ddl_writer.account_literal(account) for account in accounts],
            "defaultCharacterSet": "utf8mb4",
            "tzUtc": True,
            "bytesPerChunk": order.bytes_per_chunk,
            "user": moment.user,
            "hostname": moment.hostname,
            "server": moment.hostname,
            "serverVersion": moment.version,
            "binlogFile": moment.binlog_file,
            "binlogPosition": moment.binlog_position,
            "gtidExecuted": moment.gtid_executed,
            "gtidExecutedInconsistent": False,
            "consistent": True,
            "targetVersion": plain,
            "partialRevokes": moment.partial_revokes,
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
            "begin": f"{moment.begin:%Y-%m-%d %H:%M:%S}",
            **({"hasLibraryDdl": True} if with_libraries else {}),
        }
    )


def _manifest(
    writer: BackupWriter, moment: Snapshot, order: DumpOptions, catalog: list[SchemaInfo], names: BaseNameMap
) -> Manifest:
    """Write MySQL Shell's own end mark and return ours."""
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
    made = Manifest(
        name=order.name,
        cluster=order.cluster,
        namespace=order.namespace,
        server=moment.server,
        pod=order.pod,
        server_version=moment.version,
        gtid_executed=moment.gtid_executed,
        begin=moment.begin.isoformat(timespec="seconds"),
        end=end.isoformat(timespec="seconds"),
        tables=rows,
        keyless=[f"{s.name}.{t.name}" for s in catalog for t in s.tables if not t.has_key],
        files=dict(writer.files),
        encryption=writer.cipher.description if writer.cipher else None,
        program=f"tiphys {version('tiphys')}",
        include=order.selection.include,
        exclude=order.selection.exclude,
        omitted=tuple(f"{schema.name}.{view}" for schema in catalog for view in schema.broken_views),
        settings=order.settings or read_settings(moment.control),
    )
    for base in owner:
        made.chunks(base)
    return made


def _check_objects(bucket: Bucket, prefix: str, manifest: Manifest) -> None:
    """Make sure that the bucket holds what was written.

    Raises:
        Temporary: an object is missing or of another size.
    """
    there = bucket.keys(prefix)
    wrong = [name for name, file in manifest.files.items() if there.get(prefix + name) != file.size]
    if wrong:
        raise Temporary(f"The bucket lost or changed {len(wrong)} objects of {manifest.name}, such as {wrong[0]}.")

"""Reads and validates all metadata of a dump, and builds the restore plan before anything is changed."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace

from steps.backups.documents import InvalidDump, loads
from steps.backups.dump_format import layout
from steps.backups.dump_format.coverage import COMPLETE, Coverage
from steps.backups.dump_format.ddl_reader import TableShape, create_table, statements, table_shape
from steps.backups.dump_format.definers import locked_definers
from steps.backups.dump_format.json_types import TYPES_SUFFIX
from steps.backups.dump_format.layout import SUFFIX, chunk_length
from steps.backups.dump_format.manifest import MANIFEST, File, Manifest
from steps.backups.dump_format.source import Source, missing_file, read_all
from steps.backups.dump_format.source_settings import SourceSettings
from steps.clients.mysql.connection import quoted
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS
from steps.cluster.state.restores.scope import Scope
from steps.core.errors import BadParameters, Refused
from steps.core.log import Progress
from steps.core.threads import map_in_threads

CONCURRENCY = 8
"""Number of tables, and also of schemas, whose metadata is read concurrently. Each has several files."""

CAPABILITIES = ("partition_awareness", layout.MULTIFILE)
"""The dump capabilities that Tiphys supports.

MySQL Shell 9.7 defines additional ones for Oracle's cloud and Enterprise services.
"""

NEVER_RESTORED = ("tiphys", *SYSTEM_SCHEMAS)
"""Schemas that are never restored, because they belong to the server, the operator or Tiphys on every cluster."""


@dataclass(frozen=True, slots=True)
class ChunkFile:
    """One file of table rows.

    Attributes:
        data_bytes: Uncompressed size.
        rows: Row count, or None if the dump does not record it.
        sha256: Digest of the file, or None if the dump does not record it.
        types: The file with the types in the rows' JSON documents, or None if there is none.
    """

    file: str
    schema: str
    table: str
    data_bytes: int
    rows: int | None
    sha256: str | None
    types: ChunkFile | None = None
    stored_bytes: int = 0


@dataclass(frozen=True, slots=True)
class TablePlan:
    """The definition, chunks and triggers of one table.

    Attributes:
        masks: For each masked column, the SQL expression that replaces its value before the row is stored.
    """

    meta: layout.Table
    ddl: str
    triggers: str
    shape: TableShape
    chunks: tuple[ChunkFile, ...]
    rows: int | None
    masks: Mapping[str, str] = field(default_factory=dict, kw_only=True)

    @property
    def name(self) -> str:
        return f"{self.meta.schema}.{self.meta.table}"

    @property
    def data_bytes(self) -> int:
        """Uncompressed size of the table's rows."""
        return sum(chunk.data_bytes for chunk in self.chunks)


@dataclass(frozen=True)
class ViewPlan:
    """A view's placeholder SQL (`before`) and its final definition (`ddl`)."""

    name: str
    before: str
    ddl: str


@dataclass(frozen=True)
class SchemaPlan:
    """The objects to restore in one schema.

    Attributes:
        files: Content of the schema's SQL files by name, starting with ``S.sql``.
        partial: Whether only selected tables are restored, without the schema's views, routines and events.
    """

    name: str
    files: Mapping[str, str]
    tables: tuple[TablePlan, ...]
    views: tuple[ViewPlan, ...]
    partial: bool = False

    @property
    def ddl(self) -> str:
        """The SQL that creates the schema and its libraries, events and routines."""
        return "".join(self.files.values())

    def objects(self) -> Iterator[tuple[str, str]]:
        """Yield the kind and the quoted, qualified name of each object to restore."""
        prefix = f"{quoted(self.name)}."
        yield from (("table", prefix + quoted(table.meta.table)) for table in self.tables)
        yield from (("view", prefix + quoted(view.name.removeprefix(f"{self.name}."))) for view in self.views)
        for sql in ("" if self.partial else self.ddl, *(table.triggers for table in self.tables)):
            yield from {(statement.kind, statement.name) for statement in statements(sql) if statement.kind}


@dataclass(frozen=True)
class RestorePlan:
    """The objects to restore from a dump.

    Attributes:
        place: Location of the dump.
        fingerprint: SHA-256 of ``@.json``, which distinguishes different dumps with the same name.
        whole: Whether the entire dump is restored, rather than selected schemas or tables.
        before: SQL to run first.
        after: SQL to run last.
        users: SQL that creates the accounts, or empty if they are not restored.
        settings: Settings of the source server, or empty if they were not recorded.
        cluster_spec: The stored InnoDBCluster of the source, or None.
        coverage: The filters that the dump was made with.
        tablespaces: The general tablespaces of a physical backup. A dump has none.
        json_types: Whether the load restores the types of the values in JSON documents.
        only_definers: Whether `users` has only the locked definers of the selected objects.
        is_masked: Whether this is the plan of a masked copy.
        mask_key: The secret that the masks of the tables use.
    """

    place: str
    fingerprint: str
    instance: layout.Instance
    whole: bool
    schemas: tuple[SchemaPlan, ...]
    before: str
    after: str
    users: str
    settings: SourceSettings = field(default_factory=SourceSettings)
    cluster_spec: object = None
    coverage: Coverage = COMPLETE
    tablespaces: tuple[str, ...] = ()
    json_types: bool = False
    only_definers: bool = False
    is_masked: bool = False
    mask_key: str = field(default="", repr=False)
    has_manifest: bool = False

    @property
    def scope(self) -> Scope:
        return Scope(
            frozenset(schema.name for schema in self.schemas if not schema.partial),
            frozenset((s.name, table.meta.table) for s in self.schemas if s.partial for table in s.tables),
        )

    @property
    def tables(self) -> list[TablePlan]:
        return [table for schema in self.schemas for table in schema.tables]

    @property
    def chunks(self) -> list[ChunkFile]:
        return [chunk for table in self.tables for chunk in table.chunks]

    @property
    def data_bytes(self) -> int:
        """Total uncompressed size of all rows."""
        return sum(chunk.data_bytes for chunk in self.chunks)


class _MetadataReader:
    """Reads a dump's metadata files and validates them against the manifest, if the dump has a manifest."""

    def __init__(self, source: Source) -> None:
        self.source, self.sizes = source, source.files()
        self.chunks = layout.chunks_by_base(self.sizes)
        if layout.INSTANCE not in self.sizes:
            problem = f"has no {layout.INSTANCE}, so it is not a complete dump" if self.sizes else "contains no backup"
            raise InvalidDump(f"{source.place} {problem}. Specify an existing backup.")
        self.manifest = Manifest.parse(read_all(source, MANIFEST)) if MANIFEST in self.sizes else None
        self.encrypted = bool(self.manifest and self.manifest.encryption)
        if self.manifest is None and layout.DONE not in self.sizes:
            raise InvalidDump(
                f"{source.place} has neither {MANIFEST} nor {layout.DONE}, so the backup was never finished. Restore "
                "from a different backup."
            )
        self.done = layout.Done.parse(self.read(layout.DONE)) if layout.DONE in self.sizes else None
        for name, file in (self.manifest.files if self.manifest else {}).items():
            if name not in self.sizes:
                raise missing_file(source.place, name)
            if self.sizes[name] != file.size:
                raise InvalidDump(
                    f"{source.place}{'' if source.place.endswith('/') else '/'}{name} has {self.sizes[name]} bytes, "
                    f"but {MANIFEST} lists {file.size}. The backup is damaged. Restore from a different backup."
                )

    def expected(self, name: str) -> File | None:
        return self.manifest.files.get(name) if self.manifest else None

    def read(self, name: str) -> bytes:
        """Return a file's content after verifying it."""
        if name not in self.sizes:
            raise missing_file(self.source.place, name)
        content = read_all(self.source, name)
        expected = self.expected(name)
        if self.manifest and not expected:
            raise InvalidDump(
                f"{self.source.place} contains the file {name}, which is not listed in {MANIFEST}. Restore from a "
                "different backup."
            )
        # For an encrypted file, the manifest records the hash of the ciphertext, not of the decrypted content.
        # Skip the hash check for an encrypted file. Decryption has already authenticated the file.
        if expected and not self.encrypted and hashlib.sha256(content).hexdigest() != expected.sha256:
            raise InvalidDump(
                f"The SHA-256 of {name} does not match the manifest. The backup is damaged. Restore from a "
                "different backup."
            )
        return content

    def text(self, name: str) -> str:
        try:
            return self.read(name).decode()
        except UnicodeDecodeError as error:
            raise InvalidDump(
                f"{name} is not valid UTF-8 ({error}). The backup is damaged. Restore from a different backup."
            ) from error

    def text_if_there(self, name: str) -> str:
        """Return the content of an SQL file, or an empty string if the dump does not have it."""
        return self.text(name) if name in self.sizes else ""


def read_plan(
    source: Source,
    only: Sequence[str] = (),
    tables: Sequence[tuple[str, str]] = (),
    *,
    users: bool = True,
    definers: bool = False,
) -> RestorePlan:
    """Read a dump's metadata, and verify that all of its files exist and have the right size.

    Args:
        only: Schemas to restore. If this and `tables` are both empty, everything is restored.
        tables: Individual tables to restore, as (schema, table).
        users: Whether to restore accounts and grants. They are never restored with `only` or `tables`.
        definers: Whether `only` and `tables` bring the definers of their objects, as locked accounts.

    Raises:
        InvalidDump: The dump is damaged, incomplete or has a newer format.
        BadParameters: A requested schema or table is not in the dump.
        Refused: The dump requires a capability of a newer MySQL Shell that Tiphys does not support.
    """
    reader = _MetadataReader(source)
    content = reader.read(layout.INSTANCE)
    fingerprint = hashlib.sha256(content).hexdigest()
    instance = layout.Instance.parse(content)
    if _version(instance.version) > _version(layout.VERSION):
        raise InvalidDump(
            f"{source.place} uses dump format {instance.version}, but this version of Tiphys reads only up to "
            f"{layout.VERSION}. Load it with the tool that wrote it, or use a newer version of Tiphys."
        )
    _check_capabilities(source.place, instance)
    loadable = [name for name in instance.schemas if name not in NEVER_RESTORED]
    if unknown := sorted({*only, *(schema for schema, _ in tables)} - set(loadable)):
        raise BadParameters(
            f"The backup has no schema {', '.join(unknown)} to restore. Available schemas: "
            f"{', '.join(sorted(loadable)) or 'none'}"
        )
    chosen = {schema: frozenset(t for s, t in tables if s == schema) for schema, _ in tables if schema not in only}
    names = [name for name in loadable if name in only or name in chosen or not (only or chosen)]
    # Use the number of JSON files as the progress total. It is an upper bound on the number of tables.
    # Reading the metadata is usually quick, so its completion is not logged.
    bar = Progress("backup metadata", sum(file.endswith(".json") for file in reader.sizes), "tables")
    with ThreadPoolExecutor(CONCURRENCY) as pool:

        def read_schema(name: str) -> SchemaPlan:
            return _schema(reader, pool, name, instance.basenames, chosen.get(name), bar)

        schemas = tuple(map_in_threads(read_schema, names, CONCURRENCY))
    plan = RestorePlan(
        place=source.place,
        fingerprint=fingerprint,
        instance=instance,
        whole=not only and not tables,
        schemas=schemas,
        before=reader.text_if_there(layout.INSTANCE_SQL),
        after=reader.text_if_there(layout.POST_SQL),
        users=reader.text_if_there(layout.USERS_SQL) if users and not only and not tables else "",
        settings=reader.manifest.settings if reader.manifest else SourceSettings(),
        cluster_spec=reader.manifest.cluster_spec if reader.manifest else None,
        coverage=Coverage.of(instance.rest, reader.manifest, (item for each in schemas for item in each.objects())),
        json_types=bool(reader.manifest and reader.manifest.json_types),
        has_manifest=reader.manifest is not None,
    )
    if plan.whole or not definers:
        return plan
    return with_locked_definers(plan, reader.text_if_there(layout.USERS_SQL))


def with_locked_definers(plan: RestorePlan, users: str) -> RestorePlan:
    """Return a plan whose only accounts are the definers of its objects. `users` is the SQL of all accounts."""
    definitions = [table.triggers for table in plan.tables]
    definitions += [view.ddl for schema in plan.schemas for view in schema.views]
    definitions += [schema.ddl for schema in plan.schemas if not schema.partial]
    return replace(plan, users=locked_definers(users, definitions), only_definers=True)


def _check_capabilities(place: str, instance: layout.Instance) -> None:
    """Refuse a dump that requires an unsupported capability, because part of it would be skipped silently."""
    for capability in instance.rest.get("capabilities") or []:
        if (name := str(capability.get("id"))) not in CAPABILITIES:
            raise Refused(
                f"{place} requires the capability {name} ({str(capability.get('description', '')).rstrip('.')}), which "
                "Tiphys does not support. Nothing was changed. Load the dump with MySQL Shell "
                f"{capability.get('versionRequired', '')} or newer, or with a newer version of Tiphys."
            )


def _version(text: str) -> tuple[int, ...]:
    try:
        return tuple(int(part) for part in text.split("."))
    except ValueError:
        raise InvalidDump(f"{layout.INSTANCE} contains the invalid version {text!r}") from None


def _schema(
    reader: _MetadataReader,
    pool: ThreadPoolExecutor,
    name: str,
    basenames: Mapping[str, str],
    chosen: frozenset[str] | None,
    bar: Progress,
) -> SchemaPlan:
    base = basenames.get(name, layout.escape(name))
    metadata = layout.Schema.parse(f"{base}.json", reader.read(f"{base}.json"))
    if chosen is not None and (unknown := sorted(chosen - set(metadata.tables))):
        view_names = [missing for missing in unknown if missing in metadata.views]
        raise BadParameters(
            f"The backup has no table {', '.join(f'{name}.{missing}' for missing in unknown)}"
            + (f" ({', '.join(view_names)}: views can only be restored with their whole schema)" if view_names else "")
            + f". Schema {name} has these tables: {', '.join(sorted(metadata.tables)[:50]) or 'none'}"
        )

    def base_of(item: str) -> str:
        return metadata.basenames.get(item, f"{base}@{layout.escape(item)}")

    selected = [table for table in metadata.tables if chosen is None or table in chosen]
    tables = []
    for table_plan in pool.map(lambda table: _table(reader, table, base_of(table)), selected):
        tables.append(table_plan)
        bar.advance(1)
    if chosen is not None:
        return SchemaPlan(name, {f"{base}.sql": reader.text(f"{base}.sql")}, tuple(tables), (), partial=True)
    views = pool.map(
        lambda view: ViewPlan(
            f"{name}.{view}", reader.text(f"{base_of(view)}.pre.sql"), reader.text(f"{base_of(view)}.sql")
        ),
        metadata.views,
    )
    files = {file: reader.text(file) for file in (f"{base}.{end}" for end in ("sql", *metadata.beside))}
    return SchemaPlan(name, files, tuple(tables), tuple(views))


def _table(reader: _MetadataReader, name: str, base: str) -> TablePlan:
    content = reader.read(f"{base}.json")
    meta = layout.Table.parse(f"{base}.json", content)
    ddl = reader.text(f"{base}.sql")
    created = create_table(ddl)
    if meta.table != name or created is None:
        raise InvalidDump(f"{base}.json and {base}.sql do not describe the table {name}. The backup is damaged.")
    bases = [meta.basenames.get(p, f"{base}@{layout.escape(p)}") for p in meta.partitions] or [base]
    has_rows = loads(f"{base}.json", content).get("includesData", True)
    chunks = (
        [_chunk(reader, meta, file) for chunk_base in bases for file in _files(reader, chunk_base)] if has_rows else []
    )
    row_counts = reader.manifest.tables if reader.manifest else reader.done.table_rows if reader.done else {}
    rows = row_counts.get(meta.schema, {}).get(name) if has_rows else 0
    triggers = reader.text(f"{base}.triggers.sql") if meta.triggers else ""
    return TablePlan(meta, ddl, triggers, table_shape(created), tuple(chunks), rows)


def _files(reader: _MetadataReader, base: str) -> list[str]:
    """Return the chunk files of a table or partition. Raise `InvalidDump` if any are missing."""
    if (single := f"{base}.{layout.EXTENSION}") in reader.sizes:
        return [single]
    chunks = reader.chunks.get(base, [])
    if not layout.is_whole(chunks):
        present = ", ".join(chunks[:8]) or "none"
        raise InvalidDump(
            f"{reader.source.place}: chunks of {base} are missing (found: {present}). Restore from a different backup."
        )
    return chunks


def _chunk(reader: _MetadataReader, meta: layout.Table, file: str) -> ChunkFile:
    expected, stored = reader.expected(file), reader.sizes[file]
    if reader.manifest is not None:
        if expected is None or expected.data_bytes is None:
            raise InvalidDump(
                f"{MANIFEST} has no complete entry for {file}. The backup is damaged. Restore from a different backup."
            )
        sha256 = None if reader.encrypted else expected.sha256
        types = _chunk(reader, meta, file + TYPES_SUFFIX) if reader.expected(file + TYPES_SUFFIX) else None
        return ChunkFile(file, meta.schema, meta.table, expected.data_bytes, expected.rows, sha256, types, stored)
    length = reader.done.chunk_bytes.get(file) if reader.done else None
    if length is None:
        index = file + SUFFIX
        length = chunk_length(index, reader.read(index))
    return ChunkFile(file, meta.schema, meta.table, length, None, None, stored_bytes=stored)

"""The file names and JSON documents of a backup. This module does no I/O.

Backups use MySQL Shell's dump format 2.0.1, so MySQL Shell and Oracle's operator can load them, and Tiphys can load
their dumps. Tiphys adds its own ``tiphys.json`` (see :mod:`steps.backups.dump_format.manifest`).

=========================  =====================================================================
``@.json``                 Format version, schemas, users and GTID set (:class:`Instance`)
``@.sql``, ``@.post.sql``  SQL to run before and after everything else
``@.users.sql``            Accounts and grants
``S.json``, ``S.sql``      A schema with its events and routines (:class:`Schema`)
``S.libraries.sql``        Libraries. Events and routines then move to ``S.events.sql`` and ``S.routines.sql``
``S@T.json``, ``S@T.sql``  A table (:class:`Table`)
``S@T.triggers.sql``       The table's triggers, if it has any
``S@V.pre.sql``            A placeholder for a view, with the same column names
``S@V.sql``                The view's definition
``S@T@N.tsv.zst``          Chunk N of a table's rows. The last one is ``S@T@@N.tsv.zst``
``S@T@P@N.tsv.zst``        Chunk N of partition P
``….tsv.zst.idx``          The chunk's uncompressed length, in dumps of MySQL Shell and of Tiphys before 0.11
``….tsv.zst.types``        The types in the chunk's JSON documents, if it needs them (see `json_types`)
``@.done.json``            MySQL Shell's completion marker, with row and byte counts (:class:`Done`)
=========================  =====================================================================

An ``.idx`` file has 8-byte big-endian offsets into the uncompressed rows, and the last is the chunk's length. MySQL
Shell 8.4 and later read it only if ``@.done.json`` is missing.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from steps.backups.documents import InvalidDump, dumps, loads
from steps.clients.s3.folders import FOLDER

VERSION = "2.0.1"
"""The dump format version that Tiphys writes. It also reads other dumps of this major version."""

INSTANCE, INSTANCE_SQL, POST_SQL, USERS_SQL, DONE = "@.json", "@.sql", "@.post.sql", "@.users.sql", "@.done.json"
EXTENSION = "tsv.zst"

MULTIFILE = "multifile_schema_ddl"
"""The MySQL Shell capability that a loader needs to read a dump with stored libraries.

See ``modules/util/dump/capability.cc`` in MySQL Shell 9.3.
"""
SEPARATE_FILES = ("libraries", "events", "routines")
"""Object types that a multifile dump stores outside a schema's main SQL file, in creation order."""

_PLAIN = re.compile(r"[A-Za-z0-9._~-]")
_CHUNK = re.compile(r"(?P<base>.+?)@(?P<last>@?)(?P<number>\d+)\.tsv\.zst")

MAX_BASENAME_BYTES = 225
"""Maximum length of a file name stem. File-based S3 servers limit the full file name, with its suffix, to 255 bytes."""

_RESERVED_SUFFIXES = (".pre", ".triggers", *(f".{kind}" for kind in SEPARATE_FILES))
"""Suffixes that an object's base name (file name stem) must not end with.

For example, the SQL file of a table named ``t.triggers`` would collide with the triggers file of table ``t``.
"""

ENTRY = 8
"""Size of an index entry in bytes."""

SUFFIX = ".idx"
"""Suffix that is appended to a chunk's file name to name its index."""


@dataclass(frozen=True)
class Chunk:
    """The parts of a chunk's file name: the base name, the chunk number, and whether it is the last chunk."""

    base: str
    number: int
    last: bool

    @property
    def file(self) -> str:
        return f"{self.base}@{'@' if self.last else ''}{self.number}.{EXTENSION}"


def backup_prefix(backup: str) -> str:
    """Return the key prefix of a backup's objects, including the trailing slash."""
    return f"{FOLDER}/{backup}/"


def escape(name: str) -> str:
    """Escape a schema, table or partition name for use in a file name.

    ASCII letters, digits, ``- . _ ~`` and non-ASCII characters are kept. Other characters become ``%XX``.
    """
    return "".join(c if ord(c) > 127 or _PLAIN.match(c) else f"%{ord(c):02X}" for c in name)


def parse_chunk_name(file: str) -> Chunk | None:
    """Parse a chunk's file name. Return None for any other file."""
    match = _CHUNK.fullmatch(file)
    return Chunk(match["base"], int(match["number"]), bool(match["last"])) if match else None


def chunks_by_base(files: Iterable[str]) -> dict[str, list[str]]:
    """Group the chunk files of a dump by the base name of their table or partition, in chunk order."""
    by_base: dict[str, list[tuple[int, str]]] = {}
    for file in files:
        if chunk := parse_chunk_name(file):
            by_base.setdefault(chunk.base, []).append((chunk.number, file))
    return {base: [file for _, file in sorted(chunks)] for base, chunks in by_base.items()}


def is_whole(chunks: Sequence[str]) -> bool:
    """Return whether the sorted chunk files of a table or partition form a complete sequence."""
    parsed = [chunk for file in chunks if (chunk := parse_chunk_name(file))]
    expected = [(number, number == len(parsed) - 1) for number in range(len(parsed))]
    return bool(parsed) and [(chunk.number, chunk.last) for chunk in parsed] == expected


def _required(document: Mapping[str, Any], key: str, kind: type | tuple[type, ...], file: str) -> Any:
    value = document.get(key)
    if not isinstance(value, kind):
        raise InvalidDump(f"{file}: {key} is {value!r:.60}. The backup is damaged or has an unsupported format.")
    return value


@dataclass(frozen=True)
class Instance:
    """The content of ``@.json``, which describes the whole dump.

    Attributes:
        basenames: Base name of each schema.
        users: Accounts, as ``'user'@'host'``.
        gtid_executed: GTID set of the dump's snapshot.
        begin: Start time in UTC, as ``YYYY-MM-DD hh:mm:ss``.
        rest: The full JSON document, for access to other fields.
    """

    schemas: list[str]
    basenames: dict[str, str]
    users: list[str]
    server_version: str
    gtid_executed: str
    begin: str
    version: str = VERSION
    rest: dict[str, Any] = field(default_factory=dict)

    @classmethod
    def parse(cls, content: bytes) -> Instance:
        """Parse ``@.json``. Raise `InvalidDump` if it is damaged or has an unsupported version."""
        document = loads(INSTANCE, content)
        version = str(_required(document, "version", str, INSTANCE))
        if version.split(".")[0] not in ("1", "2"):
            raise InvalidDump(
                f"The dump has format version {version}, but Tiphys reads only versions 1 and 2. Use a newer "
                "version of Tiphys."
            )
        schemas = _required(document, "schemas", list, INSTANCE)
        return cls(
            schemas=[str(name) for name in schemas],
            basenames=dict(document.get("basenames") or {name: escape(name) for name in schemas}),
            users=list(document.get("users") or []),
            server_version=str(document.get("serverVersion") or ""),
            gtid_executed=str(document.get("gtidExecuted") or ""),
            begin=str(document.get("begin") or ""),
            version=version,
            rest=document,
        )


_DIALECT: Mapping[str, Any] = {
    "fieldsTerminatedBy": "\t",
    "fieldsEnclosedBy": "",
    "fieldsOptionallyEnclosed": False,
    "fieldsEscapedBy": "\\",
    "linesTerminatedBy": "\n",
}
"""The LOAD DATA field and line options with which Tiphys writes rows."""


@dataclass(frozen=True)
class Schema:
    """The content of ``S.json``, which lists the objects in one schema."""

    schema: str
    tables: list[str]
    views: list[str]
    events: list[str]
    functions: list[str]
    procedures: list[str]
    basenames: dict[str, str]
    """Base name (file name stem) of each table and view."""
    libraries: list[str] = field(default_factory=list)
    multifile: bool = False
    """Whether libraries, events and routines are stored in separate files instead of in ``S.sql``."""

    @property
    def beside(self) -> list[str]:
        """File name suffixes of the schema's additional SQL files, which hold libraries, events and routines."""
        objects = {"libraries": self.libraries, "events": self.events, "routines": self.functions + self.procedures}
        return [f"{kind}.sql" for kind in SEPARATE_FILES if self.multifile and objects[kind]]

    @classmethod
    def parse(cls, file: str, content: bytes) -> Schema:
        """Parse ``S.json``. Raise `InvalidDump` if it is damaged."""
        document = loads(file, content)
        schema = str(_required(document, "schema", str, file))
        tables, views = _required(document, "tables", list, file), list(document.get("views") or [])
        names = document.get("basenames") or {name: f"{escape(schema)}@{escape(name)}" for name in [*tables, *views]}
        lists = {key: list(document.get(key) or []) for key in ("events", "functions", "procedures", "libraries")}
        multifile = bool(document.get("multifileDdl", False))
        return cls(schema, list(tables), views, basenames=dict(names), multifile=multifile, **lists)

    def dump(self) -> bytes:
        document: dict[str, Any] = {
            "schema": self.schema,
            "includesDdl": True,
            "includesViewsDdl": True,
            "includesData": True,
            "tables": self.tables,
        }
        for key in ("views", "events", "functions", "procedures", "libraries"):
            if values := getattr(self, key):
                document[key] = values
        if self.multifile:
            document["multifileDdl"] = True
        return dumps({**document, "basenames": self.basenames})


@dataclass(frozen=True, order=True)
class Histogram:
    """A column's histogram settings: the maximum number of buckets, and whether ANALYZE TABLE updates it.

    MySQL Shell records only the column and the bucket count (``Dumper::write_table_metadata`` in
    ``modules/util/dump/dumper.cc``).
    """

    column: str
    buckets: int
    auto_update: bool = False

    def __str__(self) -> str:
        return f"{self.column} ({self.buckets} buckets{', auto update' if self.auto_update else ''})"


@dataclass(frozen=True, slots=True)
class Table:
    """The content of ``S@T.json``, which describes how one table's rows are stored.

    Attributes:
        columns: Column names in field order, excluding generated columns.
        decode: SQL function that decodes each encoded column: ``FROM_BASE64`` or ``UNHEX``.
        key: Primary key columns, or empty if there is no primary key.
        partitions: Partition names. An unpartitioned table has a single sequence of chunks.
        basenames: Base name of each partition.
        charset: Character set of the rows.
        dialect: LOAD DATA options for fields and lines.
        time_zone: Time zone in which the stored generated columns were computed. It is empty if no value depends on the
            time zone, or if this was not checked.
        mixed_columns: Stored generated columns that were computed in more than one time zone.
    """

    schema: str
    table: str
    columns: list[str]
    decode: dict[str, str] = field(default_factory=dict)
    triggers: list[str] = field(default_factory=list)
    key: list[str] = field(default_factory=list)
    partitions: list[str] = field(default_factory=list)
    basenames: dict[str, str] = field(default_factory=dict)
    charset: str = "utf8mb4"
    dialect: Mapping[str, Any] = field(default_factory=lambda: _DIALECT)
    histograms: list[Histogram] = field(default_factory=list)
    time_zone: str = ""
    mixed_columns: list[str] = field(default_factory=list)
    has_rows: bool = True

    @classmethod
    def parse(cls, file: str, content: bytes) -> Table:
        """Parse ``S@T.json``. Raise `InvalidDump` if it is damaged or the row format is not supported."""
        document = loads(file, content)
        options = _required(document, "options", dict, file)
        dialect = {key: options[key] for key in options if key.startswith(("fields", "lines"))}
        if document.get("includesData", True) and document.get("extension", EXTENSION) != EXTENSION:
            raise InvalidDump(
                f"{file}: rows are stored as .{document.get('extension')} files, but only .{EXTENSION} is supported."
            )
        return cls(
            schema=str(_required(options, "schema", str, file)),
            table=str(_required(options, "table", str, file)),
            columns=list(_required(options, "columns", list, file)),
            decode=dict(options.get("decodeColumns") or {}),
            triggers=list(document.get("triggers") or []),
            key=list(document.get("primaryIndex") or []),
            partitions=list(document.get("partitions") or []),
            basenames=dict(document.get("basenames") or {}),
            charset=str(options.get("defaultCharacterSet") or "utf8mb4"),
            # Reuse the default `_DIALECT` dict to save memory, because a dump may have tens of thousands of tables.
            dialect=_DIALECT if dialect == _DIALECT else dialect,
            histograms=[
                Histogram(str(item["column"]), int(item["buckets"]), bool(item.get("autoUpdate", False)))
                for item in document.get("histograms") or []
            ],
            time_zone=str(document.get("timeZone") or ""),
            mixed_columns=[str(name) for name in document.get("mixedTimeZones") or []],
        )

    def dump(self) -> bytes:
        options: dict[str, Any] = {"schema": self.schema, "table": self.table, "columns": self.columns}
        if self.decode:
            options["decodeColumns"] = self.decode
        histograms = [
            {"column": item.column, "buckets": item.buckets, **({"autoUpdate": True} if item.auto_update else {})}
            for item in self.histograms
        ]
        return dumps(
            {
                "options": {**options, "defaultCharacterSet": self.charset, **self.dialect},
                "triggers": self.triggers,
                **({"histograms": histograms} if histograms else {}),
                **({"timeZone": self.time_zone} if self.time_zone else {}),
                **({"mixedTimeZones": self.mixed_columns} if self.mixed_columns else {}),
                "includesData": self.has_rows,
                "includesDdl": True,
                "extension": EXTENSION,
                "chunking": True,
                "compression": "zstd",
                "primaryIndex": self.key,
                "partitions": self.partitions,
                "basenames": self.basenames,
            }
        )


@dataclass(frozen=True)
class Done:
    """The content of ``@.done.json``, MySQL Shell's completion marker.

    Attributes:
        end: End time, in the same format as `Instance.begin`.
        table_bytes: Uncompressed data size, by schema and table.
        table_rows: Row count, by schema and table.
        chunk_bytes: Uncompressed size, by chunk file name.
    """

    end: str
    table_bytes: dict[str, dict[str, int]]
    table_rows: dict[str, dict[str, int]]
    chunk_bytes: dict[str, int]

    @classmethod
    def parse(cls, content: bytes) -> Done:
        """Parse ``@.done.json``. Raise `InvalidDump` if it is damaged."""
        document = loads(DONE, content)
        return cls(
            end=str(_required(document, "end", str, DONE)),
            table_bytes=_required(document, "tableDataBytes", dict, DONE),
            table_rows=dict(document.get("tableRows") or {}),
            chunk_bytes=_required(document, "chunkFileBytes", dict, DONE),
        )

    def dump(self) -> bytes:
        return dumps(
            {
                "end": self.end,
                "dataBytes": sum(sum(tables.values()) for tables in self.table_bytes.values()),
                "tableDataBytes": self.table_bytes,
                "tableRows": self.table_rows,
                "chunkFileBytes": self.chunk_bytes,
            }
        )


class BaseNames:
    """Assigns each object a unique, escaped base name (file name stem) of at most `MAX_BASENAME_BYTES`."""

    def __init__(self) -> None:
        # Reserve "tiphys", because a schema with this base name would overwrite the manifest, tiphys.json.
        self._used: set[str] = {"tiphys"}
        self._counter = 0

    def of(self, *names: str) -> str:
        """Return the file name stem of a schema, a table (schema, table) or a partition (schema, table, partition)."""
        base = "@".join(escape(name) for name in names)
        # Compare file names in lower case, because names that differ only in case collide on some file systems.
        while (
            len(base.encode()) > MAX_BASENAME_BYTES
            or base.lower() in self._used
            or base.lower().endswith(_RESERVED_SUFFIXES)
        ):
            number = str(self._counter)
            self._counter += 1
            base = base.encode()[: MAX_BASENAME_BYTES - len(number)].decode(errors="ignore") + number
        self._used.add(base.lower())
        return base


def chunk_length(file: str, index: bytes) -> int:
    """Return a chunk's uncompressed length, which is the last entry of its index file.

    `index` may be just the tail of the file. Raise InvalidDump if its length is invalid.
    """
    if not index or len(index) % ENTRY:
        raise InvalidDump(f"{file} has {len(index)} bytes, expected a multiple of {ENTRY}. The dump is damaged.")
    return int.from_bytes(index[-ENTRY:], "big")

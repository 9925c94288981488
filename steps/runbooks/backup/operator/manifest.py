"""Verifies an operator dump by reading every object, then writes the ``tiphys.json`` that makes it a backup."""

import hashlib
import re
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime
from importlib.metadata import version
from typing import IO, Any, cast

import zstandard

from steps.backups.documents import InvalidDump
from steps.backups.dump_format import layout
from steps.backups.dump_format.excluded_accounts import without_hashes
from steps.backups.dump_format.freshness import Freshness
from steps.backups.dump_format.layout import ENTRY, SUFFIX, chunk_length
from steps.backups.dump_format.limits import inexact_accounts, inexact_columns
from steps.backups.dump_format.manifest import MANIFEST, File, Manifest
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.dump_format.source import S3Source, Source, Stream, read_all
from steps.backups.dump_format.source_settings import SourceSettings
from steps.clients.kube.installation import installation_id
from steps.clients.mysql.connection import quoted
from steps.clients.s3.bucket import Bucket
from steps.core.log import log, progress
from steps.core.timestamps import require_time
from steps.runbooks.backup.catch_up import CatchUp

READ_BYTES = 1024 * 1024

_CLAUSES = {"ENABLED": "ENABLE", "DISABLED": "DISABLE"}
_ON_REPLICA = r" ON COMPLETION( NOT)? PRESERVE DISABLE ON (?:REPLICA|SLAVE)\b"


@dataclass(frozen=True)
class Origin:
    """Information about a dump's source that its files do not contain.

    Attributes:
        pod: Pod of the source server, or empty if it is unknown.
        server: UUID of the source server, or empty if it is unknown.
        events: Status of each event on the primary, such as ENABLED, by (schema, name).
        include: Schemas that the dump was limited to, or empty for all.
        exclude: Schemas and tables that were excluded.
        settings: The primary's settings.
        cluster_spec: The InnoDBCluster to store in the manifest, without secrets.
        second_passwords: The application's accounts that have a secondary password.
    """

    cluster: str
    namespace: str
    pod: str = ""
    server: str = ""
    events: Mapping[tuple[str, str], str] = field(default_factory=dict)
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    settings: SourceSettings = field(default_factory=SourceSettings)
    cluster_spec: dict[str, Any] | None = None
    second_passwords: frozenset[tuple[str, str]] = frozenset()
    catch_up: CatchUp | None = None
    excluded_accounts: frozenset[str] = frozenset()


def write_manifest(bucket: Bucket, name: str, origin: Origin, *, parallel: int = 4) -> Manifest:
    """Verify a complete MySQL Shell dump and write its ``tiphys.json``, which makes it a backup.

    Args:
        name: Name of the backup's folder.

    Raises:
        InvalidDump: Files are missing, damaged or inconsistent with each other.
        Temporary: S3 is unavailable.
    """
    source = S3Source(bucket, layout.backup_prefix(name))
    plan = read_plan(source)
    users, withheld = without_hashes(plan.users, origin.excluded_accounts)
    if withheld:
        bucket.put(source.prefix + layout.USERS_SQL, users.encode())
    correct_event_status(bucket, source, plan, origin.events)
    sizes = {file: size for file, size in source.files().items() if file != MANIFEST}
    if plan.instance.rest.get("consistent") is False:
        raise InvalidDump(f"{source.place} is not a consistent dump. Its tables were read at different points in time.")
    done = layout.Done.parse(read_all(source, layout.DONE))
    with progress(f"verify {name}", sum(sizes.values()), "bytes") as bar, ThreadPoolExecutor(parallel) as pool:
        # Start with the largest files, so that the threads finish at about the same time.
        order = sorted(sizes, key=lambda file: sizes[file], reverse=True)
        files: dict[str, File] = {}
        lengths: dict[str, int] = {}
        results = pool.map(lambda filename: read_back(source, filename, sizes[filename]), order)
        for file, (entry, tail) in zip(order, results, strict=True):
            files[file] = entry
            if file.endswith(SUFFIX):
                lengths[file.removesuffix(SUFFIX)] = chunk_length(file, tail)
            bar.advance(entry.size)
    tables = check_dump(source, plan, done, files, lengths)
    columns = (each for table in plan.tables for each in inexact_columns(table.name, table.ddl, json_types=False))
    gtids = plan.instance.gtid_executed.replace("\n", "")
    begin = _time(plan.instance.begin)
    freshness = origin.catch_up.freshness(origin.pod, gtids, require_time(begin)) if origin.catch_up else Freshness()
    manifest = Manifest(
        name=name,
        cluster=origin.cluster,
        namespace=origin.namespace,
        server=origin.server,
        pod=origin.pod,
        server_version=plan.instance.server_version,
        gtid_executed=gtids,
        begin=begin,
        end=_time(done.end),
        tables=tables,
        keyless=[table.name for table in plan.tables if not table.shape.has_key],
        files=files,
        method="operator",
        program=f"tiphys {version('tiphys')}",
        include=origin.include,
        exclude=origin.exclude,
        settings=origin.settings,
        cluster_spec=origin.cluster_spec,
        owner=installation_id(),
        inexact=(*withheld, *inexact_accounts(origin.second_passwords), *columns),
        complete_until=freshness.complete_until,
        behind=freshness.behind,
    )
    bucket.put(layout.backup_prefix(name) + MANIFEST, manifest.dump())
    log("dump-verified", backup=name, files=len(files), bytes=manifest.size, rows=manifest.rows)
    return manifest


def correct_event_status(
    bucket: Bucket, source: S3Source, plan: RestorePlan, events: Mapping[tuple[str, str], str]
) -> None:
    """Rewrite each event's status in the dump to match the primary.

    A secondary shows all events as disabled on the replica, and MySQL Shell dumps them that way. Without this
    correction, they would be disabled after a restore with any tool.
    """
    for schema in plan.schemas:
        for file, written in schema.files.items():
            text = written
            for (owner, name), status in events.items():
                if owner == schema.name and status in _CLAUSES:
                    text = replace_event_status(text, f"{quoted(owner)}.{quoted(name)}", _CLAUSES[status])
            if text != written:
                bucket.put(source.prefix + file, text.encode())
                log("event-status-corrected", schema=schema.name, reason="the dump was taken from a secondary")


def replace_event_status(text: str, event: str, clause: str) -> str:
    """Return a schema's SQL with one event's DISABLE ON REPLICA clause replaced, if the event has that clause.

    Args:
        text: Content of ``S.sql``.
        event: Quoted schema and name of the event.
        clause: ENABLE or DISABLE.
    """
    before, begin, rest = text.partition(f"-- begin event {event}\n")
    block, end, after = rest.partition(f"-- end event {event}\n")
    # Replace only the first DISABLE ON REPLICA clause. Later matches would be in the event's comment or body.
    block = re.sub(_ON_REPLICA, rf" ON COMPLETION\1 PRESERVE {clause}", block, count=1)
    return before + begin + block + end + after


class _HashingStream:
    """A stream wrapper that records the number of bytes read, their SHA-256 and the last few bytes."""

    def __init__(self, stream: Stream) -> None:
        self._stream, self.sha256 = stream, hashlib.sha256()
        self.seen, self.end = 0, b""

    def read(self, size: int = READ_BYTES, /) -> bytes:
        piece = self._stream.read(size)
        self.sha256.update(piece)
        self.seen += len(piece)
        self.end = (self.end + piece[-ENTRY:])[-ENTRY:]
        return piece


def read_back(source: Source, name: str, size: int) -> tuple[File, bytes]:
    """Read an object, and return its manifest entry and its last 8 bytes.

    In an ``.idx`` file, those bytes are the chunk's uncompressed length. For a chunk, the manifest entry also describes
    the decompressed rows.

    Raises:
        InvalidDump: The object is not a valid chunk, or its size differs from the listing.
    """
    is_chunk = name.endswith(f".{layout.EXTENSION}")
    data_hash = hashlib.sha256()
    length = rows = 0
    last = b"\n"
    stream = source.open(name)
    stored = _HashingStream(stream)
    try:
        if is_chunk:
            # Limit the decompressed size, because a few compressed bytes can expand to gigabytes.
            decompressor = zstandard.ZstdDecompressor(max_window_size=1 << 27)
            reader = decompressor.stream_reader(cast(IO[bytes], stored), read_across_frames=True, closefd=False)
            while text := reader.read(READ_BYTES):
                data_hash.update(text)
                length += len(text)
                # Newlines in values are escaped, so every newline ends a row.
                rows += text.count(b"\n")
                last = text[-1:]
        while stored.read(READ_BYTES):
            pass
    except zstandard.ZstdError as error:
        raise InvalidDump(f"{source.place}{name} cannot be decompressed after {stored.seen} bytes: {error}.") from error
    finally:
        stream.close()
    bytes_read, stored_hash, end = stored.seen, stored.sha256, stored.end
    if bytes_read != size:
        raise InvalidDump(
            f"Read {bytes_read} bytes from {source.place}{name}, expected {size}. The object is being modified or is "
            "damaged."
        )
    if not is_chunk:
        return File(bytes_read, stored_hash.hexdigest()), end
    if last != b"\n":
        raise InvalidDump(f"{source.place}{name} ends in the middle of a row. The dump is damaged.")
    return File(bytes_read, stored_hash.hexdigest(), rows, length, data_hash.hexdigest()), end


def check_dump(
    source: Source, plan: RestorePlan, done: layout.Done, files: Mapping[str, File], lengths: Mapping[str, int]
) -> dict[str, dict[str, int]]:
    """Compare the files that were read with the dump's metadata, and return the row count of each table.

    Args:
        lengths: Uncompressed length of each chunk according to its index.

    Raises:
        InvalidDump: A size or row count differs from the metadata.
    """
    mismatches = []
    for chunk in plan.chunks:
        entry = files[chunk.file]
        for reported in (chunk.data_bytes, done.chunk_bytes.get(chunk.file), lengths.get(chunk.file)):
            if reported is not None and reported != entry.data_bytes:
                mismatches.append(
                    f"{chunk.file} contains {entry.data_bytes} bytes of rows, but the metadata reports {reported}"
                )
                break
    tables: dict[str, dict[str, int]] = {}
    for table in plan.tables:
        rows = sum(files[chunk.file].rows or 0 for chunk in table.chunks)
        tables.setdefault(table.meta.schema, {})[table.meta.table] = rows
        reported = done.table_rows.get(table.meta.schema, {}).get(table.meta.table)
        if reported is not None and reported != rows:
            mismatches.append(f"{table.name} has {rows} rows, but the metadata reports {reported}")
    if mismatches:
        raise InvalidDump(
            f"{source.place} is damaged: {'; '.join(mismatches[:5])}{' ...' if len(mismatches) > 5 else ''}. "
            "Run the backup again."
        )
    return {**{schema.name: {} for schema in plan.schemas}, **tables}


def _time(text: str) -> str:
    """Convert a dump's timestamp to ISO 8601, assuming UTC because the operator's pods run in UTC."""
    try:
        return datetime.strptime(text, "%Y-%m-%d %H:%M:%S").replace(tzinfo=UTC).isoformat(timespec="seconds")
    except ValueError:
        raise InvalidDump(
            f"The dump contains the invalid timestamp {text!r:.60}; expected YYYY-MM-DD hh:mm:ss."
        ) from None

"""``tiphys.json``, the manifest of a backup. It is written last, and a backup without it is incomplete."""

import io
import json
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import Any, NamedTuple

from steps.backups.documents import InvalidDump, dumps, loads
from steps.backups.dump_format import freshness
from steps.backups.dump_format.layout import backup_prefix, chunks_by_base, is_whole
from steps.backups.dump_format.owner import owner_fields, parse_owner
from steps.backups.dump_format.source_settings import SourceSettings
from steps.core.documents import lookup
from steps.core.errors import Refused
from steps.core.timestamps import require_time

MANIFEST = "tiphys.json"
LIBRARIES_FORMAT, PACKED_FORMAT = 2, 5
FORMATS = (1, LIBRARIES_FORMAT, PACKED_FORMAT)
"""The manifest formats of a dump. Each dump has the lowest that fits it.

A reader of format 1 would restore a dump that has libraries without its routines and events.
"""
KNOWN_FORMATS = f"dumps of the formats {', '.join(map(str, FORMATS[:-1]))} and {FORMATS[-1]}"
PHYSICAL, PHYSICAL_FORMAT = "physical", 3
"""The `method` and `format` values in the manifest of a physical backup.

Tiphys releases that predate physical backups list this format as unreadable, so they never delete such a backup.
"""
DIFFERENTIAL_FORMAT = 4
"""The `format` of a differential backup and also of its base, so that earlier releases delete neither."""
MASKED = "masked"
"""The field of the stored spec that names the rules of a masked cluster. It is repeated among the leading fields."""


class NotADump(Refused):
    """An operation that needs a dump was given a physical backup."""

    def __init__(self, name: object) -> None:
        super().__init__(
            f"{name} is a physical backup, but this operation needs a dump. Choose a backup that was made with "
            "method=tiphys, restore all of this one into a new cluster with create=true, copy tables from it with "
            "recover-table, or turn it into a data directory with `step unpack-backup`."
        )


class Position(NamedTuple):
    """The place of a file in a pack (see :mod:`steps.backups.dump_format.packs`)."""

    pack: str
    offset: int


@dataclass(frozen=True, slots=True)
class File:
    """The manifest entry for one file of a backup. The fields from `rows` to `data_blake3` are set only for chunks.

    Attributes:
        size: Size of the stored object, in bytes.
        sha256: Hex digest of the stored object.
        rows: Number of rows.
        data_bytes: Uncompressed size.
        data_sha256: Hex digest of the uncompressed rows, if it was recorded.
        keys: Primary key range (see `KeyRange` in `dump_format.key_ranges`). It is None if the table has no
            primary key or another tool wrote the chunk.
        data_blake3: Hex digest of the uncompressed rows, if it was recorded instead of `data_sha256`.
        position: Where the file is, if it has no object of its own.
    """

    size: int
    sha256: str
    rows: int | None = None
    data_bytes: int | None = None
    data_sha256: str | None = None
    keys: dict[str, Any] | None = None
    data_blake3: str | None = None
    position: Position | None = None

    @property
    def is_comparable(self) -> bool:
        """Whether the chunk's rows can be compared with those of a table."""
        return bool(self.data_sha256 or self.data_blake3) and self.keys is not None


@dataclass(frozen=True)
class BaseReference:
    """The base of a differential. `mac` authenticates the base's manifest, and so identifies its content."""

    name: str
    mac: str
    size: int

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> BaseReference | None:
        """Read it from the leading fields of a manifest."""
        base = document.get("base")
        return cls(str(base["name"]), str(base["mac"]), int(base["bytes"])) if base else None

    def matches(self, encryption: Mapping[str, Any] | None) -> bool:
        """Return whether the backup with these encryption parameters is the base, and not another of its name."""
        return (encryption or {}).get("mac") == self.mac

    def to_json(self) -> dict[str, Any]:
        return {"name": self.name, "mac": self.mac, "bytes": self.size}


@dataclass(frozen=True)
class Manifest:
    """The content of ``tiphys.json``.

    Attributes:
        name: Name of the backup and of its folder.
        server: UUID of the source server.
        pod: Pod of the source server.
        gtid_executed: Exact GTID set of a dump's data. For a physical backup, the clone donor's GTID set before the
            copy started.
        begin: Time of the snapshot, in ISO 8601 format and UTC.
        end: Time when all other files had been written, in the same format.
        tables: Row count by schema and table.
        keyless: Tables without a key, as ``schema.table``. Group Replication rejects their rows.
        files: Entry for every file of the backup except the manifest, by name.
        packs: Entry for every pack, by name.
        method: "tiphys", "physical" or "operator". An operator dump may have no row counts.
        encryption: Encryption parameters, or None if the backup is not encrypted.
        program: Name and version of the program that wrote the manifest.
        include: Include patterns, or empty if the backup was not limited.
        omitted: Broken views that could not be backed up, as ``schema.view``.
        settings: Server settings that affect loading or replay. Older backups have none.
        cluster_spec: The source's InnoDBCluster as read from the file, or None if it was not stored. It is validated
            only when it is used (see :mod:`steps.cluster.model.spec.source`).
        gtid_after: For a physical backup, the donor's GTID set after the copy. The copied data contains all of
            `gtid_executed` and nothing beyond `gtid_after`.
        physical: The description of a physical backup (see :class:`steps.backups.physical.stored.Recording`), or None.
        owner: ID of the writing installation (see :mod:`steps.clients.kube.installation`). Older backups have none.
        diverged: Whether the cluster's members had different data, so that the backup has only that of `pod`.
        json_types: Whether the dump has a types file for each chunk whose JSON documents need one.
        inexact: The objects that a restore may change, each with the reason.
        base: The base that a differential needs.
        base_reason: For a base, why a new one was taken. It is empty for any other backup.
        complete_until: The backup has every transaction that was committed before this time. Older backups have none.
        behind: Why the backup lacks transactions from before its start, or an empty string if it has them all.
    """

    name: str
    cluster: str
    namespace: str
    server: str
    pod: str
    server_version: str
    gtid_executed: str
    begin: str
    end: str
    tables: dict[str, dict[str, int]]
    keyless: list[str] = field(default_factory=list)
    files: dict[str, File] = field(default_factory=dict)
    method: str = "tiphys"
    encryption: dict[str, Any] | None = None
    program: str = ""
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    omitted: tuple[str, ...] = ()
    settings: SourceSettings = field(default_factory=SourceSettings)
    cluster_spec: Any = None
    gtid_after: str = ""
    physical: dict[str, Any] | None = None
    owner: str = ""
    diverged: bool = False
    json_types: bool = False
    inexact: tuple[str, ...] = ()
    base: BaseReference | None = None
    base_reason: str = ""
    complete_until: datetime | None = None
    behind: str = ""
    packs: dict[str, File] = field(default_factory=dict)

    @property
    def objects(self) -> dict[str, File]:
        """The entries of what is stored in the backup's folder: the packs, and the files that are in none."""
        return {name: file for name, file in self.files.items() if file.position is None} | self.packs

    @property
    def data_time(self) -> datetime:
        """The time of the data, from which the backup's age is counted."""
        return freshness.data_time(require_time(self.begin), self.complete_until)

    @property
    def is_base(self) -> bool:
        return bool(self.base_reason)

    @property
    def rows(self) -> int:
        return sum(sum(tables.values()) for tables in self.tables.values())

    @property
    def size(self) -> int:
        """Total size in bytes of all files except the manifest."""
        return sum(file.size for file in self.files.values())

    def chunks(self, base: str) -> list[str]:
        """Return the chunk files of a table or partition, in order. Raise InvalidDump if any is missing."""
        chunks = self._chunks.get(base, [])
        if not is_whole(chunks):
            raise InvalidDump(f"Chunks of {base} are missing. {MANIFEST} lists only {chunks!r:.200}")
        return chunks

    @cached_property
    def _chunks(self) -> dict[str, list[str]]:
        return chunks_by_base(self.files)

    @property
    def _format(self) -> int:
        if self.base or self.is_base:
            return DIFFERENTIAL_FORMAT
        if self.physical:
            return PHYSICAL_FORMAT
        if self.packs:
            return PACKED_FORMAT
        return LIBRARIES_FORMAT if any(file.endswith(".libraries.sql") for file in self.files) else 1

    @property
    def mycnf(self) -> str:
        """The option file in the stored spec of the InnoDBCluster."""
        return str(lookup(self.cluster_spec, "spec", "mycnf") or "")

    def dump(self) -> bytes:
        """Serialize the manifest as ``tiphys.json``."""
        head = dumps(
            {
                "format": self._format,
                "name": self.name,
                "cluster": self.cluster,
                "namespace": self.namespace,
                **({"base": self.base.to_json()} if self.base else {}),
                **({"baseReason": self.base_reason} if self.is_base else {}),
                **owner_fields(self.owner),
                **({"diverged": True} if self.diverged else {}),
                **({MASKED: mark} if (mark := mark_in(self.cluster_spec)) else {}),
                "server": self.server,
                "pod": self.pod,
                "serverVersion": self.server_version,
                "gtidExecuted": self.gtid_executed,
                **({"gtidAfter": self.gtid_after, "encryption": self.encryption} if self.physical else {}),
                "begin": self.begin,
                **({"completeUntil": self.complete_until.isoformat()} if self.complete_until else {}),
                "end": self.end,
                "rows": None if self.physical else self.rows,
                "bytes": self.size,
                "include": list(self.include),
                "exclude": list(self.exclude),
                "omitted": list(self.omitted),
                "method": self.method,
                "encryption": self.encryption,
                # The catalog may stop reading here. A field that it lists must precede `method`.
                "tables": self.tables,
                "keyless": self.keyless,
                **({"jsonTypes": True} if self.json_types else {}),
                **({"inexact": list(self.inexact)} if self.inexact else {}),
                **({"behind": self.behind} if self.behind else {}),
                "program": self.program,
                **({"settings": self.settings.to_json()} if self.settings.variables else {}),
                **({"innodbCluster": self.cluster_spec} if self.cluster_spec else {}),
                **({PHYSICAL: self.physical} if self.physical else {}),
                **({"packs": {name: _file_to_json(pack) for name, pack in self.packs.items()}} if self.packs else {}),
            }
        )
        # Serialize the file entries one at a time, because doing it in one call needs 300 MiB for 30,000 tables.
        content = io.BytesIO()
        content.write(head.removesuffix(b"\n}") + b',\n    "files": {')
        for number, name in enumerate(sorted(self.files)):
            entry = json.dumps({name: _file_to_json(self.files[name])}, ensure_ascii=False)[1:-1]
            content.write(f"{',' if number else ''}\n        {entry}".encode())
        content.write(b"\n    }\n}")
        return content.getvalue()

    @classmethod
    def parse(cls, content: bytes, *, physical: bool = False) -> Manifest:
        """Parse ``tiphys.json``.

        Args:
            physical: Whether the caller can also handle a physical backup.

        Raises:
            InvalidDump: The file is damaged or has a newer format.
            NotADump: The backup is a physical one, and `physical` is false.
        """
        document = loads(MANIFEST, content)
        is_physical = is_physical_manifest(document)
        if is_physical and not physical:
            raise NotADump(document.get("name"))
        if document.get("format") not in FORMATS and not is_physical:
            raise InvalidDump(
                f"{MANIFEST} has format {document.get('format')!r}, but this version of Tiphys reads only "
                f"{KNOWN_FORMATS}. Use the version that created the backup, or a newer one."
            )
        try:
            files = _parse_files(document["files"])
            text_fields = ("name", "cluster", "namespace", "server", "pod", "begin", "end")
            manifest = cls(
                **{key: str(document[key]) for key in text_fields},
                server_version=str(document["serverVersion"]),
                gtid_executed=str(document["gtidExecuted"]),
                tables={s: {t: int(n) for t, n in tables.items()} for s, tables in document["tables"].items()},
                keyless=[str(table) for table in document["keyless"]],
                files=files,
                method=str(document.get("method") or "tiphys"),
                encryption=document.get("encryption"),
                program=str(document.get("program") or ""),
                include=tuple(str(item) for item in document.get("include") or ()),
                exclude=tuple(str(item) for item in document.get("exclude") or ()),
                omitted=tuple(str(item) for item in document.get("omitted") or ()),
                settings=SourceSettings.parse(document.get("settings") or {}),
                cluster_spec=document.get("innodbCluster"),
                gtid_after=str(document["gtidAfter"]) if is_physical else "",
                physical=dict(document[PHYSICAL]) if is_physical else None,
                owner=parse_owner(document),
                diverged=bool(document.get("diverged")),
                json_types=bool(document.get("jsonTypes")),
                inexact=tuple(str(item) for item in document.get("inexact") or ()),
                base=BaseReference.of(document),
                base_reason=str(document.get("baseReason") or ""),
                complete_until=freshness.parse_complete_until(document),
                behind=str(document.get("behind") or ""),
                packs=_parse_files(document.get("packs") or {}),
            )
        except (KeyError, TypeError, ValueError, AttributeError, OverflowError) as error:
            raise InvalidDump(
                f"{MANIFEST} is damaged: {type(error).__name__} {error}. Restore from a different backup."
            ) from error
        totals = (None if is_physical else manifest.rows, manifest.size)
        if totals != (document.get("rows"), document.get("bytes")) or not _fills_packs(manifest):
            raise InvalidDump(
                f"{MANIFEST} is damaged: its totals do not match its tables and files. Restore from a different backup."
            )
        return manifest


def check_name(document: Mapping[str, Any], prefix: str) -> None:
    """Raise InvalidDump if the manifest was read from the folder of another backup.

    Encryption authenticates the name in the manifest, so this ties all files to their folder. A dump outside
    ``backups/`` can have any name.
    """
    folder = prefix.rstrip("/").rpartition("/")[2]
    name = document.get("name")
    if prefix == backup_prefix(folder) and name != folder:
        raise InvalidDump(
            f"{MANIFEST} belongs to backup {name!r:.80}; the folder may have been renamed or overwritten. Give the "
            "folder that name, or use a different backup."
        )


def mark_in(document: object) -> str:
    """Return the `MASKED` field of a stored spec or of a manifest's leading fields, or "" if there is none."""
    return str(lookup(document, MASKED) or "")


def is_physical_manifest(document: Mapping[str, Any]) -> bool:
    """Return whether the leading fields of a ``tiphys.json`` are those of a physical backup."""
    return document.get("format") in (PHYSICAL_FORMAT, DIFFERENTIAL_FORMAT) and "gtidAfter" in document


def _fills_packs(manifest: Manifest) -> bool:
    """Return whether the packed files add up to exactly the listed packs."""
    sizes = Counter[str]()
    for file in manifest.files.values():
        if file.position:
            sizes[file.position.pack] += file.size
    return dict(sizes) == {name: pack.size for name, pack in manifest.packs.items()}


def _parse_files(entries: Mapping[str, Any]) -> dict[str, File]:
    return {
        str(name): File(
            int(entry["bytes"]),
            str(entry["sha256"]),
            entry.get("rows"),
            entry.get("dataBytes"),
            entry.get("dataSha256"),
            entry.get("keys"),
            entry.get("dataBlake3"),
            Position(str(entry["pack"]), int(entry["offset"])) if "pack" in entry else None,
        )
        for name, entry in entries.items()
    }


def _file_to_json(file: File) -> dict[str, Any]:
    entry: dict[str, Any] = {"bytes": file.size, "sha256": file.sha256}
    optional = {
        "rows": file.rows,
        "dataBytes": file.data_bytes,
        "dataSha256": file.data_sha256,
        "dataBlake3": file.data_blake3,
        "keys": file.keys,
        **(file.position._asdict() if file.position else {}),
    }
    return entry | {name: value for name, value in optional.items() if value is not None}

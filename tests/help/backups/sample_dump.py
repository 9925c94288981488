"""The sample dump that MySQL Shell wrote, and helpers that change, restore and check it."""

import hashlib
import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest
import zstandard

from steps.backups.dump_format import layout
from steps.backups.dump_format.manifest import File, Manifest
from steps.backups.dump_format.source import FolderSource, Stream
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query
from steps.runbooks.restore.step import RestoreOutputs, restore_from
from tests.help import PROJECT
from tests.help.killing import Killed
from tests.help.mysql.group import MEMBER, ROOT
from tiphys.local.mysql import packages
from tiphys.local.process.files import locked
from tiphys.local.process.settings import cache_folder

RECORDED_DUMP = PROJECT / "tests/data" / "mysqlsh-dump"
RECORDED_VERSION = "9.7.4-2"


def _loadable_dump() -> tuple[Path, str]:
    """Return the sample dump for the MySQL under test, and the server version that the dump names.

    A restore refuses the dump of a newer series. This one uses no feature that 8.4 lacks, so 8.4 gets a copy that names
    its own version. The copy is in the cache, because the processes that tests start and kill also read it.
    """
    try:
        version = packages.find().version
    except packages.MySQLUnavailable:
        return RECORDED_DUMP, RECORDED_VERSION
    if not version.startswith("8."):
        return RECORDED_DUMP, RECORDED_VERSION
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in sorted(RECORDED_DUMP.iterdir()))).hexdigest()
    copy = cache_folder() / "sample-dumps" / f"{version}-{digest[:12]}"
    with locked(copy.with_name("lock")):
        if not copy.exists():
            part = shutil.copytree(RECORDED_DUMP, copy.with_name(f"{copy.name}.part"), dirs_exist_ok=True)
            metadata = part / "@.json"
            metadata.write_text(metadata.read_text().replace(f'"{RECORDED_VERSION}"', f'"{version}"'))
            part.rename(copy)
    return copy, version


SAMPLE_DUMP, SAMPLE_VERSION = _loadable_dump()
SUMS = {
    "shop.customer": 2820272405,
    "shop.orders": 3656933838,
    "shop.log_unique": 2899731556,
    "shop.code": 3554093661,
    "shop.vacant": 0,
}
"""Table checksums after MySQL Shell itself loads the sample dump (see the dump's README)."""


def restore(folder: Path = SAMPLE_DUMP, **options: Any) -> RestoreOutputs:
    options = {"name": "vector", "only": [], "parallel": 2, **options}
    return restore_from(FolderSource(folder), Target(MEMBER, ROOT), **options)


def sums(connection: Any, *tables: str) -> dict[str, int]:
    return {str(name): value for name, value in query(connection, f"CHECKSUM TABLE {', '.join(tables or SUMS)}")}


def with_manifest(folder: Path, **changed: Any) -> None:
    """Write the `tiphys.json` that a Tiphys backup would have."""
    sizes = layout.Done.parse((folder / layout.DONE).read_bytes())
    counts = {chunk: rows_of(folder / chunk) for chunk in sizes.chunk_bytes}
    files = {
        each.name: File(
            each.stat().st_size,
            hashlib.sha256(each.read_bytes()).hexdigest(),
            counts.get(each.name),
            sizes.chunk_bytes.get(each.name),
        )
        for each in folder.iterdir()
    }
    texts = dict.fromkeys(["cluster", "namespace", "server", "pod", "gtid_executed", "begin", "end"], "x")
    manifest = Manifest(name="vector", server_version=SAMPLE_VERSION, tables=sizes.table_rows, files=files, **texts)
    (folder / "tiphys.json").write_bytes(manifest.dump().replace(b'"format": 1', changed.get("format", b'"format": 1')))


LIBRARY = """
--
-- Dumping libraries for database 'shop'
--

-- begin library `shop`.`sums`
DROP LIBRARY IF EXISTS `sums`;
/*!50003 SET @saved_sql_mode       = @@sql_mode */ ;
/*!50003 SET sql_mode              = 'STRICT_TRANS_TABLES' */ ;
DELIMITER ;;
CREATE LIBRARY `sums`
    LANGUAGE JAVASCRIPT
AS $$ // it doesn't matter
export function add(a, b) { return a + b } $$ ;;
DELIMITER ;
/*!50003 SET sql_mode              = @saved_sql_mode */ ;
-- end library `shop`.`sums`
"""


def with_library(folder: Path) -> Path:
    """Add a library to a dump, in the layout of MySQL Shell 9.3 and newer, which has one file per object type."""
    created, events, routines = re.split(r"(?=\n--\n-- Dumping )", (folder / "shop.sql").read_text())
    head = created.partition("\n--\n-- Current")[0]
    routines = routines.replace(
        "\nRETURN x*2", "\n    LANGUAGE JAVASCRIPT\n    USING (`shop`.`sums`)\nAS $$ return 2 * x $$"
    )
    texts = {
        "sql": created,
        "events.sql": head + events,
        "routines.sql": head + routines,
        "libraries.sql": head + LIBRARY,
    }
    for end, text in texts.items():
        (folder / f"shop.{end}").write_text(text)
    capability = {"id": "multifile_schema_ddl", "description": "Multifile schema DDL - ...", "versionRequired": "9.3.0"}
    instance = json.loads((folder / "@.json").read_text())
    instance["capabilities"].append(capability)
    (folder / "@.json").write_text(json.dumps(instance))
    about = json.loads((folder / "shop.json").read_text()) | {"multifileDdl": True, "libraries": ["sums"]}
    (folder / "shop.json").write_text(json.dumps(about))
    return folder


def rows_of(chunk: Path) -> int:
    # Each newline ends a row, because MySQL Shell escapes the newlines inside values.
    return zstandard.ZstdDecompressor().decompressobj().decompress(chunk.read_bytes()).count(b"\n")


def flip(file: Path, offset: int) -> None:
    content = bytearray(file.read_bytes())
    content[offset] ^= 0x10
    file.write_bytes(bytes(content))


def edit(file: Path, old: str, new: str) -> None:
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


class BreakingSource(FolderSource):
    """A dump that raises `Killed` after a given number of bytes have been read from its chunks."""

    def __init__(self, folder: Path, after: int) -> None:
        super().__init__(folder)
        self.left = after

    def open(self, name: str) -> Stream:
        stream = super().open(name)
        if not name.endswith(".tsv.zst"):
            return stream
        source = self

        class Breaking:
            def read(self, size: int, /) -> bytes:
                source.left -= size
                if source.left < 0:
                    raise Killed
                return stream.read(size)

            def close(self) -> None:
                stream.close()

        return Breaking()


def phase(connection: Any) -> str:
    return str(query(connection, "SELECT phase FROM tiphys.restores ORDER BY started DESC LIMIT 1")[0][0])


def assert_restored(connection: Any) -> None:
    """Assert that the sample dump is fully restored and that the restore is recorded as done."""
    assert sums(connection) == SUMS and phase(connection) == "done"
    for table in ("shop.rich", "shop.vacant"):
        query(connection, f"SELECT COUNT(*) FROM {table}")
    assert query(connection, "SELECT shop.twice(4)") == [(8,)]
    assert [row[0] for row in query(connection, "SHOW TRIGGERS IN shop")] == ["code_bi"]
    assert [row[1] for row in query(connection, "SHOW EVENTS IN shop")] == ["yearly"]
    assert "GRANT SELECT, INSERT ON `shop`.* TO `shopper`@`%`" in [
        row[0] for row in query(connection, "SHOW GRANTS FOR shopper")
    ]


@pytest.fixture
def dump(tmp_path: Path) -> Path:
    """A copy of the sample dump that the test may change."""
    return Path(shutil.copytree(SAMPLE_DUMP, tmp_path / "dump"))

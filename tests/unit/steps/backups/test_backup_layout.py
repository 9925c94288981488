"""Tests of backup file names and JSON files, compared with a dump that MySQL Shell wrote."""

import dataclasses
import json
from typing import Any

import pytest

from steps.backups.documents import InvalidDump
from steps.backups.dump_format import server_schema
from steps.backups.dump_format.layout import (
    BaseNames,
    Chunk,
    Done,
    Histogram,
    Instance,
    Schema,
    Table,
    backup_prefix,
    escape,
    parse_chunk_name,
)
from steps.backups.dump_format.manifest import MANIFEST, File, Manifest
from tests.help.backups.sample_dump import SAMPLE_DUMP

SAMPLE = Manifest(
    name="demo-20261121-134500",
    cluster="demo",
    namespace="tiphys",
    server="aaaa",
    pod="demo-1",
    server_version="9.7.4",
    gtid_executed="aaaa:1-9",
    begin="2026-11-21T13:45:00+00:00",
    end="2026-11-21T13:46:00+00:00",
    tables={"s": {"t": 3, "u": 0}},
    keyless=["s.u"],
    files={
        "@.json": File(10, "00"),
        "s@t@0.tsv.zst": File(20, "01", 2, 40, "ab", {"from": [1], "to": [-(2**63)]}),
        "s@t@@1.tsv.zst": File(12, "02", 1, 20, None, {}),
    },
    method="operator",
    encryption={"scheme": "x"},
    program="tiphys 0.1",
)


def test_names_are_escaped_as_mysql_shell_does() -> None:
    assert escape("a-b_c.d~9") == "a-b_c.d~9"
    assert escape("a@b/c%d e`\t") == "a%40b%2Fc%25d%20e%60%09"
    assert escape("größe😀") == "größe😀"
    assert backup_prefix("demo-1") == "backups/demo-1/"


def test_histograms_are_written_as_mysql_shell_reads_them() -> None:
    table = Table("s", "t", ["a"], histograms=[Histogram("a", 16), Histogram("b", 100, auto_update=True)])
    written = json.loads(table.dump())["histograms"]
    assert written == [{"column": "a", "buckets": 16}, {"column": "b", "buckets": 100, "autoUpdate": True}]
    assert Table.parse("s@t.json", table.dump()) == table


def test_base_names_are_short_and_unique() -> None:
    names = BaseNames()
    assert names.of("shop", "code", "p0") == "shop@code@p0"
    long = [names.of("ü" * 64, "é`" * 32 + str(number)) for number in range(3)]
    assert len(set(long)) == 3 and all(len(base.encode()) <= 225 for base in long)
    assert names.of("Shop") == "Shop" and names.of("shop").lower() != "shop"


def test_base_names_never_collide_with_the_manifest() -> None:
    names = BaseNames()
    assert "tiphys" not in {names.of("tiphys").lower(), names.of("Tiphys").lower()}
    assert names.of("tiphys", "restores") == "tiphys@restores"


def test_file_names_of_different_objects_never_collide() -> None:
    names = BaseNames()
    ends = ("sql", "json", "pre.sql", "triggers.sql", "events.sql", "routines.sql", "libraries.sql")
    bases = [names.of(*each) for each in (("a",), ("a.events",), ("a", "t"), ("a", "t.triggers"), ("a", "t.Pre"))]
    files = [f"{base}.{end}".lower() for base in bases for end in ends]
    assert len(set(files)) == len(files)


def test_libraries_are_not_queried_on_servers_without_them(monkeypatch: pytest.MonkeyPatch) -> None:
    statements: list[str] = []

    def before_9_2(_: Any, sql: str, values: Any) -> list[Any]:
        statements.append(sql)
        assert "information_schema.libraries" not in sql, "error 1109"
        return []

    monkeypatch.setattr(server_schema, "query", before_9_2)
    assert server_schema.read_libraries(None, "shop") == [] and statements


@pytest.mark.parametrize(
    ("file", "chunk"),
    [
        ("s@t@0.tsv.zst", Chunk("s@t", 0, False)),
        ("s@t@@12.tsv.zst", Chunk("s@t", 12, True)),
        ("s@t@p0@@0.tsv.zst", Chunk("s@t@p0", 0, True)),
        ("s@t@0.tsv.zst.idx", None),
        ("s@t.json", None),
    ],
)
def test_chunk_names_round_trip(file: str, chunk: Chunk | None) -> None:
    assert parse_chunk_name(file) == chunk
    if chunk:
        assert chunk.file == file


def test_mysql_shell_files_round_trip() -> None:
    instance = Instance.parse((SAMPLE_DUMP / "@.json").read_bytes())
    assert (instance.schemas, instance.version) == (["shop"], "2.0.1")
    schema_file = (SAMPLE_DUMP / "shop.json").read_bytes()
    schema = Schema.parse("shop.json", schema_file)
    assert schema.dump() == schema_file
    assert (schema.views, schema.functions, schema.procedures) == (["rich"], ["twice"], ["greet"])
    for table in schema.tables:
        content = (SAMPLE_DUMP / f"{schema.basenames[table]}.json").read_bytes()
        assert Table.parse(table, content).dump() == content
    done_file = (SAMPLE_DUMP / "@.done.json").read_bytes()
    done = Done.parse(done_file)
    assert done.dump() == done_file


def test_damaged_files_raise_invalid_dump() -> None:
    for content in (b"", b"[]", b'{"version": "3.0.0", "schemas": []}', b'{"schemas": []}'):
        with pytest.raises(InvalidDump):
            Instance.parse(content)
    with pytest.raises(InvalidDump, match=r"t.json: rows are stored as .tsv.gz"):
        Table.parse("t.json", b'{"options": {"schema": "s", "table": "t", "columns": []}, "extension": "tsv.gz"}')


def test_manifest_round_trips_and_detects_missing_chunks() -> None:
    assert Manifest.parse(SAMPLE.dump()) == SAMPLE
    assert SAMPLE.chunks("s@t") == ["s@t@0.tsv.zst", "s@t@@1.tsv.zst"]
    for missing in ("s@t@0.tsv.zst", "s@t@@1.tsv.zst"):
        rest = {name: file for name, file in SAMPLE.files.items() if name != missing}
        with pytest.raises(InvalidDump, match="s@t"):
            dataclasses.replace(SAMPLE, files=rest).chunks("s@t")


def test_a_manifest_without_the_newer_fields_is_read() -> None:
    document = json.loads(SAMPLE.dump())
    for name in ("method", "encryption", "program"):
        del document[name]
    for file in document["files"].values():
        file.pop("dataSha256", None), file.pop("keys", None)
    read = Manifest.parse(json.dumps(document).encode())
    assert (read.method, read.encryption, read.program) == ("tiphys", None, "")
    assert read.files["s@t@0.tsv.zst"] == File(20, "01", 2, 40)


@pytest.mark.parametrize("field", ["format", "files", "rows", "bytes", "gtidExecuted"])
def test_manifest_with_a_wrong_or_missing_field_is_rejected(field: str) -> None:
    document = json.loads(SAMPLE.dump())
    for changed in ({**document, field: 99}, {key: document[key] for key in document if key != field}):
        if field == "gtidExecuted" and field in changed:
            continue
        with pytest.raises(InvalidDump, match=MANIFEST):
            Manifest.parse(json.dumps(changed).encode())

"""Tests that a dump and a load keep the type and the text of each value in a JSON document."""

from dataclasses import replace

import pytest
import zstandard

from steps.backups.comparison.checksums import read_checksum
from steps.backups.comparison.inventory import read_inventory
from steps.backups.dump_format import json_types
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.backups.loading import json_documents, rows
from steps.backups.loading.chunk_stream import DamagedChunk
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.orchestration.verification.content import compare_tables
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.binlogs import sql
from tests.help.backups.keys import new_key
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.random_documents import describe, schema_statements
from tests.help.runbooks.replace import Killed

MANY = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900)"
AUDIT = (
    "CREATE SCHEMA docs",
    "USE docs",
    """CREATE TABLE audit (
        id INT PRIMARY KEY, one JSON NOT NULL, state ENUM('a') NOT NULL,
        changed TIMESTAMP NOT NULL DEFAULT '2020-01-01' ON UPDATE NOW(),
        kind VARCHAR(20) AS (JSON_TYPE(one->'$.at')) STORED, price VARCHAR(20) AS (one->>'$.price') STORED UNIQUE,
        KEY days ((CAST(one->'$.days' AS DATE ARRAY))), CHECK (JSON_TYPE(one->'$.price') = 'DECIMAL'))""",
    "SET sql_mode = ''",
    f"""INSERT INTO audit (id, one, state) {MANY} SELECT i, JSON_OBJECT('price', i * 0.10, 'pad', REPEAT('x', 200),
        'at', TIMESTAMP'2026-01-02 03:04:05', 'days', JSON_ARRAY(DATE'2026-01-01' + INTERVAL i DAY)), '' FROM n""",
    "CREATE TRIGGER fires BEFORE UPDATE ON audit FOR EACH ROW SET NEW.state = 'a'",
    "CREATE TABLE plain (id INT PRIMARY KEY, one JSON)",
    """INSERT INTO plain VALUES (1, '{"price": 19.9, "at": "2026-01-02", "n": [1, null]}'), (2, NULL)""",
)


@pytest.fixture(autouse=True)
def empty(server):
    as_new(server)


def dump(server, bucket, **options):
    job = BackupJob(alone(server.address, unique_cluster()), ROOT, bucket, "tiphys", Selection(), 2, **options)
    manifest, _ = back_up(job)
    return manifest, S3Source(bucket, backup_prefix(manifest.name), options.get("keyring"))


def restore(server, source, **options):
    return restore_from(source, Target(server.address, ROOT), name="b", **{"only": []} | options)


def problems(server, source, manifest):
    results = compare_tables(Target(server.address, ROOT), read_plan(source), manifest, 2)
    return [problem for result in results for problem in result.bad]


@pytest.mark.parametrize("seeds", [range(16), pytest.param(range(200), marks=pytest.mark.soak)], ids=["16", "200"])
@pytest.mark.slow
def test_random_documents_keep_their_types_and_text(server, bucket, seeds):
    sql(server, *schema_statements(seeds))
    before = {seed: describe(server, f"docs.t{seed}") for seed in seeds}
    manifest, source = dump(server, bucket)
    as_new(server)
    assert restore(server, source).missing_objects == ""
    for seed in seeds:
        assert describe(server, f"docs.t{seed}") == before[seed], f"seed {seed}"
    assert problems(server, source, manifest) == []


@pytest.mark.slow
def test_outlines_give_the_released_types_files(server, bucket, monkeypatch):
    seeds = range(16)
    sql(server, *schema_statements(seeds))
    with monkeypatch.context() as released:
        released.setattr(json_types, "_codes_or_outline_sql", json_types.types_sql)
        old, source = dump(server, bucket)
    monkeypatch.setattr(json_types, "_SMALL_DOCUMENT_BYTES", 0)
    new, _ = dump(server, bucket)
    names = [name for name in old.files if name.endswith(".types")]
    assert names and [new.files[name] for name in names] == [old.files[name] for name in names]
    assert problems(server, source, old) == []


@pytest.mark.variation
def test_outline_that_spans_several_blocks(server, bucket):
    item = "JSON_OBJECT('a', JSON_ARRAY(a.i, NULL, JSON_OBJECT(), 1.50), 'b', DATE'2026-01-02')"
    insert = f"INSERT INTO plain {MANY} SELECT 3, JSON_ARRAYAGG({item}) FROM n a, n b WHERE b.i <= 130"
    sql(server, *AUDIT[:2], *AUDIT[-2:], insert)
    _, source = dump(server, bucket)
    stored = [bucket.get(key) for key in sorted(bucket.keys(source.prefix)) if key.endswith(".types")]
    content = zstandard.ZstdDecompressor().decompressobj().decompress(stored[-1])
    assert content.split() == [b".ND" * 900 * 130]


def test_computed_doubles_keep_their_digits(server, bucket):
    table = f"CREATE TABLE docs.t (id INT PRIMARY KEY, one JSON); INSERT INTO docs.t {MANY}"
    sql(
        server,
        "CREATE SCHEMA docs",
        *f"{table} SELECT i, JSON_ARRAY(SQRT(i) * 17, EXP(i / 3 - 150)) FROM n".split("; "),
    )
    before, (manifest, source) = sql(server, "TABLE docs.t"), dump(server, bucket)
    as_new(server)
    assert restore(server, source).verdict == "complete" and sql(server, "TABLE docs.t") == before
    assert problems(server, source, manifest) == []


def test_interrupted_partial_restore_of_an_encrypted_backup_inserts_exact_rows(server, bucket, monkeypatch):
    sql(server, *AUDIT)
    before = sql(server, "TABLE docs.audit"), describe(server, "docs.audit", ["one"])
    manifest, source = dump(server, bucket, keyring=Keyring.read({"TIPHYS_BACKUP_KEY": new_key()}))
    assert [name for name in manifest.files if name.endswith(".types")] == ["docs@audit@@0.tsv.zst.types"]
    commit, commits = rows._commit, iter(range(2))

    def commit_twice(*arguments):
        if next(commits, None) is None:
            raise Killed
        commit(*arguments)

    monkeypatch.setattr(rows, "TRANSACTION_BYTES", 70_000)
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(rows, "_commit", commit_twice)
        restore(server, source, tables=[("docs", "audit")], replace=True)
    assert restore(server, source, tables=[("docs", "audit")], replace=True).verdict == "complete"
    assert (sql(server, "TABLE docs.audit"), describe(server, "docs.audit", ["one"])) == before
    indexed = "SELECT id FROM docs.audit FORCE INDEX (days) WHERE DATE'2026-01-08' MEMBER OF (one->'$.days')"
    assert sql(server, indexed) == [(7,)]


def test_comparisons_see_another_type_with_the_same_text(server, bucket):
    sql(server, *AUDIT[:2], AUDIT[-2], "INSERT INTO plain VALUES (1, JSON_ARRAY(CAST(123456.78 AS DECIMAL(8,2))))")
    manifest, source = dump(server, bucket)

    def checksums():
        with Target(server.address, ROOT).session() as connection:
            inventory = read_inventory(connection, Selection())
            (table,) = (inventory.rows_of(name) for name in inventory.tables if name[1] == "docs")
            return [
                read_checksum(connection, each, KeyRange())[:3] for each in (table, replace(table, json_types=True))
            ]

    text, typed = checksums()
    sql(server, "REPLACE INTO docs.plain VALUES (1, '[123456.78]')")
    assert checksums()[0] == text and checksums()[1] != typed
    (problem,) = problems(server, source, manifest)
    assert "have other types than in the backup" in problem


@pytest.mark.variation
def test_backup_without_exact_json_has_no_types(server, bucket):
    sql(server, *AUDIT)
    manifest, source = dump(server, bucket, exact_json=False)
    assert not read_plan(source).json_types and not [name for name in manifest.files if name.endswith(".types")]


@pytest.mark.variation
def test_damaged_types_file_stops_the_restore(server, bucket):
    sql(server, *AUDIT)
    _, source = dump(server, bucket)
    key = f"{source.prefix}docs@audit@@0.tsv.zst.types"
    content = bucket.get(key)
    changed = content.replace(b"AN", b"DN", 1) if b"AN" in content else content[:-1] + bytes([content[-1] ^ 1])
    assert changed != content and len(changed) == len(content) and changed[:4] == zstandard.FRAME_HEADER
    bucket.put(key, changed)
    with pytest.raises(DamagedChunk, match=r"tsv\.zst\.types"):
        restore(server, source, replace=True)


@pytest.mark.variation
def test_document_that_cannot_be_rebuilt_is_loaded_as_text_and_reported(server, bucket, monkeypatch):
    values = "(1, JSON_ARRAY(1.50)), (2, JSON_ARRAY(2.50)), (3, JSON_ARRAY(3.50))"
    sql(server, *AUDIT[:2], AUDIT[-2], f"INSERT INTO plain VALUES {values}")
    _, source = dump(server, bucket)
    as_new(server)
    original = json_documents._document_sql
    broken = {b"[2.50]": b"CAST('not JSON' AS JSON)", b"[3.50]": b"JSON_ARRAY(4)"}
    monkeypatch.setattr(
        json_documents, "_document_sql", lambda text, values: broken.get(text) or original(text, values)
    )
    assert restore(server, source).missing_objects == "column docs.plain: `one`"
    assert sql(server, "SELECT one FROM docs.plain") == [("[1.50]",), ("[2.5]",), ("[3.5]",)]


@pytest.mark.variation
def test_long_rows_and_documents_with_many_paths(server, bucket):
    statements = [
        "CREATE TABLE big (id INT PRIMARY KEY, filler LONGBLOB, one JSON)",
        "INSERT INTO big VALUES (1, REPEAT('x', 6000000), JSON_OBJECT('d', 1.10, 's', REPEAT('\\\\', 1500000)))",
        f"INSERT INTO plain {MANY} SELECT 1, JSON_ARRAYAGG(IF(i = 800, CAST(0.10 AS JSON), CAST(i AS JSON))) FROM n",
    ]
    sql(server, *AUDIT[:2], AUDIT[-2], *statements)
    before = [describe(server, f"docs.{table}", ["one"]) for table in ("big", "plain")]
    _, source = dump(server, bucket)
    as_new(server)
    assert restore(server, source).verdict == "complete"
    assert [describe(server, f"docs.{table}", ["one"]) for table in ("big", "plain")] == before

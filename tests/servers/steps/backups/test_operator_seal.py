"""Tests of verifying a dump that MySQL Shell wrote and adding a manifest. A damaged dump gets no manifest."""

import hashlib
import json
import tracemalloc
from dataclasses import replace
from pathlib import Path

import pytest
import zstandard

from steps.backups.dump_format.layout import DONE, INSTANCE, backup_prefix, parse_chunk_name
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import FolderSource, S3Source
from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError
from steps.runbooks.backup.operator.manifest import Origin, read_back, write_manifest
from tests.help.backups.sample_dump import SAMPLE_DUMP

ORIGIN = Origin("demo", "tiphys", "demo-1", "a uuid", {("shop", "yearly"): "ENABLED"}, ("shop",), ("logs",))
NAME = "demo-20261121-163000"


@pytest.fixture
def bucket(bucket: Bucket) -> Bucket:
    """A bucket with MySQL Shell's dump in a backup folder, without a manifest."""
    dump = {
        backup_prefix(NAME) + path.name: path.read_bytes() for path in SAMPLE_DUMP.iterdir() if path.name != "README.md"
    }
    for key in bucket.keys("").keys() - dump.keys():
        bucket.delete(key)
    for key, content in dump.items():
        bucket.put(key, content)
    return bucket


def chunk(bucket: Bucket) -> str:
    """Return the key of the largest chunk."""
    keys = bucket.keys(backup_prefix(NAME))
    return max((key for key in keys if parse_chunk_name(key.rpartition("/")[2])), key=lambda key: keys[key])


@pytest.mark.variation
def test_mysql_shell_dump_gets_a_correct_manifest(bucket: Bucket) -> None:
    manifest = write_manifest(bucket, NAME, ORIGIN)
    assert manifest == Manifest.parse(bucket.get(backup_prefix(NAME) + MANIFEST))
    assert manifest.tables == json.loads((SAMPLE_DUMP / DONE).read_text())["tableRows"], "as MySQL Shell counted them"
    instance = json.loads((SAMPLE_DUMP / INSTANCE).read_text())
    assert (manifest.gtid_executed, manifest.server_version) == (instance["gtidExecuted"], instance["serverVersion"])
    assert (manifest.method, manifest.pod, manifest.server, manifest.keyless) == ("operator", "demo-1", "a uuid", [])
    assert (manifest.include, manifest.exclude) == (("shop",), ("logs",))
    assert set(manifest.files) == {path.name for path in SAMPLE_DUMP.iterdir()} - {"README.md"}
    for name, file in manifest.files.items():
        content = bucket.get(backup_prefix(NAME) + name)
        assert (file.size, file.sha256) == (len(content), hashlib.sha256(content).hexdigest())
        if parse_chunk_name(name):
            rows = zstandard.ZstdDecompressor().decompressobj().decompress(content)
            assert (file.data_bytes, file.rows) == (len(rows), rows.count(b"\n"))
            assert file.data_sha256 == hashlib.sha256(rows).hexdigest()
        elif name != "shop.sql":
            assert content == (SAMPLE_DUMP / name).read_bytes(), "other files are unchanged"
    schema = bucket.get(backup_prefix(NAME) + "shop.sql").decode()
    assert schema == (SAMPLE_DUMP / "shop.sql").read_text().replace(" DISABLE ON REPLICA ", " ENABLE ")
    plan = read_plan(S3Source(bucket, backup_prefix(NAME)))
    assert all(each.sha256 for each in plan.chunks) and sum(table.rows or 0 for table in plan.tables) == manifest.rows


@pytest.mark.variation
def test_chunk_larger_than_one_mib_has_several_index_entries(bucket: Bucket) -> None:
    rows, name = b"x" * 99 + b"\n", "shop@vacant@@0.tsv.zst"
    data = rows * 24_533
    # MySQL Shell's index has the end offset of each row that completes a MiB, followed by the total length.
    index = b"".join(end.to_bytes(8, "big") for end in (1_048_600, 2_097_200, 2_453_300))
    bucket.put(backup_prefix(NAME) + name, zstandard.ZstdCompressor().compress(data))
    bucket.put(f"{backup_prefix(NAME)}{name}.idx", index)
    done = json.loads((SAMPLE_DUMP / DONE).read_text())
    done["tableRows"]["shop"]["vacant"] = 24_533
    done["chunkFileBytes"][name] = len(data)
    bucket.put(backup_prefix(NAME) + DONE, json.dumps(done).encode())
    manifest = write_manifest(bucket, NAME, ORIGIN)
    assert (manifest.files[name].data_bytes, manifest.files[f"{name}.idx"].size) == (2_453_300, 24)
    # If `chunkFileBytes` has no entry for a chunk, the length is read from the chunk's `.idx` file.
    del done["chunkFileBytes"][name]
    bucket.put(backup_prefix(NAME) + DONE, json.dumps(done).encode())
    bucket.delete(backup_prefix(NAME) + MANIFEST)
    lengths = {chunk.file: chunk.data_bytes for chunk in read_plan(S3Source(bucket, backup_prefix(NAME))).chunks}
    assert lengths[name] == 2_453_300


@pytest.mark.variation
def test_account_of_an_excluded_schema_loses_its_hash(bucket: Bucket) -> None:
    manifest = write_manifest(bucket, NAME, replace(ORIGIN, excluded_accounts=frozenset({"shopper@%"})))
    users = read_plan(S3Source(bucket, backup_prefix(NAME))).users
    assert "$A$" not in users and "ACCOUNT LOCK" in users and "shopper@%" in manifest.inexact[0]


def cut(bucket: Bucket) -> None:
    key = chunk(bucket)
    bucket.put(key, bucket.get(key)[:-20])


def no_zstd(bucket: Bucket) -> None:
    key = chunk(bucket)
    bucket.put(key, b"PK" + bucket.get(key)[2:])


def other_rows(bucket: Bucket) -> None:
    bucket.put(chunk(bucket), zstandard.ZstdCompressor().compress(b"1\tone\n"))


def half_a_row(bucket: Bucket) -> None:
    bucket.put(chunk(bucket), zstandard.ZstdCompressor().compress(b"1\tone\n2"))


def no_chunk(bucket: Bucket) -> None:
    bucket.delete(chunk(bucket))


def other_index(bucket: Bucket) -> None:
    bucket.put(f"{chunk(bucket)}.idx", (7).to_bytes(8, "big"))


def other_count(bucket: Bucket) -> None:
    document = json.loads((SAMPLE_DUMP / DONE).read_text())
    document["tableRows"] = {"shop": {"customer": 4999}}
    bucket.put(backup_prefix(NAME) + DONE, json.dumps(document).encode())


def not_done(bucket: Bucket) -> None:
    bucket.delete(backup_prefix(NAME) + DONE)


def not_consistent(bucket: Bucket) -> None:
    document = json.loads((SAMPLE_DUMP / INSTANCE).read_text())
    bucket.put(backup_prefix(NAME) + INSTANCE, json.dumps({**document, "consistent": False}).encode())


def no_table(bucket: Bucket) -> None:
    bucket.delete(f"{backup_prefix(NAME)}shop@orders.sql")


@pytest.mark.quick_cases("other_rows-contains 6 bytes of rows, but the metadata reports")
@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (cut, "bytes of rows, but the metadata reports|middle of a row"),
        (no_zstd, "cannot be decompressed"),
        (other_rows, "contains 6 bytes of rows, but the metadata reports"),
        (half_a_row, "ends in the middle of a row"),
        (no_chunk, "missing"),
        (other_index, "bytes of rows, but the metadata reports 7"),
        (other_count, "shop.customer has 3000 rows, but the metadata reports 4999"),
        (not_done, "never finished"),
        (not_consistent, "not a consistent dump"),
        (no_table, "no shop@orders.sql"),
    ],
)
def test_damaged_dump_gets_no_manifest(bucket: Bucket, damage: object, message: str) -> None:
    assert callable(damage)
    damage(bucket)
    with pytest.raises(StepError, match=message):
        write_manifest(bucket, NAME, ORIGIN)
    assert backup_prefix(NAME) + MANIFEST not in bucket.keys(backup_prefix(NAME))


def test_highly_compressed_chunk_is_read_in_little_memory(tmp_path: Path) -> None:
    row, name = b"1\t" + b"a" * 98 + b"\n", "s@t@@0.tsv.zst"
    compressor = zstandard.ZstdCompressor(level=1).compressobj()
    pieces = [*(compressor.compress(row * 10_000) for _ in range(100)), compressor.flush()]
    size = (tmp_path / name).write_bytes(b"".join(pieces))
    assert size < 100_000
    tracemalloc.start()
    try:
        found, _ = read_back(FolderSource(tmp_path), name, size)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (found.rows, found.data_bytes) == (1_000_000, 1_000_000 * len(row))
    assert peak < 10_000_000

"""Tests that a manifest above the size limit is refused after its first block."""

import pytest

from steps.backups.documents import InvalidDump
from steps.backups.dump_format import source
from steps.backups.dump_format.manifest import MANIFEST
from steps.runbooks.verify_backup.step import read_manifest

LIMIT = 2 * 2**20
FOLDER = "backups/large/"


@pytest.fixture(autouse=True)
def low_limit(monkeypatch):
    monkeypatch.setattr(source, "MAX_MANIFEST_BYTES", LIMIT)


def test_manifest_at_the_limit_is_read_whole(own_moto_bucket):
    content = b"{}".ljust(LIMIT)
    own_moto_bucket.put(FOLDER + MANIFEST, content)
    assert source.download_manifest(own_moto_bucket, FOLDER) == content


def test_larger_manifest_is_damage_for_a_restore_and_a_verification(own_moto_bucket, monkeypatch):
    own_moto_bucket.put(FOLDER + MANIFEST, b"{}".ljust(LIMIT + 1))
    monkeypatch.setattr(source, "read_to_end", lambda _: pytest.fail("the rest must not be read"))
    with pytest.raises(InvalidDump, match="larger than 2 MiB"):
        source.S3Source(own_moto_bucket, FOLDER).open(MANIFEST)
    assert "larger than 2 MiB" in read_manifest(own_moto_bucket, FOLDER + MANIFEST, "large")

"""An encrypted dump of many tables keeps its small files in packs, and all that handles backups follows."""

import os
import subprocess
import sys

import pytest

from steps.backups.catalog.missing_files import lacking_files
from steps.backups.dump_format import packs
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource, S3Source
from steps.backups.dumping import writer
from steps.backups.encryption import DecryptionError, Keyring
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query
from steps.core.errors import StepError
from steps.runbooks.backup.decrypt import FolderTarget, decrypt_files
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.verify_backup.objects import check_objects
from tests.help import PROJECT
from tests.help.backups.keys import new_key
from tests.help.backups.server import STANDALONE, alone
from tests.help.backups.server import standalone_connection as standalone_connection  # Imported as a pytest fixture.
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT

TABLES = [f"packed.t{number}" for number in range(6)]
FIRST_PACK = f"{packs.PREFIX}0"


class Dump:
    def __init__(self, connection, bucket, keyring):
        self.connection, self.bucket = connection, bucket
        self.checksums = self.read_checksums()
        job = BackupJob(alone(STANDALONE, "shop"), ROOT, bucket, "tiphys", Selection(("packed",)), 2, keyring=keyring)
        self.name = back_up(job)[0].name
        self.prefix = backup_prefix(self.name)
        self.manifest = Manifest.parse(bucket.get(self.prefix + MANIFEST))

    def read_checksums(self):
        return query(self.connection, f"CHECKSUM TABLE {', '.join(TABLES)}")

    def restores(self, source=None):
        query(self.connection, "DROP SCHEMA packed")
        source = source or S3Source(self.bucket, self.prefix)
        restore_from(source, Target(STANDALONE, ROOT), name=self.name, only=["packed"])
        return self.read_checksums() == self.checksums


@pytest.fixture
def tables(connection, monkeypatch):
    """Tables that are enough for several packs. The rows of the first are too large for one."""
    monkeypatch.setattr(writer, "MIN_TABLES", len(TABLES))
    monkeypatch.setattr(packs, "PACK_BYTES", 4000)
    query(connection, "CREATE SCHEMA packed")
    for table in TABLES:
        query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY, v LONGBLOB)")
        query(connection, f"INSERT INTO {table} VALUES (1, %s)", [os.urandom(300_000 if table == TABLES[0] else 50)])
    yield connection
    query(connection, "DROP SCHEMA IF EXISTS packed")


@pytest.fixture
def packed(tables, site, monkeypatch):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", new_key())
    return Dump(tables, site.source, Keyring.read(os.environ))


@pytest.mark.parametrize("cache", [packs.CACHE_BYTES, 0], ids=["whole packs", "single files"])
def test_packed_dump_is_restored(packed, monkeypatch, cache):
    monkeypatch.setattr(packs, "CACHE_BYTES", cache)
    stored = {key.removeprefix(packed.prefix) for key in packed.bucket.keys(packed.prefix)}
    assert {name for name in stored if not name.startswith("@.")} == {MANIFEST, "packed@t0@@0.tsv.zst"}
    assert len(packed.manifest.packs) > 1 and packed.restores()


def test_damaged_and_missing_packs_are_found_without_the_key(packed, monkeypatch):
    def damaged():
        return [each.what for each in check_objects(packed.bucket, packed.prefix, packed.manifest, 2).damaged]

    key = packed.prefix + FIRST_PACK
    assert not damaged()
    packed.bucket.put(key, packed.bucket.get(key)[::-1])
    with pytest.raises(DecryptionError):
        packed.restores()
    packed.bucket.delete(key)
    with pytest.raises(StepError, match="dump is incomplete"):
        restore_from(S3Source(packed.bucket, packed.prefix), Target(STANDALONE, ROOT), name=packed.name, only=[])
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    assert damaged() == [FIRST_PACK] and FIRST_PACK in lacking_files(packed.bucket, packed.name)


@pytest.mark.variation
def test_mirror_copies_packs_and_replaces_a_lost_one(packed, site):
    site.mirror()
    site.copy.delete(packed.prefix + FIRST_PACK)
    site.mirror()
    assert packed.restores(S3Source(site.copy, packed.prefix))


@pytest.mark.variation
def test_decrypted_copy_has_the_layout_of_mysql_shell(packed, tmp_path):
    plain = decrypt_files(S3Source(packed.bucket, packed.prefix), FolderTarget(tmp_path / "plain"))
    assert {path.name for path in (tmp_path / "plain").iterdir()} == {*packed.manifest.files, MANIFEST}
    assert plain.objects == plain.files and packed.restores(FolderSource(tmp_path / "plain"))


@pytest.mark.variation
def test_unencrypted_dump_has_no_packs(tables, site):
    assert not Dump(tables, site.source, None).manifest.packs


@pytest.mark.soak
def test_previous_release_lists_a_packed_dump_as_unreadable(packed, tmp_path):
    source = subprocess.check_output(["git", "archive", "d22e5db4", "steps"], cwd=PROJECT)
    subprocess.run(["tar", "-x"], input=source, cwd=tmp_path, check=True)
    code = (
        "from steps.backups.catalog.listing import read_catalog; from steps.clients.s3.bucket import Bucket;"
        "print(read_catalog(Bucket.from_environment()).unreadable)"
    )
    assert "has format 5" in subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True)

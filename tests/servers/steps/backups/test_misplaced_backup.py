"""Tests of a backup whose files were copied into the folder of another one."""

import os

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.source import FolderSource, read_all
from steps.backups.encryption import Cipher, Keyring
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.handle import ClusterHandle
from steps.runbooks.restore.request import resolve
from steps.runbooks.verify_backup.step import read_manifest
from tests.help.backups.keys import new_key
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.

TIME = "2027-01-01T01:30:00+00:00"


@pytest.fixture(params=["plain", "encrypted"])
def files(request, monkeypatch):
    manifest = Manifest("older", "shop", "tiphys", "s", "shop-0", "9.7.4", "u:1-5", TIME, TIME, {}).dump()
    if request.param == "plain":
        return {"@.json": b"{}", "tiphys.json": manifest}
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", new_key())
    cipher = Cipher.new(Keyring.read(os.environ), "older")
    return {"@.json": cipher.seal("@.json", b"{}"), "tiphys.json": cipher.seal_manifest(manifest)}


@pytest.fixture(params=["", "team/"])
def copied(request, bucket, files):
    prefixed = Bucket(bucket.client, bucket.name, prefix=request.param)
    for name, content in files.items():
        prefixed.put(f"backups/older/{name}", content)
        prefixed.put(f"backups/newer/{name}", content)
    return prefixed


def find(bucket, backup):
    unset = dict.fromkeys(("from_cluster", "schemas", "tables"))
    return resolve(ClusterHandle(None, "shop"), bucket, backup=backup, from_namespace="tiphys", **unset)


def test_list_restore_and_verification_reject_only_the_copy(copied):
    with pytest.raises(InvalidDump, match="belongs to backup 'older'") as caught:
        read_all(find(copied, "newer").source, "@.json")
    assert read_catalog(copied).unreadable == {"newer": str(caught.value)}
    for locked in (True, False):
        assert read_manifest(copied, "backups/newer/tiphys.json", "newer", locked=locked) == str(caught.value)
        assert read_manifest(copied, "backups/older/tiphys.json", "older", locked=locked).name == "older"
    assert read_all(find(copied, "older").source, "@.json") == b"{}"


def test_copy_is_read_by_its_address_in_each_step_of_a_restore(copied):
    first = find(copied, copied.url("backups/newer/"))
    second = find(copied, first.name)
    assert read_all(first.source, "@.json") == read_all(second.source, "@.json") == b"{}"
    assert find(copied, copied.url("backups/older/")).name == "older"


def test_downloaded_directory_can_have_any_name(files, tmp_path):
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    assert read_all(FolderSource(tmp_path), "@.json") == b"{}"

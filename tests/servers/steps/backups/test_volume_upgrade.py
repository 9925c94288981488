"""Tests that the pinned versitygw serves the backup volumes that earlier releases wrote."""

import hashlib

import pytest

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.piece_file import open_piece
from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format.source import S3Source, read_all, stored_manifest
from steps.clients.mysql.binlog.events import Transaction
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import ObjectExists
from steps.clients.s3.gateway import NAME
from steps.clients.s3.inventory import list_uploads
from tests.help.s3.recorded_volume import CLUSTER, LAYOUTS, MULTIPART, RECORDINGS, describe, recording, unpack
from tests.help.s3.volume import GatewayPod
from tiphys.local.s3 import build
from tiphys.local.s3.programs import keeps_attributes

VERSIONS = sorted(file.name.removeprefix("versitygw-").removesuffix(".tar.xz") for file in RECORDINGS.glob("*.tar.xz"))


def assert_backup_opens(bucket, name):
    catalog = read_catalog(bucket)
    assert [backup.name for backup in catalog.of(CLUSTER, "tiphys")] == [name] and not catalog.unreadable
    prefix = f"backups/{name}/"
    manifest, source = stored_manifest(bucket, prefix), S3Source(bucket, prefix)
    assert manifest.files
    for file, entry in manifest.files.items():
        assert hashlib.sha256(read_all(source, file)).hexdigest() == entry.sha256


def archived_gtids(bucket):
    (archive,) = archives_of(bucket, "tiphys", CLUSTER)
    gtids = []
    for piece in archive.pieces(range(1, archive.extent().last.number + 1)):
        with open_piece(bucket, piece, None) as reader:
            gtids += [str(each.gtid) for each in reader if isinstance(each, Transaction)]
    return GtidSet.parse(",".join(gtids))


def assert_objects_can_change(bucket, objects):
    with pytest.raises(ObjectExists):
        bucket.put_new(MULTIPART, b"new")
    bucket.put_with(MULTIPART, b"new", IfMatch=objects[MULTIPART]["etag"])
    assert bucket.get(MULTIPART) == b"new"
    for key in objects:
        bucket.delete(key)
    assert bucket.keys("") == {}


def test_pinned_release_is_recorded_for_the_next_upgrade():
    assert build.VERSION in VERSIONS, "Run `python -m tests.help.s3.recorded_volume`."


@pytest.mark.quick_cases("1.8.0-attributes")
@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("version", VERSIONS)
def test_recorded_volume_opens(tmp_path, version, layout):
    if layout == "attributes" and not keeps_attributes(tmp_path):
        pytest.skip("the temporary folder has no extended attributes")
    expected = unpack(recording(version), layout, tmp_path)
    with GatewayPod(tmp_path / layout) as pod:
        bucket = pod.bucket
        assert describe(bucket) == expected["objects"]
        assert not list_uploads(bucket, "")
        assert_backup_opens(bucket, expected["backup"])
        assert archived_gtids(bucket).contains(GtidSet.parse(expected["later_gtids"]))
        assert bucket.client.head_object(Bucket=NAME, Key=MULTIPART, PartNumber=1)["PartsCount"] == 2
        assert_objects_can_change(bucket, expected["objects"])

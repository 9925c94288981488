"""The requests with which a failed backup deletes its files."""

from unittest.mock import Mock

import pytest
from botocore.exceptions import ClientError

from steps.backups.dumping.writer import BackupWriter
from steps.backups.scratch.folder_bucket import FolderBucket
from steps.clients.s3.bucket import Bucket
from tests.help.s3.in_memory import MemoryClient

DENIED = ClientError({"Error": {"Code": "AccessDenied"}, "ResponseMetadata": {"HTTPStatusCode": 403}}, "DeleteObject")


@pytest.fixture
def bucket():
    """A bucket with a file of another backup. Its client records the requests."""
    bucket = Bucket(Mock(wraps=MemoryClient()), "tests", prefix="team/")
    bucket.put("other/file", b"")
    return bucket


def writer_with(bucket, files):
    writer = BackupWriter(bucket, "failed/", lambda rows: None)
    for number in range(files):
        writer.put(str(number), b"x")
    return writer


def test_files_are_deleted_with_one_request_for_each_thousand(bucket):
    writer = writer_with(bucket, 1100)
    bucket.client.reset_mock()
    writer.give_up()
    assert [name for name, _, _ in bucket.client.method_calls] == ["delete_objects"] * 2
    assert list(bucket.own.keys("")) == ["other/file"]


def test_files_are_deleted_singly_if_the_server_refuses_batches(bucket):
    bucket.client.delete_objects.side_effect = DENIED
    writer_with(bucket, 40).give_up()
    assert bucket.client.delete_objects.call_count == 1
    assert not bucket.keys("failed/")


def test_marker_stays_if_files_cannot_be_deleted(bucket, capsys):
    writer = writer_with(bucket, 40)
    writer.mark("asked/failed", b"{}")
    bucket.client.delete_objects.side_effect = DENIED
    bucket.client.delete_object.side_effect = DENIED
    writer.give_up()
    assert "files-not-removed" in capsys.readouterr().err
    assert not any("asked/" in call.kwargs["Key"] for call in bucket.client.delete_object.call_args_list)


def test_files_of_a_dump_in_a_folder_are_deleted():
    folder = FolderBucket()
    writer_with(folder, 40).give_up()
    assert not folder.keys("failed/")

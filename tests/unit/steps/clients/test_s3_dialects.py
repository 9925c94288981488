"""Tests that the S3 client keeps its contract on servers that answer differently from AWS."""

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError

from steps.backups.catalog.listing import read_catalog
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_page, list_uploads
from steps.clients.s3.retry import Origins, translate_errors
from steps.core.errors import StepError

NOW = datetime(2027, 1, 9, tzinfo=UTC)
EARLIER = NOW - timedelta(days=3)
KEYS = [f"a/{number}" for number in range(9)]
FOLDER = "backups/shop-20270101-172000/"


def failing(code):
    def request(**_):
        raise ClientError({"Error": {"Code": code}}, "Request")

    return request


def bucket_with(keys=(), page_size=1000, repeats_start=False, **requests):
    def list_objects_v2(**request):
        start = request.get("ContinuationToken") or request.get("StartAfter", "")
        rest = [key for key in keys if key > start or (repeats_start and key == start)]
        rest = [key for key in rest if key.startswith(request["Prefix"])]
        page = rest[: min(page_size, request.get("MaxKeys", 1000))]
        return {
            "Contents": [{"Key": key, "Size": 1, "LastModified": EARLIER} for key in page],
            "IsTruncated": page != rest,
            "NextContinuationToken": page and page[-1],
            "ResponseMetadata": {"HTTPHeaders": {"date": format_datetime(NOW)}},
        }

    client = SimpleNamespace(list_objects_v2=list_objects_v2, **requests)
    client.get_paginator = lambda name: SimpleNamespace(paginate=lambda **request: [getattr(client, name)(**request)])
    return Bucket(client, "bucket")


def undated_upload(**_):
    """The answer of SeaweedFS 4.18."""
    return {"Uploads": [{"Key": f"{FOLDER}x", "UploadId": "1"}]}


@pytest.mark.parametrize("limit", [1, 3, 20])
def test_listing_excludes_the_start_key(limit):
    """SeaweedFS 4.18 includes it in a versioned bucket."""
    bucket = bucket_with(KEYS, repeats_start=True)
    assert [each.key for each in list_page(bucket, "a/", KEYS[0], limit)] == KEYS[1:][:limit]
    assert list_page(bucket, "a/", KEYS[-1], limit) == []
    assert list(bucket.keys("a/", after=KEYS[0])) == KEYS[1:]


@pytest.mark.parametrize("limit", [5, 20])
def test_only_the_last_page_is_short(limit):
    """Ceph 18.2 returns short pages before the end."""
    assert [each.key for each in list_page(bucket_with(KEYS, page_size=2), "a/", "a/", limit)] == KEYS[:limit]


@pytest.mark.parametrize(
    ("list_parts", "begun"),
    [
        (lambda **_: {"Parts": [{"LastModified": EARLIER}]}, EARLIER),
        (lambda **_: {}, NOW),
        (failing("AccessDenied"), NOW),
    ],
)
def test_upload_without_a_time_is_only_as_old_as_its_parts(list_parts, begun):
    bucket = bucket_with(list_multipart_uploads=undated_upload, list_parts=list_parts)
    assert [each.begun for each in list_uploads(bucket, FOLDER)] == [begun]


def test_upload_of_unknown_age_does_not_keep_an_abandoned_backup_new():
    bucket = bucket_with([f"{FOLDER}rows"], list_multipart_uploads=undated_upload, list_parts=lambda **_: {})
    assert [each.newest for each in read_catalog(bucket, installation="").unfinished] == [EARLIER]


def test_no_such_upload_is_an_empty_list():
    """That is the answer of rclone 1.73 until its first multipart upload."""
    assert list_uploads(bucket_with(list_multipart_uploads=failing("NoSuchUpload")), FOLDER) == []
    with pytest.raises(StepError, match="NoSuchBucket"):
        list_uploads(bucket_with(list_multipart_uploads=failing("NoSuchBucket")), FOLDER)


def test_deleting_a_missing_object_succeeds():
    """Google Cloud Storage answers NoSuchKey: cloud.google.com/storage/docs/xml-api/delete-object."""
    bucket_with(delete_object=failing("NoSuchKey")).delete("a")
    with pytest.raises(StepError, match="NoSuchBucket"):
        bucket_with(delete_object=failing("NoSuchBucket")).delete("a")


def message_for(code, status=403, text="", operation="GetObject", **fields):
    response = {"Error": {"Code": code, "Message": text}, "ResponseMetadata": {"HTTPStatusCode": status}, **fields}
    with pytest.raises(StepError) as raised, translate_errors("read a", "bucket"):
        raise ClientError(response, operation)
    return str(raised.value)


def test_hint_for_a_denial_names_the_keys_as_garage_needs():
    assert "`secretKey`" in message_for("AccessDenied")


def test_empty_message_of_ceph_is_left_out():
    assert "None" not in message_for("NoSuchBucket", 404, None)


def test_denial_by_sts_advises_the_trust_policy():
    assert "trust policy" in message_for("AccessDenied", operation="AssumeRoleWithWebIdentity")


def test_bucket_that_is_only_read_is_not_advised_to_allow_deletions():
    message = message_for("AccessDenied", TiphysOrigins=Origins("offsite"), TiphysReadOnly=True)
    assert "kms:Decrypt" in message and "Secret offsite" in message and "delete" not in message


def test_truncated_listing_that_cannot_continue_is_explained():
    client = SimpleNamespace(list_objects_v2=lambda **_: {"IsTruncated": True})
    with pytest.raises(StepError, match="does not say where it continues"):
        Bucket(client, "bucket").keys("a/")

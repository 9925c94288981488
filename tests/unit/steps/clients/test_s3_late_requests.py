"""Uploads in which the server carries out a request after the client has retried it."""

from unittest.mock import Mock

import pytest
from botocore.exceptions import ClientError, ReadTimeoutError

from steps.clients.s3 import retry
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.upload import Upload
from steps.core.errors import StepError, Temporary


def refusal(code, status):
    return ClientError({"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": status}}, "request")


@pytest.fixture
def client(monkeypatch):
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0, 0, 0))
    client = Mock()
    client.create_multipart_upload.return_value = {"UploadId": "1"}
    client.upload_part.return_value = {"ETag": "retry"}
    client.head_object.side_effect = refusal("404", 404)
    return client


def upload_two_parts(client):
    bucket = Bucket(client, "tests")
    bucket.part_bytes = 4
    upload = Upload(bucket, "x")
    upload.write(b"123456")
    upload.finish()


def test_first_completion_succeeds_while_the_second_is_sent(client):
    client.complete_multipart_upload.side_effect = [ReadTimeoutError(endpoint_url=""), refusal("NoSuchUpload", 404)]
    client.head_object.side_effect = [refusal("404", 404), {"ContentLength": 6}]
    upload_two_parts(client)
    assert client.head_object.call_count == 2


def test_upload_that_was_aborted_elsewhere_is_not_completed_again(client):
    client.complete_multipart_upload.side_effect = refusal("NoSuchUpload", 404)
    with pytest.raises(StepError, match="NoSuchUpload"):
        upload_two_parts(client)
    assert client.complete_multipart_upload.call_count == 1


def test_part_that_its_first_attempt_replaced_is_completed_with_the_new_etag(client):
    client.complete_multipart_upload.side_effect = [refusal("InvalidPart", 400), {}]
    pages = [{"Parts": [{"PartNumber": 1, "ETag": "retry"}]}, {"Parts": [{"PartNumber": 2, "ETag": "late"}]}]
    client.get_paginator("list_parts").paginate.return_value = pages
    upload_two_parts(client)
    parts = client.complete_multipart_upload.call_args.kwargs["MultipartUpload"]["Parts"]
    assert [part["ETag"] for part in parts] == ["retry", "late"]


def test_replaced_part_is_a_temporary_error_if_parts_may_not_be_listed(client):
    client.complete_multipart_upload.side_effect = refusal("InvalidPart", 400)
    client.get_paginator("list_parts").paginate.side_effect = refusal("AccessDenied", 403)
    with pytest.raises(Temporary, match="InvalidPart"):
        upload_two_parts(client)

"""Tests that the errors of an S3 client name the Secret from which its settings came."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from botocore.awsrequest import AWSResponse
from botocore.exceptions import SSLError

from steps.clients.s3.other_buckets import open_other, settings_in
from steps.core.errors import BadParameters, StepError

VALUES = {
    "bucket": "far",
    "endpoint": "https://s3.invalid",
    "region": "us-east-1",
    "accessKey": "key",
    "secretKey": "secret",
}


def failure_of_read(answer):
    """Return the message of a read that `answer` handles instead of a server."""
    with closing(open_other(settings_in("site-b", VALUES))) as bucket:
        bucket.client.meta.events.register("before-send.s3", answer)
        with pytest.raises(StepError) as raised:
            bucket.get("file")
    return str(raised.value)


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        ({"secretKey": ""}, "The Secret site-b has `accessKey` but no `secretKey`"),
        ({"s3-checksum": "tiphys-s3"}, r"S3_CHECKSUM is 'tiphys-s3' \(site-b, key s3-checksum\)"),
    ],
)
def test_invalid_setting_names_its_secret(wrong, message):
    with pytest.raises(BadParameters, match=message):
        settings_in("site-b", VALUES | wrong)


@pytest.mark.parametrize(
    ("code", "hint"),
    [
        ("InvalidAccessKeyId", "Check `accessKey` in the Secret site-b."),
        ("InvalidStorageClass", "Correct or remove `s3-storage-class` in the Secret site-b."),
        ("AccessDenied", "Check the keys in the Secret site-b."),
    ],
)
def test_hint_for_a_response_names_the_secret(code, hint):
    body = SimpleNamespace(stream=lambda: [f"<Error><Code>{code}</Code></Error>".encode()])
    assert hint in failure_of_read(lambda request, **_: AWSResponse(request.url, 403, {}, body))


def test_hint_for_an_untrusted_certificate_names_the_secret():
    def reject(request, **_):
        raise SSLError(endpoint_url=request.url, error="CERTIFICATE_VERIFY_FAILED")

    assert "`caBundle` in the Secret site-b." in failure_of_read(reject)

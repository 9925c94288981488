"""Compares the parser of object listings with botocore's own."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from botocore.awsrequest import AWSResponse
from botocore.exceptions import ClientError

from steps.clients.s3 import listings
from steps.clients.s3.settings import Settings

AWS = ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
TIME = "<LastModified>2027-01-04T05:30:32.120Z</LastModified>"
USUAL = f"<Key>a/%C3%A4+b&amp;ü</Key>{TIME}<ETag>&quot;1f&quot;</ETag><Size>7</Size><StorageClass>X</StorageClass>"


def page(entry, xmlns=AWS):
    head = "<Name>b</Name><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"
    entries = f"<Contents><Key>a/0</Key>{TIME}<Size>0</Size></Contents><Contents>{entry}</Contents>"
    tail = "<CommonPrefixes><Prefix>a/b/</Prefix></CommonPrefixes><EncodingType>url</EncodingType>"
    return f"<ListBucketResult{xmlns}>{head}{entries}{tail}</ListBucketResult>".encode()


@pytest.fixture(scope="module")
def client():
    settings = Settings("bucket", endpoint="http://127.0.0.1:1", region="us-east-1", access_key="a", secret_key="s")
    with closing(settings.client(1)) as created:
        yield created


def parse(client, body):
    """Return the parsed page, and whether botocore had to parse its objects."""
    bodies = []
    handlers = {
        "before-send.s3": lambda **_: AWSResponse("", 200, {}, SimpleNamespace(stream=lambda: [body])),
        "before-parse.s3.ListObjectsV2": lambda response_dict, **_: bodies.append(response_dict["body"]),
    }
    for event, handler in handlers.items():
        client.meta.events.register_last(event, handler)
    try:
        return client.list_objects_v2(Bucket="bucket"), b"Contents" in bodies[0]
    finally:
        for event, handler in handlers.items():
            client.meta.events.unregister(event, handler)


@pytest.mark.parametrize(
    ("body", "is_unusual"),
    [
        (page(USUAL), False),
        (page(USUAL, xmlns=""), False),
        (page(USUAL.replace("<Size>7</Size>", "")), True),
        (page(USUAL.replace(".120Z", "+01:00")), True),
    ],
    ids=["aws", "no-namespace", "no-size", "time-zone"],
)
def test_result_equals_that_of_botocore(client, body, is_unusual):
    result = parse(client, body)
    client.meta.events.unregister("before-parse.s3.ListObjectsV2", listings._take_entries)
    try:
        expected, _ = parse(client, body)
    finally:
        client.meta.events.register("before-parse.s3.ListObjectsV2", listings._take_entries)
    assert expected["Contents"][1]["Key"] == "a/ä b&ü"
    assert result == (expected, is_unusual)


def test_partial_page_is_not_accepted(client):
    with pytest.raises(ClientError, match="500"):
        parse(client, page(USUAL).partition(b"<CommonPrefixes>")[0])

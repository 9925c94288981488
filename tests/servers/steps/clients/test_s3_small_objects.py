"""libcurl must send what boto3 would send, to the same place, and fail in the same way."""

from contextlib import closing
from dataclasses import replace

import pytest

from steps.clients.s3 import retry, small_objects
from steps.clients.s3.other_buckets import open_other
from steps.clients.s3.refusals import ReadOnlyBucket
from steps.clients.s3.retry import Origins
from steps.clients.s3.settings import Settings
from steps.clients.s3.time_limits import TimeLimits, short_time_limits
from steps.core.errors import StepError
from tests.help.http_server import Quiet, serving
from tests.help.s3.faults import ALWAYS, Fault, bucket_of, retries

PAGE = b"<ListBucketResult><Name>tiphys</Name></ListBucketResult>"
WRITE_SETTINGS = {
    "S3_SERVER_SIDE_ENCRYPTION": "aws:kms",
    "S3_KMS_KEY_ID": "alias/one",
    "S3_STORAGE_CLASS": "STANDARD_IA",
    "AWS_SESSION_TOKEN": "token+/=",
}


@pytest.fixture
def proxy(faulty, monkeypatch):
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0.01, 0.02))
    faulty[1].meet()
    return faulty[1]


@pytest.fixture
def environment(faulty, proxy):
    return faulty[0].environment(S3_ENDPOINT=proxy.url)


@pytest.fixture
def clients(environment):
    """The bucket with boto3, and with libcurl."""
    with closing(bucket_of(environment)) as bucket:
        yield bucket, bucket.for_small_objects("small/")


def is_from_curl(request):
    return "accept" in request.headers


@pytest.mark.parametrize("checksum", ["crc32", "none"])
def test_requests_have_the_path_and_the_signed_headers_of_boto3(checksum):
    received = []

    class Recorder(Quiet):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            received.append(self)
            self.send_response(200)
            self.send_header("Content-Length", str(len(PAGE)))
            self.end_headers()
            self.wfile.write(PAGE)

        do_PUT = do_GET

    def essence(request):
        signed = request.headers["Authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")
        return request.command, request.path, {name: request.headers[name] for name in signed if name != "x-amz-date"}

    with serving(Recorder) as port:
        keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "S3_REGION": "eu-west-1"}
        place = {"S3_BUCKET": "tiphys", "S3_ENDPOINT": f"http://127.0.0.1:{port}", "S3_CHECKSUM": checksum}
        with closing(bucket_of(keys | place | WRITE_SETTINGS)) as bucket:
            for client in (bucket, bucket.for_small_objects("")):
                client.put("a/é +%41@~(x)*.json", b"\0content")
                client.get("a/é +%41@~(x)*.json")
    _listing, *with_boto, put, get = received
    assert [essence(put), essence(get)] == list(map(essence, with_boto))
    assert put.headers["x-amz-server-side-encryption"] == "aws:kms" and "Accept" in put.headers
    assert "/eu-west-1/s3/aws4_request" in put.headers["Authorization"]


def test_region_of_a_redirect_is_used():
    scopes = []

    class Elsewhere(Quiet):
        def do_GET(self):
            scopes.append(self.headers["Authorization"].split("/")[2])
            body = PAGE if scopes[-1] == "eu-north-1" else b"<Error><Code>PermanentRedirect</Code></Error>"
            self.send_response(200 if body == PAGE else 301)
            self.send_header("x-amz-bucket-region", "eu-north-1")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with serving(Elsewhere) as port:
        keys = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "S3_REGION": "us-east-1"}
        with closing(bucket_of(keys | {"S3_BUCKET": "tiphys", "S3_ENDPOINT": f"http://127.0.0.1:{port}"})) as bucket:
            assert bucket.for_small_objects("").get("key") == PAGE
    assert scopes == ["us-east-1", "eu-north-1", "eu-north-1"]


@pytest.mark.parametrize(
    "fault",
    [
        Fault("PUT", answer=(503, "SlowDown")),
        Fault("PUT", cut_request=2, times=2),
        Fault("PUT", flip_request=1),
        Fault("PUT", lose_answer=True, times=2),
        Fault("PUT", hang=True),
        Fault("GET", answer=(500, "InternalError")),
        Fault("GET", cut_answer=2),
        Fault("GET", hang=True),
    ],
    ids=lambda fault: f"{fault.method}-{next(name for name, value in list(vars(fault).items())[4:] if value)}",
)
def test_transient_fault_is_retried(clients, proxy, capsys, fault, request):
    _, small = clients
    key = f"small/{request.node.callspec.id}"
    proxy.meet(replace(fault))
    with short_time_limits(TimeLimits(first_attempt=1)):
        small.put(key, b"content")
        assert small.get(key) == b"content"
    assert retries(capsys) and all(map(is_from_curl, proxy.requests))


@pytest.mark.parametrize(
    "answer", [(403, "AccessDenied"), (403, "InvalidObjectState"), (404, "NoSuchKey"), (503, "SlowDown"), (507, "Full")]
)
def test_error_is_that_of_boto3(environment, proxy, answer):
    settings = Settings.read(environment, Origins("mirror-s3"))
    errors = []
    with closing(open_other(settings)) as bucket:
        for client in (bucket, bucket.for_small_objects("small/")):
            proxy.meet(Fault("GET", times=ALWAYS, answer=answer))
            with pytest.raises(StepError) as raised:
                client.get("small/key")
            errors.append((raised.type, str(raised.value).replace(" (reached max retries: 0)", "")))
    assert errors[0] == errors[1] and is_from_curl(proxy.requests[0])


def test_bucket_of_another_site_stays_read_only(environment, proxy):
    with closing(open_other(Settings.read(environment))) as bucket, pytest.raises(ReadOnlyBucket):
        bucket.for_small_objects("small/").put("small/forbidden", b"x")
    assert [request.method for request in proxy.requests] == ["GET"]


@pytest.mark.parametrize(("key", "size"), [("small/large", small_objects.MAX_BYTES + 1), ("small/../dots", 1)])
def test_large_content_and_keys_with_dot_folders_are_left_to_boto3(clients, proxy, key, size):
    proxy.meet(Fault(answer=(200, "")))
    clients[1].put(key, bytes(size))
    (request,) = proxy.requests
    assert (request.target, is_from_curl(request)) == (f"/tiphys/{key}", False)


def test_proxy_of_the_environment_is_not_used_for_loopback(environment, monkeypatch):
    for name in ("http_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://proxy.invalid:3128")
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with closing(bucket_of(environment)) as bucket:
        bucket.for_small_objects("small/").put("small/direct", b"x")
        assert bucket.get("small/direct") == b"x"

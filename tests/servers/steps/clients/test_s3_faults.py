"""Tests of each S3 request type with each fault. Transient faults are retried, and others give a clear error."""

import hashlib
import http.client
import json
import os
import re
import socket
from collections.abc import Callable, Iterator
from itertools import product
from typing import Any

import pytest
from botocore.exceptions import ClientError

from steps.clients.s3 import retry, time_limits
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.inventory import list_uploads
from steps.clients.s3.retry import ObjectNotFound, translate_errors
from steps.clients.s3.signing import known_sha256
from steps.clients.s3.upload import SEND_BYTES, Upload, check_crc32
from steps.core.errors import StepError, Temporary
from tests.help import PROJECT
from tests.help.backups.server import clear_bucket
from tests.help.s3.faults import ALWAYS, Fault, Proxy, Server, bucket_of, retries
from tests.help.waiting import eventually

PART = 5 * 1024 * 1024
CONTENT = os.urandom(400_000)
LARGE = os.urandom(PART + 300_000)


@pytest.fixture
def proxy(faulty: tuple[Server, Proxy], monkeypatch: pytest.MonkeyPatch) -> Proxy:
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0.01, 0.02, 0.03))
    faulty[1].meet()
    return faulty[1]


@pytest.fixture(scope="module")
def clients(faulty: tuple[Server, Proxy]) -> Iterator[dict[str, Bucket]]:
    server, proxy = faulty
    changed: dict[str, dict[str, str]] = {"direct": {}, "patient": {"S3_ENDPOINT": proxy.url}}
    changed["quick"] = {"S3_ENDPOINT": proxy.url, "S3_TIMEOUT_SECONDS": "1"}
    buckets = {name: bucket_of(server.environment(**settings)) for name, settings in changed.items()}
    for bucket in buckets.values():
        bucket.part_bytes = PART
    yield buckets
    for bucket in buckets.values():
        bucket.close()


@pytest.fixture
def direct(clients: dict[str, Bucket]) -> Iterator[Bucket]:
    """The bucket, accessed without the proxy. It is emptied after the test."""
    yield clients["direct"]
    clear_bucket(clients["direct"])


@pytest.fixture
def bucket(clients: dict[str, Bucket], proxy: Proxy) -> Bucket:
    return clients["patient"]


def same(first: bytes, second: bytes) -> bool:
    """Compare by hash, so that pytest does not print megabytes on failure."""
    return hashlib.sha256(first).digest() == hashlib.sha256(second).digest()


def upload(bucket: Bucket) -> None:
    multipart = Upload(bucket, "x")
    for at in range(0, len(LARGE), 700_000):
        multipart.write(LARGE[at : at + 700_000])
    multipart.finish()
    assert multipart.size == len(LARGE)


def read(bucket: Bucket) -> None:
    stream, content = ObjectStream(bucket, "there"), b""
    while part := stream.read(100_000):
        content += part
    assert same(content, CONTENT)


def whole(bucket: Bucket) -> None:
    assert same(bucket.get("there"), CONTENT)


def listed(bucket: Bucket) -> None:
    assert bucket.keys("th") == {"there": len(CONTENT)}


OPERATIONS: dict[str, tuple[Callable[[Bucket], None], str, str]] = {
    "put": (lambda bucket: bucket.put("x", CONTENT), "PUT", "/x"),
    "put new": (lambda bucket: bucket.put_new("x", CONTENT), "PUT", "/x"),
    "begin": (upload, "POST", "uploads"),
    "part": (upload, "PUT", "partNumber=1"),
    "last part": (upload, "PUT", "partNumber=2"),
    "complete": (upload, "POST", "uploadId"),
    "get": (whole, "GET", "/there"),
    "read": (read, "GET", "/there"),
    "list": (listed, "GET", "list-type"),
    "delete": (lambda bucket: bucket.delete("there"), "DELETE", "/there"),
}
FAULTS: dict[str, Fault] = {
    "500": Fault(answer=(500, "InternalError")),
    "503": Fault(answer=(503, "SlowDown"), times=3),
    "502 of a proxy": Fault(answer=(502, "")),
    "429": Fault(answer=(429, "TooManyRequests")),
    "409": Fault(answer=(409, "ConditionalRequestConflict")),
    "timeout of the server": Fault(answer=(400, "RequestTimeout")),
    "no response": Fault(hang=True),
    "closed before the request body": Fault(cut_request=0),
    "request truncated": Fault(cut_request=100_000),
    "response truncated": Fault(cut_answer=40),
    "response lost": Fault(lose_answer=True),
    "drip": Fault(drip=100_000),
}
SENT = {"put", "put new", "part", "last part"}


@pytest.mark.variation
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("operation", OPERATIONS)
def test_transient_fault_is_retried_and_logged(
    clients: dict[str, Bucket],
    direct: Bucket,
    proxy: Proxy,
    operation: str,
    fault: str,
    capsys: pytest.CaptureFixture[str],
) -> None:
    act, method, path = OPERATIONS[operation]
    kind = FAULTS[fault]
    if fault == "request truncated" and operation not in SENT:
        pytest.skip("the request has no body")
    if fault == "response truncated" and (operation in SENT or operation == "delete"):
        pytest.skip("the response has no body")
    direct.put("there", CONTENT)
    injected = Fault(method, path, **{k: v for k, v in vars(kind).items() if k not in ("method", "path", "hits")})
    proxy.meet(injected)
    act(clients["quick"] if kind.hang else clients["patient"])
    stored = {key: hashlib.sha256(direct.get(key)).hexdigest() for key in direct.keys("")}
    expected = {} if operation == "delete" else {"there": hashlib.sha256(CONTENT).hexdigest()}
    if act is upload or operation in SENT:
        expected["x"] = hashlib.sha256(LARGE if act is upload else CONTENT).hexdigest()
    assert stored == expected
    lines = retries(capsys)
    assert injected.hits > 0, "the fault was not triggered"
    # A busy machine can cause extra retries, because the short timeout may expire more than once.
    assert len(lines) == (0 if fault == "drip" else kind.times) or (kind.hang and lines)
    assert all(line["in_seconds"] > 0 and line["reason"] and re.search("x|th", line["action"]) for line in lines)
    assert not direct.client.list_multipart_uploads(Bucket=direct.name).get("Uploads")


@pytest.mark.variation
@pytest.mark.parametrize(
    ("operation", "fault"),
    [*product(["put", "part", "read"], ["503", "request truncated"]), ("read", "no response")],
)
def test_persistent_fault_fails_after_the_last_retry(
    clients: dict[str, Bucket],
    direct: Bucket,
    proxy: Proxy,
    operation: str,
    fault: str,
    capsys: pytest.CaptureFixture[str],
) -> None:
    act, method, path = OPERATIONS[operation]
    direct.put("there", CONTENT)
    kind = {k: v for k, v in vars(FAULTS[fault]).items() if k not in ("method", "path", "hits", "times")}
    injected = Fault(method, path, times=ALWAYS, **kind)
    proxy.meet(injected)
    with pytest.raises(
        Temporary, match=rf"bucket tiphys: cannot .*(x|there).*tried {len(retry.BACKOFF_SECONDS) + 1} times"
    ):
        act(clients["quick"] if injected.hang else clients["patient"])
    assert injected.hits == len(retry.BACKOFF_SECONDS) + 1
    assert len(retries(capsys)) >= len(retry.BACKOFF_SECONDS)
    assert direct.keys("") == {"there": len(CONTENT)}


def test_interrupted_download_resumes_at_the_same_offset(bucket: Bucket, direct: Bucket, proxy: Proxy) -> None:
    direct.put("there", CONTENT)
    proxy.meet(Fault("GET", cut_answer=123_456), Fault("GET", cut_answer=50_000))
    read(bucket)
    ranges = [request.headers.get("range") for request in proxy.requests]
    assert ranges == [None, "bytes=123456-", "bytes=173456-"]
    assert all(request.headers.get("if-match") for request in proxy.requests[1:])


@pytest.mark.parametrize("operation", ["put", "put new", "part", "last part"])
def test_corrupted_upload_is_rejected_and_sent_again(
    bucket: Bucket, direct: Bucket, proxy: Proxy, operation: str, capsys: pytest.CaptureFixture[str]
) -> None:
    act, method, path = OPERATIONS[operation]
    injected = Fault(method, path, flip_request=70_000)
    proxy.meet(injected)
    act(bucket)
    assert injected.hits == 2
    assert same(direct.get("x"), LARGE if act is upload else CONTENT)
    (line,) = retries(capsys)
    assert re.search("Digest|SHA256|checksum", line["reason"])


def test_checksum_mismatch_is_a_temporary_error() -> None:
    sent = Bucket(None, "tiphys").crc32_argument(b"x")
    check_crc32("x", sent, {"ChecksumCRC32": sent["ChecksumCRC32"]})
    check_crc32("x", sent, {})
    with pytest.raises(Temporary, match="x was corrupted in transit"):
        check_crc32("x", sent, {"ChecksumCRC32": "AAAAAA=="})


def test_aborted_upload_leaves_nothing(bucket: Bucket, direct: Bucket, proxy: Proxy) -> None:
    multipart = Upload(bucket, "x")
    multipart.write(LARGE)
    assert direct.client.list_multipart_uploads(Bucket="tiphys")["Uploads"]
    multipart.abort()
    assert not direct.client.list_multipart_uploads(Bucket="tiphys").get("Uploads") and not direct.keys("")


def test_failed_abort_is_logged(
    bucket: Bucket, direct: Bucket, proxy: Proxy, capsys: pytest.CaptureFixture[str]
) -> None:
    multipart = Upload(bucket, "x")
    multipart.write(LARGE)
    proxy.meet(Fault("DELETE", answer=(500, "InternalError")))
    multipart.abort()
    assert '"upload-not-aborted"' in capsys.readouterr().err
    (left,) = direct.client.list_multipart_uploads(Bucket="tiphys")["Uploads"]
    direct.client.abort_multipart_upload(Bucket="tiphys", Key="x", UploadId=left["UploadId"])


def test_completion_is_not_repeated_if_only_its_response_was_lost(bucket: Bucket, direct: Bucket, proxy: Proxy) -> None:
    again = Fault("POST", "uploadId", times=ALWAYS, answer=(404, "NoSuchUpload"))
    proxy.meet(Fault("POST", "uploadId", lose_answer=True), again)
    upload(bucket)
    assert not again.hits and same(direct.get("x"), LARGE)


def test_put_new_never_overwrites_different_content(bucket: Bucket, direct: Bucket) -> None:
    direct.put("x", b"theirs")
    with pytest.raises(ObjectExists, match="already contains x with different content"):
        bucket.put_new("x", b"ours")
    assert direct.get("x") == b"theirs"
    bucket.put_new("x", b"theirs")


WRONG: dict[str, tuple[dict[str, str], str]] = {
    "secret key": ({"AWS_SECRET_ACCESS_KEY": "wrong"}, "SignatureDoesNotMatch.*Check `secretKey`"),
    "access key": ({"AWS_ACCESS_KEY_ID": "nobody"}, "InvalidAccessKeyId.*Check `accessKey`"),
    "bucket": ({"S3_BUCKET": "elsewhere"}, r"NoSuchBucket.*[^.]\. Create the bucket"),
}


@pytest.mark.variation
@pytest.mark.parametrize("wrong", [*WRONG, "rights"])
@pytest.mark.parametrize("operation", ["put", "part", "read", "list", "delete"])
def test_permanent_error_fails_without_retries(
    faulty: tuple[Server, Proxy],
    direct: Bucket,
    proxy: Proxy,
    wrong: str,
    operation: str,
    capsys: pytest.CaptureFixture[str],
) -> None:
    direct.put("there", CONTENT)
    if wrong == "rights":
        name = f"nobody-{operation}"
        changed, message = (
            {"AWS_ACCESS_KEY_ID": name, "AWS_SECRET_ACCESS_KEY": faulty[0].user(name)},
            "AccessDenied.*bucket permissions",
        )
    else:
        changed, message = WRONG[wrong]
    bucket = bucket_of(faulty[0].environment(**{"S3_ENDPOINT": proxy.url, **changed}))
    act = OPERATIONS[operation][0] if operation != "put" else lambda bucket: bucket.put("x", b"small")
    bucket.part_bytes = PART
    with pytest.raises(StepError, match=message) as caught:
        act(bucket)
    bucket.close()
    assert caught.value.exit_code == 1 and not isinstance(caught.value, ObjectNotFound)
    assert len(proxy.requests) == 1 and not retries(capsys)
    assert faulty[0].secret not in str(caught.value)
    assert direct.keys("") == {"there": len(CONTENT)}


def test_clock_skew_fails_without_retries(bucket: Bucket, proxy: Proxy, capsys: pytest.CaptureFixture[str]) -> None:
    """Clock skew does not go away by itself, so retrying the request or the step would only delay the error."""
    proxy.meet(Fault(answer=(403, "RequestTimeTooSkewed"), times=ALWAYS))
    with pytest.raises(StepError, match=r"RequestTimeTooSkewed.*clocks of this node") as caught:
        bucket.put("x", b"small")
    assert caught.value.exit_code == 1 and len(proxy.requests) == 1 and not retries(capsys)


def test_refused_connection_is_a_temporary_error(faulty: tuple[Server, Proxy], proxy: Proxy) -> None:
    with socket.socket() as closed:  # The socket is bound but not listening, so connections are refused.
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        bucket = bucket_of(faulty[0].environment(S3_ENDPOINT=f"http://{address}"))
        with pytest.raises(Temporary, match=address):
            bucket.put("x", b"")
    bucket.close()


def test_body_is_sent_in_blocks_so_that_the_timeout_applies_to_each(
    bucket: Bucket, direct: Bucket, proxy: Proxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent: list[int] = []
    send = http.client.HTTPConnection.send

    def counting(self: http.client.HTTPConnection, data: Any) -> None:
        sent.append(len(data))
        send(self, data)

    monkeypatch.setattr(http.client.HTTPConnection, "send", counting)
    proxy.meet(Fault("PUT", drip=50_000))
    upload(bucket)
    assert same(direct.get("x"), LARGE)
    assert max(sent) <= SEND_BYTES < PART and sum(sent) > len(LARGE)


def test_proxy_forwards_error_responses(bucket: Bucket, proxy: Proxy) -> None:
    with pytest.raises(ClientError):
        bucket.client.get_object(Bucket="tiphys", Key="nothing")
    with pytest.raises(ObjectNotFound):
        bucket.get("nothing")


def test_temporary_error_has_exit_code_75() -> None:
    assert Temporary.exit_code == 75


def policy(principal: str) -> dict[str, Any]:
    """Return the policy that docs/s3.md shows."""
    page = (PROJECT / "docs" / "s3.md").read_text()
    (text,) = re.findall(r"```json\n(.*?)```", page, re.DOTALL)
    document: dict[str, Any] = json.loads(text.replace("PRINCIPAL", principal).replace("BUCKET", "tiphys"))
    return document


def use_all_operations(bucket: Bucket) -> None:
    """Send the S3 requests that backup, restore, verification and pruning use."""
    bucket.put("x", b"x")
    bucket.put_new("y", b"y")
    upload(bucket)
    aborted = Upload(bucket, "z")
    aborted.write(LARGE)
    aborted.abort()
    assert bucket.get("y") == b"y" and set(bucket.keys("")) == {"x", "y"}
    with translate_errors("list uploads", "tiphys"):
        bucket.client.list_multipart_uploads(Bucket="tiphys")
    bucket.delete("x")


@pytest.mark.variation
def test_documented_policy_is_sufficient_and_minimal(
    faulty: tuple[Server, Proxy], direct: Bucket, proxy: Proxy, capsys: pytest.CaptureFixture[str]
) -> None:
    environment = faulty[0].environment(AWS_ACCESS_KEY_ID="least", AWS_SECRET_ACCESS_KEY=faulty[0].user("least"))
    bucket = bucket_of(environment)
    bucket.part_bytes = PART
    rights = policy("least")
    actions = [(number, action) for number, rule in enumerate(rights["Statement"]) for action in rule["Action"]]
    assert len(actions) == 6
    try:
        direct.client.put_bucket_policy(Bucket="tiphys", Policy=json.dumps(rights))
        use_all_operations(bucket)
        assert "-not-aborted" not in capsys.readouterr().err
        direct.delete("y")
        for number, action in actions:
            less = policy("least")
            less["Statement"][number]["Action"].remove(action)
            direct.client.put_bucket_policy(Bucket="tiphys", Policy=json.dumps(less))
            try:
                use_all_operations(bucket)
            except StepError as error:
                assert "AccessDenied" in str(error), action
            else:
                assert "-not-aborted" in capsys.readouterr().err, f"{action} is not needed"
            for key in direct.keys(""):
                direct.delete(key)
    finally:
        direct.client.delete_bucket_policy(Bucket="tiphys")
        bucket.close()


def test_server_checks_the_known_digest_and_other_content_is_hashed(direct: Bucket, monkeypatch) -> None:
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", ())
    with known_sha256(CONTENT, hashlib.sha256(b"other").hexdigest()):
        with pytest.raises(StepError, match="XAmzContentSHA256Mismatch"):
            direct.put("x", CONTENT)
        direct.put("y", b"small")
    assert direct.keys("") == {"y": 5}


CUT_OFF = {"empty": {"answer": (200, "")}, "only headers": {"cut_answer": 0}, "partial": {"cut_answer": 60}}


@pytest.mark.parametrize("fault", CUT_OFF)
def test_listing_that_was_cut_off_is_never_empty(bucket: Bucket, direct: Bucket, proxy: Proxy, fault: str) -> None:
    direct.put("a/b/c", b"x")
    begun = direct.client.create_multipart_upload(Bucket=direct.name, Key="a/open")["UploadId"]
    for listing in (bucket.keys, bucket.folders, lambda prefix: list_uploads(bucket, prefix)):
        proxy.meet(Fault("GET", **CUT_OFF[fault]))
        assert len(listing("a/")) == 1
        proxy.meet(Fault("GET", times=ALWAYS, **CUT_OFF[fault]))
        with pytest.raises(Temporary, match="cannot list"):
            listing("a/")
    with pytest.raises(Temporary), translate_errors("list parts", bucket.name):
        bucket.client.list_parts(Bucket=bucket.name, Key="a/open", UploadId=begun)


@pytest.mark.variation
@pytest.mark.parametrize("fault", [{"late": 10}, {"stall": 10}], ids=["response", "request body"])
def test_early_retry_comes_before_the_timeout_of_the_client(
    bucket: Bucket, direct: Bucket, proxy: Proxy, fault: dict[str, Any], capsys: Any
) -> None:
    time_limits._recent_seconds.clear()
    content = LARGE * 4  # This is more than the buffers of both sockets hold.
    proxy.meet(Fault("PUT", **fault))
    with time_limits.short_time_limits(time_limits.TimeLimits(first_attempt=0.5)):
        bucket.put("x", content)
    assert retries(capsys)
    eventually(lambda: not proxy.delayed, "the first attempt to end")
    assert same(direct.get("x"), content)


@pytest.mark.variation
def test_early_retries_do_not_end_a_slow_request_that_advances(
    bucket: Bucket, direct: Bucket, proxy: Proxy, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> None:
    time_limits._recent_seconds.clear()
    proxy.meet(Fault("PUT", times=ALWAYS, drip=20_000))  # A part takes at least 1.3 s.
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0.01,) * 6)
    with time_limits.short_time_limits(time_limits.TimeLimits(first_attempt=0.5)):
        upload(bucket)
        retries(capsys)
        upload(bucket)
    assert not retries(capsys), "the timeout did not adapt to the link"
    assert same(direct.get("x"), LARGE)

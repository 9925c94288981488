"""Tests the contract in `steps.clients.s3` on real servers, and on imitations of hosted services."""

import os
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from datetime import timedelta

import pytest

from steps.clients.s3.bucket import ObjectExists
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.inventory import (
    OpenUpload,
    abort_upload,
    delete_objects,
    list_objects,
    list_page,
    list_uploads,
    server_time,
)
from steps.clients.s3.retry import ObjectNotFound
from steps.clients.s3.settings import Settings
from steps.clients.s3.small_objects import MAX_BYTES
from steps.clients.s3.upload import SMALL_BYTES, Upload
from steps.core.errors import StepError
from tests.help.forward_proxy import forward_proxy
from tests.help.s3.dialects import WORKING
from tests.help.s3.faults import bucket_of
from tests.help.s3.servers import OWN, SERVERS, Service, s3_service
from tiphys.doctor.check_bucket import exercise

PROXIED = "http-proxy"
QUICK = ("versitygw", "moto")
OTHERS = [name for name in (*SERVERS, *OWN, *WORKING, "seed-3", "seed-4", PROXIED) if name not in QUICK]
KEYS = sorted(f"a/{folder}/{name}" for folder in "bcd" for name in ("1", "10", "@x.y", "é +%41", "Z", "z"))


@pytest.fixture(scope="module", params=[*QUICK, *(pytest.param(name, marks=pytest.mark.variation) for name in OTHERS)])
def service(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("s3")
    with proxied_service(folder) if request.param == PROXIED else s3_service(request.param, folder) as running:
        yield running


@contextmanager
def proxied_service(folder):
    """Only the proxy can resolve the endpoint's name."""
    with s3_service("versitygw", folder) as server, forward_proxy() as (port, _), pytest.MonkeyPatch.context() as patch:
        for name in ("HTTP_PROXY", "http_proxy"):
            patch.setenv(name, f"http://127.0.0.1:{port}")
        endpoint = server.environment["S3_ENDPOINT"].replace("127.0.0.1", "s3.invalid")
        yield Service(server.name, server.environment | {"S3_ENDPOINT": endpoint})


@pytest.fixture
def bucket(service):
    with closing(bucket_of(service.new_bucket())) as created:
        yield created


def test_small_objects_are_the_same_for_both_clients(bucket):
    small = bucket.for_small_objects("a/")
    for number, key in enumerate(KEYS[:6]):
        content = os.urandom((0, 1, SMALL_BYTES + 1, MAX_BYTES)[number % 4])
        small.put(key, content)
        assert bucket.get(key) == small.get(key) == content
    assert list(bucket.keys("a/")) == KEYS[:6] and small.client is not bucket.client
    with pytest.raises(ObjectNotFound):
        small.get("a/missing")


def test_listings_are_complete_and_sorted_and_deletions_are_idempotent(bucket):
    for key in random.Random(1).sample(KEYS, len(KEYS)):
        bucket.put(key, b"x")
    assert list(bucket.keys("a/")) == [each.key for each in list_objects(bucket, "a/")] == KEYS
    assert bucket.folders("a/") == ["b", "c", "d"]
    assert list(bucket.keys("a/b/1")) == ["a/b/1", "a/b/10"]
    for after in ("a/", KEYS[4], f"{KEYS[7]}-missing", KEYS[-3], KEYS[-1]):
        rest = [key for key in KEYS if key > after]
        assert list(bucket.keys("a/", after=after)) == rest
        for limit in (1, 5):
            assert [each.key for each in list_page(bucket, "a/", after, limit)] == rest[:limit], (after, limit)
    delete_objects(bucket, [*KEYS[1:], "a/missing"])
    bucket.delete(KEYS[1])
    assert list(bucket.keys("a/")) == KEYS[:1]


def test_whole_listing_has_folders_whose_names_begin_alike(bucket):
    keys = ["a/b-c/1", "a/b/1", "a/b0/1"]
    for key in reversed(keys):
        bucket.put(key, b"")
    assert list(bucket.keys("a/")) == keys and bucket.folders("a/") == ["b", "b-c", "b0"]


def test_multipart_upload_is_read_whole_and_in_ranges(bucket):
    bucket.part_bytes = 5 << 20
    content = os.urandom(bucket.part_bytes + 100)
    upload = Upload(bucket, "a/large")
    upload.write(content)
    assert not bucket.keys("a/")
    upload.finish()
    assert b"".join(bucket.stream("a/large")) == content and bucket.head("a/large", 9) == content[:9]
    with closing(ObjectStream(bucket, "a/large", len(content) - 7)) as tail:
        assert tail.read(100) == content[-7:]


def test_open_upload_is_not_older_than_it_is_and_can_be_aborted_twice(service, bucket):
    assert list_uploads(bucket, "a/") == []
    before = server_time(bucket) - timedelta(seconds=2)
    created = bucket.client.create_multipart_upload(Bucket=bucket.name, Key="a/open")
    listed = list_uploads(bucket, "a/")
    cannot_list = service.name == "minimal"
    assert [each.key for each in listed] == ([] if cannot_list else ["a/open"])
    assert all(each.begun >= before for each in listed) and not list_uploads(bucket, "b/")
    for _ in range(2):
        abort_upload(bucket, OpenUpload("a/open", created["UploadId"], before, is_dated=True))
    assert list_uploads(bucket, "a/") == []


def test_one_of_several_new_objects_wins(bucket):
    def write(content):
        with suppress(ObjectExists):
            bucket.put_new("a/once", content)
            return content

    bucket.put_new("a/first", b"")
    with ThreadPoolExecutor() as pool:
        winners = list(filter(None, pool.map(write, [b"1", b"2", b"3"])))
    assert winners == [bucket.get("a/once")]


def test_errors_have_a_class_and_a_cure(bucket):
    with pytest.raises(ObjectNotFound):
        bucket.get("missing")
    with pytest.raises(StepError, match="correct `bucket`"):
        bucket.root("missing").keys("")


def test_doctor_accepts_the_bucket_and_leaves_nothing(service, bucket):
    findings = list(exercise(Settings.read(service.environment | {"S3_BUCKET": bucket.name})))
    assert [each.level for each in findings] == ["ok"], findings
    assert not bucket.keys("") and not list_uploads(bucket, "")


def test_rejected_small_write_does_not_disturb_the_next_request(bucket, monkeypatch):
    """The body is sent before the server can reject it. It takes many attempts to meet MinIO's closing connection."""
    monkeypatch.setattr("steps.clients.s3.retry.BACKOFF_SECONDS", ())
    bucket.put_new("taken", b"first")
    for size in (1, SMALL_BYTES) * 25:
        with pytest.raises(ObjectExists):
            bucket.put_new("taken", bytes(size))
        assert bucket.get("taken") == b"first"

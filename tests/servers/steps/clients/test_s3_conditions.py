"""Tests of `put_new` on a real S3 server whose clients behave as if it ignored or rejected If-None-Match."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from types import SimpleNamespace

import pytest

from steps.clients.s3 import conditional
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.retry import ObjectNotFound, translate_errors
from steps.core.errors import StepError
from tests.help.s3.unconditional import client_error, unconditional

KEY = "pieces/0000000/001.json"
ANSWERS = {"ignored": None, "501": (501, "NotImplemented"), "400": (400, "InvalidArgument")}


def creates(bucket, key, content, **options):
    with suppress(ObjectExists):
        bucket.put_new(key, content, **options)
        return True
    return False


@pytest.mark.variation
@pytest.mark.parametrize("answer", ANSWERS)
def test_one_of_several_concurrent_writers_wins(empty_bucket, answer, capsys):
    writers = [unconditional(empty_bucket, answer=ANSWERS[answer]) for _ in range(3)]
    keys = [f"pieces/{number}.json" for number in range(5)]
    with ThreadPoolExecutor(3) as pool:
        for key in keys:
            won = list(pool.map(creates, writers, [key] * 3, [b"0", b"1", b"2"]))
            assert won.count(True) == 1 and empty_bucket.get(key) == b"%d" % won.index(True)
    assert list(empty_bucket.keys("")) == keys
    assert capsys.readouterr().err.count("condition-unsupported") == 3


def test_server_with_conditions_is_tested_once_and_needs_no_claims(empty_bucket):
    written = []

    def record(params, **_):
        written.append(params["Key"])

    empty_bucket.client.meta.events.register("provide-client-params.s3.PutObject", record)
    bucket = Bucket(empty_bucket.client, empty_bucket.name, prefix="team/")
    assert [creates(bucket.own, key, content) for key, content in (("a", b"1"), ("a", b"2"))] == [True, False]
    assert [key[:12] for key in written] == ["team/.probe-"] * 2 + ["team/a"] * 2
    assert list(empty_bucket.keys("")) == ["team/a"]


@pytest.mark.quick_cases("True")
@pytest.mark.parametrize("dies", [False, True])
def test_writer_that_stalls_or_dies_at_any_request_neither_blocks_nor_overwrites(empty_bucket, dies):
    other, winners = unconditional(empty_bucket), set()
    for stop in range(11):
        key, requests, won = f"pieces/{stop}.json", iter(range(100)), {}

        def before(key=key, requests=requests, won=won, stop=stop):
            if next(requests) == stop:
                won[b"other"] = creates(other, key, b"other")
                won["stored"] = empty_bucket.get(key)
                if dies:
                    raise KeyboardInterrupt

        with suppress(KeyboardInterrupt):
            won[b"first"] = creates(unconditional(empty_bucket, before=before), key, b"first")
        stored = won.pop("stored")
        assert empty_bucket.get(key) == stored
        assert all(result == (content == stored) for content, result in won.items())
        winners.add(stored)
    assert winners == {b"first", b"other"}


def test_loser_does_not_write_the_placeholder_of_the_winner(empty_bucket):
    empty_bucket.put(f"{KEY}.claim-1-0", b"winner")
    empty_bucket.put(f"{KEY}.claim-2-0", b"")
    assert not creates(unconditional(empty_bucket), KEY, b"loser", placeholder=True)
    assert KEY not in empty_bucket.keys(KEY)


class Interleaved:
    """An in-memory bucket that serves the requests of its threads in a seeded random order."""

    def __init__(self, seed, threads):
        self.objects, self.versions = {}, set()
        self.random, self.running, self.waiting = random.Random(seed), threads, {}
        self.lock = threading.Lock()

    def turn(self, *, leave=False):
        event = threading.Event()
        with self.lock:
            if leave:
                self.running -= 1
            else:
                self.waiting[threading.current_thread().name] = event
            if self.waiting and len(self.waiting) == self.running:
                self.waiting.pop(self.random.choice(sorted(self.waiting))).set()
        assert leave or event.wait(60)

    def put(self, key, content):
        self.turn()
        self.objects[key] = content
        self.versions |= {content} if key == KEY else set()

    def get(self, key):
        self.turn()
        if key not in self.objects:
            raise ObjectNotFound(key)
        return self.objects[key]

    def keys(self, prefix):
        self.turn()
        return {key: 0 for key in self.objects if key.startswith(prefix)}

    def delete(self, key):
        self.turn()
        self.objects.pop(key, None)

    def create(self, content):
        try:
            return conditional.create_by_claims(self, KEY, content)
        finally:
            self.turn(leave=True)


def test_key_gets_one_content_in_every_order_of_requests(monkeypatch):
    monkeypatch.setattr(conditional, "time", SimpleNamespace(sleep=lambda _: None))
    contents = [b"a", b"b", b"c"]
    with ThreadPoolExecutor(3) as pool:
        for seed in range(300):
            bucket = Interleaved(seed, 3)
            won = list(pool.map(bucket.create, contents))
            assert won.count(True) == 1 and bucket.versions == {contents[won.index(True)]}, seed
            assert list(bucket.objects) == [KEY], seed


@pytest.mark.parametrize("header", ["x-amz-checksum-crc32", "x-amz-sdk-checksum-algorithm", "x-amz-acl"])
def test_rejected_checksum_header_names_the_setting(header):
    with pytest.raises(StepError) as raised, translate_errors("write x", "tiphys"):
        raise client_error(400, "InvalidArgument", f"Unsupported header '{header}' received for this API call.")
    assert ("Set `s3-checksum` to none" in str(raised.value)) == ("checksum" in header)

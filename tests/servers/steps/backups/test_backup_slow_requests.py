"""Backups of a real server survive S3 requests that hang or are slow, and do not delay DDL for them."""

import re
from contextlib import closing, contextmanager
from typing import NamedTuple

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.dumping import dump, writer
from steps.backups.loading.rows import Target
from steps.backups.physical import monitor
from steps.backups.restoring.load import restore_from
from steps.clients.s3 import retry, time_limits
from tests.help.backups.differentials import restored, take_next
from tests.help.backups.physical import KEY, SOURCE, clone_server, contents, fill, sql, take
from tests.help.backups.server import clear_bucket
from tests.help.mysql.group import ROOT
from tests.help.s3.faults import Fault, bucket_of
from tests.help.waiting import eventually

ONE_CONNECTION_MIB = 136
"""A memory limit that gives one connection and the smallest parts."""


class Limits(NamedTuple):
    first_attempt: float
    stall: float
    harmless_stall: float
    hang: float


REAL = Limits(writer.EARLY_RETRIES.first_attempt, monitor.STALL_SECONDS, monitor.HARMLESS_STALL_SECONDS, hang=60)
SCALED = Limits(first_attempt=1, stall=4, harmless_stall=14, hang=15)


@pytest.fixture(
    params=[
        pytest.param(SCALED, id="scaled", marks=pytest.mark.variation),
        pytest.param(REAL, id="real", marks=pytest.mark.soak),
    ]
)
def limits(request, monkeypatch):
    time_limits._recent_seconds.clear()
    monkeypatch.setattr(writer, "EARLY_RETRIES", time_limits.TimeLimits(first_attempt=request.param.first_attempt))
    monkeypatch.setattr(monitor, "STALL_SECONDS", request.param.stall)
    monkeypatch.setattr(monitor, "HARMLESS_STALL_SECONDS", request.param.harmless_stall)
    return request.param


@pytest.fixture(scope="module", autouse=True)
def original(tmp_path_factory):
    folder = tmp_path_factory.mktemp("slow") / "source"
    with pytest.MonkeyPatch.context() as patch, clone_server(folder, SOURCE) as server:
        patch.setenv(*next(iter(KEY.items())))
        fill(SOURCE, "shop.orders", 50)
        # Write the pages to the file, so that the clone sends the rows in its file copy, where the hangs are.
        sql(SOURCE, "FLUSH TABLES shop.orders FOR EXPORT")
        yield server


@pytest.fixture
def proxy(faulty):
    yield faulty[1]
    faulty[1].meet()


@pytest.fixture
def bucket(faulty, proxy):
    """The bucket behind the proxy, with the default timeout."""
    with closing(bucket_of(faulty[0].environment(S3_ENDPOINT=proxy.url, S3_TIMEOUT_SECONDS=""))) as bucket:
        yield clear_bucket(bucket)


def five_hangs(seconds, name):
    """Return hangs of each kind of request. The server carries out four of them when they end."""
    return [
        Fault("POST", rf"{name}.*\?uploads", late=seconds),
        Fault("PUT", rf"{name}.*partNumber=2", stall=seconds),
        Fault("PUT", rf"{name}.*partNumber=3", late=seconds),
        Fault("POST", rf"{name}.*uploadId", late=seconds),
        Fault("PUT", r"(@\.done\.json|redo-copy\.\d+\.zst)$", late=seconds),
    ]


@contextmanager
def meeting(proxy, faults, capsys):
    """Check that the block meets each fault and takes one attempt. Then wait for the late requests."""
    proxy.meet(*faults)
    yield
    assert all(fault.hits >= fault.times for fault in faults), faults
    assert not re.search("backup-aborted|backup-yielded", capsys.readouterr().err)
    eventually(lambda: not proxy.delayed, "the late requests", 120)


def test_physical_backup_survives_five_requests_that_hang(limits, bucket, proxy, capsys, tmp_path):
    with meeting(proxy, five_hangs(limits.hang, "file-copy"), capsys):
        manifest = take(bucket, memory=ONE_CONNECTION_MIB)
    assert restored(bucket, manifest.name, SOURCE, tmp_path) == contents(SOURCE) != {}


def test_physical_backup_outlasts_the_stall_limit_if_no_ddl_waits(limits, bucket, proxy, capsys, tmp_path):
    proxy.meet(fault := Fault("PUT", "file-copy.*partNumber=2", hang=True, times=2))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(retry, "BACKOFF_SECONDS", (limits.stall / 4,) * 6)
        manifest = take(bucket, memory=ONE_CONNECTION_MIB)
    assert fault.hits > fault.times
    assert restored(bucket, manifest.name, SOURCE, tmp_path) == contents(SOURCE)


def test_differential_survives_reads_of_its_base_that_hang(limits, bucket, proxy, capsys, tmp_path):
    base = take_next(bucket, SOURCE)
    sql(SOURCE, "UPDATE shop.orders SET k = k DIV 2 + 1 WHERE id % 500 = 0", "FLUSH TABLES shop.orders FOR EXPORT")
    hangs = [Fault("GET", name, late=limits.hang) for name in ("/directory", r"\.index", r"file-copy\.\d+\.zst")]
    with meeting(proxy, hangs, capsys):
        manifest = take_next(bucket, SOURCE)
    assert manifest.base.name == base.name
    assert restored(bucket, manifest.name, SOURCE, tmp_path) == contents(SOURCE)


def test_dump_survives_five_requests_that_hang(limits, bucket, proxy, capsys, monkeypatch):
    monkeypatch.setattr(dump, "MIN_CHUNK_BYTES", 64_000_000)
    expected = contents(SOURCE)
    with meeting(proxy, five_hangs(limits.hang, "orders"), capsys):
        manifest = take(bucket, physical=False, memory=ONE_CONNECTION_MIB)
    retried = [request for request in proxy.requests if "partNumber=3" in request.target]
    assert len(retried) > 1, "the dump waited for the request instead of retrying it"
    sql(SOURCE, "DROP SCHEMA shop")
    source = S3Source(bucket, backup_prefix(manifest.name))
    restore_from(source, Target(SOURCE, ROOT), name=manifest.name, only=["shop"], parallel=2)
    sql(SOURCE, "DROP SCHEMA tiphys")
    assert contents(SOURCE) == expected

"""Fixtures for tests that recover the shared MySQL server's binlog archive into a second server."""

from collections import Counter
from contextlib import contextmanager

import pytest

from steps.backups.dump_format.source_settings import LIMITS, RESULTS
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.clients.s3.download import ObjectStream
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import lone_server, test_address, versity_bucket
from tests.help.mysql.group import ROOT, as_new
from tests.help.server_fixtures import new_bucket
from tests.help.waiting import eventually

SECOND_ADDRESS = test_address(96, 42)
CHANGED_SETTINGS = (*RESULTS, *LIMITS, "partial_revokes", "event_scheduler")


@pytest.fixture(scope="session")
def archive_client(versitygw, tmp_path_factory):
    """A boto3 client of a versitygw that all tests of a worker share."""
    with versity_bucket(tmp_path_factory.mktemp("s3"), test_address(96, 41)) as created:
        yield created.client


@pytest.fixture
def archive_bucket(archive_client):
    """A new bucket for one test. In a shared bucket, each test would read the manifests of all earlier tests."""
    return new_bucket(archive_client)


@pytest.fixture(scope="session")
def second_server(tmp_path_factory):
    with lone_server(tmp_path_factory.mktemp("copy"), SECOND_ADDRESS) as created:
        yield created


@pytest.fixture
def copy(second_server, server):
    """An empty standalone server with the same server ID as the source."""
    empty(second_server)
    sql(second_server, f"SET GLOBAL server_id={server.server_id}, GLOBAL event_scheduler=ON")
    return second_server


@pytest.fixture(scope="module")
def standalone(second_server):
    """The shared standalone server, reset before and after the module."""
    with borrowed(second_server) as server:
        yield server


@pytest.fixture
def source(server, archive_bucket):
    """The shared MySQL server, set up as a cluster with a binlog archive and an empty schema `app`."""
    as_new(server)
    cluster = Archived([server], archive_bucket)
    cluster.commit("CREATE SCHEMA app")
    return cluster


def reset(server):
    """Drop the schemas and accounts of earlier tests, and reset the settings that a restore can change."""
    as_new(server)
    defaults = (f"SET GLOBAL {name} = DEFAULT" for name in CHANGED_SETTINGS)
    sql(server, "RESET PERSIST", f"SET GLOBAL server_id = {server.server_id}", *defaults)


@contextmanager
def borrowed(server):
    """Reset a shared standalone server, including its GTIDs, before and after the block."""
    reset(server)
    sql(server, "RESET BINARY LOGS AND GTIDS")
    try:
        yield server
    finally:
        reset(server)


def empty(server):
    as_new(server)
    sql(server, "RESET BINARY LOGS AND GTIDS")


def recover_into(copy, cluster, *, accept_missing=False, invisible_key=False, **target):
    cluster.catch_up()
    plan = cluster.plan(**target)
    return recover(Target(copy.address, ROOT), plan, accept_missing=accept_missing, invisible_key=invisible_key)


def count_downloads(monkeypatch):
    """Return a Counter that counts the downloads of each object from now on, by key."""
    downloads = Counter()
    original = ObjectStream.__init__

    def counting(stream, bucket, key, *others):
        downloads[key] += 1
        original(stream, bucket, key, *others)

    monkeypatch.setattr(ObjectStream, "__init__", counting)
    return downloads


def archive_inserts(cluster, table, pieces):
    """Archive each of several inserts in its own piece, and return the key of a file in the middle."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("steps.runbooks.archive_binlogs.archiver.PIECE_BYTES", 1)
        with cluster.archiving() as archiver:
            for number in range(pieces):
                gtids = cluster.commit(f"INSERT INTO {table} (id) VALUES ({1000 + number})")
                eventually(lambda gtids=gtids: archiver.known.contains(gtids))
    return cluster.archive.piece(cluster.archive.extent().last.number - pieces // 2).file

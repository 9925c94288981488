"""Backs up, archives, mirrors, prunes and recovers on each S3 server and dialect, while a client writes."""

from contextlib import ExitStack, closing, contextmanager

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.loading.rows import Target
from steps.backups.pruning.binlogs import prune_binlogs
from steps.backups.pruning.removal import remove
from steps.backups.recovery import target as recovery_target
from steps.backups.recovery.run import recover
from steps.clients.mysql.connection import query
from steps.runbooks.mirror_backups.step import mirror_backups
from tests.help.backups.binlogs import Archived, plain_session, sql
from tests.help.backups.bucket_copy import plan_restore
from tests.help.backups.recovery import empty
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.moving_shop import repeating
from tests.help.s3.dialects import WORKING
from tests.help.s3.faults import bucket_of
from tests.help.s3.second_bucket import bucket_secret, secret_values
from tests.help.s3.servers import OWN, SERVERS, s3_service
from tests.help.waiting import eventually

pytestmark = pytest.mark.soak

CHECKSUM = "CHECKSUM TABLE app.ledger"


@contextmanager
def writing(source):
    insert = "INSERT INTO app.ledger (note) VALUES (RANDOM_BYTES(200))"
    with plain_session(source.primary) as connection, repeating(lambda: query(connection, insert), 0.02):
        yield


def wait_for_pieces(source):
    wanted = source.archive.extent().last.number + 3
    eventually(lambda: source.archive.extent().last.number >= wanted, "more pieces", interval=0.5)


@pytest.mark.parametrize("name", [*SERVERS, *OWN, *WORKING, *(f"seed-{seed}" for seed in range(1, 21))])
def test_both_buckets_recover_the_same_rows(server, copy, kube, tmp_path, monkeypatch, name):
    monkeypatch.setattr(recovery_target, "ARCHIVER_SECONDS", 0)
    with s3_service(name, tmp_path) as service, ExitStack() as stack:
        first, second = service.new_bucket(), service.new_bucket()
        for variable, value in first.items():
            monkeypatch.setenv(variable, value)
        bucket, mirror = (stack.enter_context(closing(bucket_of(each, 64))) for each in (first, second))
        secret = stack.enter_context(bucket_secret(kube, secret_values(second)))
        as_new(server)
        source = Archived([server], bucket)
        source.commit("CREATE SCHEMA app", "CREATE TABLE app.ledger (id SERIAL PRIMARY KEY, note BLOB)")
        for folder in (f"backups/{source.name}-20270101-172000/", f"{source.archive.prefix}files/0000000/"):
            bucket.client.create_multipart_upload(Bucket=bucket.name, Key=f"{folder}003-0badf00d.binlog.zst")
        with source.archiving(max_lag=0.5), writing(source):
            older = source.back_up()
            wait_for_pieces(source)
            newer = source.back_up()
            wait_for_pieces(source)
            mirror_backups.call(namespace="tiphys", cluster=source.name, to_bucket=secret)
            remove(bucket, older)
            for dry_run in (True, False):
                prune_binlogs(bucket, "tiphys", source.name, created=source.archive.history.created, dry_run=dry_run)
        mirror_backups.call(namespace="tiphys", cluster=source.name, to_bucket=secret)
        assert [each.name for each in read_catalog(bucket).backups] == [newer]
        assert [each.name for each in read_catalog(mirror).backups] == [newer, older]
        assert source.archive.extent().first.number > 0, "no piece was pruned"
        for each in (bucket, mirror):
            empty(copy)
            assert recover(Target(copy.address, ROOT), plan_restore(each, source.name)).verdict == "complete"
            assert sql(copy, CHECKSUM) == sql(server, CHECKSUM)

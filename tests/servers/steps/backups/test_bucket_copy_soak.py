"""Copies a bucket in random order while clients write, and recovers from the copy as it was at random points."""

import itertools
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from steps.backups.binlogs.archive.documents import Piece, decode
from steps.backups.catalog.listing import find_backup
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.loading.rows import Target
from steps.backups.recovery import target as recovery_target
from steps.backups.recovery.run import recover
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import StepError
from tests.help.backups.binlogs import plain_session, sql
from tests.help.backups.bucket_copy import advised_parameters, advised_plan, plan_restore
from tests.help.backups.recovery import empty
from tests.help.mysql.group import ROOT
from tests.help.server_fixtures import new_bucket

pytestmark = pytest.mark.soak

SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "1").replace(",", " ").split()]
STOPS, ROUNDS = 10, 30


@contextmanager
def busy(source):
    """Run two clients and repeated backups. Yield the ledger, which maps each row's ID to its transaction."""
    ledger, ids, turn, ended = {}, itertools.count(1), threading.Lock(), threading.Event()

    def write():
        with plain_session(source.primary) as connection:
            while not ended.wait(0.05):
                with turn:
                    before, number = executed(connection), next(ids)
                    query(connection, f"INSERT INTO app.ledger VALUES ({number})")
                    ledger[number] = executed(connection) - before

    def back_up():
        while not ended.wait(4):
            source.back_up()

    with ThreadPoolExecutor(3) as pool:
        running = [pool.submit(work) for work in (write, write, back_up)]
        try:
            yield ledger
        finally:
            ended.set()
        for future in running:
            future.result()


def copy_in_random_order(bucket, copied, rng):
    """Add objects to `copied` in rounds that each leave some for later. Return its state at random points."""
    states, stops = [], rng.sample(range(ROUNDS), STOPS)
    for number in range(ROUNDS):
        threading.Event().wait(0.7)
        pending = sorted(key for key in bucket.keys("") if key not in copied or key.endswith("/status.json"))
        rng.shuffle(pending)
        for key in pending[: round(len(pending) * rng.uniform(0.4, 1))]:
            with suppress(ObjectNotFound):
                copied[key] = bucket.get(key)
        if number in stops:
            states.append(dict(copied))
    return states


def reachable(objects):
    """Return the transactions that a copy can restore, computed from its objects without the planner."""
    manifests = [Manifest.parse(content) for key, content in objects.items() if key.endswith(MANIFEST)]
    intact = [item for item in manifests if all(f"backups/{item.name}/{file}" in objects for file in item.files)]
    gtids = GtidSet.parse(max(intact, key=lambda item: item.begin).gtid_executed)
    for piece in (decode(key, objects[key], Piece.parse) for key in sorted(objects) if "/pieces/" in key):
        if piece.file in objects and gtids.contains(piece.before):
            gtids |= piece.gtids
    return gtids


def restore_latest(bucket, cluster, target):
    """Restore with until=latest or, if that fails, with the parameters that the error suggests."""
    try:
        return recover(target, plan_restore(bucket, cluster))
    except StepError as error:
        print(error)
        parameters = advised_parameters(error)
    if plan := advised_plan(bucket, parameters):
        return recover(target, plan)
    name = parameters["backup"]
    return restore_from(find_backup(bucket, name, cluster, "tiphys"), target, name=name, only=[])


@pytest.mark.parametrize("seed", SEEDS)
def test_every_state_of_a_copy_is_restored_to_its_last_reachable_point(source, copy, archive_client, monkeypatch, seed):
    monkeypatch.setattr(recovery_target, "ARCHIVER_SECONDS", 0)
    source.commit("CREATE TABLE app.ledger (id INT PRIMARY KEY)")
    source.back_up()
    copied = {key: source.bucket.get(key) for key in source.bucket.keys("backups/")}
    with source.archiving(max_lag=0.5), busy(source) as ledger:
        states = copy_in_random_order(source.bucket, copied, random.Random(seed))
    for objects in states:
        bucket = new_bucket(archive_client)
        for key, content in objects.items():
            bucket.put(key, content)
        empty(copy)
        outputs = restore_latest(bucket, source.name, Target(copy.address, ROOT))
        gtids = reachable(objects)
        expected = sorted(number for number, gtid in ledger.items() if gtids.contains(gtid))
        assert outputs.verdict == "complete"
        assert [number for (number,) in sql(copy, "SELECT id FROM app.ledger ORDER BY id")] == expected
        print(f"{len(objects)} objects, {len(expected)} of {len(ledger)} rows")
    assert expected, "the last copy must contain some of the clients' rows"

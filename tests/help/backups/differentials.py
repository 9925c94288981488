"""Takes, restores and prunes differential backups, and runs random histories of them."""

import itertools
import random
import subprocess
import sys
from contextlib import suppress

from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.retention import RetentionRules
from steps.backups.physical.donor import serve
from steps.backups.physical.protocol import Stage
from steps.backups.pruning.removal import apply, finish_removals
from steps.clients.s3.inventory import delete_objects
from steps.runbooks.backup.release import release
from steps.runbooks.prune_backups.step import make_plan
from tests.help import PROJECT
from tests.help.backups.physical import COPY, DONOR, clone_from, clone_server, contents, fill, opened, sql, take
from tests.help.backups.server import wait_for_a_free_name
from tests.help.mysql.group import ROOT

CLUSTER = "shop"
_KILLED_BACKUP = """
import os, sys, pytest
from steps.clients.s3.bucket import Bucket
from tests.help.backups import differentials, physical
physical.at_stage(pytest.MonkeyPatch(), int(sys.argv[1]), lambda: os.kill(os.getpid(), 9))
differentials.take_next(Bucket.from_environment(), sys.argv[2])
"""
_folders = itertools.count()


def take_next(bucket, address, **options):
    wait_for_a_free_name()
    return take(bucket, address, CLUSTER, **{"differential": True} | options)


def prune(bucket, **rules):
    finish_removals(bucket, CLUSTER, "tiphys", False)
    rules = RetentionRules(**{"keep_last": 1, "keep_daily": 0, "keep_weekly": 0, "keep_monthly": 0} | rules)
    return apply(bucket, make_plan(bucket, read_catalog(bucket), CLUSTER, "tiphys", rules))


def listed(bucket):
    return {backup.name: backup for backup in read_catalog(bucket).backups}


def restored(bucket, name, recipient, folder):
    """Let a server clone a backup into a directory, and return the tables of a new server on it."""
    place = folder / f"restored-{next(_folders)}"
    with serve(opened(bucket, name), DONOR) as donor:
        data = clone_from(donor, place.with_suffix(".data"), recipient)
    with clone_server(place, COPY, data):
        return contents(COPY)


class Interrupted(Exception):
    pass


def interrupt_after(monkeypatch, bucket, requests):
    """Make the write or deletion of a single object fail, after that many have succeeded."""
    left = itertools.count(requests, -1)

    def counted(method):
        def call(self, *arguments):
            if next(left) <= 0:
                raise Interrupted
            return method(self, *arguments)

        return call

    for name in ("put", "delete"):
        monkeypatch.setattr(type(bucket), name, counted(getattr(type(bucket), name)))


class History:
    """Random changes of a server between backups. `expected` has the tables that each backup must restore."""

    def __init__(self, seed, bucket, server, monkeypatch, layouts=("", "ROW_FORMAT=COMPRESSED")):
        self.random, self.bucket, self.server, self.monkeypatch = random.Random(seed), bucket, server, monkeypatch
        self.layouts, self.tables, self.expected = layouts, [], {}
        self.names = (f"shop.t{number}" for number in itertools.count())
        self.events = [self.update, self.append, self.delete, self.create, self.alter, self.truncate, self.drop]
        self.events += [self.rename, self.restart, self.prune, self.kill_pruning, self.kill_backup]

    def sql(self, *statements):
        return sql(self.server.address, *statements)

    def table(self):
        return self.random.choice(self.tables)

    def run(self, backups):
        for layout in self.layouts:
            self.create(layout)
        for _ in range(backups):
            manifest = self.back_up(parallel=self.random.randint(1, 4))
            self.expected[manifest.name] = contents(self.server.address)
            for event in [self.update, *self.random.choices(self.events, k=3)]:
                print(manifest.name, manifest.base_reason, manifest.size, event.__name__)
                event()
        self.expected[self.back_up().name] = contents(self.server.address)

    def back_up(self, **options):
        return take_next(self.bucket, self.server.address, base_age_days=self._base_age(), **options)

    def _base_age(self):
        return self.random.choice([0, *[7] * 7])

    def create(self, layout=None):
        self.tables.append(name := next(self.names))
        fill(self.server.address, name, self.random.uniform(0.05, 3))
        self.sql(f"ALTER TABLE {name} {self.random.choice(self.layouts) if layout is None else layout}")

    def update(self):
        share = self.random.choice([2, 30, 300])
        self.sql(f"UPDATE {self.table()} SET k = k DIV 2, v = RANDOM_BYTES(1 + k % 1000) WHERE id % {share} = 1")

    def append(self):
        table = self.table()
        self.sql(f"INSERT {table} (k, v) SELECT k, v FROM {table} LIMIT {self.random.randint(1, 500)}")

    def delete(self):
        self.sql(f"DELETE FROM {self.table()} ORDER BY id DESC LIMIT {self.random.randint(1, 500)}")

    def alter(self):
        change = self.random.choice(["FORCE", "ADD KEY (v(9))", f"ADD c{self.random.getrandbits(32)} INT DEFAULT 7"])
        self.sql(f"ALTER TABLE {self.table()} {change}")

    def truncate(self):
        self.sql(f"TRUNCATE {self.table()}")

    def drop(self):
        self.create()
        self.sql(f"DROP TABLE {self.tables.pop(0)}")

    def rename(self):
        """Swap two names, so that each file has the name that another had in the base."""
        first, second = self.random.sample(self.tables, 2)
        self.sql(f"RENAME TABLE {first} TO shop.aside, {second} TO {first}, shop.aside TO {second}")

    def restart(self):
        self.server.kill()
        self.server.start()
        self.server.wait()

    def prune(self):
        prune(self.bucket, keep_last=self.random.randint(1, 3), max_count=self.random.randint(0, 2))

    def kill_pruning(self):
        with self.monkeypatch.context() as patch, suppress(Interrupted):
            interrupt_after(patch, self.bucket, self.random.randint(0, 6))
            self.prune()

    def kill_backup(self):
        stage = self.random.choice([Stage.FILE_COPY, Stage.PAGE_COPY, Stage.REDO_COPY])
        command = [sys.executable, "-c", _KILLED_BACKUP, str(int(stage)), self.server.address]
        assert subprocess.run(command, cwd=PROJECT).returncode == -9
        # The workflow's exit handler does this. Until then, the abandoned clone session can block ALTER TABLE.
        release(self.server.address, ROOT, "donor")
        if self.random.random() < 0.8:  # This imitates the expiry of the killed step's leases.
            delete_objects(self.bucket, self.bucket.keys("readers/"))

    def check(self, folder):
        backups = listed(self.bucket)
        assert max(self.expected) in backups
        for name in backups:
            assert restored(self.bucket, name, self.server.address, folder) == self.expected[name], name

"""Random histories of differential backups. TIPHYS_DIFFERENTIAL_SEEDS sets the number of long ones."""

import os
import subprocess
import sys
from contextlib import suppress

import pytest

from steps.backups.dump_format.server_schema import Selection
from steps.backups.encryption import Keyring
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import StepError
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help import PROJECT
from tests.help.backups.differentials import (
    CLUSTER,
    History,
    Interrupted,
    interrupt_after,
    listed,
    prune,
    restored,
    take_next,
)
from tests.help.backups.physical import CLONING, KEY, SOURCE, clone_server, contents, fill, gtids, s3_environment, sql
from tests.help.backups.server import test_address as address_of
from tests.help.backups.server import wait_for_a_free_name
from tests.help.mysql import group
from tests.help.mysql.keyring import with_keyring
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.
from tiphys.local.mysql import packages

SEEDS = range(int(os.environ.get("TIPHYS_DIFFERENTIAL_SEEDS", "10")))
LAYOUTS = ("", "ROW_FORMAT=COMPRESSED", "ENCRYPTION='Y'", "COMPRESSION='zlib'")
RELEASED_PRUNING = """
import os, sys
from steps.runbooks.prune_backups.step import Bucket, apply, finish_removals, make_plan, read_catalog, read_rules
assert all(module.__file__.startswith(os.getcwd()) for name, module in sys.modules.items() if name[:6] == "steps.")
bucket, rules = Bucket.from_environment(), read_rules(None, {"keep_last": 1, "max_count": 1})
finish_removals(bucket, "shop", "tiphys", False)
apply(bucket, make_plan(bucket, read_catalog(bucket), "shop", "tiphys", rules))
"""


@pytest.fixture(autouse=True)
def environment(monkeypatch, bucket):
    for name, value in (KEY | s3_environment(bucket)).items():
        monkeypatch.setenv(name, value)


@pytest.mark.slow
def test_short_history(bucket, tmp_path, monkeypatch):
    with clone_server(tmp_path / "source", SOURCE) as server:
        history = History(1, bucket, server, monkeypatch)
        history.run(backups=2)
        assert any(backup.base for backup in listed(bucket).values())
        history.check(tmp_path)


@pytest.mark.soak
@pytest.mark.parametrize("seed", SEEDS)
def test_history_with_compressed_and_encrypted_tables(bucket, tmp_path, monkeypatch, seed):
    mysql = with_keyring(packages.find(), tmp_path)
    monkeypatch.setattr(packages, "find", lambda: mysql)
    with clone_server(tmp_path / "source", SOURCE) as server:
        history = History(seed, bucket, server, monkeypatch, LAYOUTS)
        history.run(backups=3)
        history.check(tmp_path)


class GroupHistory(History):
    """A history in which `server` is the primary of a group, and the backups choose their member."""

    def __init__(self, seed, bucket, members, monkeypatch):
        super().__init__(seed, bucket, members[0], monkeypatch)
        self.members = members
        self.events.remove(self.kill_backup)
        self.events += [self.fail_over, self.rebuild] * 3

    def secondary(self):
        return self.random.choice([each for each in self.members if each is not self.server])

    def restart(self, member=None):
        member = member or self.secondary()
        member.stop()
        member.start()
        member.wait()
        member.join()

    def fail_over(self):
        old = self.server
        self.restart(old)
        [(address,)] = sql(old.address, f"SELECT member_host FROM {self._MEMBERS} WHERE member_role = 'PRIMARY'")
        self.server = next(each for each in self.members if each.address == address)

    def rebuild(self):
        member, donor = self.secondary(), self.server.address
        sql(member.address, "STOP GROUP_REPLICATION", "SET GLOBAL read_only = 0")
        with pytest.raises(StepError, match="3707|2013"):  # The server cannot restart itself.
            clone = f"CLONE INSTANCE FROM root@'{donor}':3306 IDENTIFIED BY '{group.ROOT.password}'"
            sql(member.address, f"SET GLOBAL clone_valid_donor_list = '{donor}:3306'", clone)
        self.restart(member)

    _MEMBERS = "performance_schema.replication_group_members"

    def back_up(self, parallel=3):
        for each in self.members:
            sql(each.address, f"DO WAIT_FOR_EXECUTED_GTID_SET('{gtids(self.server.address)}')")
        rows = self.sql(f"SELECT member_id, member_host, member_role FROM {self._MEMBERS}")
        members = tuple(Member(uuid, host, 3306, "ONLINE", role, "", host, host) for uuid, host, role in rows)
        topology = Topology(CLUSTER, 3, members, next(each for each in members if each.role == "PRIMARY"), True)
        options = {"parallel": parallel, "keyring": Keyring.read(KEY), "physical": True, "differential": True}
        wait_for_a_free_name()
        return back_up(BackupJob(topology, group.ROOT, self.bucket, "tiphys", Selection(), **options))[0]


@pytest.mark.soak
@pytest.mark.parametrize("seed", SEEDS[::10])
def test_history_with_failovers_and_rebuilt_members(bucket, tmp_path, monkeypatch, seed):
    monkeypatch.setattr(group, "SETTINGS", CLONING)
    with group.mysql_group(tmp_path, [address_of(96, last) for last in (61, 62, 63)]) as members:
        history = GroupHistory(seed, bucket, members, monkeypatch)
        history.run(backups=4)
        history.check(tmp_path)


@pytest.mark.soak
@pytest.mark.parametrize("commit", ["078135d", "2c09d57a"])
def test_released_pruning_leaves_bases_and_differentials(bucket, tmp_path, monkeypatch, commit):
    archive = subprocess.run(["git", "archive", commit, "steps"], cwd=PROJECT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout does not have the commit {commit}")
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=tmp_path, check=True)
    with clone_server(tmp_path / "source", SOURCE):
        fill(SOURCE, "shop.large", 12)
        sql(SOURCE, "FLUSH TABLES shop.large FOR EXPORT")
        expected = {}
        for number, age in enumerate([7, 7, 0, 7, 7]):
            fill(SOURCE, f"shop.t{number}", 0.05)
            expected[take_next(bucket, SOURCE, base_age_days=age).name] = contents(SOURCE)
        for requests in range(8):
            with monkeypatch.context() as patch, suppress(Interrupted):
                interrupt_after(patch, bucket, requests)
                prune(bucket, max_count=1)
            before = listed(bucket)
            subprocess.run([sys.executable, "-B", "-c", RELEASED_PRUNING], cwd=tmp_path, check=True)
            assert listed(bucket) == before and not any(each.base_problem for each in before.values())
        assert len(before) == 2
        for name in before:
            assert restored(bucket, name, SOURCE, tmp_path) == expected[name]

"""Soak tests of `archive-binlogs` with huge transactions, encrypted logs, and step, member and S3 crashes."""

import base64
import itertools
import os
import random
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.piece_file import open_file
from steps.backups.binlogs.recovery_plan import RecoveryTarget
from steps.backups.dump_format.server_schema import Selection
from steps.backups.recovery.target import find_plan
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.core.errors import Refused, StepError
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.binlogs import assert_holds_once, purge, reset_gtids, sql
from tests.help.backups.server import alone, test_address
from tests.help.local.apiserver import ApiServer, pod
from tests.help.mysql.group import ROOT, mysql_group
from tests.help.mysql.keyring import with_keyring
from tests.help.s3 import faults as s3_faults
from tests.help.suite.leftovers import marked
from tests.help.waiting import eventually
from tiphys.local.mysql import packages

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]


class World:
    """A group registered in Kubernetes as the cluster `demo`, an S3 server, and a running archiver step."""

    def __init__(self, folder, members, stack):
        self.folder = folder
        self.members = stack.enter_context(mysql_group(folder, [test_address(96, 55 + n) for n in range(members)]))
        self.s3 = s3_faults.Server(folder / "s3", test_address(96, 54))
        stack.callback(self.s3.stop)
        self.bucket = stack.enter_context(closing(s3_faults.bucket_of(self.s3.environment())))
        self.bucket.client.create_bucket(Bucket=self.bucket.name)
        self.kube = stack.enter_context(stack.enter_context(ApiServer(folder)).connect())
        cluster = new_cluster("demo", ClusterRequest(members, 0))
        cluster["metadata"]["labels"][BINLOGS_LABEL] = "on"
        self.kube.create("innodbclusters", cluster)
        self.kube.create("secrets", root_secret("demo", ROOT.password))
        for number in range(members):
            self.add_pod(number)
        sql(self.members[0], "CREATE SCHEMA shop", "CREATE TABLE shop.t (id SERIAL PRIMARY KEY, note LONGBLOB)")
        self.start_step()
        stack.callback(self.kill_step)
        eventually(lambda: archives_of(self.bucket, "tiphys", "demo"))
        (self.archive,) = archives_of(self.bucket, "tiphys", "demo")

    def add_pod(self, number):
        name = f"demo-{number}"
        self.kube.create("pods", pod(name, "tiphys", labels={CLUSTER_LABEL: "demo", "component": "mysqld"}))
        self.kube.patch("pods", name, {"status": {"podIP": self.members[number].address}}, subresource="status")

    def start_step(self):
        command = [Path(sys.executable).with_name("step"), "archive-binlogs", "--namespace=tiphys", "--cluster=demo"]
        environment = {**os.environ, **self.s3.environment(), "STEP_OUTPUTS": str(self.folder / "outputs")}
        with (self.folder / "step.log").open("a") as log:
            self.step = subprocess.Popen([*command, "--max-lag-seconds=2"], env=environment, stderr=log)

    def kill_step(self):
        assert self.step.poll() is None, self.log()
        self.step.kill()
        self.step.wait()

    def log(self):
        return (self.folder / "step.log").read_text()

    def assert_complete(self):
        executed = GtidSet.parse(",".join(sql(member, "SELECT @@gtid_executed")[0][0] for member in self.members))
        eventually(lambda: self.archive.extent().last.known.contains(executed), seconds=600, interval=0.5)
        assert_holds_once(self.archive, executed)


@pytest.fixture
def make_world(versitygw, tmp_path_factory):
    with ExitStack() as stack:
        yield lambda members: World(tmp_path_factory.mktemp("soak"), members, stack)


@pytest.mark.parametrize("rows", [100_000, 1])
def test_gigabyte_transaction_is_archived_in_bounded_memory(make_world, monkeypatch, rows):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", base64.b64encode(os.urandom(32)).decode())
    world = make_world(1)
    (primary,) = world.members
    sql(primary, "SET GLOBAL group_replication_transaction_size_limit = 0, GLOBAL max_allowed_packet = 1073741824")
    # Encryption makes the data incompressible.
    noise = f"AES_ENCRYPT(REPEAT('x', {10**9 // rows}), n, RANDOM_BYTES(16))"
    with session(primary.address, 3306, ROOT, read_timeout=1200) as connection:
        query(connection, f"SET cte_max_recursion_depth = {rows}, block_encryption_mode = 'aes-128-cbc'")
        numbers = f"WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {rows})"
        query(connection, f"INSERT INTO shop.t (note) {numbers} SELECT {noise} FROM s")
    world.assert_complete()
    piece = world.archive.extent().last
    peak = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{world.step.pid}/status").read_text())[1]) >> 10
    print(f"{rows} rows, {piece.largest:,} bytes, {piece.size:,} stored: peak RSS {peak} MiB")
    assert min(piece.largest, piece.size) > 10**9 and peak < 256


def test_a_pod_that_is_being_replaced_is_awaited_before_a_gap_is_recorded(make_world):
    world = make_world(2)
    world.kill_step()
    world.kube.delete("pods", "demo-1", grace_seconds=0)
    sql(world.members[0], "INSERT INTO shop.t () VALUES ()")
    purge(world.members[0])
    world.start_step()
    eventually(lambda: "waiting for the other servers" in world.log())
    world.add_pod(1)
    world.assert_complete()


def test_encrypted_binlog_in_unencrypted_archive_logs_a_warning(make_world, tmp_path, monkeypatch):
    mysql = with_keyring(packages.find(), tmp_path)
    monkeypatch.setattr(packages, "find", lambda: mysql)
    world = make_world(1)
    (primary,) = world.members
    insert = "INSERT INTO shop.t () VALUES ()"
    sql(primary, "SET GLOBAL binlog_encryption = ON", insert, "ALTER INSTANCE ROTATE BINLOG MASTER KEY", insert)
    assert sql(primary, "SHOW BINARY LOGS")[-1][2] == "Yes"
    world.assert_complete()
    restart_step(world, None)
    sql(primary, insert)
    world.assert_complete()
    assert "encrypts its binary log" in world.log()


def write_until(ended, members):
    """Insert numbered rows on any member that accepts writes, and return the acknowledged numbers."""
    numbers, servers, acknowledged = itertools.count(), itertools.cycle(members), set()
    while not ended.wait(0.1):
        with suppress(StepError), session(next(servers).address, 3306, ROOT) as connection:
            while not ended.wait(0.02):
                number = next(numbers)
                query(connection, f"INSERT INTO shop.t (note) VALUES ('<write {number}>')")
                acknowledged.add(number)
    return acknowledged


def restart_step(world, _rng):
    world.kill_step()
    world.start_step()


def restart_s3(world, rng):
    s3 = world.s3
    s3.process.kill()
    s3.process.wait()
    time.sleep(rng.uniform(0, 3))
    keys = {"ROOT_ACCESS_KEY": s3.key, "ROOT_SECRET_KEY": s3.secret}
    s3.process = subprocess.Popen(s3.process.args, env=marked(keys), stdout=subprocess.DEVNULL)


def restart_member(world, rng):
    followed = int(re.findall(r'"member-followed".*?demo-(\d)', world.log())[-1])
    victim = world.members[rng.choice([followed, rng.randrange(3)])]
    survivor = next(member for member in world.members if member is not victim)
    # Keep the restarted server from accepting writes before it rejoins the group.
    sql(victim, "SET PERSIST_ONLY super_read_only = ON")
    victim.kill()
    victim.start()
    victim.wait()
    eventually(lambda: len(sql(survivor, "TABLE performance_schema.replication_group_members")) == 2, interval=0.5)
    victim.join()


def test_every_acknowledged_write_is_archived_once_after_twenty_kills(make_world):
    world, ended = make_world(3), threading.Event()
    rng = random.Random(seed := random.randrange(10**6))
    print(f"seed {seed}")
    eventually(lambda: "member-followed" in world.log())
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write_until, ended, world.members)
        try:
            for restart in rng.sample([restart_step, restart_s3, restart_member], counts=[8, 6, 6], k=20):
                time.sleep(rng.uniform(2, 8))
                restart(world, rng)
        finally:
            ended.set()
    world.assert_complete()
    found, last = [], world.archive.extent().last
    for piece in world.archive.pieces(range(1, last.number + 1)):
        with open_file(world.bucket, piece, None, content=None) as file:
            found += map(int, re.findall(rb"<write (\d+)>", file.read()))
    acknowledged = writing.result()
    print(f"{len(acknowledged)} writes acknowledged, {len(found)} archived in {last.number} pieces")
    assert acknowledged and acknowledged <= set(found) and len(found) == len(set(found))


def test_evicted_archiver_exits_with_retry_code(make_world):
    world = make_world(1)
    world.step.terminate()
    assert world.step.wait(120) == 75, world.log()
    world.start_step()
    world.assert_complete()


def test_fork_blocks_recovery_to_latest_until_new_history_has_a_backup(make_world):
    def plan():
        return find_plan(
            world.bucket, "latest", "demo", "tiphys", RecoveryTarget(), world.kube, into="copy", location=None
        )

    def back_up_demo():
        selection = Selection(exclude_users=(ROOT.user,))
        return back_up(BackupJob(alone(primary.address), ROOT, world.bucket, "tiphys", selection, parallel=1))[0].name

    world = make_world(1)
    (primary,) = world.members
    insert = "INSERT INTO shop.t () VALUES ()"
    back_up_demo()
    sql(primary, insert)
    world.assert_complete()
    assert len(plan().gtids) == 1
    world.kill_step()
    reset_gtids(primary)
    # Limit the archiver's account to the privileges that earlier Tiphys versions granted.
    sql(primary, "REVOKE SELECT ON performance_schema.replication_group_member_stats FROM tiphys_binlogs", insert)
    with pytest.raises(Refused, match=r"forked.*set until="):
        plan()
    world.start_step()
    eventually(lambda: len(archives_of(world.bucket, "tiphys", "demo")) == 2)
    world.archive = archives_of(world.bucket, "tiphys", "demo")[0]
    backup = back_up_demo()
    sql(primary, insert)
    world.assert_complete()
    assert (plan().backup.name, len(plan().gtids)) == (backup, 1) and world.log().count("history-forked") == 1

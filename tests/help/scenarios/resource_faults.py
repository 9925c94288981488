"""Causes full volumes and OOM kills on the local platform, and starts the work that could block their cures."""

import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from steps.clients.kube.pods import backoff_reason, is_terminating
from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.locks.waiting_rollback import waiting
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.resources import spec_fragment
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from steps.cluster.operations.join_guard import guarding_joins
from steps.core.documents import lookup
from steps.core.errors import Temporary
from tests.help.scenarios.cluster_health import lock_of, topology, wait_until_healthy
from tests.help.scenarios.platform_run import UNSYNCED, Platform, kill_server, wait_for
from tiphys.local.mysql.packages import copy_data, find
from tiphys.local.process.settings import NAMESPACE

STORAGE = "640Mi"
MEMORY = "512Mi"
"""A limit that is enough for an idle server. After `oom_crash_loop`, a server needs 1Gi."""


def sql(platform: Platform, pod: str, *statements: str, seconds: float = 120) -> list[tuple[Any, ...]]:
    kube = platform.kube
    credentials = root_credentials(kube, kube.cluster(pod.rpartition("-")[0]))
    with session(kube.get("pods", pod)["status"]["podIP"], SERVER_PORT, credentials, read_timeout=seconds) as server:
        return [query(server, statement) for statement in statements][-1]


def datadir(platform: Platform, pod: str) -> Path:
    return platform.home / "volumes" / NAMESPACE / f"datadir-{pod}"


@contextmanager
def limited_cluster(platform: Platform, name: str, servers: int = 3, *, memory: str = "") -> Iterator[str]:
    """Deploy a cluster with one Router, and delete it afterwards. It has a `memory` limit, or else small volumes."""
    kube = platform.kube
    manifest = new_cluster(name, ClusterRequest(servers, 1, storage="2Gi" if memory else STORAGE, drills="allowed"))
    manifest["spec"]["mycnf"] = "\n".join(["[mysqld]", *UNSYNCED.split(";"), ""])
    with ExitStack() as stack:
        if memory:
            manifest["spec"] |= spec_fragment({"requests": {"memory": memory}, "limits": {"memory": memory}})
        else:
            for ordinal in range(servers):
                stack.enter_context(small_volume(platform, f"{name}-{ordinal}"))
        kube.create("secrets", root_secret(name, new_password()))
        kube.create("innodbclusters", manifest)
        stack.callback(kube.delete, "innodbclusters", name)
        with guarding_joins(ClusterHandle(kube, name)):  # As deploy-cluster does.
            wait_until_healthy(platform, name, 600)
        yield name


@contextmanager
def small_volume(platform: Platform, pod: str) -> Iterator[None]:
    """Put the volume of a future server on a tmpfs that grows with its claim, and that ends with the claim."""
    folder = datadir(platform, pod)
    folder.mkdir(parents=True)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={int(amount(STORAGE))}", "tmpfs", folder]).returncode:
        pytest.skip("a tmpfs cannot be mounted; use: unshare --map-root-user --mount pytest")
    ended = threading.Event()

    def follow_claim() -> None:
        try:
            while not ended.wait(0.5):
                claim = platform.kube.find("persistentvolumeclaims", folder.name)
                if claim and is_terminating(claim):
                    return
                size = int(amount(lookup(claim, "status", "capacity", "storage")))
                if size > shutil.disk_usage(folder).total:
                    subprocess.run(["mount", "-o", f"remount,size={size}", folder], check=True)
        finally:
            subprocess.run(["umount", "--lazy", folder], check=True)

    driver = threading.Thread(target=follow_claim)
    driver.start()
    try:
        # The init container cannot do this, because it renames a directory to the volume's path.
        copy_data(folder / "seed", find())
        # The seed is sparse, unlike a server's own files. InnoDB would crash on writing to a hole on a full volume.
        subprocess.run(["cp", "-a", "--sparse=never", f"{folder}/seed/.", folder], check=True)
        shutil.rmtree(folder / "seed")
        yield
    finally:
        ended.set()
        driver.join()


def write_binlogs(platform: Platform, cluster: str, files: int = 10) -> None:
    """Close `files` binary log files of 16 MB on each member. The default is a quarter of a small volume."""
    group = topology(platform, cluster)
    table = "CREATE TABLE IF NOT EXISTS ballast.t (id INT PRIMARY KEY, n INT, data LONGBLOB)"
    row = "INSERT IGNORE INTO ballast.t VALUES (1, 0, REPEAT('x', 1000000))"
    sql(platform, group.primary.pod, "CREATE SCHEMA IF NOT EXISTS ballast", table, row)
    for _ in range(files):
        updates = ["UPDATE ballast.t SET n = n + 1"] * 8
        [(executed,)] = sql(platform, group.primary.pod, *updates, "SELECT @@gtid_executed")
        flushes = ["FLUSH LOCAL BINARY LOGS", "FLUSH LOCAL RELAY LOGS FOR CHANNEL 'group_replication_applier'"]
        for member in group.members:
            sql(platform, member.pod, f"DO WAIT_FOR_EXECUTED_GTID_SET('{executed}')", *flushes)


def fill_volume(platform: Platform, pod: str) -> None:
    """Fill a small volume with a file that stands for data. If a purge is to help, call `write_binlogs` first."""
    folder = datadir(platform, pod)
    assert folder.is_mount(), f"{pod} has no small volume"
    with suppress(OSError), (folder / "filler").open("ab", buffering=0) as file:
        while file.write(bytes(1 << 20)):
            pass


def hang_commit(platform: Platform, pod: str) -> None:
    """Leave a commit waiting for space on a full primary. It needs the table of `write_binlogs`, even with 0 files."""
    with pytest.raises(Temporary):
        # A transaction that exceeds the binlog cache would need a temporary file, so this one is small.
        sql(platform, pod, "REPLACE INTO ballast.t VALUES (2, 0, REPEAT(RANDOM_BYTES(100), 70))", seconds=3)
    assert sql(platform, pod, "SELECT 1 FROM performance_schema.threads WHERE processlist_info LIKE 'REPLACE%'")


def crash_on_full_volume(platform: Platform, *pods: str) -> None:
    """Fill the small volumes of servers and kill them. Return when they are in a crash loop."""
    for pod in pods:
        [(pid_file,)] = sql(platform, pod, "SELECT @@pid_file")
        fill_volume(platform, pod)
        # A server recreates these files when it starts. A second link keeps that from freeing their space.
        folder = datadir(platform, pod)
        for path in [folder / "ibtmp1", *folder.glob("#innodb_temp/*"), *folder.glob("#innodb_redo/*_tmp")]:
            (folder / f"filler-{path.stat().st_ino}").hardlink_to(path)
        kill_server(pid_file)
    _wait_for_crash_loop(platform, pods)


def oom_crash_loop(platform: Platform, *pods: str) -> None:
    """Make servers allocate more than `MEMORY` when they start, and kill them. Return when they are in a crash loop."""
    allocate = "SET PERSIST_ONLY performance_schema_events_statements_history_long_size = 160000"
    for [(pid_file,)] in [sql(platform, pod, allocate, "SELECT @@pid_file") for pod in pods]:
        kill_server(pid_file)
    _wait_for_crash_loop(platform, pods)


def _wait_for_crash_loop(platform: Platform, pods: tuple[str, ...]) -> None:
    for pod in pods:
        wait_for(lambda pod=pod: backoff_reason(platform.kube.get("pods", pod)), f"a crash loop of {pod}")


def delete_binlog(platform: Platform, pod: str, index: int = 0) -> None:
    """Delete a closed binary log file without updating the index."""
    (datadir(platform, pod) / sql(platform, pod, "SHOW BINARY LOGS")[:-1][index][0]).unlink()


def unfinished_rollback(platform: Platform, cluster: str, pod: str) -> str:
    """Leave the lock of a set-resources whose rollback waits for `pod`, and return the run's name.

    Call this while the cluster is healthy, and break `pod` afterwards. `reap` can finish the rollback.
    """
    # Restoring the lock of a finished run saves the minutes for which a real rollback waits.
    run = platform.submit("set-resources", cluster=cluster, buffer_pool="96M", measure="false")
    while (lock := lock_of(platform, cluster)) is None:
        assert not lookup(platform.kube.get("workflows", run), "status", "finishedAt"), f"{run} took no lock"
    platform.ended(run)
    acquire_lock(ClusterHandle(platform.kube, cluster), waiting(lock, [pod], others_done=False))
    return run


@contextmanager
def running_comparison(platform: Platform, cluster: str) -> Iterator[str]:
    """Run a slow compare-members that holds the backup lock on every member, and yield the run's name."""
    primary = topology(platform, cluster).primary.pod
    numbers = "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 999)"
    table = "CREATE TABLE IF NOT EXISTS compared.t (id INT PRIMARY KEY, data TEXT)"
    rows = f"REPLACE INTO compared.t {numbers} SELECT n, REPEAT(HEX(RANDOM_BYTES(1000)), 3) FROM r"
    sql(platform, primary, "CREATE SCHEMA IF NOT EXISTS compared", table, rows)
    run = platform.submit("compare-members", cluster=cluster, rate_limit="0.01")
    try:
        locks = "SELECT 1 FROM performance_schema.metadata_locks WHERE object_type = 'BACKUP LOCK'"
        wait_for(lambda: sql(platform, primary, locks), "the comparison's backup lock")
        yield run
    finally:
        platform.kube.patch("workflows", run, {"spec": {"shutdown": "Terminate"}})
        platform.ended(run)

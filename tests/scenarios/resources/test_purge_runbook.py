"""Tests of purge-binlogs on the local platform, with a running archiver."""

import random
import time
from contextlib import suppress
from typing import Any

import pytest

from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.scenarios.cluster_health import lock_of, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]


def kill_step(platform: Platform, run: str, delay: float) -> bool:
    """Delete a run's pod `delay` seconds after its start. Return False if the step had already ended."""
    selector = f"{WORKFLOW_LABEL}={run}"
    wait_for(lambda: platform.kube.all("pods", selector, "status.phase!=Pending"), "the step's pod")
    time.sleep(delay)
    for pod in platform.kube.all("pods", selector, "status.phase=Running"):
        with suppress(NotFound):
            platform.kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
            return True
    return False


def test_purge_survives_kills_and_keeps_what_the_archive_lacks(platform: Platform, demo: str) -> None:
    group = wait_until_healthy(platform, demo)
    assert group.primary is not None
    primary = group.primary.address
    credentials = root_credentials(platform.kube, platform.kube.cluster(demo))

    def sql(address: str, statement: str) -> list[tuple[Any, ...]]:
        with session(address, SERVER_PORT, credentials) as connection:
            return query(connection, statement)

    def write_files() -> None:
        for _ in range(3):
            sql(primary, "INSERT INTO purged.t (data) VALUES (REPEAT('x', 2000000))")
            for member in group.members:
                sql(member.address, "FLUSH LOCAL BINARY LOGS")

    def file_counts() -> list[int]:
        return [len(sql(member.address, "SHOW BINARY LOGS")) for member in group.members]

    sql(primary, "CREATE SCHEMA purged")
    sql(primary, "CREATE TABLE purged.t (id INT AUTO_INCREMENT PRIMARY KEY, data LONGBLOB)")
    seed = random.randrange(1 << 32)
    print("seed", seed)
    chance, kills, longest = random.Random(seed), 0, 4.0
    while kills < 5:
        write_files()
        run = platform.submit("purge-binlogs", cluster=demo, keep=0)
        if kill_step(platform, run, delay := chance.uniform(0, longest)):
            kills += 1
        else:
            longest = delay
        platform.ended(run)
    done = platform.succeeds("purge-binlogs", cluster=demo, keep="0")
    assert max(file_counts()) <= 2 and lock_of(platform, demo) is None, done.outputs

    platform.kube.label("innodbclusters", demo, {BINLOGS_LABEL: "on"})
    try:
        write_files()
        before = file_counts()
        planned = platform.succeeds("purge-binlogs", cluster=demo, keep="90 minutes", dry_run=True)
        print(planned.outputs["plan"])
        assert "written in the last 90 min" in planned.outputs["plan"] and file_counts() == before
        platform.run_schedule("schedule-binlogs")

        def has_purged() -> bool:
            outputs = platform.succeeds("purge-binlogs", cluster=demo, keep=0).outputs
            print(outputs["plan"], outputs["summary"], sep="\n")
            return max(file_counts()) <= 2

        wait_for(has_purged, "the archive to release the files", 300)
    finally:
        platform.kube.label("innodbclusters", demo, {BINLOGS_LABEL: "off"})
        sql(primary, "DROP SCHEMA purged")
    wait_until_healthy(platform, demo)

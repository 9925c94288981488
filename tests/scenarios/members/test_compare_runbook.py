"""Tests of compare-members on the local platform."""

import os
import random
import signal
import time
from contextlib import suppress

import pytest

from steps.cluster.state.topology import DIFFERENT_ROWS
from steps.runbooks.compare_members.step import PROGRESS
from tests.help.scenarios.platform_run import Platform, wait_for
from tests.help.scenarios.run_steps import phase, step_of
from tests.help.scenarios.shop_writers import Shop

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]

ROWS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i, i FROM n"


def test_killed_and_scheduled_runs_find_the_difference(platform: Platform, demo: str):
    shop = Shop(platform, demo)
    parent, child = f"{shop.schema}.parent", f"{shop.schema}.child"
    shop.commit(f"CREATE TABLE {parent} (id INT PRIMARY KEY, v INT)")
    shop.commit(
        f"CREATE TABLE {child} (id INT PRIMARY KEY, u INT, FOREIGN KEY (u) REFERENCES {parent} (id) ON DELETE CASCADE)"
    )
    for table in (parent, child):
        shop.commit(f"INSERT INTO {table} {ROWS}")
    try:
        with shop.writing():
            assert f"{child}: about" in platform.succeeds("compare-members", cluster=demo, dry_run=True).outputs["plan"]
            platform.kube.label("innodbclusters", demo, {"tiphys.dev/compare-members": "on"})
            platform.run_schedule("weekly-compare-members")
            (weekly,) = platform.kube.all("workflows", "tiphys.dev/template=compare-members")
            assert platform.ended(weekly["metadata"]["name"]).outputs["verdict"] == "equal"

            # MySQL 9.7.4 deletes the child row only on the secondaries.
            shop.commit(f"REPLACE INTO {parent} VALUES (1, 9)")
            for kills in (3, 2):  # A run has three retries.
                name = platform.submit("compare-members", cluster=demo, include=shop.schema, rate_limit=0.002)
                for _ in range(kills):
                    pid = wait_for(lambda name=name: step_of(platform, name), "the step to start")
                    time.sleep(random.uniform(1, 8))
                    assert phase(platform, name) == "Running"
                    with suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
                    wait_for(lambda name=name, pid=pid: step_of(platform, name) != pid, "the step to end")
                done = platform.ended(name)
                print(platform.logs(done))
                assert (done.phase, done.outputs["verdict"]) == ("Failed", "different")
                assert done.outputs["differences"].startswith(f"{child}: 1 row missing on ")
        assert shop.sent.keys() == shop.acknowledged.keys()
        assert PROGRESS not in platform.kube.cluster(demo).annotations
    finally:
        platform.kube.label("innodbclusters", demo, {"tiphys.dev/compare-members": None})
        platform.kube.annotate("innodbclusters", demo, {DIFFERENT_ROWS: None})
        shop.commit(f"DROP SCHEMA {shop.schema}")

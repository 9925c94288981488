"""Tests of compare-members on the local platform."""

from __future__ import annotations

import json
import os
import random
import re
import signal
import time
from contextlib import suppress

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.credentials import root_credentials
from steps.runbooks.compare_members.step import PROGRESS
from tests.scenarios.cluster_health import wait_until_healthy
from tests.scenarios.platform_run import Platform, wait_for
from tests.scenarios.run_steps import phase, step_of
from tests.scenarios.shop_writers import Shop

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
        shop.commit(f"DROP SCHEMA {shop.schema}")


def test_following_the_advice_ends_the_differences_and_erases_no_rows(platform: Platform, demo: str):
    group = wait_until_healthy(platform, demo)
    primary, stray, other = group.primary, *group.secondaries
    credentials = root_credentials(platform.kube, platform.kube.cluster(demo))

    def sql(member, *statements):
        with session(member.address, SERVER_PORT, credentials) as connection:
            return [query(connection, statement) for statement in statements][-1]

    def unlogged(member, *statements):
        read_only = f"SET GLOBAL super_read_only = {int(member is not primary)}"
        sql(member, "SET GLOBAL super_read_only = 0", "SET sql_log_bin = 0", *statements, read_only)

    def commit(*statements):
        ((executed,),) = sql(primary, *statements, "SELECT @@global.gtid_executed")
        for member in group.secondaries:
            sql(member, f"DO WAIT_FOR_EXECUTED_GTID_SET('{executed}')")

    def rows(table):
        return [[row[0] for row in sql(member, f"TABLE {table}")] for member in (primary, stray, other)]

    def submit(command):
        result = platform.tiphys(*command.split(), "-o", "json")
        done = platform.ended(json.loads(result.stdout)["metadata"]["name"], 600)
        assert done.phase == "Succeeded", platform.logs(done)
        return done.outputs

    def follow_advice(correct, *create_statements):
        """Follow the printed steps, given the tables that each member has right. Return the old tables' schemas."""
        advice = " ".join(platform.logs(platform.run("compare-members", cluster=demo)).split())
        *backups, restore = dict.fromkeys(re.findall(r"`tiphys (submit [^`]*)`", advice))
        saved = {re.search(r"server=(\S+)", command)[1]: submit(command)["backup"] for command in backups}
        assert set(saved) == {member.pod for member in group.members} and "with IF NOT EXISTS" in advice
        commit(*create_statements)
        commands = [restore.replace("BACKUP", saved[pod]).replace("TABLES", tables) for pod, tables in correct.items()]
        return [submit(command)["aside"] for command in commands]

    def drop_and_compare(schemas):
        commit(*(f"DROP SCHEMA {schema}" for schema in schemas))
        assert platform.succeeds("compare-members", cluster=demo).outputs["verdict"] == "equal"
        for table, ids in {"loaded": [1, 2], "t": [1, 2], "on_stray": [3], "on_primary": [4], "child": [5]}.items():
            assert rows(f"v.{table}") == [ids] * 3

    create = "CREATE TABLE IF NOT EXISTS v.{} (id INT PRIMARY KEY)".format
    commit("CREATE SCHEMA v", create("loaded"), create("t"), create("parent"))
    commit("CREATE TABLE v.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES v.parent (id) ON DELETE CASCADE)")
    commit("INSERT INTO v.t VALUES (1)", "INSERT INTO v.parent VALUES (5)")
    try:
        for member in group.members:
            unlogged(member, "INSERT INTO v.loaded VALUES (1), (2)")
        unlogged(stray, "INSERT INTO v.t VALUES (2)", create("on_stray"), "INSERT INTO v.on_stray VALUES (3)")
        unlogged(primary, create("on_primary"), "INSERT INTO v.on_primary VALUES (4)", "INSERT INTO v.child VALUES (5)")
        correct = {stray.pod: "v.t,v.on_stray", primary.pod: "v.on_primary,v.child"}
        aside = follow_advice(correct, create("on_stray"), create("on_primary"))
        commit()
        assert rows(f"{aside[0]}.t") == [[1], [1, 2], [1]]
        drop_and_compare(aside)

        # A rebuild replays the restored tables, but not the rows that were never logged.
        rebuilt = platform.succeeds("rebuild-member", cluster=demo, member=other.pod)
        assert "a replay omits rows" in rebuilt.outputs["plan"]
        group = wait_until_healthy(platform, demo)
        other = group.member_in_pod(other.pod)
        assert rows("v.loaded") == [[1, 2], [1, 2], []]
        drop_and_compare(follow_advice({primary.pod: "v.loaded"}))
    finally:
        commit("DROP SCHEMA v")

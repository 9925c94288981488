"""Tests that paste printed commands into a shell and follow the output `next`, on the local platform."""

import os
import re
import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from steps.backups.status.backups import backup_status, judge_backups
from steps.clients.mysql.connection import query
from steps.drills.report.result import evaluate
from tests.help.drills import story
from tests.help.scenarios.platform_run import TIPHYS, wait_for
from tests.help.scenarios.shop_writers import Shop, connect
from tiphys.fleet.runs import health_of

CLUSTER = "pasted"
PRICES = "SELECT SUM(price), SUM(views) FROM shop.`价 格`"
pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]


def paste(platform, command):
    path = f"{Path(TIPHYS).parent}{os.pathsep}{platform.environment['PATH']}"
    done = subprocess.run(
        ["sh"], input=command, capture_output=True, text=True, env=platform.environment | {"PATH": path}
    )
    print(f"$ {command}\n{done.stdout}{done.stderr}", flush=True)
    assert done.returncode == 0
    return done.stdout


def printed(text):
    return re.findall(r"^  (tiphys (?:.*\\\n)*.*)", text, re.MULTILINE)


@pytest.fixture(scope="module")
def connection(platform):
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0, mycnf="sync_binlog=0")
    try:
        with connect(platform, CLUSTER) as connection:
            query(connection, "SET GLOBAL innodb_flush_log_at_trx_commit = 0")
            query(connection, "CREATE SCHEMA shop")
            query(connection, "CREATE TABLE shop.`价 格` (id INT PRIMARY KEY, price INT, views INT)")
            query(connection, "INSERT INTO shop.`价 格` VALUES " + ",".join(f"({n}, 5, 0)" for n in range(12_000)))
            yield connection
    finally:
        platform.kube.delete("innodbclusters", CLUSTER)


def follow(platform, entry):
    done = platform.follow(entry)
    assert done.phase == "Succeeded", platform.logs(done)
    return done


def test_advice_about_backups_runs(platform, connection):
    paste(platform, paste(platform, f"tiphys backups list -c {CLUSTER}").partition("Create one: ")[2])
    verify = re.search("never: (.*)", paste(platform, f"tiphys backups show latest -c {CLUSTER}"))[1]
    paste(platform, f"{verify} -p mode=objects")
    month, resource = timedelta(days=30), platform.kube.cluster(CLUSTER)
    stale, unverified = judge_backups(replace(backup_status(resource, ""), backups=True, age=month, newest=month))
    follow(platform, stale.advice[0].as_json())
    assert follow(platform, unverified.advice[0].as_json()).next == []
    paste(
        platform,
        health_of(resource, [], datetime.now(UTC), may_read_bucket=True)[1].split("`")[1] + " -p fail-on=never",
    )


def test_advice_of_a_drill_runs(platform, connection):
    measured = story.measurement(cluster=CLUSTER)
    for each in evaluate(measured, story.verified(measured)).next_steps:
        if each.runbook:
            follow(platform, each.as_json())
    settings = "SELECT @@group_replication_member_expel_timeout, @@group_replication_unreachable_majority_timeout"
    assert query(connection, settings) == [(0, 15)]


def test_advice_of_an_import_and_an_undo_runs(platform, connection, tmp_path):
    dump = tmp_path / "orders.sql"
    dump.write_text(
        "CREATE DATABASE c;\nUSE c;\nCREATE TABLE orders (id INT PRIMARY KEY, status TEXT, refund INT);\n"
        "INSERT INTO orders VALUES (1,'paid',0),(2,'paid',0);\n"
    )
    paste(platform, f"tiphys import {dump} -c {CLUSTER} --dry-run")
    runs = [run for run in platform.kube.all("workflows") if run["metadata"]["name"].startswith("import-sql")]
    newest = max((each["metadata"] for each in runs), key=lambda metadata: metadata["creationTimestamp"])
    follow(platform, platform.ended(newest["name"]).next[0])
    query(connection, "UPDATE c.orders SET status = 'cancelled'")
    gtid = paste(platform, f"tiphys binlogs list -c {CLUSTER} --table c.orders --kind update --gtids").strip()
    query(connection, "UPDATE c.orders SET status = 'cancelled', refund = 50 WHERE id = 2")
    by_column, skip, _ = platform.run("undo-transaction", cluster=CLUSTER, gtid=gtid).next
    assert platform.follow(skip).outputs["rows"] == "1"
    review, undo = follow(platform, by_column).next
    paste(platform, f"cd {tmp_path} && {review['manual'].splitlines()[1]}")
    assert "id=2" in next(tmp_path.rglob("report-updated-later.csv")).read_text()
    assert "that were updated later" in next(tmp_path.rglob("report.html")).read_text()
    assert undo["risk"] == "data-loss" and follow(platform, undo).outputs["rows"] == "1"


@pytest.mark.parametrize("count", [300, 12_000])
def test_bad_deploy_is_undone_without_s3(platform, connection, count):
    since, (total, views) = datetime.now(UTC).isoformat(), query(connection, PRICES)[0]
    for number in range(count):
        query(connection, f"UPDATE shop.`价 格` SET price = 0 WHERE id = {number}")
        query(connection, f"UPDATE shop.`价 格` SET views = views + 1 WHERE id = {number}")
    query(connection, f"ALTER TABLE shop.`价 格` ADD INDEX by_price_{count} (price)")
    secret = platform.kube.get("secrets", "tiphys-s3")
    platform.kube.delete("secrets", "tiphys-s3")
    try:
        text = paste(
            platform, f"tiphys binlogs list -c {CLUSTER} --since {since} --table 'shop.价 格' --column price=0"
        )
        show, preview = printed(text)
        assert "* price  5 -> 0" in paste(platform, show.replace("GTID", re.search(r"Z (\S{36}:\d+)", text)[1]))
        paste(platform, preview)
        assert query(connection, PRICES) == [(total - 5 * count, views + count)]
        paste(platform, f"{preview} -p dry-run=false")
        assert query(connection, PRICES) == [(total, views + count)]
    finally:
        platform.kube.create("secrets", secret | {"metadata": {"name": "tiphys-s3"}})


def test_commands_for_archived_transactions_accept_unusual_names(platform, connection):
    table, shop = "shop.`订单 it's, #1`", Shop(platform, CLUSTER)
    query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY)")
    query(connection, f"INSERT INTO {table} VALUES (1), (2)")
    platform.succeeds("backup", cluster=CLUSTER)
    shop.archive("on")
    try:
        wait_for(lambda: platform.tiphys("binlogs", "status", "-c", CLUSTER).returncode == 0, "the archive")
        search = f"tiphys binlogs list -c {CLUSTER} --since {datetime.now(UTC).isoformat()} --table shop.* --kind"

        def commands(kind):
            wait_for(lambda: "To restore" in platform.tiphys(*search.split()[1:], kind).stdout, kind)
            return printed(paste(platform, f"{search} {kind}"))

        query(connection, f"DELETE FROM {table} WHERE id = 1")
        _, show, preview, undo = commands("delete")
        fallback = printed(paste(platform, show))[0]
        for command in (preview, undo, fallback):
            paste(platform, command)
        query(connection, f"DROP TABLE {table}")
        restore, *recoveries = commands("drop")
        assert "like=backup" in restore and len(recoveries) == 3
        for command in (*recoveries, restore):
            paste(platform, command)
        assert query(connection, f"TABLE {table}") == [(1,), (2,)]
        with connect(platform, f"{CLUSTER}-restored") as restored:
            assert query(restored, f"TABLE {table}") == [(1,), (2,)]
        platform.kube.delete("innodbclusters", f"{CLUSTER}-restored")
    finally:
        shop.archive("off")


def test_advice_of_a_rotation_runs_during_a_backup(platform, connection):
    query(connection, "CREATE TABLE shop.big (id INT PRIMARY KEY, body TEXT)")
    query(connection, "INSERT INTO shop.big SELECT id, REPEAT('x', 5000) FROM shop.`价 格`")
    backup = platform.submit("backup", cluster=CLUSTER, rate_limit=1)
    locks = "SELECT 1 FROM performance_schema.metadata_locks WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED'"
    wait_for(lambda: query(connection, locks), "the backup's lock")
    kept = platform.succeeds("rotate-credentials", cluster=CLUSTER, accounts="root", keep_old="true")
    follow(platform, kept.next[0])
    assert platform.kube.get("workflows", backup)["status"]["phase"] == "Running"
    done = platform.ended(backup, 600)
    assert done.phase == "Succeeded", platform.logs(done)

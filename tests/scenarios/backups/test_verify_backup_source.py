"""Tests of verify-backup with compare=source, started from its template and from its schedule."""

import json

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.labels import BACKUPS_LABEL
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.shop_writers import connect
from tests.help.scenarios.shop_writers import shop as shop  # Imported as a pytest fixture.

ANNOTATION = "tiphys.dev/verify-backup"


def schedule(platform, cluster, parameters):
    metadata = {"labels": {BACKUPS_LABEL: parameters and "on"}, "annotations": {ANNOTATION: parameters}}
    platform.kube.patch("innodbclusters", cluster, {"metadata": metadata})


def scheduled_verifications(platform, cluster):
    runs = platform.kube.all("workflows", "tiphys.dev/template=verify-backup,tiphys.dev/trigger=schedule")
    target = {"name": "cluster", "value": cluster}
    return {run["metadata"]["name"] for run in runs if target in run["spec"]["arguments"]["parameters"]}


def comparison(platform, done, folder):
    """Return the comparison in a run's report.json, and print it."""
    saved = platform.tiphys("report", done.name, "--out", str(folder / done.name))
    assert saved.returncode == 0, saved.stderr
    found = json.loads((folder / done.name / "report.json").read_text())["comparison"]
    print(done.outputs, found, sep="\n")
    return found


@pytest.mark.soak
@pytest.mark.timeout(3000)
def test_compare_source_passes_under_writes_and_fails_after_an_unlogged_change(platform, shop, tmp_path):
    cluster, table = shop.cluster, f"{shop.schema}.prices"
    shop.commit(f"CREATE TABLE {table} (id INT PRIMARY KEY, cents INT)")
    shop.commit(f"INSERT INTO {table} VALUES (1, 100), (2, 200)")
    platform.succeeds("load-sample-data", cluster=cluster, schema="staff", rows=20_000)
    earlier = scheduled_verifications(platform, cluster)
    schedule(platform, cluster, "compare=source rate-limit=1")
    try:
        with shop.writing():
            platform.run_schedule("weekly-verify-backup")
            (run,) = scheduled_verifications(platform, cluster) - earlier
            done = platform.ended(run, 1200)
        assert (done.outputs.get("verdict"), done.outputs.get("comparison")) == ("PASS", "equal"), platform.logs(done)
        found = comparison(platform, done, tmp_path)
        members = topology(platform, cluster)
        assert found["server"] in [member.pod for member in members.secondaries] and found["rows"] > 20_000
        assert found["seconds"] >= found["bytes"] / 1e6 - 0.2, "the rate limit is a lower bound for the duration"

        with connect(platform, cluster) as connection:
            query(connection, "SET sql_log_bin = 0")
            query(connection, f"UPDATE {table} SET cents = 201 WHERE id = 2")
        with shop.writing():
            done = platform.run("verify-backup", 1200, cluster=cluster, compare="source", compare_server="primary")
        assert (done.outputs.get("verdict"), done.outputs.get("comparison")) == ("FAIL", "different"), platform.logs(
            done
        )
        name = f"`{shop.schema}`.`prices`"
        assert [difference["name"] for difference in comparison(platform, done, tmp_path)["differences"]] == [name]
        assert done.phase == "Failed" and name in done.outputs["comparison-detail"]
    finally:
        schedule(platform, cluster, None)
        shop.commit("DROP SCHEMA staff")

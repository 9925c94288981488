"""Tests of the estimated recovery time with a real verification, and of the advice about it."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.estimate import RecoveryEstimate
from steps.backups.catalog.model import Backup
from steps.backups.status.backups import BackupStatus
from steps.backups.status.recovery_time import judge_recovery_time
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.policy.backup_schedule import schedule_of
from steps.runbooks.verify_backup import restore
from tests.help.runbooks.verify_results import ORDER
from tests.help.scenarios.shop_writers import Shop

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1500), pytest.mark.usefixtures("backup_key")]

CLUSTER, COPY = "timed", "timed-copy"


@pytest.fixture(scope="module")
def shop(platform):
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0)
    platform.kube.patch("innodbclusters", CLUSTER, {"metadata": {"labels": {BACKUPS_LABEL: "on"}}})
    shop = Shop(platform, CLUSTER)
    yield shop
    shop.archive("off")
    for name in filter(platform.kube.find_cluster, (CLUSTER, COPY)):
        platform.kube.delete("innodbclusters", name)


def check(platform, folder):
    """Run check-cluster, and return the run and its finding about the recovery time."""
    done = platform.run("check-cluster", cluster=CLUSTER)
    assert platform.tiphys("report", done.name, "--out", str(folder)).returncode == 0
    [cluster] = json.loads((folder / "report.json").read_text())["clusters"]
    [finding] = [each for each in cluster["findings"] if each["check"] == "recovery time"]
    return done, finding


def listed(platform):
    [estimate] = json.loads(platform.tiphys("backups", "list", "-c", CLUSTER, "-o", "json").stdout)["recoveryEstimates"]
    return estimate


def test_check_list_metric_and_plan_show_the_same_estimate(platform, shop, tmp_path):
    platform.succeeds("backup", cluster=CLUSTER)
    shop.archive("on")
    shop.wait_until_archived()
    annotations = {"tiphys.dev/verify-backup": "max-rto=1h"}
    platform.kube.patch("innodbclusters", CLUSTER, {"metadata": {"annotations": annotations}})
    done, finding = check(platform, tmp_path / "before")
    assert finding["severity"] == "warning" and listed(platform)["seconds"] is None
    assert json.loads(done.outputs["cluster-metrics"])[0]["recovery-estimate"] == "-1"
    [verify] = [each for each in done.next if each.get("runbook") == "verify-backup"]
    assert platform.follow(verify).outputs["verdict"] == "PASS"

    done, finding = check(platform, tmp_path / "after")
    text = finding["seen"].partition(";")[0]
    estimate = listed(platform)
    assert finding["severity"] == "ok" and text.startswith("about ") and estimate["transactions"] > 0
    assert json.loads(done.outputs["cluster-metrics"])[0]["recovery-estimate"] == str(estimate["seconds"])
    [reported] = json.loads((tmp_path / "after" / "report.json").read_text())["clusters"]
    gauges = {each["name"]: each["value"] for each in reported["metrics"]}
    assert gauges["tiphys_cluster_recovery_estimate_seconds"] == estimate["seconds"]
    table = platform.tiphys("backups", "list", "-c", CLUSTER)
    print(table.stdout, table.stderr, finding)
    assert text in " ".join(table.stderr.split()) and "Recovery time" not in table.stdout
    assert max(map(len, table.stderr.splitlines())) <= 80
    request = {"cluster": COPY, "create": "true", "servers": 1, "routers": 0, "from_cluster": CLUSTER}
    plan = platform.succeeds("restore", backup="latest", until="latest", dry_run="true", **request)
    assert f"Estimated time: {text}." in plan.outputs["plan"]

    platform.succeeds("restore", backup="latest", **request)
    assert restore._has_begun(platform.kube, replace(ORDER, scratch=COPY)), "a retry would find this restore"


def test_advice_for_an_exceeded_max_rto_can_be_followed(platform, shop):
    now = datetime.now(UTC)
    begin = now - timedelta(hours=20)
    dump = Backup("earlier", CLUSTER, platform.namespace, begin, begin, 1, 1, "tiphys", None, "", "")
    status = BackupStatus(True, False, timedelta(days=1), at=now, cluster=CLUSTER, namespace=platform.namespace)
    slow = RecoveryEstimate(backup=dump, transactions=1, start_seconds=0, load_seconds=3000, replay_seconds=2000)
    [finding] = judge_recovery_time(slow, 3600, status)
    physical, keep_physical, back_up, schedule = (each.as_json() for each in finding.advice)
    assert "\n" not in keep_physical["manual"], "it has no command"

    assert platform.follow(back_up).phase == "Succeeded"
    name = platform.follow(physical).outputs["backup"]
    assert (listed(platform)["backup"], listed(platform)["seconds"]) == (name, None)
    platform.succeeds("verify-backup", cluster=CLUSTER, backup=name)
    assert listed(platform)["seconds"] > 0

    annotated = platform.follow_by_hand(schedule)
    assert annotated.returncode == 0, annotated.stderr
    assert schedule_of(platform.kube.cluster(CLUSTER)).expression == "0 */4 * * *"

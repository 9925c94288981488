"""The full tier's tests of a mirror and of a full bucket."""

import json
from datetime import UTC, datetime

import pytest
import yaml

from steps.cluster.model.policy.mirror import MIRROR_ANNOTATION
from tests.help.e2e.s3_pod import s3_pod
from tests.help.s3.second_bucket import bucket_secret, local_second_bucket
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import TABLES

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]


@pytest.fixture
def offsite(platform, options):
    if options.kubeconfig:
        with s3_pod(platform) as values, bucket_secret(platform.kube, values) as name:
            yield name
    else:
        with local_second_bucket(platform.kube) as name:
            yield name


def mirror_reaches(subject, time):
    shown = json.loads(subject.platform.tiphys("clusters", subject.name, "--json").stdout)
    return any(until and datetime.fromisoformat(until) > time for until in shown.get("mirrors", {}).values())


def test_mirror(offsite, runs, platform, subject):
    shop, cluster = subject.shop, subject.name
    platform.succeeds("backup", cluster=cluster)
    subject.kube.annotate("innodbclusters", cluster, {MIRROR_ANNOTATION: f"to-bucket={offsite}"})
    try:
        shop.archive("on")
        with shop.writing():
            shop.wait_for_writes()
        written = datetime.now(UTC)
        wait_for(lambda: mirror_reaches(subject, written), "the mirror to catch up", 300)
        assert "can recover up to" in platform.succeeds("check-cluster", cluster=cluster).outputs["summary"]
    finally:
        subject.kube.annotate("innodbclusters", cluster, {MIRROR_ANNOTATION: None})
        shop.archive("off")
        platform.run_schedule("schedule-binlogs")
    for folder in (f"backups/{cluster}-", f"binlogs/{platform.namespace}/{cluster}/"):
        for key in subject.bucket.keys(folder):
            subject.bucket.delete(key)

    found = platform.tiphys("backups", "list", "-c", cluster, "-o", "json")
    assert json.loads(found.stdout)["backups"] == []
    shop.check_recovery(TABLES, until="latest", like=cluster, from_bucket=offsite)
    assert platform.succeeds("verify-backup", cluster=cluster, from_bucket=offsite).outputs["verdict"] == "PASS"
    request = {"tables": f"{shop.schema}.orders", "until": "latest", "from_bucket": offsite}
    copy = platform.succeeds("recover-table", cluster=cluster, **request).outputs["schema"]
    runs.cleanup.callback(shop.commit, f"DROP SCHEMA {copy}")
    assert subject.everywhere(f"TABLE {copy}.orders") == subject.everywhere(f"TABLE {shop.schema}.orders")


@pytest.mark.kubernetes
def test_full_bucket(runs, platform, subject):
    """Argo ends a run in the phase Error if it cannot upload a report."""
    kube = subject.kube
    backup = platform.succeeds("backup", cluster=subject.name).outputs["backup"]
    prefix = {"s3-prefix": subject.bucket.prefix}
    earlier = runs.cleanup.enter_context(bucket_secret(kube, kube.secret("tiphys-s3") | prefix))
    full = runs.cleanup.enter_context(s3_pod(platform, is_full=True))
    artifacts = kube.get("configmaps", "tiphys-artifacts")["data"]
    runs.cleanup.callback(kube.patch, "configmaps", "tiphys-artifacts", {"data": artifacts})
    runs.cleanup.callback(kube.patch, "secrets", "tiphys-s3", {"data": kube.get("secrets", "tiphys-s3")["data"]})
    repository = yaml.safe_load(artifacts["default"])
    repository["s3"].update(endpoint=full["endpoint"].removeprefix("http://"), region=full["region"], insecure=True)
    kube.patch("configmaps", "tiphys-artifacts", {"data": {"default": yaml.safe_dump(repository)}})
    kube.patch("secrets", "tiphys-s3", {"stringData": full})

    checked = platform.succeeds("check-cluster", cluster=subject.name, fail_on="never")
    assert "The report was not stored." in checked.outputs["next"], platform.logs(checked)
    table = f"{subject.shop.schema}.orders"
    rows = subject.everywhere(f"TABLE {table}")
    subject.shop.commit(f"DROP TABLE {table}")
    platform.succeeds("restore", cluster=subject.name, backup=backup, tables=table, from_bucket=earlier)
    assert subject.everywhere(f"TABLE {table}") == rows

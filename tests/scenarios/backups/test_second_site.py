"""A second platform pulls a mirror from MinIO with read-only keys, and restores it after the first bucket is lost."""

import base64
import json
import os
import random
import time
from contextlib import ExitStack, closing, suppress
from datetime import datetime

import pytest
import yaml

from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import query
from steps.clients.s3.other_buckets import open_other, settings_in
from tests.help.local.apiserver import object_of
from tests.help.s3.minio import running_minio
from tests.help.s3.second_bucket import bucket_secret
from tests.help.scenarios.local_platform import local_platform
from tests.help.scenarios.platform_run import UNSYNCED, Platform
from tests.help.scenarios.schedules import postponed
from tests.help.scenarios.shop_writers import TABLES, Shop, connect
from tests.help.scenarios.two_sites import Site, TwoSites
from tests.help.tiphys.install import IMAGE

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]

SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "").replace(",", " ").split()] or range(1, 21)
FROM_FIRST = {"from_namespace": "tiphys"}


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with running_minio(tmp_path_factory.mktemp("minio")) as server:
        server.mc("mb", "--with-lock", "test/locked")
        server.mc("retention", "set", "--default", "compliance", "1d", "test/locked")
        server.mc("quota", "set", "test/locked", "--size", "2GiB")
        server.add_mirror_users("shared", "locked")
        yield server


@pytest.fixture(scope="module")
def first(minio):
    with local_platform() as platform:
        values = minio.secret_values("admin", "shared")
        data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
        platform.kube.patch("secrets", "tiphys-s3", {"data": data})
        yield platform


@pytest.fixture(scope="module")
def second(minio, first, tmp_path_factory):
    """An installation in the namespace `site-b`, whose keys have only the manual's policy for writing a mirror."""
    with local_platform() as platform, pytest.MonkeyPatch.context() as patch:
        site = Platform(tmp_path_factory.mktemp("site-b"), platform.network, platform.webhook_port)
        kubeconfig = yaml.safe_load((platform.home / "kubeconfig").read_text())
        site.namespace = kubeconfig["contexts"][0]["context"]["namespace"] = "site-b"
        (site.home / "kubeconfig").write_text(json.dumps(kubeconfig))
        patch.setenv("AWS_ACCESS_KEY_ID", "pusher")
        patch.setenv("AWS_SECRET_ACCESS_KEY", "pusher-secret")
        bucket = ("--s3-bucket=locked", f"--s3-endpoint={minio.url}", "--s3-region=us-east-1")
        # The local platform has one namespace, so the installer must take it for a Kubernetes cluster.
        cluster = f"--kubeconfig={site.home / 'kubeconfig'}"
        options = (IMAGE, "--no-wait", "--skip-checks", "--no-events", *bucket)
        done = platform.tiphys("install", cluster, "-n", "site-b", *options)
        assert done.returncode == 0, done.stdout + done.stderr
        for each in (first, site):
            key = {"key": base64.b64encode(bytes(range(32))).decode()}
            each.kube.create("secrets", object_of("Secret", "tiphys-backup-key", stringData=key))
        with closing(site.kube), postponed(site.kube):
            yield site


def kill_mirror(site):
    for run in site.kube.all("workflows", "tiphys.dev/template=mirror-backups"):
        for pod in site.kube.all("pods", f"workflows.argoproj.io/workflow={name_of(run)}", "status.phase=Running"):
            with suppress(NotFound):
                site.kube.delete("pods", name_of(pod), grace_seconds=0)


def restored_rows(site, shop, cluster, **parameters):
    new = {"cluster": cluster, "create": "true", "servers": 1, "routers": 0, "mycnf": UNSYNCED}
    assert site.succeeds("restore", **new, **FROM_FIRST, **parameters).outputs["verdict"] == "complete"
    with connect(site, cluster) as connection:
        rows = {(table, row[0]) for table in TABLES for row in query(connection, f"TABLE {shop.schema}.{table}")}
    site.kube.delete("innodbclusters", cluster)
    return rows


def work_while_the_mirror_is_killed(chance, shop, second):
    """Return the rows that each backup must have."""
    required = {}
    with shop.writing():
        for _ in range(2):
            second.run_schedule("schedule-binlogs")
            rows, method = set(shop.acknowledged), chance.choice(["tiphys", "physical"])
            kind = {"method": method, "differential": method == "physical"}
            required[shop.platform.succeeds("backup", cluster=shop.cluster, **kind).outputs["backup"]] = rows
            kill_mirror(second)
            if chance.random() < 0.5:
                shop.platform.succeeds("prune-backups", cluster=shop.cluster, max_count=1, dry_run=False)
            time.sleep(chance.uniform(0, 5))
            kill_mirror(second)
        shop.wait_for_writes()
    return required


@pytest.mark.parametrize("seed", SEEDS)
def test_second_site_restores_all_that_its_mirror_lists(minio, first, second, seed):
    chance, name = random.Random(seed), f"seed{seed}"
    first.succeeds("deploy-cluster", cluster=name, servers=1, routers=1, mycnf=UNSYNCED)
    shop = Shop(first, name)
    required = {first.succeeds("backup", cluster=name).outputs["backup"]: set()}
    shop.archive("on")
    with ExitStack() as cleanup:
        secret = cleanup.enter_context(bucket_secret(second.kube, minio.secret_values("puller", "shared")))
        entry = f"annotations: {{mirror-backups: from-bucket={secret} from-namespace=tiphys}}"
        second.kube.create("configmaps", object_of("ConfigMap", "tiphys-clusters", data={name: entry}))
        cleanup.callback(second.run_schedule, "schedule-binlogs")
        cleanup.callback(second.kube.delete, "configmaps", "tiphys-clusters")
        required |= work_while_the_mirror_is_killed(chance, shop, second)
        assert "with Object Lock (compliance mode, 1 d)" in " ".join(second.tiphys("doctor").stdout.split())
        pull = {"cluster": name, "from_bucket": secret, **FROM_FIRST}
        before_loss = second.succeeds("mirror-backups", **pull).outputs["recoverable-until"]

        shop.archive("off")
        first.kube.delete("innodbclusters", name)
        settings = settings_in("admin", minio.secret_values("admin", "shared"))
        with closing(open_other(settings, may_write=True)) as lost:
            destroy = chance.choice([lost.delete, lambda key: lost.put(key, b"encrypted by an intruder")])
            for key in lost.keys(""):
                destroy(key)
            done = second.run("mirror-backups", **pull)
            for key in lost.keys(""):
                lost.delete(key)
    assert done.phase == "Failed" and "is damaged" in second.logs(done)
    until = done.outputs["recoverable-until"]
    assert until >= before_loss

    listing = json.loads(second.tiphys("backups", "list", "--from-namespace=tiphys", "-c", name, "-o", "json").stdout)
    for number, backup in enumerate(each["name"] for each in listing["backups"]):
        assert required[backup] <= restored_rows(second, shop, f"{name}-copy{number}", backup=backup) <= set(shop.sent)
    searched = second.tiphys("binlogs", "list", "--from-namespace=tiphys", "-c", name, "--since=1h").stdout
    assert shop.schema in searched and "-p from-namespace=tiphys" in searched and "undo-transaction" not in searched
    rows = restored_rows(second, shop, name, backup="latest", until=until)
    reported = datetime.fromisoformat(until)
    assert {row for row, at in shop.acknowledged.items() if at <= reported} <= rows
    assert rows and all(shop.sent[row] <= reported for row in rows)
    print(f"Seed {seed}: {len(listing['backups'])} backups, and {len(rows)} rows until {until}")


def test_switch_between_platforms_with_separate_buckets(minio, first, second):
    """Both clusters have the same name. One follows a pulled mirror, and the other reads the remote bucket."""
    with (
        bucket_secret(second.kube, minio.secret_values("puller", "shared")) as of_first,
        bucket_secret(first.kube, minio.secret_values("pusher", "locked")) as of_second,
    ):
        source = Site(first, "shop", {"from_bucket": of_second, "from_namespace": second.namespace})
        standby = Site(second, "shop", FROM_FIRST)
        source.succeeds("deploy-cluster", servers=1, routers=1, mycnf=f"{UNSYNCED};max_connections=222")
        source.succeeds("create-database", database="blog")
        sites, shop = TwoSites(source, standby), Shop(first, "shop")
        source.succeeds("backup")
        shop.archive("on")
        shop.wait_until_archived()
        standby.succeeds("mirror-backups", from_bucket=of_first, **FROM_FIRST)
        second.submit("mirror-backups", cluster="shop", from_bucket=of_first, follow=True, **FROM_FIRST)
        summary = standby.follow(source, servers=1, routers=1).outputs["summary"]
        assert "the password of blog@%" in summary and "max_connections=222" in summary
        with sites.running(seed=2, hold_seconds=3):
            print([sites.switch() for _ in range(2)], sites.pauses())

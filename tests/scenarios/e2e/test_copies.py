"""Follows docs/copies.md: masked and temporary copies, their deletion, and the rehearsal of a migration."""

import json
import re
import secrets
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from steps.backups.catalog.listing import finished_backups
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import WORKFLOW_LABEL, template_of
from steps.clients.mysql.connection import ROUTER_RW_PORT, session
from steps.cluster.destruction import deletion_record
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.policy.expiry import EXPIRES
from tests.help import PROJECT
from tests.help.local.apiserver import object_of
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS, Subject
from tiphys.clients.s3 import bucket_of
from workflows.building.containers import IMAGE

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]

EXAMPLES = PROJECT / "examples"
PLANTED = f"planted{secrets.token_hex(4)}"
ROWS = 100_000


@pytest.fixture(scope="module")
def source(platform, bucket, options):
    """A production cluster with the example's tables, 1,000 planted addresses and a backup."""
    cluster = Subject(platform, bucket)
    settings = {"version": options.versions[0] or "", "mycnf": UNSYNCED, "backups": "off"}
    platform.succeeds("deploy-cluster", cluster=cluster.name, servers=1, routers=1, **settings)
    numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)"
    for statement in (
        "CREATE DATABASE shop",
        "CREATE TABLE shop.customers (id INT PRIMARY KEY, email VARCHAR(100) NOT NULL UNIQUE)",
        "CREATE TABLE shop.orders (id INT PRIMARY KEY, total INT NOT NULL)",
        f"INSERT INTO shop.customers {numbers} SELECT i, CONCAT('{PLANTED}', i, '@a.org') FROM n",
        f"INSERT INTO shop.orders {numbers} SELECT a.i * 1000 + b.i, 1 FROM n a, n b LIMIT {ROWS}",
    ):
        cluster.everywhere(statement)
    platform.succeeds("backup", cluster=cluster.name)
    platform.kube.label("innodbclusters", cluster.name, {"tiphys.dev/environment": "production"})
    platform.kube.create("configmaps", yaml.safe_load((EXAMPLES / "copies/masks.yaml").read_text()))
    yield cluster
    platform.kube.delete("configmaps", "masks")
    cluster.delete()


@pytest.fixture(scope="module")
def bucket(platform):
    with bucket_of(platform.api) as opened:
        yield opened


def objects_of(platform, cluster):
    kinds = ("innodbclusters", "pods", "persistentvolumeclaims", "secrets")
    found = [each for kind in kinds for each in platform.kube.all(kind) if cluster in name_of(each)]
    return [name_of(each) for each in found if "workflows.argoproj.io/workflow" not in str(each["metadata"])]


def test_webhook_makes_a_masked_copy_that_expires(platform, bucket, source, options):
    copy = Subject(platform, bucket)
    request = {"cluster": copy.name, "create": True, "from_cluster": source.name, "backup": "latest"}
    run = platform.trigger("restore", **request, mask="masks", ttl="1h", servers=1, routers=1)
    done = platform.ended(run, RUN_SECONDS)
    assert done.phase == "Succeeded" and "will be deleted" in done.outputs["summary"], platform.logs(done)
    assert copy.everywhere("SELECT COUNT(*) FROM shop.customers WHERE email LIKE '%@example.com'") == [[(1000,)]]
    assert PLANTED not in platform.logs(done) + json.dumps(done.workflow)
    if not options.kubeconfig:
        files = [file for file in platform.home.rglob("*") if file.is_file()]
        of_copy = [file for file in files if copy.name in str(file)]
        assert any(file.name == "customers.ibd" for file in of_copy)
        assert [file for file in of_copy if PLANTED.encode() in file.read_bytes()] == []
    listed = platform.tiphys("clusters").stdout
    assert "expires in" in listed and max(map(len, listed.splitlines())) <= 80, listed
    platform.succeeds("create-database", cluster=copy.name, database="shop")

    refused = platform.ended(platform.trigger("delete-cluster", cluster=source.name, dry_run=False), RUN_SECONDS)
    assert refused.phase == "Failed" and "may delete only" in platform.logs(refused), platform.logs(refused)
    assert "production or protected" in platform.logs(refused)

    past = (datetime.now(UTC) - timedelta(minutes=1)).isoformat()
    for cluster in (copy, source):
        platform.kube.annotate("innodbclusters", cluster.name, {EXPIRES: past})
    platform.run_schedule("reap")
    [deletion] = platform.kube.all("workflows", "tiphys.dev/trigger=expiry")
    done = platform.ended(name_of(deletion), RUN_SECONDS)
    assert done.phase == "Succeeded" and "1 volume and 2 Secrets" in done.outputs["summary"], platform.logs(done)
    assert not done.outputs.get("backup")
    wait_for(lambda: not objects_of(platform, copy.name), "the removal of the copy", 120)
    assert source.everywhere(f"SELECT COUNT(*) FROM shop.customers WHERE email LIKE '{PLANTED}%'") == [[(1000,)]]


def test_commands_in_the_refusals_work(platform, source):
    request = {"cluster": "first", "create": True, "from_cluster": source.name, "backup": "latest", "mask": "first"}
    refused = platform.run("restore", **request, dry_run=True)
    platform.kubectl(*re.search(r"`kubectl ([^`]*)`", refused.outputs["summary"])[1].split())
    refused = platform.run("restore", **request, dry_run=True)
    suggested = refused.next[0]["manual"].partition("\n")[2]
    platform.kube.patch("configmaps", "first", {"data": {"rules.yaml": suggested}})
    assert "Mask 1 column" in platform.succeeds("restore", **request, dry_run=True).outputs["plan"]
    platform.kube.delete("configmaps", "first")

    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = object_of("PersistentVolumeClaim", "datadir-first-0", labels={CLUSTER_LABEL: "first"}, spec=spec)
    platform.kube.create("persistentvolumeclaims", claim)
    revival, removal = platform.run("delete-cluster", cluster="first").next
    assert "first" in platform.follow(revival).outputs["summary"]
    platform.follow_by_hand(removal)
    wait_for(lambda: not objects_of(platform, "-first-"), "the removal of the claim", 60)


def test_examples_open_refresh_and_close_a_database(platform, bucket, source):
    names = [f"NAMESPACE={platform.namespace}", f"SOURCE={source.name}"]
    script = ["env", *names, str(EXAMPLES / "copies/pull-request.sh")]
    platform.call(*script, "open", "17")
    login = platform.kube.secret("pr-17-login")
    platform.call(*script, "open", "17")
    schedule = (EXAMPLES / "copies/nightly-refresh.yaml").read_text()
    schedule = schedule.replace("value: staging", "value: pr-17").replace("value: shop", f"value: {source.name}")
    platform.kube.create("cronworkflows", yaml.safe_load(schedule))
    refreshed = platform.run_schedule("refresh-staging")
    platform.kube.delete("cronworkflows", "refresh-staging")
    assert template_of(refreshed.workflow) == "restore" and refreshed.phase == "Succeeded", platform.logs(refreshed)
    assert not refreshed.outputs["aside"] and not refreshed.outputs["rejected-secrets"]
    assert platform.kube.secret("pr-17-login") == login
    for _ in range(2):
        platform.call(*script, "close", "17")
    wait_for(lambda: not objects_of(platform, "pr-17"), "the removal of the copy", 120)


def report_of(bucket, done):
    return json.loads(bucket.get(done.outputs["report"].replace(".html", ".json")))


def test_rehearsal_measures_each_statement_and_changes_nothing(platform, bucket, source):
    statements = [
        "ALTER TABLE orders ADD note CHAR(9) DEFAULT '<b>;$(a)'",
        "ALTER TABLE orders ADD INDEX (total)",
        "ALTER TABLE orders MODIFY total BIGINT",
        "BEGIN; UPDATE customers SET id = id; DO SLEEP(3); COMMIT",
        "ALTER TABLE customers ADD UNIQUE (email(9))",
        "DROP TABLE orders",
    ]
    done = platform.run("rehearse-migration", RUN_SECONDS, cluster=source.name, sql=";\n".join(statements))
    assert (done.phase, done.outputs["verdict"]) == ("Failed", "FAIL"), platform.logs(done)
    print(done.outputs["summary"])
    report = report_of(bucket, done)
    column, index, copy, _, _, sleep, _, duplicate = report["statements"]
    assert [each["algorithm"].split()[0] for each in (column, index, copy)] == ["INSTANT", "INPLACE", "COPY"]
    assert (copy["rows"], copy["blocked_table"]) == (ROWS, "shop.orders") and copy["extra_bytes"] > column[
        "extra_bytes"
    ]
    assert sleep["blocked_table"] == "shop.customers" and "max-write-downtime-seconds" in report["sentence"]
    assert "Duplicate entry" in duplicate["error"]
    page = bucket.get(done.outputs["report"]).decode()
    assert "&lt;b&gt;;$(a)" in page and PLANTED[:9] not in page + platform.logs(done) + json.dumps(report)
    assert len(source.everywhere("SHOW COLUMNS FROM shop.orders")[0]) == 2
    assert not platform.kube.clusters("tiphys.dev/scratch")


MIGRATE = """
from os import environ
from mysql.connector import connect

login = {key: environ[key] for key in ("host", "port", "user", "password", "database")}
with connect(use_pure=True, **login) as connection:
    connection.cursor().execute("ALTER TABLE orders MODIFY total BIGINT")
"""


def test_rehearsal_runs_the_container_of_the_user(platform, bucket, source, options):
    platform.kubectl("apply", "--validate=false", f"--filename={EXAMPLES / 'pipelines/migration-account.yaml'}")
    example = (EXAMPLES / "pipelines/safe-migration.yaml").read_text().replace(IMAGE, options.step_image or IMAGE)
    step = yaml.safe_load(example)["spec"]["templates"][-1]
    keys = ("host", "port", "user", "password", "database")
    secret = "{{workflow.parameters.secret}}"
    step["container"]["env"] = [
        {"name": key, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}} for key in keys
    ]
    step["container"]["command"][-1] = MIGRATE
    spec = {"entrypoint": "migrate", "arguments": {"parameters": [{"name": "secret"}]}, "templates": [step]}
    platform.kube.create("workflowtemplates", object_of("WorkflowTemplate", "own", "argoproj.io/v1alpha1", spec=spec))
    done = platform.succeeds("rehearse-migration", cluster=source.name, template="own", max_write_downtime_seconds=600)
    platform.kube.delete("workflowtemplates", "own")
    platform.kubectl("delete", f"--filename={EXAMPLES / 'pipelines/migration-account.yaml'}")
    [change] = [each for each in report_of(bucket, done)["statements"] if each["algorithm"]]
    assert (done.outputs["verdict"], change["algorithm"], change["blocked_table"]) == ("PASS", "COPY", "shop.orders")
    wait_for(lambda: not objects_of(platform, "verify-"), "the removal of the copy", 120)


def test_deletion_waits_for_the_applications_and_keeps_a_backup(platform, bucket, source):
    platform.kube.label("innodbclusters", source.name, {"tiphys.dev/environment": "test"})
    lookalike = object_of("Secret", f"{source.name}-shop-db", stringData={"owner": "someone else"})
    platform.kube.create("secrets", lookalike)
    login = platform.kube.secret(
        platform.succeeds("create-database", cluster=source.name, database="app").outputs["secret"]
    )
    application = replace(
        root_credentials(platform.kube, platform.kube.cluster(source.name)),
        user=login["user"],
        password=login["password"],
    )
    with session(platform.kube.service_address(source.name), ROUTER_RW_PORT, application):
        refused = platform.run("delete-cluster", RUN_SECONDS, cluster=source.name, dry_run=False)
    assert refused.phase == "Failed" and "accept=applications" in platform.logs(refused), platform.logs(refused)

    plan = platform.succeeds("delete-cluster", cluster=source.name)
    assert platform.kube.find_cluster(source.name) and "take a last backup" in plan.outputs["summary"]
    run = platform.submit(plan.next[0]["runbook"], **plan.next[0]["parameters"])
    wait_for(
        lambda: platform.kube.all("persistentvolumeclaims", deletion_record.LABEL), "the deletion to begin", RUN_SECONDS
    )
    for pod in platform.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running"):
        platform.kube.delete("pods", name_of(pod))
    done = platform.ended(run, RUN_SECONDS)
    assert done.phase == "Succeeded", platform.logs(done)
    [last] = [each for each in finished_backups(bucket, source.name) if each.name == done.outputs["backup"]]
    assert last.keep
    wait_for(lambda: objects_of(platform, source.name) == [name_of(lookalike)], "the removal of the cluster", 120)
    platform.kube.delete("secrets", name_of(lookalike))

"""Tests that a masked cluster has never held an original, and that the clusters made from its backups are masked."""

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.labels import MASKED_ANNOTATION, SCRATCH_LABEL
from tests.help.local.apiserver import object_of
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance.conformance_cluster import Subject

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]

SMALL = {"servers": 1, "routers": 0}
RULES = "guarded"
PEOPLE = "CREATE TABLE crm.people (id INT PRIMARY KEY, mail VARCHAR(80))"
IS_MASKED = "SELECT mail LIKE '%@example.com' FROM crm.people"


def sql(cluster, *statements):
    with connect(cluster.platform, cluster.name) as connection:
        return [query(connection, statement) for statement in statements][-1]


def mark(cluster):
    return cluster.kube.cluster(cluster.name).annotations.get(MASKED_ANNOTATION)


def refusal(cluster, message, **parameters):
    done = cluster.platform.run("restore", cluster=cluster.name, **parameters)
    assert done.phase == "Failed" and message in done.outputs["summary"], cluster.platform.logs(done)
    return done


def created_with_mark(cluster, runbook, **parameters):
    """Run a runbook that creates a cluster, and check that the cluster is marked before it has a server."""
    run = cluster.platform.submit(runbook, cluster=cluster.name, **parameters)
    first_seen = wait_for(lambda: cluster.kube.find_cluster(cluster.name), "the cluster")
    assert first_seen.annotations.get(MASKED_ANNOTATION) == RULES and not first_seen.is_initialized
    done = cluster.platform.ended(run, 900)
    assert done.phase == "Succeeded", cluster.platform.logs(done)


@pytest.fixture(scope="module")
def original(platform, backup_key):
    """The parameters that restore a backup with an original address and an application's account."""
    source = Subject(platform, None, "crm")
    platform.succeeds("deploy-cluster", cluster=source.name, servers=1, routers=1)
    platform.succeeds("create-database", cluster=source.name, database="crm")
    sql(source, PEOPLE, "INSERT INTO crm.people VALUES (1, 'original@mail.invalid')")
    platform.succeeds("backup", cluster=source.name)
    source.delete()
    rules = {"rules.yaml": "crm.people: {id: keep, mail: email}"}
    platform.kube.create("configmaps", object_of("ConfigMap", RULES, data=rules))
    yield {"from_cluster": source.name, "backup": "latest", "role": "copy"}
    platform.kube.delete("configmaps", RULES)


@pytest.fixture
def staging(platform):
    cluster = Subject(platform, None, "staging")
    yield cluster
    cluster.delete()


@pytest.fixture
def other(platform):
    cluster = Subject(platform, None, "other")
    yield cluster
    cluster.delete()


def test_cluster_that_had_originals_is_never_masked(platform, original, staging, other):
    platform.succeeds("restore", cluster=staging.name, create=True, **original, **SMALL)
    refused = refusal(staging, "has crm.people", mask=RULES, replace=True, **original, **SMALL)
    assert sql(staging, IS_MASKED) == [(0,)] and not mark(staging)
    sql(staging, "DROP SCHEMA crm")
    refusal(staging, "did not create here: crm@%", mask=RULES, **original)
    sql(staging, "DROP USER crm")
    refusal(staging, "has received", mask=RULES, create=True, **original, **SMALL)
    sql(staging, "DROP SCHEMA tiphys")
    refusal(staging, "has rows of crm.people in its binlogs", mask=RULES, **original)
    sql(staging, "FLUSH BINARY LOGS", "DO SLEEP(2)", "PURGE BINARY LOGS BEFORE NOW()")
    refusal(staging, "its first binlogs are gone", mask=RULES, **original)
    platform.succeeds("backup", cluster=staging.name)
    staging.delete()
    refusal(staging, "which is not recorded as masked", mask=RULES, create=True, **original, **SMALL)
    assert not platform.kube.find_cluster(staging.name)

    other.name = refused.next[0]["parameters"]["cluster"]
    done = platform.follow(refused.next[0])
    assert done.phase == "Succeeded", platform.logs(done)
    assert sql(other, IS_MASKED) == [(1,)] and mark(other) == RULES


def test_empty_cluster_is_marked_before_the_load(platform, original, staging):
    platform.succeeds("deploy-cluster", cluster=staging.name, servers=2, routers=1, join_guard="on")
    platform.succeeds("create-database", cluster=staging.name, database="crm")
    request = {"cluster": staging.name, "replace": True, **original}
    plan = platform.succeeds("restore", mask=RULES, dry_run=True, **request).outputs["plan"]
    assert "will be marked as masked" in plan and not mark(staging)
    failing = {"rules.yaml": "crm.people: {id: keep, mail: {sql: UUID_TO_BIN(mail)}}"}
    platform.kube.create("configmaps", object_of("ConfigMap", "failing", data=failing))
    assert platform.run("restore", mask="failing", **request).phase == "Failed" and mark(staging) == "failing"
    platform.kube.delete("configmaps", "failing")
    refusal(staging, "accepts no unmasked rows", replace=True, **original)

    platform.succeeds("restore", mask=RULES, **request)
    assert sql(staging, IS_MASKED) == [(1,)] and mark(staging) == RULES


def test_record_of_columns_that_cannot_be_read_is_replaced_as_advised(platform, original, staging):
    name = f"tiphys-columns-{RULES}"
    if platform.kube.find("secrets", name):
        platform.kube.delete("secrets", name)
    platform.kube.create("secrets", object_of("Secret", name, stringData={"columns": "damaged"}))
    request = {"mask": RULES, "create": True, "dry_run": True, **original}
    assert platform.follow_by_hand(refusal(staging, "cannot be read", **request).next[0]).returncode == 0
    platform.succeeds("restore", cluster=staging.name, **request)
    assert not platform.kube.find("secrets", name)


def test_clusters_made_from_a_masked_one_are_masked(platform, original, staging, other):
    created_with_mark(staging, "restore", mask=RULES, create=True, **original, **SMALL)
    physical = platform.succeeds("backup", cluster=staging.name, method="physical").outputs["backup"]
    dump = platform.succeeds("backup", cluster=staging.name).outputs["backup"]
    platform.succeeds("restore", cluster=staging.name, backup=dump, replace=True)

    verification = platform.submit("verify-backup", cluster=staging.name, backup=dump)
    [scratch] = wait_for(lambda: platform.kube.clusters(SCRATCH_LABEL), "the scratch cluster")
    assert scratch.annotations[MASKED_ANNOTATION] == RULES
    assert platform.ended(verification, 900).phase == "Succeeded"

    created_with_mark(other, "restore", backup=physical, create=True, **SMALL)
    other.delete()
    platform.succeeds("deploy-cluster", cluster=other.name, **SMALL)
    platform.succeeds("restore", cluster=other.name, backup=dump)
    assert mark(other) == RULES
    platform.kube.annotate("innodbclusters", other.name, {MASKED_ANNOTATION: None})
    refusal(other, "can get the backup of a masked cluster", backup=dump, replace=True)
    other.delete()

    platform.kube.delete("innodbclusters", staging.name)
    wait_for(
        lambda: not platform.kube.find_cluster(staging.name) and not platform.kube.servers(staging.name), "its end"
    )
    created_with_mark(staging, "deploy-cluster")
    staging.delete()
    created_with_mark(staging, "restore", backup="latest", create=True)
    refusal(staging, "accepts no unmasked rows", replace=True, **original)
    assert sql(staging, IS_MASKED) == [(1,)]
    staging.delete()
    platform.succeeds("restore", cluster=staging.name, mask=RULES, create=True, dry_run=True, **original)


def test_volumes_keep_the_mark_without_a_backup(platform, original, staging):
    platform.succeeds("restore", cluster=staging.name, mask=RULES, create=True, **original, **SMALL)
    version = platform.kube.cluster(staging.name).version
    platform.kube.delete("innodbclusters", staging.name)
    wait_for(
        lambda: not platform.kube.find_cluster(staging.name) and not platform.kube.servers(staging.name), "its end"
    )
    platform.run_schedule("reap")
    created_with_mark(staging, "deploy-cluster", version=version, environment="test", **SMALL)
    refusal(staging, "accepts no unmasked rows", replace=True, **original)


def test_standby_and_replay_are_masked_only_while_their_source_is(platform, original, staging, other):
    platform.succeeds("restore", cluster=staging.name, mask=RULES, create=True, binlogs="on", **original, **SMALL)
    platform.run_schedule("schedule-binlogs")
    platform.succeeds("backup", cluster=staging.name)
    replay = {"cluster": other.name, "from_cluster": staging.name, "backup": "latest", "until": "latest"}
    replay |= {"create": True, "dry_run": True}
    plan = wait_for(lambda: platform.run("restore", **replay).outputs.get("plan"), "the archive", 600)
    assert "will be marked as masked" in plan
    platform.kube.annotate("innodbclusters", staging.name, {MASKED_ANNOTATION: None})
    assert "will be marked as masked" not in platform.succeeds("restore", **replay).outputs["plan"]
    platform.kube.annotate("innodbclusters", staging.name, {MASKED_ANNOTATION: RULES})
    created_with_mark(other, "create-standby", from_cluster=staging.name, servers=1, routers=1)

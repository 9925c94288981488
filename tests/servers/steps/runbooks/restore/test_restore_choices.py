"""Tests that `backup=latest` and `role=auto` are refused instead of restoring less, and that each choice works."""

import json
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from steps.cluster.model import removed_logins
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.labels import PRODUCTION_ROWS_ANNOTATION
from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED
from steps.core.advice import Risk, ranked
from steps.core.errors import Refused, StepError
from steps.core.timestamps import format_time
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.lineage import SUCCEEDS_ANNOTATION
from steps.runbooks.restore.step import restore
from steps.runbooks.verify_backup.step import verify_prepare
from tests.help.backups.binlogs import sql
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import mysql_group
from tests.help.runbooks.restore_shop import rows, shop, step

__all__ = ["shop"]

OLD, ALL = [(1,), (2,)], [(1,), (2,), (3,)]
REPLACE = ("backup=latest", "tables=app.t", "replace=true")


def lose_file(bucket, name):
    key = max(key for key in bucket.keys(f"backups/{name}/") if not key.endswith("tiphys.json"))
    content = bucket.get(key)
    bucket.delete(key)
    return key, content


def rewrite_manifest(change):
    def damage(bucket, name):
        content = bucket.get(key := f"backups/{name}/tiphys.json")
        bucket.put(key, change(content))
        return key, content

    return damage


def with_fields(**fields):
    return rewrite_manifest(lambda content: json.dumps(json.loads(content) | fields).encode())


DAMAGES = {
    "file": lose_file,
    "manifest-start": rewrite_manifest(lambda content: content[:40]),
    "manifest-end": rewrite_manifest(lambda content: content[:-10]),
    "empty-manifest": rewrite_manifest(lambda content: b""),
    "newer-format": with_fields(format=99),
}


@pytest.fixture(autouse=True)
def creation_time(monkeypatch):
    """Date new objects an hour back, so that a cluster is older than its archive, which `source` has begun before."""

    def set_time(time):
        monkeypatch.setattr("tiphys.local.apiserver.metadata.now", lambda: format_time(time))

    set_time(datetime.now(UTC) - timedelta(hours=1))
    return set_time


@pytest.fixture
def newest(shop):
    """A second backup, which has the row 3."""
    shop.commit("INSERT INTO app.t VALUES (3)")
    return shop.back_up()


def add_cluster(kube, shop, name, **metadata):
    spec = {"secretName": shop.name, "instances": 1}
    cluster = object_of("InnoDBCluster", name, "mysql.oracle.com/v2", spec=spec)
    cluster["metadata"] |= metadata
    kube.create("innodbclusters", cluster)


@pytest.fixture
def empty(shop, kube, tmp_path, monkeypatch):
    """The name and the only server of an empty cluster."""
    name, address = f"{shop.name}-next", f"{own_subnet(62)}.81"
    add_cluster(kube, shop, name)
    labels, containers = {CLUSTER_LABEL: name, "component": "mysqld"}, [{"name": "mysql", "image": "localhost/host:1"}]
    kube.create("pods", object_of("Pod", f"{name}-0", labels=labels, spec={"containers": containers}))
    kube.patch("pods", f"{name}-0", {"status": {"phase": "Running", "podIP": address}}, subresource="status")
    monkeypatch.setattr("tests.help.mysql.group.GROUP", str(uuid4()))  # Its GTIDs must differ from the source's.
    with mysql_group(tmp_path, [address]) as (server,):
        yield name, server


def refusal(command, shop, *options):
    with pytest.raises(Refused) as caught:
        step(command, shop, *options)
    assert ranked(caught.value.advice) == caught.value.advice
    return caught.value


def follow(shop, advice, command=restore):
    assert advice.runbook == "restore"
    given = {name: value for name, value in advice.parameters.items() if command is restore or name != "create"}
    return step(command, shop, *(f"{name}={value}" for name, value in given.items()))


def into(name, shop):
    return f"cluster={name}", "backup=latest", f"from-cluster={shop.name}"


def lose_server(kube, shop):
    kube.patch("pods", f"{shop.name}-0", {"status": {"phase": "Failed"}}, subresource="status")


@pytest.mark.parametrize(
    "damage",
    [pytest.param(each, marks=pytest.mark.slow if each == "file" else pytest.mark.variation) for each in DAMAGES],
)
def test_latest_does_not_replace_a_table_from_an_older_backup(shop, newest, damage):
    key, content = DAMAGES[damage](shop.bucket, newest)
    error = refusal(restore, shop, *REPLACE)
    assert newest in str(error) and rows(shop) == ALL
    repair, older = error.advice
    assert repair.manual and (older.risk, older.parameters["backup"]) == (Risk.DATA_LOSS, shop.first)
    assert follow(shop, older).verdict == "complete" and rows(shop) == OLD
    shop.bucket.put(key, content)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TIPHYS_WORKFLOW", "restore-2")
        assert step(restore, shop, *REPLACE).backup == newest
    assert rows(shop) == ALL


@pytest.mark.variation
def test_choices_of_a_dry_run_are_dry_runs(shop, newest):
    lose_file(shop.bucket, newest)
    assert follow(shop, refusal(restore, shop, *REPLACE, "dry-run=true").advice[-1]).plan
    assert rows(shop) == ALL


@pytest.mark.variation
@pytest.mark.parametrize("case", ["unfinished", "other-namespace", "older"])
def test_backup_that_latest_would_not_choose_is_no_obstacle(shop, newest, case):
    if case == "unfinished":
        shop.bucket.delete(f"backups/{newest}/tiphys.json")
    elif case == "other-namespace":
        with_fields(format=99, namespace="other")(shop.bucket, newest)
    else:
        with_fields(format=99)(shop.bucket, shop.first)
    assert step(restore, shop, *REPLACE, "dry-run=true").backup == (newest if case == "older" else shop.first)


@pytest.mark.variation
@pytest.mark.parametrize("damage", ["file", "manifest-start"])
def test_replay_makes_up_for_a_damaged_backup(shop, newest, empty, damage):
    name, server = empty
    shop.commit("CREATE SCHEMA later")
    shop.catch_up()
    DAMAGES[damage](shop.bucket, newest)
    _, replay, _ = refusal(restore, shop, *into(name, shop)).advice
    assert replay.risk is Risk.NONE and follow(shop, replay).verdict == "complete"
    assert sql(server, "SELECT id FROM app.t") == ALL


@pytest.mark.variation
@pytest.mark.parametrize("damage", ["file", "manifest-start"])
def test_replay_that_ends_before_a_damaged_backup_is_refused(shop, empty, damage):
    name, server = empty
    shop.catch_up()
    shop.commit("INSERT INTO app.t VALUES (3)")
    DAMAGES[damage](shop.bucket, newest := shop.back_up())
    assert newest in str(refusal(find_backup, shop, *into("new", shop), "role=successor"))
    _, older = refusal(restore, shop, *into(name, shop), "until=latest").advice
    assert follow(shop, older).verdict == "complete" and sql(server, "SELECT id FROM app.t") == OLD


@pytest.mark.variation
@pytest.mark.parametrize("damage", ["file", "manifest-start", "empty-manifest"])
def test_verification_of_latest_takes_the_damaged_backup(shop, newest, monkeypatch, tmp_path, damage):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    DAMAGES[damage](shop.bucket, newest)
    assert step(verify_prepare, shop).backup == newest


@pytest.fixture
def archived(shop):
    """The row 3 is only in the archive."""
    shop.commit("INSERT INTO app.t VALUES (3)")
    shop.catch_up()


@pytest.mark.variation
@pytest.mark.usefixtures("archived")
@pytest.mark.parametrize(
    ("choice", "expected", "events"), [(1, ALL, "ENABLED"), (2, ALL, "DISABLED"), (3, OLD, "DISABLED")]
)
def test_each_choice_for_a_source_without_a_primary_restores_its_rows(shop, kube, empty, choice, expected, events):
    name, server = empty
    lose_server(kube, shop)
    advice = refusal(restore, shop, *into(name, shop)).advice
    assert (advice[0].runbook, advice[0].parameters) == ("check-cluster", {"cluster": shop.name})
    assert follow(shop, advice[choice]).verdict == "complete"
    assert sql(server, "SELECT id FROM app.t") == expected
    assert sql(server, "SELECT status FROM information_schema.events WHERE event_name = 'e'") == [(events,)]


@pytest.mark.usefixtures("archived")
@pytest.mark.parametrize(
    "case",
    [pytest.param("no-primary", marks=pytest.mark.slow)]
    + [pytest.param(each, marks=pytest.mark.variation) for each in ("no-secret", "trial", "recreated")],
)
def test_new_cluster_of_a_lost_source_needs_a_role(shop, kube, creation_time, case):
    if case == "no-primary":
        lose_server(kube, shop)
    elif case == "no-secret":
        kube.delete("secrets", shop.name)
    else:
        kube.delete("innodbclusters", shop.name)
    if case == "trial":
        add_cluster(kube, shop, f"{shop.name}-trial", annotations={SUCCEEDS_ANNOTATION: shop.name})
    elif case == "recreated":
        creation_time(datetime.now(UTC) + timedelta(seconds=2))
        add_cluster(kube, shop, shop.name)
    *_, successor, copy, backup_only = refusal(find_backup, shop, *into("new", shop)).advice
    found = [follow(shop, each, find_backup) for each in (successor, copy, backup_only)]
    assert [(each.role, each.until != "backup") for each in found] == [
        ("successor", True),
        ("copy", True),
        ("copy", False),
    ]


@pytest.mark.variation
@pytest.mark.usefixtures("archived")
def test_choices_keep_the_parameters_of_the_deployment_and_name_the_backup(shop, kube):
    given = {"backups": "on", "binlogs": "on", "join-guard": "off"}
    spec = {"arguments": {"parameters": [{"name": name, "value": value} for name, value in given.items()]}}
    kube.create("workflows", object_of("Workflow", "restore-1", "argoproj.io/v1alpha1", spec=spec))
    lose_server(kube, shop)
    _, *choices = refusal(find_backup, shop, *into("new", shop)).advice
    assert [each.parameters.items() >= given.items() for each in choices] == [True] * 3
    assert choices[-1].parameters["backup"] == shop.first


@pytest.mark.variation
def test_successor_gets_what_its_source_received_after_the_backup(shop, kube, empty):
    name, _ = empty
    kube.label("innodbclusters", shop.name, {PROTECTED: "on"})
    kube.annotate("innodbclusters", shop.name, {removed_logins.ANNOTATION: "analyst=read"})
    step(restore, shop, *into(name, shop), "role=successor", "until=backup")
    successor = kube.cluster(name)
    assert successor.labels[PROTECTED] == "on" and removed_logins.removed_logins(successor) == {"analyst": "read"}


@pytest.mark.variation
def test_unmasked_copy_of_production_records_that(shop, kube, empty):
    name, _ = empty
    kube.label("innodbclusters", shop.name, {ENVIRONMENT: "production"})
    step(restore, shop, *into(name, shop), "role=copy")
    assert kube.cluster(name).annotations[PRODUCTION_ROWS_ANNOTATION] == shop.name


@pytest.mark.variation
def test_role_is_not_needed_if_the_source_is_live_or_nothing_is_omitted(shop, kube):
    shop.catch_up()
    lose_server(kube, shop)
    assert step(find_backup, shop, *into("new", shop)).role == "copy"
    shop.commit("INSERT INTO app.t VALUES (3)")
    shop.catch_up()
    for option in ("role=copy", "until=backup", "schemas=app", f"backup={shop.first}"):
        assert step(find_backup, shop, *into("new", shop), option).role == "copy"
    kube.patch("pods", f"{shop.name}-0", {"status": {"phase": "Running"}}, subresource="status")
    assert step(find_backup, shop, *into("new", shop)).role == "copy"


@pytest.fixture
def multi_primary(shop):
    """A function that switches the group to multi-primary mode, as a person would with SQL."""
    yield lambda: sql(shop.primary, "SELECT group_replication_switch_to_multi_primary_mode()")
    if not sql(shop.primary, "SELECT @@group_replication_single_primary_mode")[0][0]:
        sql(shop.primary, "SELECT group_replication_switch_to_single_primary_mode()")


@pytest.mark.variation
def test_replacement_is_refused_in_multi_primary_mode(shop, multi_primary):
    shop.commit("INSERT INTO app.t VALUES (3)")
    multi_primary()
    (advice,) = refusal(restore, shop, *REPLACE).advice
    assert advice.runbook == "set-topology" and rows(shop) == ALL
    assert not sql(shop.primary, "SHOW SCHEMAS LIKE 'app\\_%'")


@pytest.mark.slow
def test_restore_of_a_damaged_chunk_says_what_to_drop(shop, newest, empty, monkeypatch):
    name, server = empty
    key = next(key for key in shop.bucket.keys(f"backups/{newest}/") if key.endswith(".tsv.zst"))
    shop.bucket.put(key, shop.bucket.get(key)[::-1])
    with pytest.raises(StepError, match="has left incomplete data in app") as caught:
        step(restore, shop, f"cluster={name}", f"backup={newest}", "role=copy")
    assert "first drop app" in caught.value.advice[-1].manual

    sql(server, "DROP SCHEMA app")
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-2")
    step(restore, shop, f"cluster={name}", f"backup={shop.first}", "role=copy")
    assert sql(server, "TABLE app.t") == OLD

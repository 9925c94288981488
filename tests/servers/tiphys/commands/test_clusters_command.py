"""Tests of `tiphys clusters` against an API server and S3."""

import json
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from click.testing import CliRunner

from steps.backups.binlogs.archive.documents import Gap
from steps.clients.kube.errors import Forbidden
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from tests.help.s3.faults import bucket_of
from tests.help.tiphys.fleet import HOURLY, Stored, add_cluster, add_namespace, declare, finished_run
from tiphys.cli import cli
from tiphys.clients.user import UserClient


@pytest.fixture(scope="module")
def store(faulty):
    with closing(bucket_of(faulty[0].environment())) as bucket:
        yield bucket


@pytest.fixture
def team(kube, faulty):
    """Return a function that creates a namespace with one cluster that the hourly check found healthy."""

    def create(name, cluster="db", prefix="", **s3):
        namespace = add_namespace(kube, name, faulty[0].environment(**{"S3_ENDPOINT": faulty[1].url, **s3}), prefix)
        resource = add_cluster(namespace, cluster)
        check = finished_run("check-all-clusters-once", {"clusters": f"{cluster}=ok"}, labels=HOURLY)
        namespace.create("workflows", check)
        return namespace, resource

    return create


def output(*arguments):
    result = CliRunner().invoke(cli, ["clusters", *arguments], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


def rows(*arguments):
    return {(row["namespace"], row["cluster"]): row for row in json.loads(output("--json", *arguments))["clusters"]}


def deny(monkeypatch, *endings):
    """Answer 403 for some paths, because the local API server does not enforce RBAC."""
    call = UserClient._call

    def checked(self, method, path, *arguments, **options):
        if path.endswith(endings):
            raise Forbidden(f"not allowed (403): {path}")
        return call(self, method, path, *arguments, **options)

    monkeypatch.setattr(UserClient, "_call", checked)


def test_row_shows_each_value_and_reads_few_manifests(team, store, faulty):
    namespace, cluster = team("shop", "orders")
    stored = Stored(store, cluster, datetime.now(UTC))
    for day in range(1, 13):
        stored.backup(24 * day - 19, "PASS" if day == 4 else "")
    stored.archive(24 * 7)
    namespace.create(
        "workflows", finished_run("failover-drill", {"verdict": "FAIL"}, cluster="orders", at=stored.time(3))
    )
    namespace.create("workflows", finished_run("failover-drill", {"verdict": ""}, cluster="orders"))
    faulty[1].meet()
    cells = output("-n", "shop").splitlines()[1].split()
    assert cells.pop(1) == cluster["spec"]["version"]
    assert cells[:2] + cells[3:8] + cells[9:] == ["orders", "ok", "5h", "PASS", "3d", "6d", "to", "FAIL", "3h"]
    assert len([request for request in faulty[1].requests if "tiphys.json" in request.target]) == 4


def test_version_that_the_operator_has_chosen_comes_from_the_first_server(team):
    namespace, _ = team("chosen")
    namespace.patch("innodbclusters", "db", {"spec": {"version": None}})
    assert rows("-n", "chosen")["chosen", "db"]["version"] is None
    spec = {"containers": [{"name": "mysql", "image": "localhost/community-server:8.4.6"}]}
    namespace.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db-0"}, "spec": spec})
    assert rows("-n", "chosen")["chosen", "db"]["version"] == "8.4.6"


def test_namespaces_that_share_a_bucket_and_a_cluster_name_see_only_their_own_backups(team, store):
    names = {name: Stored(store, team(name)[1], datetime.now(UTC)) for name in ("first", "second", "third")}
    first, second = names["first"].backup(30, "PASS"), names["second"].backup(2)
    found = rows("-A")
    assert [(found[name, "db"]["backup"] or {}).get("name") for name in names] == [first, second, None]
    assert [bool(found[name, "db"]["verification"]) for name in names] == [True, False, False]


def test_backups_with_and_without_the_prefix_are_found(team, store):
    _, cluster = team("moved", "stock", prefix="moved")
    older = Stored(store, cluster, datetime.now(UTC)).backup(50, "PASS")
    newer = Stored(Bucket(store.client, store.name, prefix="moved/"), cluster, datetime.now(UTC)).backup(4)
    row = rows("-n", "moved")["moved", "stock"]
    assert (row["backup"]["name"], row["verification"]["backup"]) == (newer, older)


@pytest.mark.variation
def test_namespaces_share_a_client_only_if_their_settings_differ_only_in_the_prefix(team, store, faulty):
    store.client.create_bucket(Bucket="prefixes")
    names = {}
    for name in ("left", "right"):
        _, cluster = team(name, prefix=name, S3_BUCKET="prefixes")
        names[name] = Stored(Bucket(store.client, "prefixes", prefix=f"{name}/"), cluster, datetime.now(UTC)).backup(
            len(name)
        )
    team("wrong-key", prefix="left", S3_BUCKET="prefixes", AWS_SECRET_ACCESS_KEY="expired")
    faulty[1].meet()
    found = rows("-A")
    assert {name: found[name, "db"]["backup"]["name"] for name in names} == names
    assert found["wrong-key", "db"]["backup"] == "unknown"
    assert sum(request.target.startswith("/prefixes?list-type=2&prefix=&") for request in faulty[1].requests) == 1


def test_backup_that_failed_verification_is_neither_last_nor_recoverable(team, store):
    stored = Stored(store, team("failed", "bad")[1], datetime.now(UTC))
    stored.backup(60, "FAIL")
    good = stored.backup(30)
    stored.backup(5, "FAIL")
    stored.archive(100)
    row = rows("-n", "failed")["failed", "bad"]
    assert (row["backup"]["name"], row["verification"]["verdict"]) == (good, "FAIL")
    assert row["recoverable"]["from"] == (stored.time(30) + timedelta(seconds=1)).isoformat()


def test_recoverable_period_begins_after_the_last_gap(team, store):
    stored = Stored(store, team("gap", "holes")[1], datetime.now(UTC))
    for hours in (90, 60, 30, 5):
        stored.backup(hours)
    stored.archive(
        100, [Gap(gtids=GtidSet.parse(f"{stored.group}:9955"), after=stored.time(46), found=stored.time(44))]
    )
    period = rows("-n", "gap")["gap", "holes"]["recoverable"]
    assert period == {"from": (stored.time(30) + timedelta(seconds=1)).isoformat(), "to": stored.time(0).isoformat()}


def test_history_supplies_a_drill_that_is_newer_than_the_remaining_runs(team, store):
    namespace, cluster = team("drilled", "games")
    stored = Stored(store, cluster, datetime.now(UTC))
    namespace.create(
        "workflows", finished_run("failover-drill", {"verdict": "FAIL"}, cluster="games", at=stored.time(500))
    )
    stored.drill(400, "INVALID", "switchover")
    stored.drill(200, "PASS")
    assert rows("-n", "drilled")["drilled", "games"]["drill"]["verdict"] == "PASS"


@pytest.mark.variation
def test_declared_cluster_in_a_namespace_without_clusters_is_missing_and_shows_its_backup(kube, store, faulty):
    declare(add_namespace(kube, "gone", faulty[0].environment()), lost="labels: {backups: on}")
    name = Stored(store, {"metadata": {"name": "lost", "namespace": "gone"}}, datetime.now(UTC)).backup(9)
    row = rows("-A")["gone", "lost"]
    assert (row["health"]["status"], row["backup"]["name"]) == ("missing", name)


def test_unreadable_bucket_makes_a_healthy_cluster_unknown(team):
    team("locked", AWS_SECRET_ACCESS_KEY="expired")
    row = rows("-n", "locked")["locked", "db"]
    assert {row["health"]["status"], row["backup"], row["verification"], row["recoverable"], row["drill"]} == {
        "unknown"
    }
    assert "S3" in row["notes"][0]


def test_damaged_only_manifest_is_unknown_instead_of_none(team, store):
    name = Stored(store, team("damaged", "torn")[1], datetime.now(UTC)).backup(3)
    store.put(f"backups/{name}/tiphys.json", b"{")
    row = rows("-n", "damaged")["damaged", "torn"]
    assert row["backup"] == "unknown" and name in row["notes"][0]


@pytest.mark.variation
def test_forbidden_namespace_is_unknown_and_the_others_are_shown(team, monkeypatch):
    team("secret")
    team("open")
    deny(monkeypatch, "/v2/innodbclusters", "/secret/innodbclusters")
    found = rows("-A")
    assert found["secret", None]["health"]["status"] == "unknown" and "403" in found["secret", None]["notes"][0]
    assert found["open", "db"]["health"]["status"] == "ok"
    assert max(map(len, output("-A").splitlines())) <= 80


@pytest.mark.parametrize("resource", ["workflows", "tiphys-clusters", "tiphys-s3"])
def test_cluster_is_not_ok_if_one_of_its_objects_is_forbidden(team, monkeypatch, resource):
    team(name := f"no-{resource}")
    deny(monkeypatch, f"/{resource}")
    row = rows("-n", name)[name, "db"]
    assert row["health"]["status"] == "unknown" and "403" in " ".join(row["notes"])


def test_health_is_that_of_the_last_check_of_an_automatic_repair(kube):
    namespace = add_namespace(kube, "healed")
    add_cluster(namespace, "db")
    later = datetime.now(UTC) + timedelta(seconds=5)
    namespace.create("workflows", finished_run("check-cluster", {"clusters": "db=critical"}))
    namespace.create("workflows", finished_run("auto-repair", {"health": "warning"}, cluster="db", at=later))
    row = rows("-n", "healed")["healed", "db"]
    assert row["health"]["status"] == "warning" and "tiphys submit check-cluster" in row["notes"][0]

"""Tests of the choice of releases, and of the findings about releases that nobody has named or tested."""

from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from steps.backups.catalog.listing import parse_backup
from steps.backups.catalog.model import Catalog
from steps.backups.status.backups import backup_status, judge_backups
from steps.clients.mysql.version import Version, parse_version
from steps.cluster.health.release import judge_release
from steps.cluster.model.operator.version import limit_of
from steps.cluster.model.releases import newest_lts, release_of, router_for, router_setting, version_for
from steps.cluster.model.resource import Cluster
from steps.runbooks.upgrade_cluster.compatibility import Inventory, findings

# MAX_SUPPORTED_MYSQL_VERSION in mysqloperator/controller/config.py at each tag.
LIMITS = {
    "8.4.0-2.1.3": "8.4.99",
    "8.4.9-2.1.11": "8.4.99",
    "9.0.1-2.2.1": "9.0.1",
    "9.3.0-2.2.4": "9.3.0",
    "9.7.0-2.2.8": "9.7.0",
    "26.7.0-2.3.0": "26.7.0",
    "26.10.0-2.3.1": "26.10.0",
    "26.10.0-2.3.2": "26.10.0.1",
}


@pytest.mark.parametrize(("tag", "limit"), LIMITS.items())
def test_each_operator_accepts_its_default_and_that_of_an_unknown_operator(tag, limit):
    assert str(limit_of(tag)) == limit
    for version in (newest_lts(limit_of(tag)), newest_lts(None)):
        assert version.is_lts and version <= parse_version(limit)


def test_series_resolves_within_the_limit_but_never_below_its_data():
    assert release_of("9.7", limit=Version(9, 7, 0)) == "9.7.0"
    assert release_of("9.7", "9.7.2", limit=Version(9, 7, 0)) == "9.7.2"
    assert release_of("8.4", limit=Version(9, 3, 0)) == "8.4.13"


@pytest.mark.parametrize(
    ("server", "recorded", "expected"),
    [
        ("26.10.0", "26.10.0.1", "26.10.0.1"),
        ("9.7.4-commercial", "9.7.4.1", "9.7.4.1"),
        ("9.7.3", "9.7.4.1", "9.7.3"),
        ("9.7.4", None, "9.7.4"),
        ("5.7.44", "9.7.4", ""),
    ],
)
def test_data_keeps_the_fourth_number_of_its_version(server, recorded, expected):
    assert version_for(server, {"spec": {"version": recorded}}) == expected


@pytest.mark.parametrize(
    ("server", "current", "expected"),
    [
        ("9.7.0", None, None),
        ("9.7.4.1", None, "9.7.1"),
        ("8.4.13", None, "8.4.10"),
        ("9.7.4", "8.4.10", "9.7.1"),
        ("9.7.4", "26.10.0", "26.10.0"),
        ("26.10.0", "9.7.1", "26.10.0"),
    ],
)
def test_router_is_one_that_oracle_has_released(server, current, expected):
    assert router_setting(server, current) == expected
    assert router_for(server, current) == (expected or server)


@pytest.mark.parametrize(
    ("target", "expected"),
    [("9.2.0", []), ("9.3.0", ["removed-setting"]), ("9.6.0", ["removed-setting", "table"])],
)
def test_removal_is_found_from_the_series_that_made_it(target, expected):
    used = Inventory(cnf={"spec.mycnf": "[mysqld]\ninnodb_log_file_size=1G\n"}, expressions=[("a.b.c", "md5(`x`)")])
    assert [each.name for each in findings(used, Version(8, 4, 9), parse_version(target))] == [*expected, "series"]


@pytest.mark.parametrize(
    ("running", "in_spec", "managers", "is_reported"),
    [
        ("26.10.0", "26.10.0", ["kopf"], True),
        ("9.3.0", None, [], True),
        ("26.10.0", "26.10.0", ["helm"], False),
        ("26.10.0", "26.10.0", ["kopf", "argocd-controller"], False),
        ("9.7.0", "9.7.0", ["kopf"], False),
    ],
)
def test_innovation_release_is_reported_unless_someone_has_named_it(running, in_spec, managers, is_reported):
    fields = [{"manager": each, "fieldsV1": {"f:spec": {"f:version": {}}}} for each in managers]
    fields.append({"manager": "kubectl", "fieldsV1": {"f:spec": {"f:instances": {}}}})
    cluster = Cluster(metadata={"name": "db", "managedFields": fields}, spec={"version": in_spec})
    topology = SimpleNamespace(members=[SimpleNamespace(version=running)])
    assert bool(judge_release(cluster, topology)) == is_reported


def stored(day, version, method="physical", verdict=""):
    name, at = f"db-202701{day:02}-000000", datetime(2027, 1, day, tzinfo=UTC)
    fields = {"format": 1, "name": name, "cluster": "db", "namespace": "tiphys", "serverVersion": version}
    fields |= {"gtidExecuted": "", "begin": at.isoformat(), "end": at.isoformat(), "rows": 1, "bytes": 1}
    verification = SimpleNamespace(verdict=verdict, at=at, full=True) if verdict else None
    return replace(parse_backup(name, fields, verification), method=method)


@pytest.mark.parametrize(
    ("backups", "is_unproven"),
    [
        ([stored(2, "26.10.0")], True),
        ([stored(2, "26.10.0"), stored(1, "26.10.0", "tiphys", "PASS")], True),
        ([stored(2, "26.10.0"), stored(1, "9.7.4", verdict="PASS")], True),
        ([stored(2, "26.10.0"), stored(1, "26.10.0", verdict="PASS")], False),
        ([stored(2, "26.10.0", "tiphys")], False),
        ([stored(2, "9.7.4")], False),
    ],
)
def test_physical_backup_of_an_unknown_series_is_unproven_until_one_has_passed(backups, is_unproven):
    cluster = Cluster(metadata={"name": "db", "namespace": "tiphys", "labels": {"tiphys.dev/backups": "on"}}, spec={})
    status = backup_status(cluster, Catalog(datetime(2027, 1, 2, 1, tzinfo=UTC), backups))
    assert any("unproven" in each.seen for each in judge_backups(status)) == is_unproven

"""Tests that every planned cluster names a version that its operator accepts. No server is started."""

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.version import ANNOTATION
from steps.cluster.model.spec.creation import creation_warnings, plan_cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import BadParameters
from tests.help.cluster.profiles import set_profiles
from tests.help.local.apiserver import object_of


@pytest.fixture
def kube(own_api):
    with own_api.connect() as client:
        yield client


def planned(kube, settings, version=""):
    kube.create("configmaps", object_of("ConfigMap", "tiphys-settings", data=settings))
    return plan_cluster(ClusterHandle(kube, "db"), ClusterRequest(1, 1, version=version))


def test_version_follows_the_parameter_the_settings_and_the_operator(kube):
    for settings, version, expected in [
        ({}, "", ("8.4.13", "8.4.10")),
        ({"operator-version": "26.10.0-2.3.2"}, "", ("9.7.4", "9.7.1")),
        ({"operator-version": "9.3.0-2.2.4"}, "", ("8.4.13", "8.4.10")),
        ({"operator-version": "9.7.0-2.2.8"}, "", ("9.7.0", None)),
        ({"operator-version": "9.7.0-2.2.8"}, "9.7", ("9.7.0", None)),
        ({"operator-version": "26.10.0-2.3.2", "mysql-version": " 8.4 "}, "", ("8.4.13", "8.4.10")),
        ({"operator-version": "v26.10.0-2.3.2"}, "", ("9.7.4", "9.7.1")),
        ({"operator-version": "example.com/mysql/community-operator:26.10.0-2.3.2"}, "", ("9.7.4", "9.7.1")),
        ({"operator-version": "latest"}, "09.7.1", ("9.7.1", None)),
        ({"mysql-version": "8.4"}, "26.10.0.1", ("26.10.0.1", None)),
    ]:
        cluster = planned(kube, settings, version)
        assert (cluster.version, cluster.router_version) == expected
        assert any("cannot be undone" in each for each in creation_warnings(kube, cluster)) == (version[:2] == "26")
        kube.delete("configmaps", "tiphys-settings")
    with pytest.raises(BadParameters, match="mysql-version in ConfigMap tiphys-settings is 'latest'"):
        planned(kube, {"mysql-version": "latest"})


@pytest.mark.parametrize(
    ("settings", "version", "cause"),
    [({"operator-version": "26.10"}, "", "operator-version in ConfigMap"), ({}, "5.7.44", "cannot run MySQL 5.7.44")],
)
def test_unusable_version_is_named(kube, settings, version, cause):
    with pytest.raises(BadParameters, match=cause):
        planned(kube, settings, version)


def test_plan_warns_of_a_version_beyond_the_operators_limit(kube):
    cluster = planned(kube, {"operator-version": "9.3.0-2.2.4"}, "9.7")
    assert any("only up to 9.3.0, so it may reject 9.7.4" in each for each in creation_warnings(kube, cluster))


def test_newer_cluster_shows_that_the_operator_was_upgraded(kube):
    kube.create("innodbclusters", new_cluster("other", ClusterRequest(1, 0)))
    kube.annotate("innodbclusters", "other", {ANNOTATION: "26.10.0-2.3.2"})
    assert planned(kube, {"operator-version": "9.3.0-2.2.4"}).version == "9.7.4"


def test_profile_can_name_both_versions(kube):
    set_profiles(kube, default="{version: 9.7.3, router: {version: 26.10.0}}")
    cluster = planned(kube, {"mysql-version": "8.4"})
    assert (cluster.version, cluster.router_version) == ("9.7.3", "26.10.0")

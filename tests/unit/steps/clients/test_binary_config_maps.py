"""No reader of a user's ConfigMap ignores a key under binaryData."""

from types import SimpleNamespace

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.settings import is_switched_off
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.profiles import read_profiles
from steps.core.errors import BadParameters
from steps.drills.facts import read_kill_switch
from steps.runbooks.check_all_clusters import step as check_all_clusters
from steps.runbooks.dispatch_alerts import step as dispatch_alerts
from steps.runbooks.verify_backup.step import read_queries
from tiphys.doctor import check_config_maps


def kube_with(*binary, **data):
    def find(_resource, name):
        return {"metadata": {"name": name}, "data": data, "binaryData": dict.fromkeys(binary, "//4=")}

    return SimpleNamespace(find=find, get=find, namespace="orders")


@pytest.mark.parametrize("name", ["checks", None])
def test_binary_queries_are_refused(name):
    with pytest.raises(BadParameters, match=r"key q\.yaml of ConfigMap .* not UTF-8"):
        read_queries(ClusterHandle(kube_with("q.yaml"), "shop"), name)


@pytest.mark.parametrize("data", [{}, {"q": "[]"}])
def test_only_a_named_config_map_must_have_queries(data):
    with pytest.raises(BadParameters, match="has no queries"):
        read_queries(ClusterHandle(kube_with(**data), "shop"), "checks")
    assert read_queries(ClusterHandle(kube_with(**data), "shop"), None)[1] == []


def test_binary_entry_protects_its_cluster_and_leaves_the_others_alone():
    declared = read_declarations(kube_with("shop", crm="labels: {backups: on}"))
    shop, crm = (Cluster(metadata={"name": name}) for name in ("shop", "crm"))
    assert declared.may_protect(shop) and "not UTF-8" in declared.problem("shop")
    assert not declared.may_protect(crm) and not declared.problem("crm")
    assert declared.apply(crm).labels == {"tiphys.dev/backups": "on"}


def test_binary_profile_is_refused_only_if_it_is_used():
    for key, names in (("default", ""), ("production", "production")):
        with pytest.raises(BadParameters, match="not UTF-8"):
            read_profiles(kube_with(key), names, optional=True)
    assert not read_profiles(kube_with("unused"), "")


def test_binary_kill_switch_is_off():
    assert is_switched_off(read_kill_switch(kube_with("drills")))
    assert not is_switched_off(read_kill_switch(kube_with("other")))


def test_binary_alert_mapping_is_a_problem():
    assert "not UTF-8" in str(dispatch_alerts._read_settings(kube_with("DiskFull")).problems)


def test_doctor_reports_each_config_map():
    assert [finding.level for finding in check_config_maps.check(kube_with("s3-prefix"))] == ["error"] * 4
    assert not list(check_config_maps.check(kube_with()))


def test_scheduled_check_reports_a_binary_setting():
    [(_, finding)] = check_all_clusters._unreadable_settings(kube_with("s3-prefix"))
    assert finding.severity == "warning" and "s3-prefix" in finding.seen

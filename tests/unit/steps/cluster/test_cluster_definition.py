"""Tests of generating an InnoDBCluster manifest, and of comparing an existing cluster with a request."""

from types import SimpleNamespace
from typing import Any, cast

import click
import pytest

from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import (
    SETTINGS,
    ClusterRequest,
    compare,
    drills_of,
    even_count_warning,
    my_cnf,
    new_cluster,
    root_secret,
)
from steps.core.errors import BadParameters
from steps.runbooks.deploy_cluster.step import create_or_update

USUAL = ClusterRequest(3, 2)


def existing(request: ClusterRequest = USUAL, **labels: str) -> dict[str, Any]:
    created = new_cluster("demo", request)
    created["metadata"]["labels"].update(labels)
    return created


def test_new_cluster_defaults_to_test_and_forbids_drills() -> None:
    created = new_cluster("demo", ClusterRequest(3, 2))
    assert created["metadata"]["labels"] == {"tiphys.dev/environment": "test", "tiphys.dev/drills": "forbidden"}
    assert created["spec"]["instances"] == 3 and created["spec"]["router"]["instances"] == 2
    assert created["spec"]["secretName"] == "demo-root"
    assert "version" not in created["spec"] and "mycnf" not in created["spec"]


def test_requested_values_appear_in_the_manifest() -> None:
    request = ClusterRequest(
        5, 0, "9.7.1", "max_connections=500; innodb_buffer_pool_size=1G", "8Gi", "production", "forbidden"
    )
    created = new_cluster("demo", request)
    assert created["metadata"]["labels"] == {"tiphys.dev/environment": "production", "tiphys.dev/drills": "forbidden"}
    assert created["spec"]["version"] == "9.7.1"
    assert created["spec"]["mycnf"] == "[mysqld]\nmax_connections=500\ninnodb_buffer_pool_size=1G\n"
    assert created["spec"]["datadirVolumeClaimTemplate"]["resources"]["requests"]["storage"] == "8Gi"


def test_identical_request_changes_nothing() -> None:
    for request in (
        ClusterRequest(3, 2),
        ClusterRequest(3, 2, mycnf="a=1"),
        ClusterRequest(3, 2, environment="production"),
    ):
        same = compare(existing(request), request)
        assert (same.patch, same.refusals, same.notes) == ({}, [], [])


def test_labels_of_an_existing_cluster_change_only_when_named() -> None:
    forbidden = existing(**{"tiphys.dev/drills": "forbidden"})
    assert compare(forbidden, ClusterRequest(3, 2)).patch == {}
    request = ClusterRequest(3, 2, drills="allowed")
    assert compare(forbidden, request).patch == {"metadata": {"labels": {"tiphys.dev/drills": "allowed"}}}


def test_cluster_can_grow_but_not_shrink() -> None:
    assert compare(existing(), ClusterRequest(5, 3)).patch == {"spec": {"instances": 5, "router": {"instances": 3}}}
    refusals = compare(existing(), ClusterRequest(1, 0)).refusals
    assert len(refusals) == 2 and "run scale-cluster with servers=1" in refusals[0]


def test_changes_that_the_operator_ignores_are_refused_or_noted() -> None:
    assert "upgrade" in compare(existing(), ClusterRequest(3, 2, version="9.8.0")).refusals[0]
    assert "spec.mycnf" in compare(existing(), ClusterRequest(3, 2, mycnf="a=2")).refusals[0]
    assert compare(existing(), ClusterRequest(3, 2, storage="9Gi")).patch == {}
    assert "5Gi" in compare(existing(), ClusterRequest(3, 2, storage="9Gi")).notes[0]


def test_settings_become_my_cnf_lines() -> None:
    assert my_cnf("a=1; b = 2;;") == "[mysqld]\na=1\nb = 2\n"
    assert my_cnf(" ") == ""
    with pytest.raises(click.BadParameter):
        SETTINGS.convert("a={{workflow.name}}", None, None)


def test_even_counts_and_a_single_server_get_a_warning() -> None:
    assert [bool(even_count_warning(n)) for n in range(1, 6)] == [True, True, False, True, False]


def test_root_secret_has_the_keys_that_the_operator_reads() -> None:
    secret = root_secret("demo", "p")
    assert secret["stringData"] == {"rootUser": "root", "rootHost": "%", "rootPassword": "p"}


@pytest.mark.parametrize(
    "settings",
    [
        "skip_grant_tables=1",
        "general_log_file=/tmp/x",
        "max_connections=9; Loose-Init-File=/tmp/x",
        "init_slave='DROP USER root'",
        "plugin-load-add=x.so",
        "secure_file_priv=",
        "datadir=/tmp",
        "= 3",
    ],
)
def test_unsafe_settings_are_refused(settings: str) -> None:
    with pytest.raises(BadParameters, match="mycnf"):
        my_cnf(settings)


def test_ordinary_settings_are_accepted() -> None:
    usual = "group_replication_member_expel_timeout=0; max_connections=300; sync_binlog=1; local-infile=ON"
    assert my_cnf(usual).count("\n") == 5
    assert "\nloose_group_replication_member_expel_timeout=0\n" in my_cnf(usual), (
        "plugins are installed after the first startup"
    )
    assert my_cnf("max_user_connections=50") == "[mysqld]\nmax_user_connections=50\n"


def test_setting_without_a_value_is_refused() -> None:
    for name in ("max_connections", "skip-name-resolve"):
        with pytest.raises(
            BadParameters, match=f"{name} has no value. Write {name}=VALUE. Boolean options also need a value"
        ):
            my_cnf(f"back_log=200; {name}")
    assert my_cnf("skip-name-resolve=ON; sql_mode=") == "[mysqld]\nskip-name-resolve=ON\nsql_mode=\n"


def test_refused_settings_create_no_objects() -> None:
    created: list[str] = []
    kube = SimpleNamespace(
        namespace="tiphys",
        find=lambda *_: None,
        find_cluster=lambda _: None,
        clusters=list,
        all=lambda _: [],
        create=lambda resource, body: created.append(resource) or body,
    )
    for settings in ("max_connections", "datadir=/tmp"):
        with pytest.raises(BadParameters, match="mycnf"):
            create_or_update(ClusterHandle(cast(Kube, kube), "demo"), ClusterRequest(3, 2, mycnf=settings))
    assert created == []
    assert create_or_update(ClusterHandle(cast(Kube, kube), "demo"), USUAL) == "created" and created == [
        "secrets",
        "innodbclusters",
    ]


def test_drill_permission_comes_from_the_label() -> None:
    assert drills_of(new_cluster("demo", ClusterRequest(3, 2))) == "forbidden", "the default of a new cluster"
    assert drills_of(new_cluster("demo", ClusterRequest(3, 2, drills="allowed"))) == "allowed"
    assert drills_of(Cluster({"metadata": {"labels": {"tiphys.dev/drills": "yes"}}})) == "forbidden"
    assert drills_of(Cluster({"metadata": {}})) == "forbidden"


def test_backup_label_is_set_only_on_request() -> None:
    assert "tiphys.dev/backups" not in new_cluster("demo", ClusterRequest(3, 2))["metadata"]["labels"]
    assert new_cluster("demo", ClusterRequest(3, 2, backups="on"))["metadata"]["labels"]["tiphys.dev/backups"] == "on"
    assert compare(existing(), ClusterRequest(3, 2, backups="off")).patch == {
        "metadata": {"labels": {"tiphys.dev/backups": "off"}}
    }
    assert compare(existing(**{"tiphys.dev/backups": "on"}), ClusterRequest(3, 2)).patch == {}

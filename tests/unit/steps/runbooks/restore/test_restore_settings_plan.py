"""Tests of which source server settings a new cluster inherits, and which conflicts are rejected."""

from dataclasses import replace

import pytest

from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import FolderSource
from steps.backups.dump_format.source_settings import DEFAULTS, Plugin, SourceSettings
from steps.backups.loading.settings_plan import (
    new_cluster_settings,
    settings_to_deploy,
    startup_conflicts,
    unapplied_settings,
)
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import my_cnf
from steps.core.errors import Refused
from tests.help.backups.sample_dump import SAMPLE_DUMP


def plan(plugins=None, **variables):
    return replace(
        read_plan(FolderSource(SAMPLE_DUMP)), settings=SourceSettings({**DEFAULTS, **variables}, plugins or {})
    )


@pytest.mark.parametrize(
    ("source", "given", "expected"),
    [
        ({}, "", ""),
        ({"lower_case_table_names": "1"}, "back_log=9", "lower_case_table_names=1;back_log=9"),
        ({"innodb_page_size": "32768"}, "", "innodb_page_size=32768"),
        ({"innodb_page_size": "32768"}, "innodb-page-size=32k", "innodb-page-size=32k"),
        ({"innodb_page_size": "8192", "max_allowed_packet": "1024"}, "", ""),
        ({"group_replication_transaction_size_limit": "0"}, "", "group_replication_transaction_size_limit=0"),
        ({"div_precision_increment": "9"}, "div_precision_increment=5", "div_precision_increment=5"),
    ],
)
def test_a_new_cluster_gets_the_needed_settings_that_were_not_given(source, given, expected):
    assert new_cluster_settings(plan(**source), given, replay=True) == expected


@pytest.mark.parametrize("given", ["lower_case_table_names=1", "innodb_page_size=8k", "ngram_token_size=5"])
def test_a_given_startup_setting_that_contradicts_the_source_is_refused(given):
    with pytest.raises(Refused, match=given.partition("=")[0]):
        new_cluster_settings(plan(), given, replay=True)


def test_backup_without_recorded_settings_has_no_conflicts():
    old = read_plan(FolderSource(SAMPLE_DUMP))
    assert not startup_conflicts(old, {**DEFAULTS, "lower_case_table_names": "1"}, replay=True)


def test_repeated_run_omits_settings_that_the_cluster_already_has():
    source = plan(lower_case_table_names="1")
    cluster = Cluster({"spec": {"mycnf": my_cnf(settings_to_deploy(source, "back_log=9", None, replay=False))}})
    assert settings_to_deploy(source, "back_log=9", cluster, replay=False) == ""
    assert settings_to_deploy(source, "back_log=8", cluster, replay=False) == "back_log=8"


def test_the_native_password_plugin_is_enabled_if_an_account_uses_it():
    source = plan({"mysql_native_password": Plugin("AUTHENTICATION", "")})
    used = replace(source, users="CREATE USER a IDENTIFIED WITH 'mysql_native_password' AS 'x'")
    assert new_cluster_settings(source, "", replay=False) == ""
    assert "loose_mysql_native_password=ON" in my_cnf(new_cluster_settings(used, "", replay=False))


def test_recorded_settings_allow_only_known_variables_and_simple_values():
    assert SourceSettings.parse({"variables": {"init_file": "x"}}) == SourceSettings()
    with pytest.raises(ValueError, match="innodb_strict_mode"):
        SourceSettings.parse({"variables": {"innodb_strict_mode": "OFF;init_file=x"}})


def test_persisted_settings_that_the_new_cluster_lacks_are_named():
    persisted = {"time_zone": "+09:00", "max_connections": "9", "back_log": "7", "init_connect": None}
    source = SourceSettings(persisted=persisted | {"event_scheduler": "ON", "partial_revokes": "ON"})
    lacks = unapplied_settings(source, "max_connections=9", "default_time_zone=+01:00\nback_log=7")
    assert lacks == {"time_zone": "+09:00", "init_connect": None}


def test_new_cluster_runs_no_events_if_its_source_ran_none():
    off = plan(event_scheduler="OFF")
    assert new_cluster_settings(off, "", replay=False, copied="event_scheduler=ON") == "event_scheduler=OFF"

"""Tests of recognizing internal accounts by name, and of other values that differ with operator 9.3."""

import pytest

from steps.backups.binlogs.members import parse_owned
from steps.backups.dump_format.source_settings import SourceSettings
from steps.backups.scratch.cluster import scratch_cluster
from steps.backups.scratch.records import VerificationRequest, now
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.resource import Cluster
from steps.cluster.state.operator.accounts import is_internal
from steps.drills.report.advice import _routing

RECORDED = ("mysqladmin-SjnfUeNLKR", "mysqlrouter-jYgOdCxzqn")
FIRST, SECOND = "3ce3f9f7-1111-4222-8333-444455556666", "00000012-aaaa-4bbb-8ccc-ddddeeeeffff"


@pytest.mark.parametrize("recorded", [(), RECORDED])
def test_internal_accounts_are_recognized_and_similar_names_are_not(recorded):
    internal = [*RECORDED, "mysqladmin", "mysqlrouter", "mysql.sys", "mysql_innodb_cluster_1000", "mysql_innodb_cs_3e8"]
    internal += ["mysql_innodb_cluster_r0430970923", "mysql_innodb_replica_1100", "mysql_router12_a1b2c3d"]
    similar = ["mysqladmin-reports", "mysqlrouter-2", "mysqladmin-SjnfUeNLKR2", "mysql.reports", "mysql_router_stats"]
    similar += ["mysql_innodb_cluster_admin", "mysql_innodb_cs_reader", "mysql_router1_app", "MySQLAdmin"]
    assert [user for user in internal + similar if is_internal(user, recorded)] == internal


def test_name_of_the_generated_form_is_internal_only_if_no_names_were_recorded():
    assert is_internal("mysqladmin-reporting1")
    assert not is_internal("mysqladmin-reporting1", RECORDED)


def test_recorded_names_round_trip_and_are_optional():
    assert SourceSettings.parse(SourceSettings(operator_accounts=RECORDED).to_json()).operator_accounts == RECORDED
    assert SourceSettings.parse({"variables": {}}).operator_accounts == ()


@pytest.mark.parametrize(
    ("owned", "expected"),
    [
        ("", ""),
        (f"{FIRST}:7#12:9#13", f"{FIRST}:7:9"),
        (f"{SECOND}:5#1331{FIRST}:8#2", f"{SECOND}:5,{FIRST}:8"),
        (f"{FIRST}:5#7{FIRST}:mysqlsh:2#41{SECOND}:abcdef12:3#9", f"{FIRST}:5:mysqlsh:2,{SECOND}:abcdef12:3"),
    ],
)
def test_gtid_owned_is_parsed_without_separators(owned, expected):
    assert parse_owned(owned) == GtidSet.parse(expected)


def test_router_with_notifications_is_not_advised_to_shorten_its_ttl():
    (plain,) = _routing({"routed": 4.0}, {"router_ttl": "5"})
    (notified,) = _routing({"routed": 4.0}, {"router_ttl": "5", "router_notifications": "ON"})
    assert "ttl=" in plain.change
    assert "ttl=" not in notified.change and "33060" in notified.change


def test_scratch_servers_get_a_short_grace_period_and_keep_the_sources_pod_spec():
    request = VerificationRequest("run", "ns", "shop", "b", "", "full", now())
    source = Cluster({"spec": {"podSpec": {"terminationGracePeriodSeconds": 600, "priorityClassName": "database"}}})
    pod_spec = scratch_cluster("verify-shop", "run", source, None, request, stored=None, profiles=None)["spec"][
        "podSpec"
    ]
    assert pod_spec == {"terminationGracePeriodSeconds": 5, "priorityClassName": "database"}

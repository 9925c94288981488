"""Tests that a new member of a real group gets the others' components and persisted settings."""

import pytest

from steps.cluster.health.config_drift import judge_components, judge_members_settings
from steps.cluster.health.finding import OK
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.unconfigured import ADDED, unconfigured_annotation, unconfigured_servers
from steps.cluster.operations.inherited_config import inherit_configuration
from steps.cluster.operations.new_servers import configure_server, require_no_differences
from steps.cluster.state.facts.read_servers import PERSISTED_SQL, read_servers
from steps.cluster.state.topology import read_topology, server_addresses
from steps.core.advice import take_offered
from steps.core.errors import Incomplete
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.cluster.group_kubelet import leave
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, mysql_group
from tests.help.waiting import eventually

pytestmark = [pytest.mark.variation, pytest.mark.both_versions]

COMPONENT = "file://component_validate_password"
AGREED = (
    "time_zone = '+02:00', validate_password.length = 11, long_query_time = 0.5, init_replica = 'DO ''%s\\\\\\\\'''"
)
VALUES = "SELECT @@global.time_zone, @@validate_password.length, @@global.long_query_time, @@init_replica"
PROMOTE = "SELECT group_replication_set_as_primary(@@server_uuid)"


@pytest.fixture
def own_group(tmp_path, kube):
    addresses = [f"{own_subnet(62)}.{number}" for number in (71, 72, 73)]
    if kube.find_cluster("demo") is None:
        make_cluster(kube)
    for number, address in enumerate(addresses):
        kube.patch("pods", f"demo-{number}", {"status": {"podIP": address}}, subresource="status")
    with mysql_group(tmp_path, addresses) as servers:
        yield servers


def test_new_member_gets_what_the_others_agree_on(own_group, kube):
    def differences():
        servers = read_servers(server_addresses(kube.servers("demo")), ROOT, 30)
        return [each.seen for each in judge_components(servers)]

    *old, new = own_group
    for number, server in enumerate(old, 1):
        # This is also the advice of the finding.
        sql(server, PROMOTE, f"INSTALL COMPONENT '{COMPONENT}'")
        sql(server, f"SET PERSIST {AGREED}, max_connections = {200 + number}, group_replication_member_weight = 70")
        sql(server, "SET PERSIST_ONLY ft_min_word_len = 4, sort_buffer_size = 524288, offline_mode = ON")
    assert differences() == [f"{COMPONENT} is missing on demo-2"]
    before = dict(sql(new, PERSISTED_SQL))
    for _ in range(2):
        inherit_configuration(read_topology(ClusterHandle(kube, "demo")), "demo-2", ROOT)
    assert differences() == []
    assert sql(new, VALUES) == sql(old[0], VALUES)
    added = dict(sql(new, PERSISTED_SQL)).keys() - before.keys()
    assert added >= {"ft_min_word_len", "sort_buffer_size", "time_zone"}
    assert not added & {"max_connections", "group_replication_member_weight", "offline_mode"}
    unchanged = "SELECT @@super_read_only, @@global.sort_buffer_size, LOCATE(@@server_uuid, @@gtid_executed)"
    assert sql(new, unchanged) == [(1, 262144, 0)]


def test_unconfigured_primary_is_not_a_source_of_settings(own_group, kube):
    configured, _, promoted = own_group
    sql(configured, "SET PERSIST time_zone = '+09:00', partial_revokes = ON")
    sql(promoted, PROMOTE)
    kube.annotate("innodbclusters", "demo", {unconfigured_annotation(pod): ADDED for pod in ("demo-1", "demo-2")})
    for pod in ("demo-1", "demo-2"):
        configure_server(kube, read_topology(ClusterHandle(kube, "demo")), pod, ROOT)
    assert [sql(each, "SELECT @@global.time_zone, @@partial_revokes") for each in own_group] == [[("+09:00", 1)]] * 3
    assert unconfigured_servers(kube.cluster("demo")) == {}


def test_returning_member_ends_with_the_values_of_the_others(own_group, kube):
    *old, back = own_group
    sql(back, PROMOTE, f"INSTALL COMPONENT '{COMPONENT}'")
    sql(back, "SET sql_log_bin = OFF", "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
    sql(back, "SET PERSIST sql_mode = '', time_zone = '+09:00', validate_password.length = 11, offline_mode = ON")
    sql(back, "SET PERSIST group_replication_member_expel_timeout = 77")
    for server in old:
        sql(server, PROMOTE, "SET PERSIST character_set_server = latin1", "SET PERSIST collation_server = latin1_bin")
        sql(server, "SET PERSIST innodb_io_capacity_max = 60000", "SET PERSIST innodb_io_capacity = 40000")
    assert inherit_configuration(read_topology(ClusterHandle(kube, "demo")), "demo-2", ROOT) == []
    servers = read_servers(server_addresses(kube.servers("demo")), ROOT, 30)
    assert [each.severity for each in judge_members_settings(servers)] == [OK]
    for statement in (PERSISTED_SQL, "TABLE mysql.plugin", "TABLE mysql.component", "SELECT @@offline_mode"):
        assert sorted(sql(back, statement)) == sorted(sql(old[0], statement))


def test_setting_that_needs_a_restart_fails_the_run(own_group, kube):
    back = own_group[2]
    sql(back, "SET PERSIST_ONLY ft_min_word_len = 2")
    leave(back)
    back.start()
    back.wait()
    back.join()
    eventually(lambda: read_topology(ClusterHandle(kube, "demo")).is_whole)
    take_offered()
    cluster = ClusterHandle(kube, "demo")
    for _ in range(2):  # A second attempt must find the difference, although no server persists the variable now.
        configure_server(kube, read_topology(cluster), "demo-2", ROOT)
    with pytest.raises(Incomplete, match="ft_min_word_len on demo-2"):
        require_no_differences(cluster)
    assert take_offered()[0].runbook == "rolling-restart"
    assert "ft_min_word_len" not in dict(sql(back, PERSISTED_SQL)) and not unconfigured_servers(cluster.read())

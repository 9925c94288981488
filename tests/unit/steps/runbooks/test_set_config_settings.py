"""Tests of parsing settings, forbidden variables, and merging into my.cnf."""

from typing import Any, cast

import pytest

from steps.clients.mysql.option_file import has_value, merge_settings, settings_of
from steps.cluster.model.client import Kube
from steps.cluster.model.config.stored import StoredConfig, operator_variables
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.repair.lockout import SWITCHES
from steps.core.errors import BadParameters
from steps.runbooks.set_config.plan import ConfigPlan, MemberSettings, config_as_in_spec, config_with_settings
from steps.runbooks.set_config.settings import forbidden, parse, warnings
from steps.runbooks.set_config.survey import not_by_default


def values(text: str) -> dict[str, int | float | str]:
    return {setting.name: setting.value for setting in parse(text)}


def test_semicolon_list_and_my_cnf_fragment_parse_alike() -> None:
    expected = {
        "max_connections": 300,
        "innodb_buffer_pool_size": 2**30,
        "long_query_time": 0.5,
        "skip_name_resolve": "ON",
    }
    line = "max_connections=300; innodb-buffer-pool-size = 1G; long_query_time=0.5; skip-name-resolve"
    assert values(line) == expected
    cnf = "# ours\n[mysqld]\nmax_connections = 300   # more\nloose_innodb_buffer_pool_size=1g\n\n"
    assert values(f"{cnf}long_query_time=0.5\nskip_name_resolve") == expected
    assert values("sql_mode='STRICT_ALL_TABLES,NO_ZERO_DATE'") == {"sql_mode": "STRICT_ALL_TABLES,NO_ZERO_DATE"}
    assert values("init_file=") == {"init_file": ""} and values("a=-1;b=0x1;c=12kg") == {
        "a": -1,
        "b": "0x1",
        "c": "12kg",
    }


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "no setting was found"),
        ("# nothing", "no setting was found"),
        ("=3", "'=3' is not a setting"),
        ("max connections=3", "is not a setting"),
        ("!include /etc/passwd", "is not a setting"),
        ("[client]\nport=1", "does not read section [client]"),
        ("a=1; A=2", "a is given twice ('1' and '2')"),
        ("a-b=1\nloose_a_b=1", "a_b is given twice"),
    ],
)
def test_malformed_settings_are_rejected(text: str, message: str) -> None:
    with pytest.raises(BadParameters) as raised:
        parse(text)
    assert message in str(raised.value)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("server_id=7", "server_id must not be changed here: the operator manages it"),
        ("loose_plugin_load_add=x.so", "plugin_load_add must not be changed here: it controls which code"),
        ("group-replication-group-name=x", "the operator manages it"),
        ("super_read_only=OFF", "another runbook or by Group Replication"),
        ("lower_case_table_names=1", "the data files were created with it"),
        (
            "binlog_format=STATEMENT",
            "binlog_format=STATEMENT: Group Replication requires row-based logging; allowed: ROW",
        ),
        ("replica_preserve_commit_order=0", "different orders"),
        ("innodb_data_file_path=ibdata1:9M", "it controls which files"),
        ("innodb_force_recovery=4", "cannot serve its group"),
        ("mandatory_roles=admin", "controls access to the server"),
        ("init_slave='DROP USER root'", "it controls access"),
        ("slave_load_tmpdir=/data", "which files"),
        ("slave_preserve_commit_order=OFF", "different orders"),
        ("group_replication_recovery_ssl_ca=/tmp/ca.pem", "which files"),
        ("sql_safe_updates=1", "would prevent startup"),
        ("hostname=db", "read-only status value"),
        ("group_replication_exit_state_action=READ_ONLY", "sets it to ABORT_SERVER whenever a server joins"),
        ("have_symlink=YES", "read-only status value"),
    ],
)
def test_forbidden_setting_is_refused_with_a_reason(text: str, message: str) -> None:
    (refusal,) = forbidden(parse(text))
    assert message in refusal


def test_risky_setting_gives_a_warning_but_is_allowed() -> None:
    safe = parse("max_connections=300;binlog_format=row;replica_preserve_commit_order=1;sync_binlog=0")
    assert forbidden(safe) == [] and len(warnings(safe)) == 1 and "sync_binlog" in warnings(safe)[0]


def test_merge_keeps_unrelated_lines() -> None:
    cnf = "# theirs\n[mysqld]\nmax-connections = 151\nback_log=9\nmax_connections=152\n\n[client]\nmax_connections=1\n"
    result = merge_settings(cnf, {"max_connections": "300", "sort_buffer_size": "1M"})
    assert result == (
        "# theirs\n[mysqld]\nmax_connections=300\nback_log=9\nsort_buffer_size=1M\n\n[client]\nmax_connections=1\n"
    )
    assert merge_settings(result, {"sort_buffer_size": "1M", "max_connections": "300"}) == result, (
        "merging is idempotent"
    )
    assert merge_settings("", {"a": "1"}) == "[mysqld]\na=1\n"
    assert merge_settings("[client]\nuser=x\n", {"a": "1", "b": "2"}) == "[client]\nuser=x\n[mysqld]\na=1\nb=2\n"
    assert merge_settings("[mysqld]\n#a=1\n", {"a": "2"}) == "[mysqld]\n#a=1\na=2\n"


def test_loose_prefix_is_kept_and_added_for_plugin_variables() -> None:
    files = StoredConfig("[mysqld]\nloose_thread_pool_size=8\nback_log=9\n", "[mysqld]\nback_log=9\n")
    assert config_as_in_spec(files)[0].config_map == "[mysqld]\nback_log=9\nloose_thread_pool_size=8\n"
    files = StoredConfig(files.mycnf, "[mysqld]\nloose-thread-pool-size=4\nback_log=9\n")
    assert config_as_in_spec(files)[0].config_map == files.mycnf
    # Plugin variables need the `loose_` prefix, because a new pod's server starts before its plugins are installed.
    wanted = parse("group_replication_member_weight=60")
    assert (
        config_with_settings(StoredConfig(None, ""), wanted).config_map
        == "[mysqld]\nloose_group_replication_member_weight=60\n"
    )


def test_time_zone_is_written_as_default_time_zone() -> None:
    result = merge_settings("[mysqld]\ndefault-time-zone=SYSTEM\n", {"time_zone": "+01:00"})
    assert result == "[mysqld]\ndefault_time_zone=+01:00\n" and settings_of(result) == {"time_zone": "+01:00"}
    assert values("default_time_zone=+01:00") == {"time_zone": "+01:00"}


def test_table_fits_the_terminal_without_truncating_names() -> None:
    names = ("max_connections", "innodb_buffer_pool_size", "group_replication_recovery_compression_algorithms")
    wanted = parse("; ".join(f"{name}=123456789012" for name in names))
    has = dict.fromkeys(names, "zlib,zstd,uncompressed,and_more")
    states = tuple(MemberSettings(f"orders-eu-{n}", has, dict.fromkeys(names, "9876543210")) for n in range(3))
    table = ConfigPlan(
        tuple(wanted), dict.fromkeys(names, True), states, StoredConfig(None, ""), StoredConfig(None, "")
    ).table()
    assert max(map(len, table.splitlines())) <= 80
    assert all(name in table for name in names) and "orders-eu-2" in table, table


def test_default_keyword_removes_the_stored_setting() -> None:
    requested = parse("max_connections=default; long-query-time = DEFAULT; sql_mode=; back_log=200")
    assert {setting.name for setting in requested if setting.is_default} == {"max_connections", "long_query_time"}
    assert values("sql_mode=") == {"sql_mode": ""}, "an empty string is a value"
    text = "# ours\n[mysqld]\nlong_query_time = 10\nloose_x.y=1\n"
    written = config_with_settings(StoredConfig(text, f"{text}max_connections=300\n"), requested)
    kept = "# ours\n[mysqld]\nloose_x.y=1\nsql_mode=\nback_log=200\n"
    assert (written.mycnf, written.config_map) == (kept, kept)
    assert config_with_settings(StoredConfig(None, "[mysqld]\n"), requested[:1]) == StoredConfig(None, "[mysqld]\n"), (
        "nothing is written for it"
    )
    assert forbidden(parse("super_read_only=DEFAULT; binlog_format=DEFAULT")) == [
        "super_read_only must not be changed here: it is managed by another runbook or by Group Replication",
    ]


def test_default_is_in_effect_only_if_no_source_overrides_it() -> None:
    (setting,) = parse("back_log=DEFAULT")
    explicit, now = {"back_log": "200"}, {"back_log": "151"}
    states = (
        MemberSettings("a", now, {}, {"back_log": "COMPILED"}),
        MemberSettings("b", explicit, {}, {"back_log": "EXPLICIT"}),
        MemberSettings("c", now, {"back_log": "200"}, {"back_log": "COMPILED"}),
        MemberSettings("d", now, {}, {"back_log": "DYNAMIC"}),
    )
    assert [each.has(setting) for each in states] == [True, False, False, False]
    assert [each.accepted(setting) for each in states] == [True, False, False, True]
    plan = ConfigPlan((setting,), {"back_log": False}, states, StoredConfig("", ""), StoredConfig("", ""))
    assert plan.restarts == ["b", "d"] and list(plan.missing) == ["b", "c", "d"]
    lines = [line.split() for line in plan.table().splitlines()]
    assert ["back_log", "static", "a", "151", "DEFAULT", "no", "change"] in lines
    assert ["b", "200", "DEFAULT", "restart"] in lines and [
        "spec.mycnf,",
        "not",
        "set",
        "DEFAULT",
        "no",
        "change",
    ] in lines
    assert not_by_default([setting], {"back_log": "00-basics.cnf"})[0].startswith(
        "back_log=DEFAULT: 00-basics.cnf in the"
    )
    assert not_by_default([setting], {"other": "00-basics.cnf"}) == []


def test_variables_in_the_operator_files_are_found() -> None:
    data = {
        "my.cnf.in": "[mysqld]\nserver_id=@@SERVER_ID@@\nlocal-infile=1\n[mysql]\nsocket=/x\n!includedir /etc/my.cnf.d",
        "00-basic.cnf": "[mysqld]\nlog_error_verbosity=3",
        "99-extra.cnf": "[mysqld]\nback_log=200",
        "initdb-localroot.sql": "set sql_log_bin=0;",
    }

    class Operator:
        def get(self, resource: str, name: str) -> dict[str, Any]:
            return {"data": data} if (resource, name) == ("configmaps", "demo-initconf") else {}

    result = operator_variables(ClusterHandle(cast(Kube, Operator()), "demo"))
    assert result == {"server_id": "my.cnf.in", "local_infile": "my.cnf.in", "log_error_verbosity": "00-basic.cnf"}


def test_component_variable_is_accepted_and_written_as_loose() -> None:
    (setting,) = parse("validate_password.length = 12")
    assert (setting.name, setting.value, forbidden([setting])) == ("validate_password.length", 12, [])
    assert merge_settings("", {setting.name: setting.written}) == "[mysqld]\nloose_validate_password.length=12\n"
    assert settings_of("[mysqld]\nloose_validate_password.length=12\n") == {setting.name: "12"}
    assert [
        "files the server accesses" in reason
        for reason in forbidden(parse("validate_password.dictionary_file=x; x.path=y"))
    ] == [True, True]
    with pytest.raises(BadParameters, match="is not a setting"):
        parse("a.b.c=1")


def test_semicolons_in_quotes_are_part_of_a_value() -> None:
    text = "log_error_services='log_filter_internal; log_sink_json'; max_connections=300"
    assert values(text) == {"log_error_services": "log_filter_internal; log_sink_json", "max_connections": 300}


def test_comment_starts_anywhere_outside_quotes() -> None:
    assert settings_of("a=1#one\nb='2 # two' # three\nc = 3 # don't\n") == {"a": "1", "b": "2 # two", "c": "3"}
    result = merge_settings("[mysqld]\n", {"b": "2 # two", "c": '"#"'})
    assert result == '[mysqld]\nb="2 # two"\nc=\'"#"\'\n' and settings_of(result) == {"b": "2 # two", "c": '"#"'}


def test_value_rounded_by_the_server_counts_as_equal() -> None:
    assert has_value("max_allowed_packet", "100000000", {"max_allowed_packet": "99999744"})
    assert not has_value("max_allowed_packet", "100000000", {"max_allowed_packet": "99998720"})
    assert not has_value("max_connections", "300", {"max_connections": "299"})
    assert has_value("character_set_server", "utf8", {"character_set_server": "utf8mb3"})


@pytest.mark.parametrize("name", SWITCHES)
def test_lock_out_can_only_be_turned_off(name: str) -> None:
    assert all(forbidden(parse(text)) for text in (name, f"{name}=ON", f"{name}=1"))
    assert not any(forbidden(parse(text)) for text in (f"{name}=OFF", f"{name}=0", f"{name}=DEFAULT"))


def test_named_time_zone_is_persisted_instead_of_stored() -> None:
    offset = config_with_settings(StoredConfig(None, "[mysqld]\n"), parse("time_zone=+09:00"))
    (zone,) = parse("time_zone=Asia/Seoul")
    assert "+09:00" in offset.config_map and config_with_settings(offset, [zone]).config_map == "[mysqld]\n"
    values = {"time_zone": "Asia/Seoul"}
    assert MemberSettings("demo-0", values, values).has(zone) and not MemberSettings("demo-0", values).has(zone)

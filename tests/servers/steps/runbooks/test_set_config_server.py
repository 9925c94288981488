"""Tests of validating, applying and rolling back settings on real servers."""

import os
import re
import subprocess
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from steps.clients.mysql.connection import close, connect, query
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.handle import ClusterHandle
from steps.runbooks.set_config import step as set_config
from steps.runbooks.set_config import validate
from steps.runbooks.set_config.apply import (
    SavedVariable,
    SettingRejected,
    differences,
    read_variables,
    restore_variables,
    set_everywhere,
)
from steps.runbooks.set_config.plan import ConfigPlan, MemberSettings
from steps.runbooks.set_config.rollback import SavedConfig
from steps.runbooks.set_config.settings import Setting, forbidden, parse
from steps.runbooks.set_config.validate import Answer, check, sources_of
from tests.help.mysql.features import require_feature
from tests.help.mysql.group import ROOT, THREE, Server
from tiphys.local.mysql import packages as mysql_packages

TEXTS = ("Enumeration", "Set", "String")


def values(text: str) -> dict[str, int | float | str]:
    return {item.name: item.value for item in parse(text)}


@pytest.fixture(scope="module")
def running(one_member: Server) -> Iterator[Any]:
    connection = one_member.connect()
    yield connection
    close(connection)


@pytest.fixture(params=["9.7", "8.4"])
def server(running: Any, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A connection, optionally without performance_schema.variables_metadata, which MySQL 8.4 lacks."""
    if request.param == "8.4":

        def older(connection: Any, sql: str, *values: Any) -> Any:
            return query(connection, sql.replace("variables_metadata", "not_before_9_0"), *values)

        monkeypatch.setattr(validate, "query", older)
    return running


@pytest.mark.variation
def test_types_and_ranges_match_variables_metadata(server: Any) -> None:
    require_feature("performance_schema.variables_metadata")
    rows = query(
        server,
        "SELECT variable_name, data_type, min_value, max_value FROM performance_schema.variables_metadata"
        " JOIN performance_schema.global_variables USING (variable_name)",
    )
    assert len(rows) > 600
    for name, data_type, low, high in rows:
        found = validate.kind_of(server, name)
        if data_type in ("Integer", "Numeric"):
            assert (found.type, found.low, found.high) == (data_type, low, high), name
        else:
            assert found.type == data_type or (found.type in TEXTS and data_type in TEXTS), name


def test_check_rejects_invalid_values_and_changes_nothing(server: Any) -> None:
    before = query(server, "SELECT * FROM performance_schema.global_variables ORDER BY 1")
    settings = parse(
        "max_connections=300; back_log=200; no_such=1; timestamp=5; long_query_time=-0.5;"
        "table_open_cache=9999999999; innodb_ft_sort_pll_degree=17; thread_cache_size=many; general_log=perhaps"
    )
    checked = {item.name: item for item in check(server, settings)}
    assert checked["max_connections"] == Answer("max_connections", True, "151")
    assert (checked["back_log"].dynamic, checked["back_log"].refused) == (False, "")
    assert checked["no_such"].refused == "this server has no variable no_such"
    assert "SESSION variable" in checked["timestamp"].refused or "no variable" in checked["timestamp"].refused
    assert "expected 0 or more" in checked["long_query_time"].refused
    assert "out of range: expected 1 to 524288" in checked["table_open_cache"].refused
    assert checked["innodb_ft_sort_pll_degree"].refused.endswith("out of range: expected 1 to 16")
    assert not checked["innodb_ft_sort_pll_degree"].dynamic
    assert "expected a whole number" in checked["thread_cache_size"].refused
    assert "expected ON or OFF" in checked["general_log"].refused
    assert query(server, "SELECT * FROM performance_schema.global_variables ORDER BY 1") == before
    assert query(server, "SELECT * FROM performance_schema.persisted_variables") == []


def test_check_rejects_unknown_keywords_and_changes_nothing(server: Any) -> None:
    before = query(server, "SELECT * FROM performance_schema.global_variables ORDER BY 1")
    session = (
        "SELECT * FROM performance_schema.session_variables WHERE variable_name NOT IN ('statement_id', 'timestamp')"
    )
    sessions = query(server, session)
    for text, message in {
        "sql_mode=NONSENSE": "sql_mode=NONSENSE: Variable 'sql_mode' can't be set to the value of 'NONSENSE'",
        "character_set_server=klingon": "Unknown character set: 'klingon'",
        "collation_server=klingon_ci": "Unknown collation: 'klingon_ci'",
        "time_zone=Mars/Olympus": "Unknown or incorrect time zone",
        "binlog_row_image=HALF": "can't be set to the value of 'HALF'",
        "lc_messages=tlh_QO": "Unknown locale",
        "max_connections": "max_connections has no value; write max_connections=VALUE (current value: 151)",
        "sql_mode": "sql_mode has no value",
        "slow_query_log": "",
        "character_set_server=latin1": "",
        "transaction_isolation=READ-COMMITTED": "",
    }.items():
        (checked,) = check(server, parse(text))
        assert message in checked.refused and bool(message) == bool(checked.refused), checked
    assert query(server, "SELECT * FROM performance_schema.global_variables ORDER BY 1") == before
    assert query(server, session) == sessions


def test_checking_a_default_does_not_change_the_variable(server: Any) -> None:
    query(server, "SET GLOBAL long_query_time = 3")
    settings = parse("long_query_time=DEFAULT; back_log=DEFAULT; no_such=DEFAULT; max_connections=DEFAULT")
    before = sources_of(server, settings)
    assert before == {"long_query_time": "DYNAMIC", "back_log": "COMPILED", "max_connections": "COMPILED"}
    late, static, unknown, limit = check(server, settings)
    assert late == Answer("long_query_time", True, "3.000000") and (static.dynamic, static.refused) == (False, "")
    assert "this server has no variable no_such" in unknown.refused and limit.refused == ""
    assert "timestamp" in check(server, parse("timestamp=DEFAULT"))[0].refused
    check(server, parse("max_connections=300"))
    assert sources_of(server, settings) == before, "a check must not set a variable"
    set_everywhere({"a": server}, {"a": settings[:1]}, set())
    assert read_variables(server, {"long_query_time": True}) == [SavedVariable("long_query_time", "10.000000", None)]


def test_component_variable_is_set_persisted_and_restored(server: Any) -> None:
    settings = parse("validate_password.length=12")
    assert check(server, settings)[0].refused.startswith("this server has no variable validate_password.length")
    query(server, "INSTALL COMPONENT 'file://component_validate_password'")
    try:
        assert check(server, settings) == [Answer("validate_password.length", True, "8")]
        kept = read_variables(server, {"validate_password.length": True})
        set_everywhere({"a": server}, {"a": settings}, set())
        assert read_variables(server, {"validate_password.length": True}) == [
            SavedVariable("validate_password.length", "12", "12")
        ]
        restore_variables(server, kept)
        assert read_variables(server, {"validate_password.length": True}) == kept
    finally:
        query(server, "UNINSTALL COMPONENT 'file://component_validate_password'")


def test_variable_name_cannot_inject_sql(server: Any) -> None:
    (answer,) = check(server, [Setting("x`; DROP SCHEMA mysql; --", 1, "1")])
    assert answer.refused.startswith("this server has no variable")


@pytest.fixture(scope="module")
def members(group: list[Server]) -> Iterator[dict[str, Any]]:
    """Connections to three members. The third lacks a plugin and therefore rejects the plugin's variable."""
    found = {f"demo-{number}": server.connect() for number, server in enumerate(group)}

    def on_two(statement: str) -> None:
        for pod in ("demo-0", "demo-1"):
            query(found[pod], "SET SESSION sql_log_bin = 0")
            query(found[pod], "SET GLOBAL super_read_only = 0")
            query(found[pod], statement)
            query(found[pod], "SET SESSION sql_log_bin = 1")
        query(found["demo-1"], "SET GLOBAL super_read_only = 1")

    on_two("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
    yield found
    on_two("UNINSTALL PLUGIN rpl_semi_sync_source")
    for connection in found.values():
        close(connection)


def all_variables(members: dict[str, Any]) -> dict[str, list[tuple[Any, ...]]]:
    sql = "SELECT * FROM performance_schema.{} ORDER BY 1"
    tables = ("global_variables", "persisted_variables")
    return {
        f"{pod}.{table}": [row for row in query(connection, sql.format(table)) if not row[0].startswith("gtid_")]
        for pod, connection in members.items()
        for table in tables
    }


def keep(members: dict[str, Any], text: str) -> dict[str, list[SavedVariable]]:
    names = {item.name: True for item in parse(text)}
    return {pod: read_variables(connection, names) for pod, connection in members.items()}


def set_all(members: dict[str, Any], text: str) -> None:
    set_everywhere(members, {pod: parse(text) for pod in members}, set())


@pytest.mark.variation
def test_value_is_set_and_persisted_on_every_member(members: dict[str, Any]) -> None:
    before, text = all_variables(members), "max_connections=300; sql_mode=STRICT_ALL_TABLES; long_query_time=2.5"
    kept = keep(members, text)
    set_all(members, text)
    for connection in members.values():
        assert query(connection, "SELECT @@GLOBAL.max_connections, @@GLOBAL.sql_mode") == [(300, "STRICT_ALL_TABLES")]
        persisted = dict(query(connection, "SELECT * FROM performance_schema.persisted_variables"))
        assert persisted["max_connections"] == "300" and len(persisted) == 3
    assert len(differences(kept["demo-0"], keep(members, text)["demo-0"])) == 3
    for pod, connection in members.items():
        restore_variables(connection, kept[pod])
        restore_variables(connection, kept[pod])
        assert differences(kept[pod], keep(members, text)[pod]) == []
    assert all_variables(members) == before


@pytest.mark.variation
@pytest.mark.parametrize(
    ("text", "pod", "message"),
    [
        ("max_connections=300; sql_mode=NOPE", "demo-0", "Variable 'sql_mode' can't be set to the value of 'NOPE'"),
        ("max_connections=300; table_open_cache=9999999999", "demo-0", "table_open_cache"),
        ("max_connections=300; rpl_semi_sync_source_timeout=1234", "demo-2", "this server has no variable"),
    ],
)
def test_rejecting_member_is_named_and_all_members_can_be_restored(
    members: dict[str, Any], text: str, pod: str, message: str
) -> None:
    query(members["demo-1"], "SET PERSIST max_connections = 177")
    query(members["demo-0"], "SET PERSIST_ONLY max_connections = 188")
    before = all_variables(members)
    known = ("demo-0", "demo-1") if pod == "demo-2" else tuple(members)
    kept = {each: keep({each: members[each]}, text)[each] for each in known}
    kept |= {each: keep({each: members[each]}, "max_connections=1")[each] for each in members if each not in known}
    with pytest.raises(SettingRejected) as raised:
        set_all(members, text)
    assert raised.value.pod == pod and message in raised.value.why and pod in str(raised.value)
    assert all_variables(members) != before
    for each, connection in members.items():
        restore_variables(connection, kept[each])
    assert all_variables(members) == before
    for connection in members.values():
        query(connection, "RESET PERSIST IF EXISTS max_connections")
        query(connection, "SET GLOBAL max_connections = 151")


def test_setting_that_blocks_logins_is_rolled_back_on_the_first_member(
    members: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    addresses = dict(zip(members, THREE, strict=True))
    monkeypatch.setattr(set_config, "_addresses", lambda pods, plan: addresses)
    kube: Any = SimpleNamespace(servers=lambda cluster: [])
    before, wanted = all_variables(members), parse("max_connections=1; long_query_time=0.5")
    has = {pod: dict(query(item, "SELECT * FROM performance_schema.global_variables")) for pod, item in members.items()}
    dynamic, files = {item.name: True for item in wanted}, StoredConfig(None, "")
    plan = ConfigPlan(tuple(wanted), dynamic, tuple(MemberSettings(pod, has[pod]) for pod in members), files, files)
    kept = {pod: tuple(read_variables(item, dynamic)) for pod, item in members.items()}
    when = "SELECT set_time FROM performance_schema.variables_info WHERE variable_name = 'max_connections'"
    times = {pod: query(item, when) for pod, item in members.items()}

    with pytest.raises(SettingRejected) as raised:
        set_config._set_dynamic(
            ClusterHandle(kube, "demo", ROOT), plan, SavedConfig(files, files, kept, {}), persist=True
        )

    assert raised.value.pod == "demo-0" and "new connections fail with these settings" in str(raised.value)
    assert "error 1040" in str(raised.value) and "Too many connections" in str(raised.value)
    for address in addresses.values():
        close(connect(address, 3306, ROOT))
    assert all_variables(members) == before
    assert [pod for pod, item in members.items() if query(item, when) != times[pod]] == ["demo-0"]


def test_nothing_is_persisted_until_every_member_has_accepted(members: dict[str, Any]) -> None:
    text, reached = "long_query_time=2", list[str]()
    kept = keep(members, text)

    def reach(pod: str) -> None:
        reached.append(pod)
        for connection in members.values():
            assert query(connection, "SELECT * FROM performance_schema.persisted_variables") == []

    set_everywhere(members, {pod: parse(text) for pod in members}, set(), verify_connection=reach)
    assert reached == list(members)
    for pod, connection in members.items():
        assert len(query(connection, "SELECT * FROM performance_schema.persisted_variables")) == 1
        restore_variables(connection, kept[pod])


def test_limit_below_current_usage_is_refused_with_both_numbers(server: Any) -> None:
    used = int(query(server, "SHOW GLOBAL STATUS LIKE 'Max_used_connections'")[0][1])
    for text in ("max_connections=1", f"max_connections={used + 19}"):
        (checked,) = check(server, parse(text))
        assert f"Max_used_connections {used}" in checked.refused and f"at least {used + 20}" in checked.refused
    for text in (f"max_connections={used + 20}", "max_user_connections=0", "max_prepared_stmt_count=100"):
        assert check(server, parse(text))[0].refused == "", text
    assert "connections of one user" in check(server, parse("max_user_connections=1"))[0].refused
    assert "Prepared_stmt_count 0" in check(server, parse("max_prepared_stmt_count=0"))[0].refused


def test_persisted_value_hiding_a_static_setting_is_removed_and_restored(members: dict[str, Any]) -> None:
    item = {"demo-1": members["demo-1"]}
    query(members["demo-1"], "SET PERSIST_ONLY back_log = 99")
    before, kept = all_variables(item), read_variables(members["demo-1"], {"back_log": False})
    set_everywhere(item, {"demo-1": parse("back_log=200")}, {"back_log"})
    assert query(members["demo-1"], "SELECT * FROM performance_schema.persisted_variables") == []
    restore_variables(members["demo-1"], kept)
    assert all_variables(item) == before
    query(members["demo-1"], "RESET PERSIST")


@pytest.mark.variation
@pytest.mark.parametrize(
    "text",
    [
        "local_infile=0",
        "slow_query_log=true",
        "event_scheduler=0",
        "optimizer_switch='index_merge=off'",
        "sql_mode=TRADITIONAL",
        "time_zone=+01:00",
        "character_set_server=utf8",
        "log_error_services='log_filter_internal; log_sink_internal'",
    ],
)
def test_value_in_any_notation_is_recognized_after_it_is_set(server: Any, text: str) -> None:
    (item,) = parse(text)
    assert check(server, [item])[0].refused == ""
    before = read_variables(server, {item.name: True})
    try:
        set_everywhere({"demo-0": server}, {"demo-0": [item]}, set())
        tables = ("performance_schema.global_variables", "performance_schema.persisted_variables")
        has, kept = (dict(query(server, f"SELECT variable_name, variable_value FROM {table}")) for table in tables)
        assert MemberSettings("demo-0", has, kept).has(item), (has[item.name], kept.get(item.name))
    finally:
        restore_variables(server, before)
    assert differences(before, read_variables(server, {item.name: True})) == []


def test_value_that_would_be_rounded_is_refused_with_a_suggestion(server: Any) -> None:
    (checked,) = check(server, parse("max_allowed_packet=100000000"))
    assert checked.refused.endswith("would be rounded to 99999744 by the server; use that value")
    (checked,) = check(server, parse("concurrent_insert=2"))
    assert "expected keywords instead of a number (current value: AUTO)" in checked.refused


def test_every_allowed_variable_is_a_valid_my_cnf_option(server: Any) -> None:
    mysql = mysql_packages.find()
    options = [*mysql.server_options, "--plugin-load-add=group_replication.so", "--verbose", "--help"]
    environment = {**os.environ, **mysql.environment}
    command = mysql.command("mysqld", "--no-defaults", *options)
    listed = subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout
    known = {found.replace("-", "_") for found in re.findall(r"(?m)^(?: .*?--|)([a-z][a-z0-9-]*)\b", listed)}
    names = [str(row[0]) for row in query(server, "SELECT variable_name FROM performance_schema.global_variables")]
    free = [name for name in names if not forbidden([Setting(name, "x", "x")])]
    assert len(free) > 300
    assert {name for name in free if name not in known} <= {"time_zone", "skip_external_locking", "rbr_exec_mode"}

"""Tests of parsing pasted settings and GTID sets, and of the error messages for invalid input."""

import click
import pytest

from steps.cli import main
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.spec.innodbcluster import my_cnf
from steps.core.errors import BadParameters
from steps.core.parameters import Text, describe_characters
from steps.runbooks.set_config.settings import parse
from tests.help.workflows.typed_values import by_cli, by_step, by_webhook

A = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5"
B = "4f22fa47-71ca-11e1-9e33-c80aa9429562:nightly:7"


@pytest.mark.parametrize(
    "pasted",
    [
        f"{A},\\n{B}",
        f"{A},\r\n{B}\\n",
        f"'{A},{B}'",
        f'"{A}", "{B}"',
        f"| {A},\n{B} |",
        f"SET @@SESSION.GTID_NEXT= '{A},{B}'/*!*/;",
        f"SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ '{A},\n{B}';",
    ],
)
def test_pasted_gtid_set_is_accepted_everywhere(pasted: str) -> None:
    assert str(GtidSet.parse(pasted)) == f"{A},{B}"
    for read in (by_step, by_cli, by_webhook):
        assert read("restore until-gtid", pasted) == f"{A},{B}"


@pytest.mark.parametrize("pasted", [f"'{A}''6'", f"{A}\\n{B}", "''"])
def test_stripping_quotes_neither_joins_nor_empties_gtids(pasted: str) -> None:
    with pytest.raises(ValueError):
        GtidSet.parse(pasted)


@pytest.mark.parametrize(
    ("settings", "advice"),
    [
        ("max_connections=300 wait_timeout=900", "separate settings with semicolons"),
        ("sql_mode=ANSI\twait_timeout = 900", "separate settings with semicolons"),
        ("optimizer_switch=mrr=off wait_timeout=900", "separate settings with semicolons"),
        ("max_connections=300 skip-name-resolve", "one value per setting"),
        ("slow_query_log=ON, skip-name-resolve", "one value per setting"),
        ("long_query_time=0,5", "without separators"),
        ("max_connections=1,000", "without separators"),
        ("max_connections=1 000", "without separators"),
        ("innodb_buffer_pool_size=1.5G", "whole number"),
        ("wait_timeout=900s", "without a unit"),
        ("wait_timeout==900", "single equals sign"),
        ("max_connections: 300", "write name=value"),
        ("[client]; a=1", "does not read section"),
    ],
)
def test_malformed_setting_is_refused_by_both_runbooks(settings: str, advice: str) -> None:
    with pytest.raises(BadParameters, match=f"^mycnf: .*{advice}"):
        my_cnf(settings)
    with pytest.raises(BadParameters, match=f"^settings: .*{advice}"):
        parse(settings)


@pytest.mark.parametrize(
    "settings",
    [
        "MAX_CONNECTIONS=300, Wait_Timeout=900",
        "long_query_time=0.5; innodb_buffer_pool_size=2 GB",
        "log_error_suppression_list=10055,13360",
        "optimizer_switch=mrr=off, skip_scan=off",
        "sql_mode=ANSI, NO_ZERO_DATE; validate_password.length=12",
        "[mysqld]\n# tuned\ntime_zone=+09:00\nback_log=9 # peak",
    ],
)
def test_both_runbooks_read_the_same_settings(settings: str) -> None:
    deployed = settings_of(my_cnf(by_step("deploy-cluster mycnf", settings)))
    assert deployed == {setting.name: setting.written for setting in parse(settings)}


def test_new_option_file_uses_the_names_that_mysqld_accepts() -> None:
    text = my_cnf("MAX_CONNECTIONS=300; time_zone=UTC; validate_password.length=12; back_log=DEFAULT")
    assert text == "[mysqld]\nmax_connections=300\ndefault_time_zone=UTC\nloose_validate_password.length=12\n"


@pytest.mark.parametrize("read", [by_step, by_cli, by_webhook])
def test_refusal_shows_an_example_and_no_character_class(read) -> None:
    with pytest.raises(click.BadParameter, match="orders-db") as refused:
        read("backup cluster", "Orders")
    assert "a-z" not in str(refused.value)


def test_character_class_is_described_in_words() -> None:
    assert describe_characters("a-z0-9.-") == "lowercase letters, digits and '.' '-'"
    assert describe_characters("1-9") == "1 to 9"


def test_every_example_is_a_valid_value() -> None:
    context = click.Context(main)
    options = [option for name in main.list_commands(context) for option in main.get_command(context, name).params]
    texts = {option.type for option in options if isinstance(option.type, Text) and option.type.example}
    assert len(texts) > 5
    assert [text.example for text in texts if text.problem(text.example)] == []

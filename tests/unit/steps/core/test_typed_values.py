"""The CLI, the webhook and the step normalize typed values in the same way."""

import re

import click
import pytest

from steps.cluster.model.releases import release_of
from steps.cluster.model.spec.innodbcluster import ClusterRequest, compare, my_cnf, new_cluster
from steps.core.errors import BadParameters
from steps.runbooks.set_config.settings import parse
from tests.help.workflows.typed_values import by_cli, by_step, by_webhook

ACCEPTED = {
    "restore schemas": {" shop , crm,": "shop,crm", "`shop`, `a-b`": "shop,a-b"},
    "restore tables": {"`shop`.`orders`,\ncrm.`Lead`": "shop.orders,crm.Lead"},
    "restore backup": {"latest\n": "latest"},
    "load-sample-data schema": {"`shop`": "shop"},
    "check-upgrade backup-max-age": {"24H": "24h", "1 day": "1d", "2 Weeks": "14d", "1.1h": "66m", "0": "0"},
    "set-topology lifetime": {"1 hour, 30 min": "1h30m", "1H30M": "1h30m", "1 day": "1d"},
    "set-topology mode": {" Multi-Primary": "multi-primary"},
    "set-config dry-run": {"True": "true", "yes ": "true", "OFF": "false"},
    "set-config member-timeout-seconds": {"5 min": "300", "90s": "90", "1h08m": "4080", " +7 ": "7"},
    "deploy-cluster storage": {"5 GiB": "5Gi", "1.5ti": "1.5Ti", "5g": "5G", "5e9": "5e9", "5000000000": "5000000000"},
    "deploy-cluster version": {"v9.7.4 ": "9.7.4", "9.7": "9.7"},
    "rolling-restart since": {"2026-11-21 19:30 utc": "2026-11-21T19:30Z"},
    "game-day-run drills": {"crash,\n freeze: hold-seconds = 5": "crash, freeze:hold-seconds=5"},
}
NOT_FOR_WEBHOOKS = {
    "backup include": {"shop, `a.b`.* ": "shop,`a.b`.*"},
    "check-upgrade accept": {"Operator, drift": "operator,drift"},
    "deploy-cluster mycnf": {"[mysqld]\na=1\nb=2\n": "a=1;b=2"},
}
REFUSED = {
    "restore schemas": {"a;b": "';'", "a.b": "'.'"},
    "deploy-cluster storage": {"5GB": "5Gi (powers of 1024) or 5G ", "500m": "500Mi", "5": "5Gi", "5Gx": "5Gi"},
    "deploy-cluster version": {"9.3": "9.3.N", "latest": "three numbers", "9..7": "three numbers"},
    "deploy-cluster cluster": {"my_db": "'_'", "1a": "start with '1'", "a-": "end with '-'"},
    "set-topology lifetime": {"24": "24h", "1M": "months", "1 month": "1h30m", "1,5h": "1h30m", "5ms": "1h30m"},
}


def cases(table: dict[str, dict[str, str]]) -> pytest.MarkDecorator:
    rows = [(where, *pair) for where, values in table.items() for pair in values.items()]
    return pytest.mark.parametrize(("where", "typed", "expected"), rows)


@cases(ACCEPTED)
def test_value_is_normalized_alike_by_step_cli_and_webhook(where: str, typed: str, expected: str) -> None:
    for read in (by_step, by_cli, by_webhook):
        assert read(where, typed) == read(where, expected) == expected


@cases(NOT_FOR_WEBHOOKS)
def test_value_is_normalized_alike_by_step_and_cli(where: str, typed: str, expected: str) -> None:
    assert by_step(where, typed) == by_cli(where, typed) == expected


@cases(REFUSED)
def test_refusal_names_the_bad_character_or_the_expected_form(where: str, typed: str, expected: str) -> None:
    for read in (by_step, by_cli, by_webhook):
        with pytest.raises(click.BadParameter, match=re.escape(expected)):
            read(where, typed)


def test_step_rejects_a_cluster_name_that_differs_from_its_mutex() -> None:
    assert by_cli("backup cluster", "demo ") == by_webhook("backup cluster", "demo ") == "demo"
    with pytest.raises(click.BadParameter, match="space"):
        by_step("backup cluster", "demo ")


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("a=300, b = 60,", {"a": "300", "b": "60"}),
        ("sql_mode=ANSI, TRADITIONAL,b=2 GB", {"sql_mode": "ANSI,TRADITIONAL", "b": "2G"}),
        ("a=, optimizer_switch=default, mrr=off", {"a": "", "optimizer_switch": "default,mrr=off"}),
        ("a='x, c=1', b=2", {"a": "x, c=1", "b": "2"}),
        ("a=1 # not, b=2", {"a": "1"}),
    ],
)
def test_commas_separate_settings_but_not_their_values(typed: str, expected: dict[str, str]) -> None:
    assert {item.name: item.written for item in parse(typed)} == expected


def test_setting_after_a_comma_is_validated() -> None:
    assert my_cnf("a=1, b=2") == "[mysqld]\na=1\nb=2\n"
    with pytest.raises(BadParameters, match="server_id"):
        my_cnf("a=1, server_id=2")


def test_series_resolves_to_its_tested_release_and_never_downgrades() -> None:
    series = ClusterRequest(1, 1, "9.7")
    assert new_cluster("a", series)["spec"]["version"] == release_of("9.7", "9.7.1", "8.4.9") == "9.7.4"
    assert release_of("9.7", "9.7.10-commercial") == "9.7.10"
    assert release_of("9.7.1", "9.7.10") == "9.7.1"
    assert not compare(new_cluster("a", ClusterRequest(1, 1, "9.7.1")), series).refusals

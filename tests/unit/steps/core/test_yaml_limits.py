"""Each reader of a user's YAML refuses a document that is too large or too deep once its aliases are expanded."""

import io

import click
import pytest

from steps.cluster.model.policy import declaration
from steps.cluster.model.spec.profiles import parse_profile
from steps.core.errors import BadParameters
from steps.core.yaml_limits import yaml_excess
from steps.orchestration.verification.queries_yaml import load_both_ways
from steps.runbooks.dispatch_alerts.mapping import parse_settings
from tiphys.commands.install_options import parse_values


def aliases(levels, copies, first="x"):
    lists = [f"&a{level} [{', '.join([f'*a{level - 1}'] * copies)}]" for level in range(1, levels + 1)]
    return f"[&a0 {first}, {', '.join(lists)}]"


def values_file(text):
    file = io.StringIO(text)
    file.name = "values.yaml"
    return file


EXCESSES = {
    "more than 100,000 values": aliases(9, 9),
    "more than 1 MiB of text, counting": aliases(2, 40, first="x" * 1000),
    "more than 1 MiB of text": "x" * (2**20 + 1),
    "more than 50 levels": "[" * 600 + "]" * 600,
    "nested more than 50": aliases(60, 1),
    "a value that contains it": "&a [[*a]]",
}


@pytest.mark.parametrize("message", EXCESSES)
def test_every_reader_names_the_limit(message):
    text = f"podSpec: {EXCESSES[message]}"
    with pytest.raises(BadParameters, match=message):
        parse_profile("site", text)
    with pytest.raises(BadParameters, match=message):
        load_both_ways(text, "queries")
    with pytest.raises(click.UsageError, match=message):
        parse_values(values_file(text))
    assert message in str(parse_settings({"runbooks": text}, {"backup": {}}).problems)
    assert message in str(declaration._parse(text).problems)


@pytest.mark.parametrize("text", ["", "[" * 50 + "]" * 50, aliases(4, 9), "a: &a {k: v}\nb: {<<: *a}", "a: [unclosed"])
def test_ordinary_documents_and_syntax_errors_pass(text):
    assert yaml_excess(text) == ""


def test_date_that_does_not_exist_is_a_usage_error():
    with pytest.raises(click.UsageError, match="day"):
        parse_values(values_file("podAnnotations: {since: 2027-02-30}"))

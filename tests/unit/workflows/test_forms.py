"""Tests of the order and grouping of parameters in submit forms."""

from typing import Any

import pytest
from hera.workflows.models import Parameter

from tests.help.workflows.rendered_templates import built
from workflows.building.forms import DRILL, grouped


def form(name: str) -> list[dict[str, Any]]:
    return list(built(name.replace("_", "-"))["spec"]["arguments"]["parameters"])


@pytest.mark.parametrize("name", ["failover_drill", "node_drain_drill"])
def test_drill_form_starts_with_the_cluster_and_ends_with_the_groups(name: str) -> None:
    names = [each["name"] for each in form(name)]
    in_groups = [each for group in DRILL.values() for each in group]
    assert names[-len(in_groups) :] == in_groups
    assert names[0] == "cluster"
    assert "dry-run" in names[: -len(in_groups)]
    descriptions = {each["name"]: each["description"] for each in form(name)}
    assert descriptions["writers"] == "Measuring: number of clients that write."
    assert descriptions["max-lost-writes"].count("Budget: ") == 1


def test_restore_form_marks_parameters_that_apply_only_to_a_new_cluster() -> None:
    descriptions = {each["name"]: each["description"] for each in form("restore")}
    assert [name for name, text in descriptions.items() if text.startswith("New cluster: ")][0] == "like"
    assert not descriptions["create"].startswith("New cluster: ")


def test_group_with_an_unknown_parameter_is_rejected() -> None:
    with pytest.raises(ValueError, match="unknown parameter 'colour'; available parameters: cluster"):
        grouped([Parameter(name="cluster")], {"Looks": ["colour"]})

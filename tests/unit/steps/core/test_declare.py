"""Tests of validating step parameters and formatting output values."""

import click
import pytest

from steps.core.parameters import CLUSTER_NAME, OBJECT_NAME, Text, as_text


@pytest.mark.parametrize("name", ["demo", "d", "a-1", "a" * 28])
def test_valid_cluster_name_is_accepted(name: str) -> None:
    assert CLUSTER_NAME.convert(name, None, None) == name


@pytest.mark.parametrize("name", ["", "Demo", "1a", "a-", "a" * 29, "a b", "a\nb", "a;rm", "{{x}}"])
def test_invalid_cluster_name_is_rejected(name: str) -> None:
    with pytest.raises(click.BadParameter):
        CLUSTER_NAME.convert(name, None, None)


def test_text_of_one_character_uses_the_first_class() -> None:
    assert Text("x", "a-z-", 5, first="a-z", last="0-9").convert("q", None, None) == "q"
    assert OBJECT_NAME.convert("node-1.zone", None, None) == "node-1.zone"


@pytest.mark.parametrize("value, text", [(None, ""), (True, "true"), (0.5, "0.5"), (12.0, "12"), (3, "3")])
def test_output_values_are_formatted_as_text(value: object, text: str) -> None:
    assert as_text(value) == text

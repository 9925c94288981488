"""Tests of the public Python API and its reference page."""

import importlib
import re

import pytest

from tests.help import PROJECT

PAGE = (PROJECT / "docs/python-api.md").read_text()


@pytest.mark.parametrize("name", ["steps.api", "workflows.api"])
def test_the_reference_lists_exactly_the_public_names_and_each_has_a_docstring(name):
    module = importlib.import_module(name)
    table = PAGE.split(f"### `{name}`")[1].split("###")[0]
    first_column = " ".join(re.findall(r"(?m)^\| (`.*?) \|", table))
    assert sorted(re.findall(r"`(\w+)`", first_column)) == sorted(module.__all__)
    assert [public for public in module.__all__ if not getattr(module, public).__doc__] == []

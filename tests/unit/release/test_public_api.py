"""Tests of the public Python API and its reference page."""

import importlib
import inspect
import re
from enum import EnumType
from pkgutil import resolve_name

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


def test_released_names_accept_their_released_parameters():
    _comment, *lines = (PROJECT / "tests/data/released-api.txt").read_text().splitlines()
    assert lines
    for name, *released in map(str.split, lines):
        value = resolve_name(name)
        if not released:
            continue
        # An enum reports the signature that creates its members, which is not that of a lookup.
        signature = inspect.signature(value.__call__ if isinstance(value, EnumType) else value)
        receiver = {"self"} & set(signature.parameters)
        required = [each for each in released if not each.endswith("=")]
        for given in (required, [each.removesuffix("=") for each in released]):
            signature.bind(**dict.fromkeys([*receiver, *given]))

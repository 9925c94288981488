"""Tests of the lines in `moved.txt` that turn a function's released parameters into the fields of one object."""

import dataclasses
import functools
import inspect
import typing
from pkgutil import resolve_name
from types import SimpleNamespace

import pytest

from steps.core.declare import TargetOptions
from steps.moved import MovedModules, _with_options
from tests.help import PROJECT

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

TABLE = MovedModules("steps", PROJECT / "steps/moved.txt").table
LISTED = {
    old.partition("(")[0]: old.removesuffix(")").partition("(")[2].split(",")
    for old, new in TABLE.items()
    if new == "steps.compat.options:from_parameters"
}


@functools.cache
def released_orders():
    """Return the positional and keyword-only parameters that each listed function had before it took one object."""
    places = {id(resolve_name(place)): place for place in LISTED}
    orders = {place: [] for place in LISTED}
    for release in sorted((PROJECT / "tests/data/api").glob("*.txt")):
        for module, *entries in (line.split() for line in release.read_text().splitlines() if line[0] != "#"):
            for entry in entries:
                name, is_callable, parameters = entry.removesuffix(")").partition("(")
                has_old_order = is_callable and ":" not in module and parameters not in ("options", "job")
                if has_old_order and (place := places.get(id(resolve_name(f"{module}:{name}")))):
                    positional, _, keyword_only = parameters.replace("=", "").partition("*")
                    orders[place].append((current_names(place, positional), current_names(place, keyword_only)))
    return orders


def current_names(place, names):
    return [TABLE[f"{place}({name})"] if is_renamed(place, name) else name for name in names.split(",") if name]


def is_renamed(place, name):
    return ":" not in TABLE.get(f"{place}({name})", ":")


def order_of_own_adapter(place):
    """Return the parameters of the adapter for a release whose order a later release has changed, if there is one."""
    adapter = TABLE.get(f"{place}()")
    return list(inspect.signature(resolve_name(adapter)).parameters)[1:] if adapter else None


@pytest.mark.parametrize("place", LISTED)
def test_line_has_the_parameter_order_of_every_release(place):
    listed, orders = LISTED[place], released_orders()[place]
    assert orders, "no release had this function"
    assert listed == [*orders[-1][0], *orders[-1][1]]
    for positional, keyword_only in orders:
        # An earlier release may lack the parameters that were added last.
        assert positional in (listed[: len(positional)], order_of_own_adapter(place))
        assert set(keyword_only) <= set(listed)


def option_fields(place):
    function = resolve_name(place)
    function = inspect.unwrap(getattr(function, "function", function))
    [parameter] = inspect.signature(function).parameters
    return dataclasses.fields(typing.get_type_hints(function)[parameter])


@pytest.mark.parametrize("place", LISTED)
def test_each_listed_name_is_a_field_of_the_options_object(place):
    assert set(LISTED[place]) <= {field.name for field in option_fields(place)}


@pytest.mark.parametrize("place", LISTED)
def test_no_released_call_has_only_one_argument(place):
    required = [
        field for field in option_fields(place) if field.default is field.default_factory is dataclasses.MISSING
    ]
    assert len(required) >= 2


def test_single_argument_is_the_options_object_whatever_its_class():
    def echo(options: TargetOptions):
        return options

    call = _with_options(echo, "echo", (["namespace", "cluster"], "steps.compat.options:from_parameters"))
    own = SimpleNamespace(namespace="mysql", cluster="shop")
    assert call(own) is own
    assert call(options=own) is own
    assert call("mysql", cluster="shop") == TargetOptions(namespace="mysql", cluster="shop")

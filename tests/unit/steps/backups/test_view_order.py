"""Tests of the order of views, in which each precedes the views that it selects from."""

from types import SimpleNamespace

from steps.backups.loading.objects import dependents_first


def order(**schemas):
    plans = [
        SimpleNamespace(name=schema, views=[SimpleNamespace(name=f"{schema}.{v}", ddl=ddl) for v, ddl in views.items()])
        for schema, views in schemas.items()
    ]
    return [view.name for _, view in dependents_first(plans)]


def test_view_precedes_those_of_any_schema_that_it_uses():
    first = {"a`b": "select 1", "middle": "select '`' from `a``b`"}
    assert order(one=first, two={"top": "select 1 from `one`.`middle`"}) == ["two.top", "one.middle", "one.a`b"]


def test_names_that_only_look_like_a_cycle_keep_every_view():
    assert sorted(order(s={"a": "select `b` from `t`", "b": "select `a` from `t`"})) == ["s.a", "s.b"]


def test_chain_can_be_longer_than_the_call_stack():
    views = {f"v{number}": f"select 1 from `v{number - 1}`" for number in range(3000)}
    assert order(s=views) == [f"s.v{number}" for number in reversed(range(3000))]

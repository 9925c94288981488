"""Tests of a cut-over that leaves schemas on the source."""

import pytest

from steps.clients.mysql.connection import query, session
from steps.clients.mysql.schemas import READ_ONLY_SCHEMAS
from steps.core.errors import Refused, StepError
from steps.migration.ending import settle
from steps.runbooks.cut_over import step
from tests.help.mysql.group import ROOT
from tests.help.mysql.moving_shop import restart, sql
from tests.help.runbooks.move_cures import run_printed
from tests.help.runbooks.moves import can_write, compare, kill_after, migrate, switch

pytestmark = [pytest.mark.variation, pytest.mark.both_versions]


@pytest.fixture(autouse=True)
def following(sides):
    sql(sides.source, "CREATE SCHEMA stays", "CREATE TABLE stays.t (id SERIAL PRIMARY KEY)", "CREATE SCHEMA shop_b")
    migrate(include="shop*")


def test_only_the_moved_schemas_become_read_only_after_the_advised_grant(sides, monkeypatch):
    with pytest.raises(Refused, match=r"schemas that stay \(stays\).*accept=staying-schemas") as refused:
        compare()
    assert run_printed(refused.value.advice[0].manual, sides.source, None)
    sql(sides.source, "ALTER SCHEMA shop_b READ ONLY = 1")
    sql(sides.source, "BEGIN", "INSERT INTO shop.fixed (value) VALUES (3)", "ROLLBACK")
    assert "keep stays writable" in " ".join(compare().summary.split())
    raise_counters = step._raise_counters

    def write_meanwhile(*arguments):
        sql(sides.source, "INSERT INTO stays.t VALUES ()", "CREATE TABLE stays.u LIKE stays.t")
        raise_counters(*arguments)

    monkeypatch.setattr(step, "_raise_counters", write_meanwhile)
    switch()

    restart(sides.source)
    sql(sides.source, "INSERT INTO stays.t VALUES ()")
    assert not can_write(sides.source) and not can_write(sides.source, ROOT)
    assert can_write(sides.target) and sql(sides.target, READ_ONLY_SCHEMAS) == [("shop_b",)]
    assert run_printed(sides.move.remove_access("tiphys")[0].manual, sides.source, None)


def test_failed_cut_over_makes_the_schemas_writable_again(sides):
    sql(sides.source, "GRANT ALTER ON *.* TO mover")
    approved = compare(dry_run=False)
    with session(sides.source.address, 3306, ROOT) as client, pytest.raises(StepError, match="long transaction"):
        query(client, "BEGIN")
        query(client, "INSERT INTO shop.fixed (value) VALUES (3)")
        switch(compared=approved.compared)
    assert not sql(sides.source, READ_ONLY_SCHEMAS)

    kill_after("steps.runbooks.cut_over.step._raise_counters", switch)
    assert not can_write(sides.source) and "writable again" in settle(sides.kube, "demo")
    assert can_write(sides.source)
    switch(workflow="killed")
    assert can_write(sides.target) and not sql(sides.target, READ_ONLY_SCHEMAS)


def test_acceptance_makes_the_whole_source_read_only(sides):
    assert "Accepted: the whole source" in switch(accept="staying-schemas").summary
    assert sql(sides.source, "SELECT @@super_read_only") == [(1,)]


def test_equal_server_ids_are_refused_with_a_new_cluster_as_the_cure(sides, request):
    [(before,)] = sql(sides.source, "SELECT @@server_id")
    request.addfinalizer(lambda: sql(sides.source, f"SET GLOBAL server_id = {before}"))
    sql(sides.source, f"SET GLOBAL server_id = {sides.target.server_id}")
    with pytest.raises(Refused, match="both have the server_id") as refused:
        migrate(start_over=True)
    assert [(each.runbook, each.parameters["cluster"]) for each in refused.value.advice] == [
        ("deploy-cluster", "demo-new")
    ]

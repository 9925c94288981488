"""Tests of the host map, of accepted obstacles, and of a move whose rehearsal cannot start."""

import pytest

from steps.backups.scratch import cluster as scratch_cluster
from steps.core.errors import BadParameters, Refused, StepError
from tests.help.mysql.login import login_as
from tests.help.mysql.moving_shop import sql
from tests.help.runbooks.moves import can_write, compare, migrate, switch

pytestmark = pytest.mark.variation


def test_host_map_refuses_mistakes_and_widens_only_what_it_names(sides):
    accounts = "app@localhost, cms@localhost IDENTIFIED BY 'x', ops@localhost IDENTIFIED BY 'x'"
    sql(sides.source, f"CREATE USER {accounts}", "GRANT ALL ON shop.* TO cms@localhost, ops@localhost")
    for hosts, error, text in [
        ("localhost", BadParameters, "Write localhost=%"),
        ("localhots=%", Refused, "no account that can log in matches localhots"),
        ("localhost=%", Refused, "rename app@localhost to app@%, which is taken"),
    ]:
        with pytest.raises(error, match=text):
            migrate(map_hosts=hosts)
    assert not sides.move
    migrate(map_hosts=" cms@LOCALHOST = % ")
    with pytest.raises(Refused, match="app@localhost would log in as app@%.*cannot log in: ops@localhost:"):
        compare()
    assert "cannot log in: ops@localhost" in " ".join(switch(accept="logins").summary.split())
    assert can_write(sides.target, login_as("cms", "x")) and not can_write(sides.target, login_as("ops", "x"))


def test_move_continues_without_a_scratch_server_and_names_what_is_rejected(sides, monkeypatch):
    def no_room(*_):
        raise StepError("The quota is used up.")

    monkeypatch.setattr(scratch_cluster, "start_scratch", no_room)
    sql(sides.source, "CREATE SCHEMA old", "CREATE TABLE old.t (id INT KEY)", "CREATE VIEW shop.v AS TABLE old.t")
    summary = " ".join(migrate(dry_run=True, rehearse=True, exclude="old").summary.split())
    assert "was not checked, because no scratch server started. The quota is used up." in summary
    with pytest.raises(StepError, match="The copy lacks view shop.v: 1049") as failed:
        migrate(rehearse=True, exclude="old")
    assert failed.value.advice[0].manual == "Change these objects on the source first."


def test_cut_over_finds_a_call_that_was_added_during_the_move(sides, request):
    migrate()
    request.addfinalizer(lambda: sql(sides.source, "SET GLOBAL read_only = 0", "DROP FUNCTION mysql.helper"))
    sql(sides.source, "SET sql_log_bin = 0", "CREATE FUNCTION mysql.helper() RETURNS INT DETERMINISTIC RETURN 1")
    sql(sides.source, "USE shop", "CREATE PROCEDURE late() DO mysql.helper()")
    with pytest.raises(Refused, match=r"lacks mysql.helper\(\), which is called by procedure shop.late"):
        compare()
    assert "Accepted: the cluster lacks" in switch(accept="functions").html.read_text()

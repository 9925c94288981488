"""Tests that a restore is complete only if the application works, and names what still differs."""

import pytest

from steps.backups.loading.persisted import apply_settings
from steps.backups.loading.rows import Target
from steps.core.errors import BadParameters, Incomplete
from steps.runbooks.restore.step import restore
from tests.help.backups.binlogs import sql
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT
from tests.help.runbooks.restore_shop import rows, shop, step

__all__ = ["shop"]

pytestmark = pytest.mark.variation

STATUS = "SELECT status FROM information_schema.events WHERE event_name = 'e'"


@pytest.fixture
def tenant(shop):
    """A backup with a view and a trigger whose definer has its rights from a role. Both accounts are then dropped."""
    shop.commit(
        "CREATE ROLE owners",
        "GRANT ALL ON app.* TO owners",
        "CREATE USER `o'wner` IDENTIFIED BY 'secret' DEFAULT ROLE owners",
        "CREATE USER bystander",
        "CREATE DEFINER = `o'wner` VIEW app.v AS SELECT id FROM app.t",
        "CREATE DEFINER = `o'wner` TRIGGER app.tr BEFORE INSERT ON app.t FOR EACH ROW SET NEW.id = NEW.id + 10",
    )
    name = shop.back_up()
    shop.commit("DROP SCHEMA app", "DROP USER `o'wner`, owners, bystander", "CREATE SCHEMA other")
    yield name
    shop.commit("DROP SCHEMA IF EXISTS app", "DROP SCHEMA other", "DROP USER IF EXISTS `o'wner`, owners")


@pytest.mark.parametrize("selection", ["schemas=app", "tables=app.t"])
def test_selected_objects_get_their_definers_as_locked_accounts(shop, tenant, selection):
    assert step(restore, shop, f"backup={tenant}", selection).verdict == "complete"
    shop.commit("INSERT INTO app.t VALUES (3)")
    assert rows(shop) == [(1,), (2,), (13,)]
    accounts = "SELECT account_locked FROM mysql.user WHERE user IN ('o''wner', 'owners', 'bystander')"
    assert sql(shop.primary, accounts) == [("Y",), ("Y",)]


def test_skipped_account_that_is_a_definer_makes_the_restore_incomplete(shop, tenant):
    with pytest.raises(Incomplete, match=r"definer 'o\\'wner'@'%'\."):
        step(restore, shop, f"backup={tenant}")


def test_view_that_was_broken_at_the_backup_is_named(shop):
    shop.commit("CREATE VIEW app.v AS SELECT id FROM app.t", "RENAME TABLE app.t TO app.aside")
    name = shop.back_up()
    shop.commit("DROP SCHEMA app")
    with pytest.raises(Incomplete) as error:
        step(restore, shop, f"backup={name}")
    assert error.value.outputs.missing_objects == "view app.v"


@pytest.mark.parametrize(("role", "status"), [("auto", "ENABLED"), ("copy", "DISABLED")])
def test_events_run_in_the_source_but_not_in_a_copy(shop, role, status):
    shop.commit("DROP SCHEMA app")
    step(restore, shop, f"backup={shop.first}", f"role={role}")
    assert sql(shop.primary, STATUS) == [(status,)]


def test_settings_are_read_back_and_those_that_cannot_be_applied_are_named(shop):
    settings = {"long_query_time": "2.500000", "back_log": "7", "init_connect": None, "time_zone": "No/Where"}
    try:
        assert apply_settings(Target(shop.primary.address, ROOT), settings) == ["back_log", "init_connect", "time_zone"]
        assert sql(shop.primary, "SELECT @@global.long_query_time") == [(2.5,)]
    finally:
        sql(shop.primary, "SET GLOBAL long_query_time = DEFAULT", "RESET PERSIST IF EXISTS long_query_time")


def test_new_name_without_create_is_advised_to_set_it(shop, kube):
    given = {"cluster": "new", "backup": shop.first, "routers": "0"}
    spec = {"arguments": {"parameters": [{"name": name, "value": value} for name, value in given.items()]}}
    kube.create("workflows", object_of("Workflow", "restore-1", "argoproj.io/v1alpha1", spec=spec))
    with pytest.raises(BadParameters, match="set create=true") as error:
        step(restore, shop, "cluster=new", f"backup={shop.first}")
    assert error.value.advice[0].parameters == {**given, "create": "true"}


def test_mistyped_backup_lists_the_backups_of_its_cluster(shop):
    with pytest.raises(BadParameters, match=f"newest backups of tiphys/{shop.name} are: {shop.first}"):
        step(restore, shop, "cluster=new", "create=true", "dry-run=true", f"backup={shop.name}-20000101-000000")

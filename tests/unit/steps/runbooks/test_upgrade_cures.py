"""Tests of the advice after a refused upgrade."""

from steps.clients.mysql.version import Version
from steps.cluster.model.resource import Cluster
from steps.runbooks.set_config.settings import forbidden, parse
from steps.runbooks.upgrade_cluster.compatibility import REMOVED, Inventory, findings
from steps.runbooks.upgrade_cluster.cures import ADVISED_CONSENT, cures

CLUSTER = Cluster({"metadata": {"name": "shop", "namespace": "orders"}, "spec": {"instances": 3}})


def advice_for(inventory):
    return cures([each for each in findings(inventory, Version(8, 0, 33), Version(9, 7, 4)) if each.stops], CLUSTER)


def test_set_config_accepts_the_advised_removal_of_every_setting():
    names = [name for removed in REMOVED.values() for name in removed]
    run, by_hand = advice_for(Inventory(cnf={"spec.mycnf": "\n".join(f"{name}=1" for name in names)}))
    settings = parse(run.parameters["settings"])
    assert run.runbook == "set-config" and all(each.is_default for each in settings) and forbidden(settings) == []
    assert all(name in by_hand.reason for name in set(names) - {each.name for each in settings})
    assert "removed-setting" not in ADVISED_CONSENT


def test_account_with_a_removed_plugin_has_a_cure():
    [advice] = advice_for(Inventory(accounts={"mysql_native_password": ["app@%"]}))
    assert "ALTER USER" in advice.manual and "app@%" in advice.reason

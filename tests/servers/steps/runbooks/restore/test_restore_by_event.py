"""Tests that an event cannot load the rows of a production cluster into another one without an approval."""

import pytest

from steps.backups.dump_format.manifest import Manifest
from steps.backups.production_rows import unmasked_copy
from steps.cluster.model.labels import PRODUCTION_ROWS_ANNOTATION, TRIGGER_LABEL
from steps.cluster.model.policy import protection
from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.runbooks.recover_table.step import recover_preflight
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.step import restore
from tests.help.backups.binlogs import sql
from tests.help.backups.scratch import workflow
from tests.help.local.apiserver import object_of
from tests.help.runbooks.approval import approve
from tests.help.runbooks.reap import kube
from tests.help.runbooks.restore_shop import rows, shop, step

__all__ = ["approve", "kube", "shop"]

PRODUCTION = {ENVIRONMENT: "production"}
LONG_AGO = "2020-01-01T00:00:00+00:00"


@pytest.fixture
def started_by(shop, kube, monkeypatch, tmp_path):
    """A function that sets the trigger of the run. The step can ask for an approval."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setenv(protection.CAN_ASK, "true")
    workflow(kube, "restore-1")
    return lambda trigger: kube.patch("workflows", "restore-1", {"metadata": {"labels": {TRIGGER_LABEL: trigger}}})


def record(shop, labels, backup="", **fields):
    """Change the labels that a backup has recorded. With None, it is from a release that recorded no spec."""
    key = f"backups/{backup or shop.first}/tiphys.json"
    manifest = Manifest.parse(shop.bucket.get(key))
    source = Cluster({"metadata": {"name": shop.name, "labels": labels}, "spec": {"instances": 1}})
    spec = None if labels is None else SourceSpec.of(source).to_json()
    shop.bucket.put(key, Manifest(**{**vars(manifest), "cluster_spec": spec, **fields}).dump())


def label(kube, shop, labels):
    kube.patch_cluster(shop.name, {"metadata": {"labels": labels}})


def find_for_copy(shop, *options):
    return step(find_backup, shop, "cluster=copy", f"from-cluster={shop.name}", "backup=latest", "role=copy", *options)


def hazard(kube, shop, destination="copy", backup="latest"):
    return unmasked_copy(kube, shop.bucket, backup, shop.name, destination)


@pytest.mark.slow
def test_new_copy_of_production_waits_for_an_approval(shop, kube, started_by, approve):
    started_by("webhook")
    record(shop, {})
    assert find_for_copy(shop).goes_on
    label(kube, shop, PRODUCTION)
    asked = approve(lambda: find_for_copy(shop))
    assert not asked.goes_on
    assert f"webhook has started this run, and it would copy unmasked rows of {shop.name}" in " ".join(
        asked.plan.split()
    )
    assert find_for_copy(shop).goes_on


@pytest.mark.variation
def test_only_events_and_unknown_triggers_ask(shop, kube, started_by):
    label(kube, shop, PRODUCTION)
    goes_on = {}
    for trigger in ("submit", None, "call", "schedule", "webhook", "github", "alertmanager", "other"):
        started_by(trigger)
        goes_on[trigger] = find_for_copy(shop).goes_on
    assert [trigger for trigger in goes_on if goes_on[trigger]] == ["submit", None, "call", "schedule"]
    kube.delete("workflows", "restore-1")
    assert "cannot be read" in " ".join(find_for_copy(shop).plan.split())


@pytest.mark.variation
def test_masked_copy_and_restore_into_the_source_do_not_ask(shop, kube, started_by):
    started_by("webhook")
    label(kube, shop, PRODUCTION)
    record(shop, PRODUCTION)
    kube.create("configmaps", object_of("ConfigMap", "masks", data={"rules.yaml": "app.t: {id: keep}"}))
    assert find_for_copy(shop, "mask=masks").goes_on
    shop.commit("DROP SCHEMA app")
    assert step(restore, shop, "backup=latest").verdict == "complete"


@pytest.mark.variation
def test_cluster_with_the_name_of_a_lost_production_cluster_gets_no_rows_without_an_approval(shop, started_by, approve):
    started_by("webhook")
    record(shop, PRODUCTION, end=LONG_AGO)
    shop.commit("DROP SCHEMA app")
    approve(lambda: step(restore, shop, "backup=latest", "role=copy"))
    assert sql(shop.primary, "SHOW SCHEMAS LIKE 'app'") == []
    step(restore, shop, "backup=latest", "role=copy")
    assert rows(shop) == [(1,), (2,)]


@pytest.mark.variation
def test_recover_table_asks_only_for_the_rows_of_a_lost_production_cluster(shop, kube, started_by, monkeypatch):
    started_by("webhook")
    shop.commit("DELETE FROM app.t")
    shop.catch_up()
    plan = shop.plan()
    monkeypatch.setattr("steps.runbooks.recover_table.step._find_plan", lambda *_: plan)
    options = ("workflow=restore-1", "tables=app.t", "until=latest")
    record(shop, PRODUCTION)
    assert not step(recover_preflight, shop, *options).needs_approval
    record(shop, PRODUCTION, end=LONG_AGO)
    assert step(recover_preflight, shop, *options).needs_approval


@pytest.mark.variation
def test_backups_decide_if_the_source_is_gone(shop, kube):
    record(shop, None)
    assert not hazard(kube, shop), "the live source is not production"
    kube.delete("innodbclusters", shop.name)
    assert hazard(kube, shop), "nothing shows what the source was"
    record(shop, {ENVIRONMENT: "test"})
    assert not hazard(kube, shop)
    record(shop, {PROTECTED: "on"})
    assert hazard(kube, shop) and hazard(kube, shop, destination=shop.name)
    record(shop, PRODUCTION, namespace="another")
    assert hazard(kube, shop, backup=shop.first)
    assert hazard(kube, shop, backup="dump-of-another-tool")


@pytest.mark.variation
def test_copy_of_a_copy_of_production_asks_also_when_the_first_is_gone(shop, kube):
    record(shop, {})
    kube.annotate("innodbclusters", shop.name, {PRODUCTION_ROWS_ANNOTATION: "orders"})
    assert hazard(kube, shop) and not hazard(kube, shop, destination=shop.name)
    record(shop, {}, cluster_spec=SourceSpec.of(kube.cluster(shop.name)).to_json())
    kube.delete("innodbclusters", shop.name)
    assert hazard(kube, shop)


@pytest.mark.variation
def test_backup_from_before_the_label_asks_too(shop, kube):
    record(shop, {})
    record(shop, PRODUCTION, shop.back_up())
    kube.delete("innodbclusters", shop.name)
    assert hazard(kube, shop, backup=shop.first)


@pytest.mark.variation
@pytest.mark.parametrize("entry", ["labels: {environment: production}", "labels: ["])
def test_declaration_that_may_say_production_asks(shop, kube, entry):
    record(shop, {})
    kube.create("configmaps", object_of("ConfigMap", "tiphys-clusters", data={shop.name: entry}))
    assert hazard(kube, shop)

"""Tests of the retention of backups after a cluster was recreated with the same name."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from steps.backups.catalog.earlier_clusters import unreviewed_backups
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.retention import RetentionRules, decide
from steps.backups.catalog.verifications import Verification
from steps.backups.dump_format.manifest import BaseReference
from steps.backups.pruning.candidates import candidates_of
from steps.backups.pruning.removal import PrunePlan

NOW = datetime(2027, 1, 1, tzinfo=UTC)
ONLY_NEWEST = RetentionRules(1, 0, 0, 0, max_count=1)
FAILED = {"verification": Verification("FAIL", NOW, None, None, "", "")}
PARTIAL = {"include": ("shop.orders",)}
BASE = {"method": "physical", "is_base": True}
DIFFERENTIAL = {"method": "physical", "base": BaseReference("2", "", 1)}


def catalog_of(*entries):
    """Each entry is a GTID set, or that and more fields. A backup's name is its position and its age in days."""
    backups = []
    for days, entry in enumerate(entries):
        gtids, fields = (entry, {}) if isinstance(entry, str) else entry
        time = NOW - timedelta(days=days)
        backup = Backup(str(days), "shop", "orders", time, time, 1, 1, "tiphys", None, "9.7.4", gtids)
        backups.append(replace(backup, **fields))
    return Catalog(NOW, backups)


def plan(catalog, rules=ONLY_NEWEST):
    return PrunePlan(rules, decide(candidates_of(catalog, catalog.backups, {}), rules, NOW), {})


CASES = {
    "recreated": (["b:1-2", "b:1", "a:1-9", "a:1-5"], ["2"]),
    "recreated twice": (["c:1", "b:1", "a:1-9", "a:1-5"], ["1", "2"]),
    "restored from an older backup": (["a:1-5,b:1", "a:1-9", "a:1-5"], ["1"]),
    "restored from the last backup": (["a:1-9,b:1", "a:1-9", "a:1-5"], []),
    "created from the same seed": (["s:1,b:1", "s:1,a:1"], ["1"]),
    "lagging member": (["a:1-5", "a:1-9"], []),
    "new tag after lost transactions": (["a:1-5:mysqlsh:1", "a:1-9"], []),
    "errant transaction": (["a:1-9", "a:1-5,m:1"], []),
    "failed verification": (["b:1", ("a:1-9", FAILED), "a:1-5"], ["2"]),
    "partial backup": (["b:1", ("b:1", PARTIAL), ("a:1-9", PARTIAL), "a:1-5"], ["2", "3"]),
    "released": (["b:1", ("a:1-9", {"is_released": True})], []),
    "invalid GTIDs": (["b:1", "?", "a:1"], ["2"]),
}


@pytest.mark.parametrize(("entries", "protected"), CASES.values(), ids=CASES)
def test_last_good_backup_is_kept_without_binlogs_and_reported(entries, protected):
    catalog = catalog_of(*entries)
    assert plan(catalog).without_binlogs == unreviewed_backups(catalog, "shop", "orders") == protected


def test_cluster_of_another_installation_is_not_reported():
    foreign = ("b:1", {"foreign": True})
    assert not unreviewed_backups(catalog_of(foreign, "a:1", foreign), "shop", "orders")


def test_differential_keeps_its_base():
    assert not plan(catalog_of(("b:1", BASE), ("a:1-9", DIFFERENTIAL), ("a:1", BASE))).removed


def test_max_age_ends_the_protection():
    assert plan(catalog_of("c:1", "b:1", "a:1"), replace(ONLY_NEWEST, max_age_days=1)).removed == ["2"]


gtid_sets = st.sampled_from(["a:1", "a:1-9", "b:1", "a:1,c:1", "d:1", ""])
kinds = st.sampled_from([{}, FAILED, PARTIAL, BASE, DIFFERENTIAL, {"diverged": True}, {"is_released": True}])


@given(st.lists(st.tuples(gtid_sets, kinds), min_size=4, max_size=15), st.tuples(*[st.integers(0, 4)] * 6))
def test_protection_removes_no_further_backup_and_holds_no_further_binlogs(entries, numbers):
    rules = RetentionRules(*numbers)
    new = plan(catalog_of(*entries), rules)
    # Up to 0.7.0, pruning took all backups for those of one cluster.
    old = plan(catalog_of(*(("a:1", fields) for _, fields in entries)), rules)
    assert set(new.removed) <= set(old.removed)
    assert {*new.removed, *new.without_binlogs} == {*old.removed, *old.without_binlogs}

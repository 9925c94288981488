"""Tests of the retention of groups that get no new backups."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.idle_groups import idle_groups
from steps.backups.catalog.keep import Keep
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.retention import RetentionRules, decide
from steps.backups.catalog.verifications import Verification
from steps.backups.dump_format.manifest import BaseReference
from steps.backups.pruning.candidates import candidates_of
from steps.backups.pruning.removal import PrunePlan

NOW = datetime(2027, 1, 1, tzinfo=UTC)
ONLY_NEWEST = RetentionRules(1, 0, 0, 0)
PHYSICAL = {"method": "physical"}
NO_LOGS = {"exclude": ("logs",)}
ORDERS = {"include": ("orders",)}
RELEASED = {"is_released": True}
FAILED = {"verification": Verification("FAIL", NOW, None, None, "", "")}
PASSED = {"verification": Verification("PASS", NOW, None, None, "", "")}


def backups_of(fields_by_age):
    """A backup's name is its age in days."""
    backups = []
    for days, fields in sorted(fields_by_age.items()):
        time = NOW - timedelta(days=days)
        backup = Backup(str(days), "shop", "orders", time, time, 1, 1, "tiphys", None, "9.7.4", "a:1")
        backups.append(replace(backup, **fields))
    return backups


def plan(fields_by_age, rules=ONLY_NEWEST, leases=()):
    backups = backups_of(fields_by_age)
    return PrunePlan(rules, decide(candidates_of(Catalog(NOW, backups), backups, leases), rules, NOW), {})


REPORTS = {
    "one-off": ({0: {}, 70: NO_LOGS}, ["70"]),
    "new method": ({0: PHYSICAL, 70: {}, 71: {}}, ["70", "71"]),
    "new exclude": ({0: NO_LOGS, 70: {}}, ["70"]),
    "diverged": ({0: {}, 70: {"diverged": True}}, ["70"]),
    "monthly, one missed": ({0: {}, 62: PHYSICAL}, []),
    "quarterly": ({0: {}, 92: PHYSICAL, 183: PHYSICAL}, []),
    "years apart": ({0: {}, 401: PHYSICAL, 999: PHYSICAL}, ["401", "999"]),
    "all backups stopped": ({99: {}, 100: PHYSICAL}, []),
    "future time": ({-99: {}, 1: PHYSICAL}, []),
    "released": ({0: {}, 70: PHYSICAL | RELEASED}, []),
    "earlier cluster": ({0: {}, 70: PHYSICAL, 71: PHYSICAL | {"gtid_executed": "b:1"}}, ["70"]),
    "failed in an earlier cluster": ({0: {}, 70: PHYSICAL | FAILED | {"gtid_executed": "b:1"}}, ["70"]),
}


@pytest.mark.parametrize(("backups", "idle"), REPORTS.values(), ids=REPORTS)
def test_only_idle_groups_are_reported(backups, idle):
    assert [each.name for group in idle_groups(backups_of(backups), NOW) for each in group.backups] == idle


RELEASES = {
    "full after partial": ({}, NO_LOGS, "nothing"),
    "dump after physical": ({}, PHYSICAL, "nothing"),
    "wider include": ({"include": ("orders", "logs")}, ORDERS, "nothing"),
    "other include": ({"include": ("logs",)}, ORDERS, "both"),
    "diverged": ({}, {"diverged": True}, "backup"),
    "new exclude": (NO_LOGS, {}, "backup"),
    "kept": ({}, PHYSICAL | {"keep": Keep(NOW)}, "backup"),
    "still the latest": (ORDERS, {}, "both"),
    "failed successor": (FAILED, PHYSICAL, "both"),
    "diverged successor": ({"diverged": True}, PHYSICAL, "both"),
    "only PASS": ({}, PHYSICAL | PASSED, "both"),
}


@pytest.mark.parametrize(("newer", "older", "remains"), RELEASES.values(), ids=RELEASES)
def test_backup_and_binlogs_expire_only_after_a_release(newer, older, remains):
    before = plan({0: newer, 70: older})
    assert not before.removed and not before.without_binlogs
    after = plan({0: newer, 70: older | RELEASED})
    assert after.removed == (["70"] if remains == "nothing" else [])
    assert after.without_binlogs == (["70"] if remains == "backup" else [])


def test_released_backups_fill_the_periods_that_newer_ones_do_not():
    result = plan({0: PHYSICAL, 70: RELEASED, 100: RELEASED}, RetentionRules(0, 0, 0, 2))
    assert (result.removed, result.without_binlogs) == (["100"], [])


def test_released_backup_stays_while_it_is_needed():
    base = PHYSICAL | RELEASED | {"is_base": True}
    assert not plan({0: {}, 1: PHYSICAL | {"base": BaseReference("70", "", 1)}, 70: base}).removed
    leased = plan({0: {}, 70: base}, leases={"70": ["restore"]})
    assert not leased.removed and not leased.without_binlogs

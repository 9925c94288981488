"""Marks the cases of a test that `make test` leaves out, and the tests that run on MySQL 8.4 as well as on 9.7."""

import re

import pytest

NOT_QUICK = ("soak", "variation", "slow")
"""The markers that take a test out of the quick tier."""
SUBJECTS = re.compile(r"binlog|backup|restore|recover|undo|repair")
WITHOUT_MYSQL = {
    "test_backup_catalog",
    "test_backup_prune",
    "test_backup_schedule",
    "test_backups_command",
    "test_binlog_cost",
    "test_bucket_copy",
    "test_drill_drain_undo",
    "test_installations",
    "test_misplaced_backup",
    "test_operator_failures",
    "test_operator_seal",
    "test_recovery_advice",
    "test_restore_find",
    "test_restore_latest",
    "test_restore_source",
    "test_set_config_undo",
    "test_shared_bucket",
    "test_verify_scratch",
    "test_volume_gateway",
}
"""The files about those subjects that start no MySQL server, so that a second run would show nothing new."""


def runs_on_both_versions(item):
    """Return whether a test's path, or its parameter `runbook`, names one of `SUBJECTS`, and it may use MySQL."""
    path = item.nodeid.partition("::")[0]
    runbook = item.callspec.params.get("runbook", "") if hasattr(item, "callspec") else ""
    return item.path.stem not in WITHOUT_MYSQL and bool(SUBJECTS.search(f"{path} {runbook}"))


def is_left_out_case(item):
    """Return whether a test has the marker `quick_cases`, and this case is not one of those that it names."""
    marker = item.get_closest_marker("quick_cases")
    return marker is not None and item.callspec.id not in marker.args


def check_quick_cases(items):
    """Fail if `quick_cases` names an unknown case, because `make test` might then run no case of that test."""
    cases = {item.callspec.id for item in items if hasattr(item, "callspec")}
    marker = items[0].get_closest_marker("quick_cases")
    if marker and (unknown := set(marker.args) - cases):
        raise pytest.UsageError(f"quick_cases of {items[0].originalname} has {unknown}, but the cases are {cases}")


def soak_but(kept, values):
    """Return `values` as pytest parameters. Values that are not in `kept` get the `soak` marker."""
    return [value if value in kept else pytest.param(value, marks=pytest.mark.soak) for value in values]

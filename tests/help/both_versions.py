"""The rule that selects the tests that CI runs on MySQL 8.4 as well as on 9.7."""

import re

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
